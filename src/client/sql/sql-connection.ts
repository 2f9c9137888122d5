import { BaristaError } from '../../base/errors.js';
import { QUOTED, statementsOf } from '../../group/machine/split-sql.js';
import { logicError, type SqlValue } from '../../group/machine/sql-values.js';
import { checkedMs } from '../session/deadline.js';
import { TIMEOUT_MS, TIMEOUT_MS_MAX } from '../session/limits.js';
import type { SqlDatabase, SqlOptions, SqlResult, SqlTransaction } from './sql.js';
import { isRetryFutile, SqlError, SqlOutcomeError } from './sql-error.js';
import { SESSION, type SessionOptions, SqlSession } from './sql-session.js';

/** The statements that a connection may have to handle itself. */
const CONTROL = /^(?:begin|commit|end|rollback|savepoint|release|pragma)\b/i;
const FOREIGN_KEYS = /^pragma\s+(?:\w+\s*\.\s*)?foreign_keys\s*(?:[=(]\s*\+?(\w+)\s*\)?\s*)?;?\s*$/i;
/** Comments, and the characters that quote a name or value. */
const DECORATION = /--.*|\/\*[\s\S]*?\*\/|['"`[\]]/g;
const SAVEPOINT = /^(?:savepoint|(?:release|rollback\b.*?\bto)(?:\s+savepoint)?)\s+(.+?)\s*;?\s*$/is;
const NOTHING: SqlResult = { changes: 0, lastInsertRowid: 0n, columns: [], rows: [] };

/** In a statement of at least this many characters, large literals are sent as parameters, which are more compact. */
const LARGE = 1024 * 1024;
/** Consecutive statements are sent together once they reach this many characters. */
const SLICE = 2 * LARGE;
/** The timeout for closing the connection at the leader, in milliseconds. */
const END_MS = 1_000;
/** Matches library call names in error messages. They mean nothing to a user who typed a statement. */
const CALL_NAME = /\b(?:pieces|query|exec|begin|commit)(?:: | (?=took ))/;

export interface ConnectionOptions extends Pick<SqlOptions, 'foreignKeys' | 'looseQuotes'> {
  /** Milliseconds that the group may be unresponsive, or the database locked. A statement may run longer. */
  readonly timeoutMs?: number;
}

type Target = SqlDatabase | SqlTransaction;

/** A result whose first chunk has arrived. */
interface StartedResult {
  readonly first: SqlResult;
  readonly rest: AsyncGenerator<SqlResult, undefined>;
}

/**
 * Executes statements in sequence, like an SQLite connection: transactions, pragmas, temporary objects and
 * `last_insert_rowid()` carry over to later statements.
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
  /** Aborts the current statement. */
  #current = new AbortController();

  /** Integers are returned as `bigint`. */
  constructor(database: SqlDatabase, { foreignKeys = true, looseQuotes = false, timeoutMs }: ConnectionOptions) {
    this.#database = database;
    this.#options = { looseQuotes, bigints: true, [SESSION]: this.#session };
    this.#timeoutMs = checkedMs('timeoutMs', timeoutMs ?? TIMEOUT_MS);
    this.#foreignKeys = foreignKeys;
  }

  get isInTransaction(): boolean {
    return this.#transaction !== null;
  }

  /** Stops waiting for the current statement. */
  interrupt(): void {
    this.#current.abort();
  }

  /** Executes one statement, and resolves to its whole result. `signal` interrupts only this statement. */
  async query(statement: string, signal?: AbortSignal): Promise<SqlResult> {
    const done = CONTROL.test(statement) ? await this.#control(statement, signal) : null;
    const { text, params } = withParameters(statement);
    return done ?? this.#execute((target, options) => target.query(text, params, options), signal);
  }

  /** Executes one statement, and yields its result in chunks, however many rows it has. */
  async *pieces(statement: string, signal?: AbortSignal): AsyncGenerator<SqlResult, undefined> {
    const done = CONTROL.test(statement) ? await this.#control(statement, signal) : null;
    if (done !== null) {
      yield done;
      return undefined;
    }
    const { text, params } = withParameters(statement);
    const started = await this.#execute<StartedResult | SqlResult>(async (target, options) => {
      const pieces = target.pieces(text, params, options);
      const { value } = await pieces.next();
      return { first: value ?? NOTHING, rest: pieces };
    }, signal);
    // A write whose outcome was recovered by a retry returns its whole result at once.
    if (!('rest' in started)) yield started;
    else {
      try {
        yield started.first;
        yield* started.rest;
      } catch (thrown) {
        throw codeOf(thrown) === 'ERR_ABORTED' ? interrupted(thrown, 'There are more rows.') : thrown;
      } finally {
        await started.rest.return(undefined);
      }
    }
    return undefined;
  }

  /** Executes a script, and stops at the first statement that fails. An SqlError gives that statement's offset. */
  async exec(text: string, signal?: AbortSignal): Promise<void> {
    let from = 0;
    for (const { text: statement, offset } of statementsOf(text)) {
      const end = offset + statement.length;
      if (!CONTROL.test(statement) && statement.length < LARGE) {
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

  /** Rolls back the open transaction, if any. */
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
    // If this fails, the leader evicts the connection when it needs the space.
    await this.#database.exec('', { ...this.#options, timeoutMs: END_MS }).catch(() => undefined);
  }

  async #execSlice(text: string, from: number, to: number, signal?: AbortSignal): Promise<void> {
    const slice = text.slice(from, to);
    if (slice.trim() === '') return;
    await atOffset(from, () => this.#execute((target, options) => target.exec(slice, options), signal));
  }

  /** Returns the signal for a new statement, which both `interrupt` and the caller can fire. */
  #newSignal(caller?: AbortSignal): AbortSignal {
    this.#current = new AbortController();
    const { signal } = this.#current;
    return caller === undefined ? signal : AbortSignal.any([caller, signal]);
  }

  #execute<T>(work: (target: Target, options: SqlOptions) => Promise<T>, caller?: AbortSignal): Promise<T> {
    return withoutCallName(() => this.#executeCall(work, caller));
  }

  async #executeCall<T>(work: (target: Target, options: SqlOptions) => Promise<T>, caller?: AbortSignal): Promise<T> {
    const signal = this.#newSignal(caller);
    const options = { ...this.#options, foreignKeys: this.#foreignKeys, signal };
    const transaction = this.#transaction;
    if (transaction === null) {
      return this.#autocommit((timeoutMs) => work(this.#database, { ...options, timeoutMs }), signal);
    }
    try {
      return await this.#withLivenessCheck(() => work(transaction, { ...options, timeoutMs: TIMEOUT_MS_MAX }));
    } catch (thrown) {
      if (codeOf(thrown) === 'ERR_TRANSACTION') await this.close();
      if (!signal.aborted) throw thrown;
      // The statement is still executing. The rollback follows it.
      this.close().catch(() => undefined);
      if (codeOf(thrown) !== 'ERR_ABORTED') throw thrown;
      throw interrupted(thrown, 'Its transaction is rolled back.');
    }
  }

  /** Runs a statement outside a transaction, and keeps waiting while the group reports that it is still executing. */
  async #autocommit<T>(work: (timeoutMs: number) => Promise<T>, signal: AbortSignal): Promise<T> {
    for (let timeoutMs = this.#timeoutMs; ; timeoutMs = Math.min(2 * timeoutMs, TIMEOUT_MS_MAX)) {
      try {
        return await work(timeoutMs);
      } catch (thrown) {
        if (thrown instanceof SqlOutcomeError) return (await this.#outcomeOf(thrown, signal)) as T;
        if (codeOf(thrown) === 'ERR_ABORTED') throw interrupted(thrown, 'Nothing was changed.');
        // A query that needs more time is restarted with a longer timeout.
        if (!isSlow(thrown) || timeoutMs === TIMEOUT_MS_MAX) throw thrown;
      }
    }
  }

  async #outcomeOf(unknown: SqlOutcomeError, signal: AbortSignal): Promise<SqlResult> {
    for (let cause: unknown = unknown.cause; isUndecided(cause) && !signal.aborted;) {
      try {
        return await unknown.retry({ timeoutMs: this.#timeoutMs, signal });
      } catch (thrown) {
        if (thrown instanceof SqlError) throw thrown;
        if (isRetryFutile(thrown)) throw new SqlOutcomeError(thrown, unknown.retry);
        cause = thrown;
      }
    }
    throw unknown;
  }

  /** Runs a statement of a transaction, and aborts it if the group stops responding. */
  async #withLivenessCheck<T>(work: () => Promise<T>): Promise<T> {
    let probeError: unknown = null;
    const probe = (): void => {
      this.#database.query('select 1', [], { timeoutMs: this.#timeoutMs }).then(
        () => timer.refresh(),
        (thrown) => {
          probeError = thrown;
          this.interrupt();
        },
      );
    };
    const timer = setTimeout(probe, this.#timeoutMs);
    try {
      return await work();
    } catch (thrown) {
      throw probeError ?? thrown;
    } finally {
      clearTimeout(timer);
    }
  }

  async #begin(): Promise<void> {
    const options = { ...this.#options, foreignKeys: this.#foreignKeys, timeoutMs: this.#timeoutMs };
    this.#transaction = await withoutCallName(() => this.#database.begin(options));
  }

  async #commit(caller?: AbortSignal): Promise<void> {
    const transaction = this.#transaction;
    if (transaction === null) throw refusal('cannot commit - no transaction is active');
    const signal = this.#newSignal(caller);
    try {
      await withoutCallName(() => this.#autocommit((timeoutMs) => transaction.commit({ timeoutMs, signal }), signal));
    } catch (thrown) {
      // A transaction that SQLite refuses to commit stays open, and can be corrected.
      if (!(thrown instanceof SqlError)) await this.close();
      throw thrown;
    }
    await this.close();
  }

  /** Handles a statement that controls the connection. Returns null if the database must execute it. */
  async #control(statement: string, signal?: AbortSignal): Promise<SqlResult | null> {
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

/** Strips the name of the library call from an error. */
async function withoutCallName<T>(work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (thrown) {
    if (!(thrown instanceof BaristaError) || thrown instanceof SqlError || !CALL_NAME.test(thrown.message))
      throw thrown;
    throw thrown.told(thrown.message.replace(CALL_NAME, (name) => (name.endsWith(': ') ? '' : 'the statement ')));
  }
}

/** Turns a statement's large literals into parameters. */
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

/** True for a query that was still executing when it timed out. */
function isSlow(thrown: unknown): boolean {
  return thrown instanceof BaristaError && (thrown.code === 'ERR_OUTCOME' || thrown.reason === 'still-executing');
}

function interrupted(cause: unknown, advice: string): BaristaError {
  return new BaristaError('ERR_ABORTED', 'the statement was interrupted', { cause, advice });
}

function refusal(message: string): SqlError {
  return new SqlError(logicError(message));
}

/** Makes an error's offset relative to the script in which the statement starts at `offset`. */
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

/** True if a retry of the write may yet return its result. */
function isUndecided(thrown: unknown): boolean {
  return codeOf(thrown) === 'ERR_OUTCOME' && !isRetryFutile(thrown);
}
