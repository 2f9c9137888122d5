import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { SqlAnswer } from '../../group/machine/sql-values.js';
import type { GroupCallOptions } from '../group/call-options.js';
import { Semaphore } from '../group/semaphore.js';
import { checkOptions } from '../session/call-options.js';
import type { SqlOptions, SqlTransaction } from './sql.js';
import { type Caller, type Chunk, type SqlCall, SqlCaller } from './sql-caller.js';
import { SqlOutcomeError } from './sql-error.js';
import { CALL, checkParams, RUN } from './sql-options.js';
import { SESSION, type SessionOptions } from './sql-session.js';

/**
 * The maximum concurrent calls within a transaction. They have their own limit, because
 * the calls to the database may be waiting for them.
 */
const TRANSACTION_CALLS = 192;
/** The heartbeat interval of a transaction, in milliseconds. */
const HEARTBEAT_MS = 2_500;

/** Sends the requests of a transaction to its database. */
interface TransactionRoute {
  send(caller: Caller, transaction: number, asked: SqlCall): Promise<SqlAnswer>;
  chunksOf(caller: Caller, transaction: number, asked: SqlCall): AsyncGenerator<Chunk, undefined>;
}

/** A transaction at its client. It sends heartbeats, and remembers a commit whose outcome is unknown. */
export class OpenTransaction extends SqlCaller<SqlOptions> implements SqlTransaction {
  readonly #database: TransactionRoute;
  readonly #caller: Caller;
  readonly #options: SessionOptions;
  readonly #transactionId: number;
  readonly #heartbeat: NodeJS.Timeout;
  protected readonly slots = new Semaphore(TRANSACTION_CALLS);
  #isOver = false;
  /** True once the group has reported the transaction as lost, so that none of it takes effect. */
  isLost = false;
  /** The error of a commit whose outcome is unknown; null if there is none. */
  #unknown: SqlOutcomeError | null = null;

  constructor(database: TransactionRoute, caller: Caller, options: SqlOptions) {
    super();
    this.#database = database;
    this.#caller = caller;
    this.#options = options;
    this.#transactionId = caller.times.last;
    this.#heartbeat = setInterval(
      () => void this.#send({ call: 'keep', kind: 'keep', options: {} }).catch(() => undefined),
      HEARTBEAT_MS,
    );
    this.#heartbeat.unref();
  }

  get isInDoubt(): boolean {
    return this.#unknown !== null;
  }

  /** Sends the next chunk of the file that replaces the database. */
  async replace(piece: Uint8Array): Promise<void> {
    await this.ask({ call: 'restore', kind: 'replace', params: [piece], options: {} });
  }

  async commit(options: GroupCallOptions = {}): Promise<void> {
    checkOptions(options, CALL, 'commit');
    // A second commit would find the transaction gone, and report that it was rolled back.
    if (this.#unknown !== null) await this.#retryCommit(this.#unknown, options);
    else await this.withSlot('commit', options, (left) => this.ask({ call: 'commit', kind: 'commit', options: left }));
    this.#end();
  }

  async #retryCommit({ retry }: SqlOutcomeError, options: GroupCallOptions): Promise<void> {
    try {
      await retry(options);
    } catch (thrown) {
      const error = toBaristaError(thrown);
      if (error.code !== 'ERR_SQL' && error.code !== 'ERR_TRANSACTION') throw new SqlOutcomeError(error, retry);
      this.#unknown = null;
      throw thrown;
    }
  }

  async rollback(): Promise<void> {
    if (this.#isOver) return;
    this.#end();
    // If this fails, the transaction still times out once its heartbeats stop.
    const session = this.#options[SESSION];
    const options = session === undefined ? {} : { [SESSION]: session };
    await this.#send({ call: 'rollback', kind: 'rollback', options }).catch(() => undefined);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.rollback();
  }

  protected ask(asked: SqlCall): Promise<SqlAnswer> {
    this.#checkOpen(asked.call);
    return this.#send({ ...asked, options: { ...this.#options, ...asked.options } });
  }

  protected async *resultChunks(asked: Omit<SqlCall, 'kind'>, options: SqlOptions): AsyncGenerator<Chunk, undefined> {
    checkParams(asked.params);
    checkOptions(options, RUN, asked.call);
    this.#checkOpen(asked.call);
    const whole = { ...asked, kind: 'run', options: { ...this.#options, ...options } } as const;
    try {
      return yield* this.#database.chunksOf(this.#caller, this.#transactionId, whole);
    } catch (thrown) {
      this.#note(thrown);
      throw thrown;
    }
  }

  async #send(asked: SqlCall): Promise<SqlAnswer> {
    try {
      return await this.#database.send(this.#caller, this.#transactionId, asked);
    } catch (thrown) {
      this.#note(thrown);
      throw thrown;
    }
  }

  #note(thrown: unknown): void {
    this.isLost ||= toBaristaError(thrown).code === 'ERR_TRANSACTION';
    if (thrown instanceof SqlOutcomeError) this.#unknown = thrown;
  }

  #checkOpen(call: string): void {
    if (!this.#isOver) return;
    const advice = 'This call had no effect. Await all calls of a transaction before it ends, or begin a new one.';
    throw new BaristaError('ERR_TRANSACTION', `${call}: the transaction was already committed or rolled back`, {
      advice,
    });
  }

  #end(): void {
    this.#isOver = true;
    clearInterval(this.#heartbeat);
  }
}
