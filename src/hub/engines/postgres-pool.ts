import pg from 'pg';
import { DialedSocket } from '../../net/dialed-socket.js';
import { ENGINE_CALL_MS_MAX, ENGINE_CONNECTIONS_MAX, STATEMENT_MS_MAX } from '../limits.js';
import { clientUnder } from './postgres-login.js';
import { serversOf } from './postgres-url.js';

const READ_ONLY_TRANSACTION = '25006';
const IDLE_CONNECTION_MS = 180_000;
/** How long a statement other than a page waits for a lock. */
const LOCK_MS_MAX = 5_000;
/** The driver's message if all connections are in use. That says nothing about the server. */
const POOL_IS_BUSY = 'timeout exceeded when trying to connect';

/**
 * These settings end with the transaction, so they work behind a pooler, which rejects them at the start of a session.
 * Pages must follow an index: while the statistics lack a new list or site, each would otherwise sort all its rows.
 */
const BEGIN = `begin isolation level read committed; set local statement_timeout = ${STATEMENT_MS_MAX};
  set local lock_timeout = ${LOCK_MS_MAX}; set local idle_in_transaction_session_timeout = ${STATEMENT_MS_MAX};
  set local jit = off; set local enable_seqscan = off; set local enable_bitmapscan = off`;

const IS_READ_ONLY = "select current_setting('transaction_read_only') = 'on' as is_read_only";

/** The connections to the servers of a URL. It uses the first that accepts writes, until that fails. */
export class PostgresPool {
  /** For each server, a pool for each way to connect. The way that has worked last is first. */
  readonly #servers: pg.Pool[][];
  readonly #needsPrimary: boolean;
  #current = 0;
  /** Grows when a failure suggests that the other open connections are useless too. */
  #generation = 0;
  readonly #generations = new WeakMap<pg.PoolClient, number>();
  readonly #writable = new WeakSet<pg.PoolClient>();

  /** Throws ERR_OPTION if the URL is invalid. */
  constructor(url: string) {
    const { servers, connectMs, needsPrimary, login, ignored } = serversOf(url, process.env);
    if (ignored.length > 0)
      process.emitWarning(`the hub ignores these parameters of its engine: ${ignored.join(', ')}`, 'BaristaWarning');
    this.#needsPrimary = needsPrimary;
    this.#servers = servers.map(({ config, ssl: ways }) =>
      ways.map((ssl) => {
        const pool = new pg.Pool({
          Client: clientUnder(login),
          ssl,
          enableChannelBinding: login.bindsChannel,
          idleTimeoutMillis: IDLE_CONNECTION_MS,
          max: ENGINE_CONNECTIONS_MAX,
          connectionTimeoutMillis: connectMs,
          // The connections are replaced before the caller gives up and tries again.
          query_timeout: (STATEMENT_MS_MAX + ENGINE_CALL_MS_MAX) / 2,
          stream: () => new DialedSocket(),
          ...config,
        });
        // The pool discards a broken connection, and a call that used it rejects. An unhandled event would end the process.
        return pool.on('error', () => undefined).on('connect', (client) => client.on('error', () => undefined));
      }),
    );
  }

  /** Executes a statement in one round trip. It must limit its own waits. */
  call<Result>(text: string, values: readonly unknown[]): Promise<readonly Result[]> {
    return this.#using(async (client) => (await client.query(text, [...values])).rows);
  }

  /** Executes a statement, or several without parameters, under the time limits. */
  query<Result>(text: string, values: readonly unknown[] = []): Promise<readonly Result[]> {
    return this.#using(async (client) => {
      await client.query(BEGIN);
      const { rows } = await client.query(text, [...values]);
      await client.query('commit');
      return rows;
    });
  }

  async close(): Promise<void> {
    await Promise.all(this.#servers.flat().map((pool) => pool.end()));
  }

  async #using<T>(work: (client: pg.PoolClient) => Promise<T>): Promise<T> {
    const generation = this.#generation;
    const client = await this.#connect();
    try {
      const result = await work(client);
      client.release();
      return result;
    } catch (thrown) {
      // The server reports an error before it releases the locks, which a retry on another connection would still meet.
      if (thrown instanceof pg.DatabaseError) await client.query('').catch(() => undefined);
      // It may be within a transaction, or lead to a former primary.
      client.release(true);
      // Each connection to a server that has gone silent would otherwise cost a timeout of its own.
      const isOfServer = !(thrown instanceof pg.DatabaseError) || thrown.code === READ_ONLY_TRANSACTION;
      if (isOfServer && generation === this.#generation) this.#generation += 1;
      throw thrown;
    }
  }

  async #connect(): Promise<pg.PoolClient> {
    const { length } = this.#servers;
    if (length === 1 && !this.#needsPrimary) return this.#connectTo(0);
    let failure: unknown = null;
    let standby: number | null = null;
    for (const at of this.#servers.map((_, i) => (this.#current + i) % length)) {
      let client: pg.PoolClient | undefined;
      try {
        client = await this.#connectTo(at);
        if (this.#writable.has(client) || !(await client.query(IS_READ_ONLY)).rows[0].is_read_only) {
          this.#writable.add(client);
          this.#current = at;
          return client;
        }
        standby ??= at;
      } catch (thrown) {
        if ((thrown as Error).message === POOL_IS_BUSY) throw thrown;
        failure ??= thrown;
      }
      client?.release(true);
    }
    // No reachable server accepts writes, as during a failover. A standby still serves reads, and the next call
    // searches for the primary again.
    if (standby !== null && !this.#needsPrimary) return this.#connectTo(standby);
    throw standby === null ? failure : new Error('every reachable server is read-only', { cause: failure });
  }

  async #connectTo(server: number): Promise<pg.PoolClient> {
    for (;;) {
      const client = await this.#checkOut(server);
      if ((this.#generations.get(client) ?? this.#generation) === this.#generation) {
        this.#generations.set(client, this.#generation);
        return client;
      }
      client.release(true);
    }
  }

  async #checkOut(server: number): Promise<pg.PoolClient> {
    const [first, second] = this.#servers[server] as [pg.Pool, pg.Pool?];
    try {
      return await first.connect();
    } catch (thrown) {
      // Only a server that has answered may accept the other way.
      const { message, code = '' } = thrown as NodeJS.ErrnoException;
      const hasNoTls = message.includes('does not support SSL');
      if (second === undefined || !(hasNoTls || /^(?:28000|08P01|ERR_SSL|EPROTO)/.test(code))) throw thrown;
      // With `sslmode=prefer`, a server without TLS may then refuse the password. The operator needs that error, and
      // the first one would blame TLS.
      const client = await second.connect().catch((other) => Promise.reject(hasNoTls ? other : thrown));
      this.#servers[server] = [second, first];
      return client;
    }
  }
}
