import { encodeFailure, SESSION_LOST, type SqlSessionCall, withSessionState } from '../../machine/sql-values.js';
import { Connection, type OnChunk } from './connection.js';
import type { ConnectionOptions, Statement } from './messages.js';

/** The most sessions of a database. Beyond it the least recently used one is closed, preferably one without state. */
export const SESSIONS_MAX = 64;
/** The size limit of a result that is cached for retries. */
const KEPT_BYTES_MAX = 64 * 1024;

export interface Session {
  readonly id: string;
  readonly connection: Connection;
  hasState: boolean;
  /** The last call outside a transaction. The log does not record changes of temporary tables, so duplicates are found here. */
  last: { readonly sequence: number; readonly answer: Uint8Array } | null;
}

/** The private connections of clients that keep connection state between calls, such as the shell. Only the leader has them. */
export class SessionConnections {
  readonly #path: string;
  /** In the order of their last use. */
  readonly #sessions = new Map<string, Session>();

  constructor(path: string) {
    this.#path = path;
  }

  /** True if any session has state that would be lost with this process. */
  get hasState(): boolean {
    for (const { hasState } of this.#sessions.values()) if (hasState) return true;
    return false;
  }

  /** Executes a call outside a transaction. An empty script ends the session. */
  run(statement: Statement, call: SqlSessionCall, onChunk?: OnChunk): Uint8Array {
    const last = this.#sessions.get(call.id)?.last;
    if (last?.sequence === call.sequence) return last.answer;
    const session = this.acquire(statement, call);
    if (session === null) return LOST;
    let isLong = false;
    const takeNoted = (chunk: Uint8Array): void => {
      isLong = true;
      onChunk?.(chunk);
    };
    const result = session.connection.run(statement, 'call', onChunk && takeNoted);
    session.connection.publishSchemaEdit(true);
    const answer = this.release(session, result);
    session.last = isLong || answer.length > KEPT_BYTES_MAX ? null : { sequence: call.sequence, answer };
    if (statement.isScript && statement.text === '') this.#close(session);
    return answer;
  }

  /** Returns the session of a call, and opens it if necessary; null if the call needs state that is gone. */
  acquire(options: ConnectionOptions, { id, needsState, lastInsertRowid }: SqlSessionCall): Session | null {
    const known = this.#sessions.get(id);
    if (known === undefined && needsState) return null;
    const session = known ?? this.#open(id, options, lastInsertRowid);
    this.#sessions.delete(id);
    this.#sessions.set(id, session);
    session.connection.setForeignKeys(options.foreignKeys);
    session.connection.refresh();
    return session;
  }

  /** Finishes a call or transaction. Returns its result with the state of the session. */
  release(session: Session, answer: Uint8Array): Uint8Array {
    const { connection } = session;
    session.hasState = connection.hasState;
    // An idle session holds no cached pages.
    connection.own('pragma shrink_memory');
    return withSessionState(answer, { hasState: session.hasState, lastInsertRowid: connection.lastInsertRowid });
  }

  close(): void {
    for (const session of this.#sessions.values()) this.#close(session);
  }

  #open(id: string, options: ConnectionOptions, lastInsertRowid: bigint): Session {
    if (this.#sessions.size >= SESSIONS_MAX) {
      const sessions = [...this.#sessions.values()];
      this.#close(sessions.find(({ hasState }) => !hasState) ?? (sessions[0] as Session));
    }
    const connection = new Connection(this.#path, options, false);
    connection.refresh();
    if (lastInsertRowid !== 0n && connection.isSchemaValid) connection.resetCounters(null, lastInsertRowid);
    return { id, connection, hasState: false, last: null };
  }

  #close({ id, connection }: Session): void {
    this.#sessions.delete(id);
    connection.close();
  }
}

/** The result of a call whose session is gone. */
export const LOST = withSessionState(encodeFailure(SESSION_LOST), null);
