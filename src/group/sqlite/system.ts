import type { Clock, Timers } from '../../base/time.js';
import { steadyMs } from '../../net/system.js';
import { SqlProcess, type StartDatabase } from './process/process-handle.js';

/** The machine under the databases of a member. */
export interface DatabaseSystem {
  /** A monotonic clock. */
  readonly clock: Clock;
  readonly timers: Pick<Timers, 'after'>;
  readonly start: StartDatabase;
}

export const REAL_SYSTEM: DatabaseSystem = {
  clock: { now: steadyMs },
  timers: {
    after: (delayMs, run) => {
      // A program that has nothing else to do may end.
      const timer = setTimeout(run, delayMs).unref();
      return () => clearTimeout(timer);
    },
  },
  start: (path, part, events) => new SqlProcess(path, part, events),
};
