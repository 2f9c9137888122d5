import { firstWordOf, statementsOf } from '../../machine/split-sql.js';
import { Connection, type OnChunk } from './connection.js';
import type { ConnectionOptions, Statement } from './messages.js';

/**
 * The connections that serve all clients in turn, one for each combination of options. A connection carries nothing from one
 * call to the next: its counters are reset, and it is replaced if a call has left anything else in it.
 */
export class SharedConnections {
  readonly #path: string;
  readonly #isReader: boolean;
  readonly #connections = new Map<number, Connection>();

  constructor(path: string, isReader: boolean) {
    this.#path = path;
    this.#isReader = isReader;
  }

  /** Executes a call outside a transaction. */
  run(statement: Statement, onChunk?: OnChunk): Uint8Array {
    const connection = this.acquire(statement, statement);
    const answer = connection.run(statement, hasOnlyPragmas(statement.text) ? 'pragmas' : 'call', onChunk);
    connection.publishSchemaEdit(true);
    this.release(connection);
    return answer;
  }

  /** Returns a connection that behaves like a new one for the statement `next`, or for any statements if that is null. */
  acquire(options: ConnectionOptions, next: Statement | null): Connection {
    const key = Number(options.foreignKeys) + 2 * Number(options.looseQuotes);
    const known = this.#connections.get(key);
    if (known !== undefined && this.#reset(known, next)) return known;
    const connection = new Connection(this.#path, options, this.#isReader);
    this.#connections.set(key, connection);
    known?.close();
    connection.refresh();
    return connection;
  }

  /** Ends the use of a connection that has no open transaction. */
  release(connection: Connection): void {
    if (!connection.isTouched) return;
    for (const [key, known] of this.#connections) if (known === connection) this.#connections.delete(key);
    connection.close();
  }

  close(): void {
    for (const connection of this.#connections.values()) connection.close();
  }

  /** Returns false if the connection cannot be reused. */
  #reset(connection: Connection, next: Statement | null): boolean {
    if (connection.isTouched) return false;
    connection.refresh();
    // A reader changes no rows, so its counters stay 0.
    if (this.#isReader) return true;
    if (connection.needsNewCounters || !connection.isSchemaValid) return false;
    try {
      connection.resetCounters(next);
      return true;
    } catch {
      return false;
    }
  }
}

function hasOnlyPragmas(text: string): boolean {
  if (firstWordOf(text) !== 'PRAGMA') return false;
  for (const part of statementsOf(text)) if (firstWordOf(part.text) !== 'PRAGMA') return false;
  return true;
}
