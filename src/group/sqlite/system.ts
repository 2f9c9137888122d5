import type { Clock, Timers } from '../../base/time.js';
import { monotonicMs } from '../../net/system.js';
import { SqlProcess, type StartDatabase } from './process/process-handle.js';

/** The clock, timers and processes that a member's databases use. */
export interface DatabaseSystem {
  /** A monotonic clock. */
  readonly clock: Clock;
  readonly timers: Pick<Timers, 'after'>;
  readonly start: StartDatabase;
}

export const REAL_SYSTEM: DatabaseSystem = {
  clock: { now: monotonicMs },
  timers: {
    after: (delayMs, run) => {
      // The timer must not keep the program alive.
      const timer = setTimeout(run, delayMs).unref();
      return () => clearTimeout(timer);
    },
  },
  start: (path, part, events) => new SqlProcess(path, part, events),
};
