import { BaristaError } from '../../base/errors.js';
import { QUOTED, statementsOf } from '../../group/machine/split-sql.js';
import { logicError, type SqlValue } from '../../group/machine/sql-values.js';
import { TIMEOUT_MS, TIMEOUT_MS_MAX } from '../session/limits.js';
import type { SqlDatabase, SqlOptions, SqlResult, SqlTransaction } from './sql.js';
import { SqlError, SqlOutcomeError } from './sql-error.js';
import { SESSION, type SessionOptions, SqlSession } from './sql-session.js';

/** The statements that a connection may have to carry out itself. */
const OWN = /^(?:begin|commit|end|rollback|savepoint|release|pragma)\b/i;
const FOREIGN_KEYS = /^pragma\s+(?:\w+\s*\.\s*)?foreign_keys\s*(?:[=(]\s*\+?(\w+)\s*\)?\s*)?;?\s*$/i;
/** Comments, and the characters that quote a name or value. */
const DECORATION = /--.*|\/\*[\s\S]*?\*\/|['"`[\]]/g;
const SAVEPOINT = /^(?:savepoint|(?:release|rollback\b.*?\bto)(?:\s+savepoint)?)\s+(.+?)\s*;?\s*$/is;
const NOTHING: SqlResult = { changes: 0, lastInsertRowid: 0n, columns: [], rows: [] };

/** The length from which on the values in a statement are sent as parameters, which are shorter, in characters. */
const LARGE = 1024 * 1024;
/** The length from which on statements that stand together are sent, in characters. */
const SLICE = 2 * LARGE;
/** The time that the leader has to close the connection, in milliseconds. */
const END_MS = 1_000;
/** The calls of the library that errors name, whose user has typed a statement. */
const NAMED = /\b(?:pieces|query|exec|begin|commit)(?:: | (?=took ))/;

/** Says how the statements of a connection are carried out. */
export interface ConnectionOptions extends Pick<SqlOptions, 'foreignKeys' | 'looseQuotes'> {
  /** The milliseconds that the group may be silent, or the database be locked. A statement may take longer. */
  readonly timeoutMs?: number;
}

type Target = SqlDatabase | SqlTransaction;

/** An answer whose first piece is here. */
interface Begun {
  readonly first: SqlResult;
  readonly rest: AsyncGenerator<SqlResult, undefined>;
}

/**
 * Executes one statement after the other, as a connection of SQLite does: transactions, pragmas, temporary objects and
 * `last_insert_rowid()` hold for the statements that follow.
 */
export class SqlConnection {
  readonly #database: SqlDatabase;
  readonly #options: SessionOptions;
  readonly #session = new SqlSession();
  readonly #timeoutMs: number;
  #foreignKeys: boolean;
  #transaction: SqlTransaction | null = null;
  /** The open savepoints of a transaction that a savepoint began. Releasing the first one commits. */
  #savepoints: string[] = [];
  /** Ends the statement that is carried out. */
  #ending = new AbortController();

  /** Integers come as `bigint`. */
  constructor(database: SqlDatabase, { foreignKeys = true, looseQuotes = false, timeoutMs }: ConnectionOptions) {
    this.#database = database;
    this.#options = { looseQuotes, bigints: true, [SESSION]: this.#session };
    this.#timeoutMs = timeoutMs ?? TIMEOUT_MS;
    this.#foreignKeys = foreignKeys;
  }

  get isInTransaction(): boolean {
    return this.#transaction !== null;
  }

  /** Waits no longer for the statement that is carried out. */
  interrupt(): void {
    this.#ending.abort();
  }

  /** Carries out one statement, and resolves to all that it answers. `signal` interrupts this one alone. */
  async query(statement: string, signal?: AbortSignal): Promise<SqlResult> {
    const done = OWN.test(statement) ? await this.#own(statement, signal) : null;
    const { text, params } = withParameters(statement);
    return done ?? this.#carryOut((target, options) => target.query(text, params, options), signal);
  }

  /** Carries out one statement, and yields its answer in pieces, however many rows it has. */
  async *pieces(statement: string, signal?: AbortSignal): AsyncGenerator<SqlResult, undefined> {
    const done = OWN.test(statement) ? await this.#own(statement, signal) : null;
    if (done !== null) {
      yield done;
      return undefined;
    }
    const { text, params } = withParameters(statement);
    const begun = await this.#carryOut<Begun | SqlResult>(async (target, options) => {
      const pieces = target.pieces(text, params, options);
      const { value } = await pieces.next();
      return { first: value ?? NOTHING, rest: pieces };
    }, signal);
    // A change whose outcome was asked for again has no rest.
    if (!('rest' in begun)) yield begun;
    else {
      try {
        yield begun.first;
        yield* begun.rest;
      } catch (thrown) {
        throw codeOf(thrown) === 'ERR_ABORTED' ? interrupted(thrown, 'There are more rows.') : thrown;
      } finally {
        await begun.rest.return(undefined);
      }
    }
    return undefined;
  }

  /** Carries out a text of any number of statements, up to the first that fails. An SqlError has its offset. */
  async exec(text: string, signal?: AbortSignal): Promise<void> {
    let from = 0;
    for (const { text: statement, offset } of statementsOf(text)) {
      const end = offset + statement.length;
      if (!OWN.test(statement) && statement.length < LARGE) {
        if (end - from < SLICE) continue;
        await this.#execSlice(text, from, end, signal);
      } else {
        await this.#execSlice(text, from, offset, signal);
        await atOffset(offset, () => this.query(statement, signal));
      }
      from = end;
    }
    await this.#execSlice(text, from, text.length, signal);
  }

  /** Takes back a transaction that is open. */
  async close(): Promise<void> {
    const transaction = this.#transaction;
    this.#transaction = null;
    this.#savepoints = [];
    await transaction?.rollback();
  }

  /** Rolls back an open transaction, and frees the temporary objects at the leader. */
  async end(): Promise<void> {
    await this.close();
    if (!this.#session.hasState) return;
    // If this fails, the leader closes the connection when it needs the room.
    await this.#database.exec('', { ...this.#options, timeoutMs: END_MS }).catch(() => undefined);
  }

  async #execSlice(text: string, from: number, to: number, signal?: AbortSignal): Promise<void> {
    const slice = text.slice(from, to);
    if (slice.trim() === '') return;
    await atOffset(from, () => this.#carryOut((target, options) => target.exec(slice, options), signal));
  }

  /** Returns the signal for a statement that begins, which `interrupt` and its caller can end. */
  #begun(caller?: AbortSignal): AbortSignal {
    this.#ending = new AbortController();
    const { signal } = this.#ending;
    return caller === undefined ? signal : AbortSignal.any([caller, signal]);
  }

  #carryOut<T>(work: (target: Target, options: SqlOptions) => Promise<T>, caller?: AbortSignal): Promise<T> {
    return asTyped(() => this.#carryOutNamed(work, caller));
  }

  async #carryOutNamed<T>(work: (target: Target, options: SqlOptions) => Promise<T>, caller?: AbortSignal): Promise<T> {
    const signal = this.#begun(caller);
    const options = { ...this.#options, foreignKeys: this.#foreignKeys, signal };
    const transaction = this.#transaction;
    if (transaction === null) {
      return this.#alone((timeoutMs) => work(this.#database, { ...options, timeoutMs }), signal);
    }
    try {
      return await this.#watched(() => work(transaction, { ...options, timeoutMs: TIMEOUT_MS_MAX }));
    } catch (thrown) {
      if (codeOf(thrown) === 'ERR_TRANSACTION') await this.close();
      if (!signal.aborted) throw thrown;
      // The statement is still carried out, and its transaction ends behind it.
      this.close().catch(() => undefined);
      if (codeOf(thrown) !== 'ERR_ABORTED') throw thrown;
      throw interrupted(thrown, 'Nothing of its transaction takes effect.');
    }
  }

  /** Has a statement outside of a transaction go on for as long as the group says that it carries it out. */
  async #alone<T>(work: (timeoutMs: number) => Promise<T>, signal: AbortSignal): Promise<T> {
    for (let timeoutMs = this.#timeoutMs; ; timeoutMs = Math.min(2 * timeoutMs, TIMEOUT_MS_MAX)) {
      try {
        return await work(timeoutMs);
      } catch (thrown) {
        if (thrown instanceof SqlOutcomeError) return (await this.#outcomeOf(thrown, signal)) as T;
        if (codeOf(thrown) === 'ERR_ABORTED') throw interrupted(thrown, 'It has changed nothing.');
        // A query that needs more time begins again.
        if (!isSlow(thrown) || timeoutMs === TIMEOUT_MS_MAX) throw thrown;
      }
    }
  }

  async #outcomeOf(unknown: SqlOutcomeError, signal: AbortSignal): Promise<SqlResult> {
    for (let cause: unknown = unknown.cause; codeOf(cause) === 'ERR_OUTCOME' && !signal.aborted; ) {
      try {
        return await unknown.retry({ timeoutMs: this.#timeoutMs, signal });
      } catch (thrown) {
        if (thrown instanceof SqlError) throw thrown;
        cause = thrown;
      }
    }
    throw unknown;
  }

  /** Ends a statement of a transaction when the group does not answer any more. */
  async #watched<T>(work: () => Promise<T>): Promise<T> {
    let silence: unknown = null;
    const look = (): void => {
      this.#database.query('select 1', [], { timeoutMs: this.#timeoutMs }).then(
        () => timer.refresh(),
        (thrown) => {
          silence = thrown;
          this.interrupt();
        },
      );
    };
    const timer = setTimeout(look, this.#timeoutMs);
    try {
      return await work();
    } catch (thrown) {
      throw silence ?? thrown;
    } finally {
      clearTimeout(timer);
    }
  }

  async #begin(): Promise<void> {
    const options = { ...this.#options, foreignKeys: this.#foreignKeys, timeoutMs: this.#timeoutMs };
    this.#transaction = await asTyped(() => this.#database.begin(options));
  }

  async #commit(caller?: AbortSignal): Promise<void> {
    const transaction = this.#transaction;
    if (transaction === null) throw refusal('cannot commit - no transaction is active');
    const signal = this.#begun(caller);
    try {
      await asTyped(() => this.#alone((timeoutMs) => transaction.commit({ timeoutMs, signal }), signal));
    } catch (thrown) {
      // A transaction that SQLite refuses to commit stays open, and can be corrected.
      if (!(thrown instanceof SqlError)) await this.close();
      throw thrown;
    }
    await this.close();
  }

  /** Carries out a statement about the connection. Returns null for one that the database must carry out. */
  async #own(statement: string, signal?: AbortSignal): Promise<SqlResult | null> {
    const bare = statement.replace(DECORATION, ' ');
    const name = SAVEPOINT.exec(bare)?.[1]?.toLowerCase() ?? null;
    const at = name === null ? -1 : this.#savepoints.lastIndexOf(name);
    switch (/^\w+/.exec(statement)?.[0].toLowerCase()) {
      case 'begin':
        if (this.#transaction !== null) throw refusal('cannot start a transaction within a transaction');
        await this.#begin();
        return NOTHING;
      case 'commit':
      case 'end':
        await this.#commit(signal);
        return NOTHING;
      case 'rollback':
        if (name !== null) {
          if (at >= 0) this.#savepoints.length = at + 1;
          return null;
        }
        if (this.#transaction === null) throw refusal('cannot rollback - no transaction is active');
        await this.close();
        return NOTHING;
      case 'savepoint':
        if (name === null) return null;
        if (this.#transaction === null) await this.#begin();
        else if (this.#savepoints.length === 0) return null;
        this.#savepoints.push(name);
        return null;
      case 'release':
        if (at > 0) this.#savepoints.length = at;
        if (at !== 0) return null;
        await this.#commit(signal);
        return NOTHING;
      default:
        return this.#pragma(bare);
    }
  }

  #pragma(statement: string): SqlResult | null {
    const asked = FOREIGN_KEYS.exec(statement);
    if (asked === null) return null;
    const [, value] = asked;
    if (value === undefined) {
      const columns = [{ name: 'foreign_keys', type: null }];
      return { ...NOTHING, columns, rows: [[this.#foreignKeys ? 1n : 0n]] };
    }
    // Within a transaction the setting has no effect, as in SQLite.
    if (this.#transaction === null) this.#foreignKeys = /^(?:on|yes|true|[1-9]\d*)$/i.test(value);
    return NOTHING;
  }
}

/** Leaves out of an error which call of the library it comes from. */
async function asTyped<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (thrown) {
    if (!(thrown instanceof BaristaError) || thrown instanceof SqlError || !NAMED.test(thrown.message)) throw thrown;
    throw thrown.told(thrown.message.replace(NAMED, (name) => (name.endsWith(': ') ? '' : 'the statement ')));
  }
}

/** Makes parameters of the large values of a statement. */
function withParameters(statement: string): { readonly text: string; readonly params: readonly SqlValue[] } {
  if (statement.length < LARGE) return { text: statement, params: [] };
  const params: SqlValue[] = [];
  const text = statement.replace(QUOTED, (quoted) => {
    if (quoted.length < LARGE / 8 || !/^x?'/i.test(quoted)) return quoted;
    const isBlob = !quoted.startsWith("'");
    params.push(isBlob ? Buffer.from(quoted.slice(2, -1), 'hex') : quoted.slice(1, -1).replaceAll("''", "'"));
    return '?';
  });
  return { text, params };
}

/** True for a query that was still being carried out at the end of its time. */
function isSlow(thrown: unknown): boolean {
  return thrown instanceof BaristaError && (thrown.code === 'ERR_OUTCOME' || thrown.reason === 'still-executing');
}

function interrupted(cause: unknown, advice: string): BaristaError {
  return new BaristaError('ERR_ABORTED', 'the statement was interrupted', { cause, advice });
}

function refusal(message: string): SqlError {
  return new SqlError(logicError(message));
}

/** Has the offset of an error count from the beginning of a text that has the statement at this place. */
async function atOffset(offset: number, work: () => Promise<unknown>): Promise<void> {
  try {
    await work();
  } catch (thrown) {
    if (!(thrown instanceof SqlError)) throw thrown;
    const { message, errcode, errstr } = thrown;
    throw new SqlError({ message, errcode, errstr, offset: offset + thrown.offset });
  }
}

function codeOf(thrown: unknown): string {
  return thrown instanceof BaristaError ? thrown.code : '';
}
