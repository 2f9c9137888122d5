import { setTimeout as pause } from 'node:timers/promises';
import { ACTIVITY, ControlConnection } from './control-connection.js';
import type { Instance } from './instance.js';
import { STANDBY_PREFIX } from './wal-source.js';

/** A value of `synchronous_standby_names` with which every commit waits, because no member has this name. */
export const NO_STANDBY = `ANY 1 ("${STANDBY_PREFIX}none")`;

/** One attempt looks for a waiting commit this often, at this interval in milliseconds. */
const LOOKS_MAX = 20;
const LOOK_MS = 5;

const TRIAL_COMMIT = "set synchronous_commit = on; select pg_logical_emit_message(true, 'barista', '')";
const IS_COMMIT_WAITING = `select exists (select from ${ACTIVITY} where wait_event = 'SyncRep')`;

/**
 * Proves that the commits of a primary wait for standbys. They wait only once the checkpointer has read a
 * `synchronous_standby_names` that is not empty, and a busy checkpointer reads it late. No query shows whether it has.
 */
export class CommitWait {
  /** The run of the server in which a commit was seen to wait, since the setting was last empty. */
  #provenAt: Instance | null = null;
  /** The run in which a trial commit is in flight. */
  #tryingAt: Instance | null = null;

  /**
   * Pins `names` if that is known to take effect, and then resolves to true. Otherwise it makes one attempt at the proof,
   * during which no standby can end a wait.
   */
  async pin(instance: Instance, names: string): Promise<boolean> {
    if (names === '') this.forget();
    if (names === '' || this.#provenAt === instance) {
      instance.pin({ standbyNames: names });
      return true;
    }

    instance.pin({ standbyNames: NO_STANDBY });
    this.#commitOnce(instance);
    for (let looks = 0; looks < LOOKS_MAX && this.#provenAt !== instance; looks++) {
      await pause(LOOK_MS);
      if ((await instance.row(IS_COMMIT_WAITING))[0] === true) this.#provenAt = instance;
    }
    if (this.#provenAt === instance) instance.pin({ standbyNames: names });
    return false;
  }

  /** Call it when the server has run with an empty setting. */
  forget(): void {
    this.#provenAt = null;
  }

  #commitOnce(instance: Instance): void {
    if (this.#tryingAt === instance) return;
    this.#tryingAt = instance;
    void ControlConnection.once(instance.address, TRIAL_COMMIT)
      .catch(() => undefined)
      .finally(() => {
        if (this.#tryingAt === instance) this.#tryingAt = null;
      });
  }
}
