import { BaristaError, toBaristaError } from '../../base/errors.js';
import { isUnreachable } from '../../base/retry/failures.js';
import type { SqlReply, SqlRequest } from '../../group/host/calls.js';
import { databaseNameError } from '../../group/machine/database-name.js';
import { firstWordOf } from '../../group/machine/split-sql.js';
import { decodeAnswer, encodeParameters, logicError, type SqlAnswer, UNENDED } from '../../group/machine/sql-values.js';
import { askOnce } from '../group/ask-once.js';
import type { GroupCallOptions } from '../group/call-options.js';
import { checkConsistency } from '../group/check-consistency.js';
import { askMembers } from '../group/group-caller.js';
import { LogPosition } from '../group/log-position.js';
import { Semaphore } from '../group/semaphore.js';
import { checkOptions } from '../session/call-options.js';
import { Deadline } from '../session/deadline.js';
import { kindName } from '../session/kind-name.js';
import { TIMEOUT_MS } from '../session/limits.js';
import type { Pin, Route } from '../session/route.js';
import { OpenTransaction } from './open-transaction.js';
import type {
  SqlDatabase,
  SqlDifference,
  SqlOptions,
  SqlReadOptions,
  SqlResult,
  SqlTransaction,
  SqlTransactionOptions,
} from './sql.js';
import { advised, type Caller, type Chunk, newCaller, type SqlCall, SqlCaller } from './sql-caller.js';
import { SqlConnection } from './sql-connection.js';
import { SqlError, SqlOutcomeError } from './sql-error.js';
import { copyDatabase, readDatabaseChunks } from './sql-files.js';
import { CALL, checkParams, READ, RUN, TRANSACTION } from './sql-options.js';
import { counterIn, SESSION } from './sql-session.js';

/** The maximum concurrent calls to a database. With those of a transaction, they stay below a client's call limit. */
const CALLS = 768;
/** The default timeout for transferring a whole file, in milliseconds. */
const FILE_MS = 3_600_000;
/** SQLITE_READONLY, the low byte of the error code for a write on a read-only connection. */
export const READ_ONLY = 8;
/** The first words of statements that usually only read. One that turns out to write is resent to the leader. */
const READING = ['SELECT', 'VALUES', 'EXPLAIN', 'WITH', 'PRAGMA'];

/** The requests that commit a change outside a transaction. */
const COMMITTING: readonly SqlRequest['kind'][] = ['run', 'script', 'drop'];

/** A `with` statement that contains none of these words only reads. */
const CHANGING = /\b(?:insert|update|delete|replace)\b/i;

/** The maximum bytes of SQL and parameters. A larger value would fit in a request, but not in a response. */
const REQUEST_BYTES_MAX = 15 * 1024 * 1024;
/** A script of at least this many characters is sent in parts. */
const LONG_SCRIPT = 4 * 1024 * 1024;
/**
 * The timeout for releasing a large result at a member, in milliseconds. The member also frees it by itself eventually.
 */
const RELEASE_MS = 1_000;

export class SqlClient extends SqlCaller<SqlReadOptions> implements SqlDatabase {
  readonly name: string;
  protected readonly slots = new Semaphore(CALLS);
  readonly #route: Route;
  readonly #position: LogPosition;
  #caller = newCaller();
  /** The index of the last change that this client has made or seen. */
  #seen = 0;
  /** The leader's replica id, as last reported by a member; null if unknown. */
  #leader: string | null = null;

  constructor(route: Route, name: string, position = new LogPosition()) {
    super();
    if (typeof name !== 'string' || name === '') {
      const given = name === '' ? 'an empty string' : kindName(name);
      throw new BaristaError('ERR_OPTION', `expected a database name, as in group.sql("shop"), not ${given}`);
    }
    const wrong = databaseNameError(name);
    if (wrong !== null) throw wrong;
    this.#route = route;
    this.#position = position;
    this.name = name;
  }

  override async exec(text: string, options: SqlOptions = {}): Promise<void> {
    if (typeof text !== 'string' || text.length < LONG_SCRIPT) return super.exec(text, options);
    checkOptions(options, RUN, 'exec');
    const connection = new SqlConnection(this, options);
    try {
      await connection.exec(text, options.signal);
      if (connection.isInTransaction) throw new SqlError(UNENDED);
    } finally {
      await connection.end();
    }
  }

  async begin(options: SqlOptions = {}): Promise<SqlTransaction> {
    checkOptions(options, RUN, 'begin');
    return this.#begin(options);
  }

  async #begin(options: SqlOptions): Promise<OpenTransaction> {
    const caller = newCaller();
    await this.withSlot('begin', options, (left) =>
      this.send(caller, 0, { call: 'begin', kind: 'begin', options: left }),
    );
    return new OpenTransaction(this, caller, options);
  }

  async transaction<T>(
    work: (transaction: SqlTransaction) => Promise<T>,
    options: SqlTransactionOptions = {},
  ): Promise<T> {
    checkOptions(options, TRANSACTION, 'transaction');
    if (typeof work !== 'function') {
      const advice = 'Use transaction(async (tx) => { await tx.run(...); }). The function is called immediately.';
      throw new BaristaError('ERR_OPTION', `transaction takes a function, not ${kindName(work)}`, { advice });
    }
    const { tries = 1, ...others } = options;
    if (!Number.isInteger(tries) || tries < 1)
      throw new BaristaError('ERR_OPTION', `tries must be a positive integer, not ${tries}`);
    for (let left = tries - 1; ; left--) {
      const transaction = await this.#begin(others);
      try {
        const result = await work(transaction);
        await transaction.commit();
        return result;
      } catch (thrown) {
        // A heartbeat also finds the transaction gone if it was committed.
        if (left === 0 || !transaction.isLost || transaction.isInDoubt) throw thrown;
      } finally {
        await transaction.rollback();
      }
    }
  }

  async check(options: GroupCallOptions = {}): Promise<readonly SqlDifference[]> {
    checkOptions(options, CALL, 'check');
    await this.#checkAvailable('check', options);
    const { rows } = await this.ask({ call: 'check', kind: 'check', options: { timeoutMs: FILE_MS, ...options } });
    return rows.map(([member, table]) => ({ member: Number(member), table: `${table}` }));
  }

  async backup(path: string, options: GroupCallOptions = {}): Promise<void> {
    checkOptions(options, CALL, 'backup');
    const deadline = new Deadline(options.timeoutMs ?? FILE_MS, options.signal);
    await copyDatabase(this.#route, this.name, path, deadline);
  }

  async restore(path: string, options: GroupCallOptions = {}): Promise<void> {
    checkOptions(options, CALL, 'restore');
    await this.#checkAvailable('restore', options);
    const transaction = await this.#begin({ timeoutMs: FILE_MS, ...options });
    try {
      await readDatabaseChunks(path, (piece) => transaction.replace(piece));
      await transaction.commit({ timeoutMs: FILE_MS, ...options });
    } finally {
      await transaction.rollback();
    }
  }

  async drop(options: GroupCallOptions = {}): Promise<boolean> {
    checkOptions(options, CALL, 'drop');
    const { changes } = await this.ask({ call: 'drop', kind: 'drop', options });
    return changes > 0;
  }

  /** Fails fast, before a call that may take an hour, if there is no quorum or no member serves SQL. */
  async #checkAvailable(call: string, { signal, timeoutMs = TIMEOUT_MS }: GroupCallOptions): Promise<void> {
    const options = { timeoutMs: Math.min(timeoutMs, TIMEOUT_MS), ...(signal === undefined ? {} : { signal }) };
    await this.ask({ call, kind: 'read', text: 'select 1', options });
  }

  protected ask(asked: SqlCall): Promise<SqlAnswer> {
    return this.send(this.#callerNow(), 0, asked);
  }

  /**
   * Returns the caller for the next request. One statement may outlast thousands of others, which then continue as a
   * new caller.
   */
  #callerNow(): Caller {
    if (this.#caller.times.isFull) this.#caller = newCaller();
    return this.#caller;
  }

  protected async *resultChunks(
    asked: Omit<SqlCall, 'kind'>,
    options: SqlReadOptions,
  ): AsyncGenerator<Chunk, undefined> {
    checkParams(asked.params);
    checkOptions(options, READ, asked.call);
    checkConsistency('read', options.read ?? 'current');
    const text = typeof asked.text === 'string' ? asked.text : '';
    const word = firstWordOf(text);
    if (asked.options[SESSION]?.isNeededBy(text) === true) {
      const isQuery = READING.includes(word) && word !== 'PRAGMA' && (word !== 'WITH' || !CHANGING.test(text));
      const atLeader = { ...asked, kind: 'run', options: { ...asked.options, read: 'leader' } } as const;
      if (isQuery) return yield* this.chunksOf(this.#callerNow(), 0, atLeader);
    } else if (READING.includes(word)) {
      try {
        return yield* this.chunksOf(this.#callerNow(), 0, { ...asked, kind: 'read' });
      } catch (thrown) {
        if (!(thrown instanceof SqlError) || (thrown.errcode & 0xff) !== READ_ONLY) throw thrown;
      }
    }
    const answer = await this.ask({
      ...asked,
      kind: 'run',
      isSliced: asked.call === 'pieces' || asked.call === 'each',
    });
    for (const rows of answer.slices ?? [answer.rows]) yield { ...answer, rows, bytes: 0 };
    return undefined;
  }

  /** Like `pieces`, but the member executes the statement on a read-only connection, whatever its text. */
  readOnlyPieces(text: string, options: SqlReadOptions): AsyncGenerator<SqlResult, undefined> {
    return this.chunksOf(this.#callerNow(), 0, { call: 'query', kind: 'read', text, options });
  }

  /** Executes a statement, and yields its result in chunks. All chunks come from the same member. */
  async *chunksOf(caller: Caller, transaction: number, asked: SqlCall): AsyncGenerator<Chunk, undefined> {
    const { call, options } = asked;
    const { timeoutMs = TIMEOUT_MS, signal } = options;
    const request = this.#requestFor(caller, transaction, asked);
    const pin: Pin | undefined = transaction === 0 ? { to: null } : undefined;
    const first = transaction === 0 ? null : this.#leader;
    const ask = (part: Partial<SqlRequest>, withinMs = timeoutMs): Promise<SqlReply> => {
      const deadline = new Deadline(withinMs, signal);
      return askMembers(this.#route, 'sql', { ...request, ...part }, { what: call, deadline, pin, first });
    };
    let [isPart, isLong] = [false, false];
    try {
      for (let piece = 0; piece === 0 || isPart; piece++) {
        const next = piece === 0 ? ask({ piece }) : ask({ piece, text: '', parameters: NO_PARAMETERS }).catch(lost);
        const reply = await next;
        isPart = reply.isPart === true;
        isLong ||= isPart;
        yield { ...this.#read(reply, asked), bytes: reply.answer.length };
      }
    } catch (thrown) {
      throw advised(thrown, transaction !== 0);
    } finally {
      caller.times.end(request.clientTime);
      // The member keeps the result on disk until it is released. Wait for that, since the client may be closed right
      // afterwards.
      const last = { kind: 'release', text: '', parameters: NO_PARAMETERS } as const;
      if (isLong) await ask(last, Math.min(timeoutMs, RELEASE_MS)).catch(() => undefined);
    }
    return undefined;
  }

  #requestFor(caller: Caller, transaction: number, asked: SqlCall): SqlRequest {
    const { kind, text = '', params, options } = asked;
    if ('text' in asked && typeof asked.text !== 'string') {
      throw new BaristaError('ERR_OPTION', `SQL must be a string, not ${kindName(asked.text)}`);
    }
    const session = kind === 'run' || kind === 'script' || kind === 'begin' ? options[SESSION] : undefined;
    if (transaction === 0 && kind !== 'script' && session === undefined) rejectCounterCall(text);
    const parameters = encodeParameters(params ?? []);
    const bytes = parameters.length + Buffer.byteLength(text);
    if (bytes > REQUEST_BYTES_MAX) {
      const message = `${asked.call}: the SQL and parameters take ${bytes} bytes, but the limit is ${REQUEST_BYTES_MAX}`;
      throw new BaristaError('ERR_FRAME_TOO_LARGE', message, {
        advice: 'Split a large value over several rows, and execute a long script in parts.',
      });
    }
    const request: SqlRequest = {
      database: this.name,
      kind,
      text,
      parameters,
      client: caller.id,
      clientTime: caller.times.begin(),
      answered: caller.times.answered,
      transaction,
      at: options.read ?? 'current',
      after: this.#seen,
      foreignKeys: options.foreignKeys ?? true,
      looseQuotes: options.looseQuotes ?? false,
      isAgain: false,
      since: undefined,
      // Each attempt sets its own budget. Adding the field later would cost more than everything else here.
      budgetMs: 0,
    };
    return session === undefined ? request : { session: session.nextCall(text, transaction !== 0), ...request };
  }

  #read({ index, answer: bytes, leader }: SqlReply, { call, options, isSliced }: SqlCall): SqlAnswer {
    this.#seen = Math.max(this.#seen, index);
    this.#position.observe(index);
    this.#leader = leader ?? this.#leader;
    // `run` discards the rows, so their integers need no range check.
    const answer = decodeAnswer(bytes, options.bigints === true || call === 'run' ? BigInt : numberOf, isSliced);
    if (answer.session !== undefined) options[SESSION]?.update(answer.session);
    if (answer.failure !== null) throw new SqlError(answer.failure);
    return answer;
  }

  /** Retries a request until it gets a reply. `transaction` is the client time of its transaction, or 0. */
  async send(caller: Caller, transaction: number, asked: SqlCall): Promise<SqlAnswer> {
    const { call, kind, options } = asked;
    const { timeoutMs = TIMEOUT_MS, signal } = options;
    const request = this.#requestFor(caller, transaction, asked);
    const { clientTime } = request;
    const trace = { since: 0, mayHaveRun: false, isUnknown: false };
    const mayCommit = transaction === 0 ? COMMITTING.includes(kind) : kind === 'commit';
    const ask = (sent: typeof request, deadline: Deadline): Promise<SqlReply> => {
      const how = { what: call, deadline, first: this.#leader, trace, isRepeatable: !mayCommit };
      // A late duplicate of `begin` would reopen a transaction that was committed.
      if (!mayCommit && kind !== 'begin') return askMembers(this.#route, 'sql', sent, how);
      // A member of release 0.3.0 forwards only `after`.
      return askOnce(this.#route, this.#position, 'sql', (since) => ({ ...sent, since, after: since }), how);
    };
    try {
      const deadline = new Deadline(timeoutMs, signal);
      const refreshed = mayCommit ? this.#position.refresh(call, deadline) : null;
      if (refreshed !== null) await refreshed;
      trace.since = this.#position.index;
      const answer = this.#read(await ask(request, deadline), asked);
      caller.times.end(clientTime);
      return answer;
    } catch (thrown) {
      // A `begin` whose reply was lost has no effect, since its client never uses the transaction.
      const isUnknown =
        !['read', 'begin'].includes(kind) &&
        (transaction === 0 || kind === 'commit') &&
        trace.isUnknown &&
        toBaristaError(thrown).reason !== 'closed-by-caller';
      if (!isUnknown) {
        caller.times.end(clientTime);
        throw advised(thrown, transaction !== 0);
      }
      // The group remembers this caller's result only until the caller acknowledges it, so switch to a new caller.
      if (caller === this.#caller) this.#caller = newCaller();
      throw new SqlOutcomeError(toBaristaError(thrown), async (next = {}) => {
        const deadline = new Deadline(next.timeoutMs ?? TIMEOUT_MS, next.signal);
        const reply = await ask({ ...request, isAgain: true }, deadline);
        const { failure: _, session: __, ...result } = this.#read(reply, { ...asked, isSliced: false });
        return result;
      });
    }
  }
}

function numberOf(integer: number | bigint): number {
  if (typeof integer === 'number') return integer;
  const message = `${integer} is too large for a number`;
  throw new BaristaError('ERR_INVALID_VALUE', message, { advice: 'Use the option { bigints: true }.' });
}

function rejectCounterCall(text: string): void {
  const name = counterIn(text);
  if (name === null) return;
  throw new SqlError(
    logicError(`${name} only reports on statements of the same transaction: run both in one transaction`),
  );
}

const NO_PARAMETERS = encodeParameters([]);

/** Reports that the rest of a result was lost with the member that held it. */
function lost(thrown: unknown): never {
  const { code, message } = toBaristaError(thrown);
  if (!isUnreachable(code) && !['ERR_SNAPSHOT', 'ERR_GROUP', 'ERR_NO_MAJORITY'].includes(code)) throw thrown;
  const advice = 'Read the rows again.';
  throw new BaristaError('ERR_SNAPSHOT', `the member that held the remaining rows is unavailable: ${message}`, {
    cause: thrown,
    advice,
  });
}
