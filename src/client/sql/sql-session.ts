import { randomUUID } from 'node:crypto';
import { firstWordOf, QUOTED } from '../../group/machine/split-sql.js';
import type { SqlSessionCall, SqlSessionState } from '../../group/machine/sql-values.js';
import type { SqlOptions } from './sql.js';

/** The key of the internal option that executes a call in a session. */
export const SESSION = Symbol.for('barista.sql.session');

export interface SessionOptions extends SqlOptions {
  readonly [SESSION]?: SqlSession;
}

/** Functions that report on earlier statements of the same connection. */
const COUNTERS = /\b(?:last_insert_rowid|changes|total_changes)\s*\(\s*\)/i;
/** The counters that a new connection cannot take over. */
const CHANGES = /\b(?:total_)?changes\s*\(\s*\)/i;

/**
 * The client's side of a private connection at the leader. While the connection has no state, queries go to any member, and
 * a new leader opens another connection unnoticed.
 */
export class SqlSession {
  #id = randomUUID();
  #sequence = 0;
  /** Null until the leader has opened the connection. */
  #state: SqlSessionState | null = null;

  /** True if the connection has temporary objects, attached databases or changed settings. */
  get hasState(): boolean {
    return this.#state?.hasState === true;
  }

  /** True if only the session's connection can answer a query. */
  isNeededBy(text: string): boolean {
    return this.hasState || counterIn(text) !== null;
  }

  /** Returns the session's part of the next request. */
  nextCall(text: string, inTransaction: boolean): SqlSessionCall {
    // Only the first statement of a script can ask about an earlier call's changes without making its own. A leader that has
    // answered without a state has no sessions, and would report the counters of other clients.
    const pattern = this.#state === null ? COUNTERS : CHANGES;
    const needsCounts =
      this.#sequence > 0 && !inTransaction && counterIn(text.split(';', 1)[0] ?? '', pattern) !== null;
    const lastInsertRowid = this.#state?.lastInsertRowid ?? 0n;
    return { id: this.#id, sequence: ++this.#sequence, needsState: this.hasState || needsCounts, lastInsertRowid };
  }

  /** Updates the state from a reply. Null starts a new session. */
  update(state: SqlSessionState | null): void {
    this.#state = state;
    if (state !== null) return;
    this.#id = randomUUID();
    this.#sequence = 0;
  }
}

/** Returns the first call of a counter function that a statement executes; null if there is none. */
export function counterIn(text: string, pattern = COUNTERS): string | null {
  if (!pattern.test(text) || firstWordOf(text) === 'CREATE') return null;
  return pattern.exec(text.replace(QUOTED, "''"))?.[0] ?? null;
}
