import { Deadlines } from '../machine/deadlines.js';
import { encodeCommand } from '../machine/group-codec.js';
import type { OpenSession } from '../machine/group-state.js';

/** The most sessions that the leader closes in one tick. */
const CLOSED_PER_TICK = 1_000;

/** The timeouts of the open sessions. Only the leader acts on them, by proposing the entry that closes a session. */
export class SessionTimers {
  readonly #sessions: () => ReadonlyMap<string, OpenSession>;
  /** An open session without a deadline is being closed. */
  #deadlines = new Deadlines();

  constructor(sessions: () => ReadonlyMap<string, OpenSession>) {
    this.#sessions = sessions;
  }

  /** Gives every session a full timeout. A new leader does not know when their last heartbeats came. */
  restart(now: number): void {
    this.#deadlines = new Deadlines();
    for (const client of this.#sessions().keys()) this.update(client, now);
  }

  /** Restarts the timeout of a session that was opened, or drops that of one that was closed. */
  update(client: string, now: number): void {
    const session = this.#sessions().get(client);
    if (session === undefined) this.#deadlines.delete(client);
    else this.#deadlines.set(client, now + session.timeoutMs + 1);
  }

  /** Records a heartbeat. Returns false if the entry that closes the session is already proposed. */
  keep(client: string, now: number): boolean {
    if (!this.#deadlines.has(client)) return false;
    this.update(client, now);
    return true;
  }

  /** Returns the commands that close the sessions that have timed out. The caller must propose them. */
  takeCommands(now: number): readonly Uint8Array[] {
    return this.#deadlines.due(now, CLOSED_PER_TICK).map((client) => {
      const { opened } = this.#sessions().get(client) as OpenSession;
      this.#deadlines.delete(client);
      return encodeCommand({ client, clientTime: 0, answered: opened, action: { kind: 'end' } });
    });
  }
}
