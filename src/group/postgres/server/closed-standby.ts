import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { BaristaError } from '../../../base/errors.js';
import { isLocked } from './control-connection.js';
import { type StandbyShutdown, standbyShutdown } from './control-file.js';
import type { Instance } from './instance.js';
import type { Workspace } from './workspace.js';

/** The milliseconds between two checks whether a promotion has finished. */
const POLL_MS = 20;

/**
 * Finds the position of a standby that is consistent but answers no queries, and promotes it. Such a standby waits for
 * WAL that only a primary could write: the end of a transaction with many subtransactions, or of a lock on a catalog.
 *
 * A standby that shuts down cleanly, and has no restartpoint to make, stores the end of its last replayed record in
 * `pg_control`. So it is shut down after its replay until two shutdowns in a row show the same restartpoint.
 */
export class ClosedStandby {
  readonly #workspace: Workspace;
  #last: StandbyShutdown | null = null;
  #isExact = false;

  constructor(workspace: Workspace) {
    this.#workspace = workspace;
  }

  /** The end of the WAL; null until it is known. */
  get end(): StandbyShutdown | null {
    return this.#isExact ? this.#last : null;
  }

  /** Call it after shutting down a fenced standby that had reached consistency, and had replayed all its WAL. */
  noteShutdown(): void {
    const shutdown = standbyShutdown(this.#workspace.data);
    this.#isExact = shutdown !== null && shutdown.checkpoint === this.#last?.checkpoint;
    this.#last = shutdown;
  }

  /** Call it before the WAL changes. */
  forget(): void {
    [this.#last, this.#isExact] = [null, false];
  }

  /** Promotes the server as `pg_ctl promote` does. Resolves to false if that has not finished within `limitMs`. */
  async promote(instance: Instance, limitMs: number): Promise<boolean> {
    this.#workspace.write(join(this.#workspace.data, 'promote'), '', false);
    instance.postmaster.checkSignalFiles();
    for (const until = performance.now() + limitMs; performance.now() < until; await pause(POLL_MS)) {
      if (instance.hasExited) throw new BaristaError('ERR_CONN', 'PostgreSQL has exited during its promotion');
      const row = await instance.rowIfOpen('select pg_is_in_recovery()').catch((thrown: unknown) => {
        if (!isLocked(thrown)) throw thrown;
      });
      if (row?.[0] === false) return true;
    }
    return false;
  }
}
