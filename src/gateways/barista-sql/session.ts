import { randomUUID } from 'node:crypto';
import { setTimeout as pause } from 'node:timers/promises';
import type pg from 'pg';
import { messageOf } from '../../base/errors.js';
import { type CellForm, type Content, errorContent, NOTHING, type SessionCall } from './calls.js';
import { connect, type Login, type PostgresTarget } from './connection.js';
import { DatabaseError, isTransient, toDatabaseError } from './database-error.js';
import { PipelinedSelect, plainValues } from './pipelined-select.js';
import { isRepeatedOpen, type LastCall, mark, OPEN, replyTo, type Sequenced } from './retries.js';
import { type Entry, prepare, SessionTable } from './session-table.js';
import { Statement } from './statement.js';

/** How long a call retries while PostgreSQL is unavailable. */
const RETRY_MS_MAX = 60_000;
const RETRY_PAUSE_MS = 50;
/** The largest stored reply to a read-only call. If it is larger, a retry reads again. */
const READ_BYTES_KEPT = 64 * 1024;

const NOT_OPEN = new DatabaseError('08003', 'this client has no open connection', 'Call open_connection first.');
const NO_TRANSACTION = new DatabaseError('25P01', 'there is no transaction', 'Call begin_txn first.');
const LOSS = 'the transaction was rolled back';
/** The SQLSTATE for any statement in a transaction that has already failed. */
const FAILED_STATE = '25P02';
const FAILED_BEFORE = new DatabaseError(FAILED_STATE, LOSS, 'A statement in it had failed.');

/** The environment that the sessions of a member share. */
export interface SessionContext extends PostgresTarget {
  /** The address at which other members reach this member's service. */
  readonly self: string;
}

export interface Arrival extends Sequenced {
  /** An unreachable member, whose transaction counts as lost; null if none. */
  readonly gone: string | null;
}

/** Thrown when another member owns the session's transaction, so the call must be forwarded. */
export class RemoteTransactionError extends Error {
  readonly member: string;

  constructor(member: string) {
    super(`${member} has the transaction`);
    this.member = member;
  }
}

/** A transaction that this member keeps open. */
interface Transaction {
  readonly name: string;
  readonly client: pg.Client;
  /** The last call within the transaction. It is forgotten when the transaction ends. */
  last: LastCall;
}

/** The state of one client on this member. */
export class Session {
  readonly id: string;
  readonly login: Login;
  readonly #context: SessionContext;
  readonly #cells: CellForm;
  /** The connection for calls outside of a transaction. */
  #client: pg.Client | null = null;
  #transaction: Transaction | null = null;
  /** Why the last transaction was lost. */
  #loss: DatabaseError | null = null;
  #turn: Promise<unknown> = Promise.resolve();
  #waiting = 0;

  constructor(id: string, login: Login, cells: CellForm, context: SessionContext) {
    this.id = id;
    this.login = login;
    this.#cells = cells;
    this.#context = context;
  }

  get isBusy(): boolean {
    return this.#waiting > 0 || this.#transaction !== null;
  }

  /** Serializes the calls of the session. */
  async serialize<Result>(work: () => Promise<Result>): Promise<Result> {
    this.#waiting += 1;
    const result = this.#turn.then(work);
    this.#turn = result.catch(() => undefined);
    try {
      return await result;
    } finally {
      this.#waiting -= 1;
    }
  }

  /** Closes the connections. The session reconnects on demand. */
  release(): void {
    for (const client of [this.#client, this.#transaction?.client]) void client?.end().catch(() => undefined);
    this.#client = null;
    this.#transaction = null;
  }

  /** Opens or resets the session: a restarted program may reuse the sequence numbers of its last run. */
  async open(arrival: Arrival): Promise<void> {
    await this.#withRetries(async (client, table) => {
      await prepare(client);
      const entry = await table.begin(arrival.receivedAt, 'read write');
      if (entry !== null && isRepeatedOpen(entry, arrival)) return;
      await this.#endTransaction(entry, arrival);
      await table.open(arrival.seq, OPEN);
    });
  }

  async call(call: SessionCall, arrival: Arrival): Promise<Content> {
    switch (call.name) {
      case 'execute_sql':
        return this.#execute(call, arrival);
      case 'execute_sql_txn':
        return this.#executeInTransaction(call, arrival);
      case 'begin_txn':
        return this.#begin(arrival);
      case 'commit_txn':
        return this.#commit(arrival);
      case 'rollback_txn':
        return this.#rollback(arrival);
      case 'close_connection':
        return this.#close(arrival);
    }
  }

  async #execute({ query, parameters }: SessionCall, arrival: Arrival): Promise<Content> {
    const { seq, receivedAt } = arrival;
    const token = randomUUID();
    let result: Content | null = null;
    const values = plainValues(query, parameters);
    return this.#withRetries(async (client, table) => {
      if (values !== null) {
        const texts = { before: table.readingTexts(seq, receivedAt), select: query, values };
        const reading = new PipelinedSelect(texts, new Statement(query, parameters, this.#cells));
        const read = await client.query(reading).result;
        if (read !== null) return read;
        await client.query('rollback');
      }
      const entry = opened(await table.begin(receivedAt));
      // The connection may have been lost after the commit succeeded.
      const known = entry.token === token ? result : replyTo(entry, 'execute_sql', arrival, entry.wasOpenedSince);
      if (known !== null) return known;
      result = await this.#run(client, query, parameters);
      if (entry.isReadOnly) await client.query('commit');
      else if (seq === null) await table.commitStatement({ token });
      else {
        const isKept = result.length <= READ_BYTES_KEPT || (await table.hasChanged());
        await table.commitStatement({ seq, method: 'execute_sql', reply: isKept ? result : null });
      }
      return result;
    });
  }

  async #executeInTransaction({ query, parameters }: SessionCall, arrival: Arrival): Promise<Content> {
    const transaction = this.#transaction;
    if (transaction === null) return this.#withoutTransaction(arrival);
    const known = replyTo(transaction.last, 'execute_sql_txn', arrival);
    if (known !== null) return known;
    try {
      const reply = await this.#run(transaction.client, query, parameters);
      if (arrival.seq !== null) transaction.last = { seq: arrival.seq, method: 'execute_sql_txn', reply };
      return reply;
    } catch (thrown) {
      if (isTransient(thrown)) this.#drop(transaction.client, thrown);
      if (this.#transaction === null) throw this.#lossOf();
      throw thrown;
    }
  }

  /** Throws the reason why there is no transaction to execute a statement in. */
  async #withoutTransaction(arrival: Arrival): Promise<never> {
    return this.#withRetries(async (_, table) => {
      const entry = opened(await table.begin(arrival.receivedAt));
      throw this.#hasLost(entry, arrival) ? this.#lossOf() : NO_TRANSACTION;
    });
  }

  async #begin(arrival: Arrival): Promise<Content> {
    if (this.#transaction !== null) return NOTHING;
    const name = `${this.#context.self} ${randomUUID()}`;
    const last = mark('begin_txn', arrival);
    await this.#withRetries(async (client, table) => {
      const entry = opened(await table.begin(arrival.receivedAt));
      if (entry.transaction !== name) {
        if (replyTo(entry, 'begin_txn', arrival, entry.wasOpenedSince) !== null) return;
        this.#hasLost(entry, arrival);
        await table.commit({ ...last, transaction: name });
      } else await client.query('rollback');
      await client.query('begin');
      this.#transaction = { name, client, last: { seq: null, method: null, reply: null, ...last } };
      this.#client = null;
    });
    return NOTHING;
  }

  async #commit(arrival: Arrival): Promise<Content> {
    const transaction = this.#transaction;
    if (transaction !== null) {
      const known = replyTo(transaction.last, 'commit_txn', arrival);
      if (known !== null) return known;
      this.#transaction = null;
      if (await this.#commitTransaction(transaction, arrival)) return NOTHING;
    }
    return this.#withRetries(async (_, table) => {
      const entry = opened(await table.begin(arrival.receivedAt));
      // The connection may have been lost after the commit succeeded.
      if (transaction !== null && entry.token === transaction.name) return NOTHING;
      const known = replyTo(entry, 'commit_txn', arrival, entry.wasOpenedSince);
      if (known !== null) return known;
      if (!this.#hasLost(entry, arrival)) return NOTHING;
      // Store the error for retries, because committing without a transaction would otherwise succeed.
      const reply = errorContent(this.#lossOf());
      await table.commit({ ...mark('commit_txn', arrival, reply), transaction: null });
      return reply;
    });
  }

  /** False if the transaction was not committed, or its outcome is unknown. */
  async #commitTransaction({ name, client }: Transaction, arrival: Arrival): Promise<boolean> {
    try {
      const table = new SessionTable(client, this.id, this.login.user);
      if (!(await table.endTransaction(name, mark('commit_txn', arrival)))) throw this.#lossOf();
      await client.query('commit');
      this.#keep(client);
      return true;
    } catch (thrown) {
      const error = toDatabaseError(thrown);
      if (isTransient(thrown)) this.#loss = null;
      else this.#loss = error.state === FAILED_STATE ? FAILED_BEFORE : error;
      await this.#abort(client);
      return false;
    }
  }

  async #rollback(arrival: Arrival): Promise<Content> {
    const transaction = this.#transaction;
    if (transaction !== null && replyTo(transaction.last, 'rollback_txn', arrival) !== null) return NOTHING;
    await this.#withRetries(async (_, table) => {
      const entry = opened(await table.begin(arrival.receivedAt));
      if (replyTo(entry, 'rollback_txn', arrival, entry.wasOpenedSince) !== null) return;
      if (await this.#endTransaction(entry, arrival)) {
        await table.commit({ ...mark('rollback_txn', arrival), transaction: null });
      }
    });
    return NOTHING;
  }

  async #close(arrival: Arrival): Promise<Content> {
    await this.#withRetries(async (_, table) => {
      const entry = await table.begin(arrival.receivedAt);
      if (entry === null || replyTo(entry, 'close_connection', arrival, entry.wasOpenedSince) !== null) return;
      await this.#endTransaction(entry, arrival);
      await table.close();
    });
    this.release();
    return NOTHING;
  }

  /** Rolls back the session's transaction. False if there is none. Throws if another member owns it. */
  async #endTransaction(entry: Entry | null, arrival: Arrival): Promise<boolean> {
    const transaction = this.#transaction;
    this.#transaction = null;
    if (transaction !== null) await this.#abort(transaction.client);
    return entry !== null && this.#hasLost(entry, arrival);
  }

  /** True if the session row names a transaction that this member does not have. Throws if another member owns it. */
  #hasLost({ transaction }: Entry, { gone }: Arrival): boolean {
    if (transaction === null) return false;
    const [member = ''] = transaction.split(' ');
    if (member !== this.#context.self && member !== gone) throw new RemoteTransactionError(member);
    return true;
  }

  #lossOf(): DatabaseError {
    const loss =
      this.#loss ?? new DatabaseError('40000', LOSS, 'The connection to PostgreSQL was lost. Begin it again.');
    this.#loss = null;
    return loss;
  }

  async #run(client: pg.Client, query: string, parameters: readonly Buffer[]): Promise<Content> {
    return client.query(new Statement(query, parameters, this.#cells)).result;
  }

  /**
   * Runs idempotent work, retrying on a new connection until PostgreSQL responds. Rolls back a transaction that the
   * work leaves open.
   */
  async #withRetries<Result>(work: (client: pg.Client, table: SessionTable) => Promise<Result>): Promise<Result> {
    for (const until = performance.now() + RETRY_MS_MAX; ; await pause(RETRY_PAUSE_MS)) {
      let client: pg.Client | null = null;
      try {
        client = this.#client ?? (await connect(this.login, this.#context, (lost, why) => this.#drop(lost, why)));
        this.#client = client;
        const result = await work(client, new SessionTable(client, this.id, this.login.user));
        if (this.#client === client && client.getTransactionStatus() !== 'I') await client.query('rollback');
        return result;
      } catch (thrown) {
        if (!isTransient(thrown)) {
          if (client !== null) await client.query('rollback').catch(() => undefined);
          throw thrown;
        }
        if (client !== null) this.#drop(client, thrown);
        if (performance.now() > until) throw toDatabaseError(thrown);
      }
    }
  }

  /** Keeps a connection for the next call, unless the session already has one. */
  #keep(client: pg.Client): void {
    if (this.#client === null) this.#client = client;
    else void client.end().catch(() => undefined);
  }

  async #abort(client: pg.Client): Promise<void> {
    try {
      await client.query('rollback');
      this.#keep(client);
    } catch {
      // The transaction was aborted with the connection.
    }
  }

  /** Discards a lost connection and its transaction. */
  #drop(client: pg.Client, why: unknown): void {
    if (this.#client === client) this.#client = null;
    if (this.#transaction?.client === client) {
      this.#transaction = null;
      this.#loss = new DatabaseError('40000', LOSS, `PostgreSQL: ${messageOf(why)}. Begin it again.`, why);
    }
    void client.end().catch(() => undefined);
  }
}

function opened(entry: Entry | null): Entry {
  if (entry === null) throw NOT_OPEN;
  return entry;
}
