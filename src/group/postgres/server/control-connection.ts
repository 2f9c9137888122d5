import pg from 'pg';
import { BaristaError, messageOf } from '../../../base/errors.js';

/** Barista's own database role. Clients cannot log in as it. */
export const OWN_ROLE = 'barista';

/** The time within which a healthy server responds, in milliseconds. */
export const RESPONSE_MS = 10_000;

/** The SQLSTATE of a server that is starting or shutting down. */
export const CANNOT_CONNECT_NOW = '57P03';

/** The SQLSTATEs of a database that does not exist, and of one that accepts no connections. */
const NO_DATABASE = '3D000';
export const CLOSED_DATABASE = '55000';

/** The databases that Barista connects to, in order. A restore of `pg_dumpall --clean` drops one at a time. */
export const DATABASES = ['postgres', 'template1'] as const;

/** Overrides the defaults of the server, the database and the role that would change or break Barista's queries. */
const SESSION_SETTINGS = [
  'default_transaction_isolation=read\\ committed',
  'default_transaction_read_only=off',
  'statement_timeout=0',
  'lock_timeout=0',
  'idle_session_timeout=0',
  'search_path=pg_catalog',
  'session_preload_libraries=',
  'local_preload_libraries=',
  'log_statement=none',
  'log_min_duration_statement=-1',
  // The standbys need not acknowledge Barista's own writes.
  'synchronous_commit=local',
];
const SESSION_SETTINGS_FROM_17 = ['transaction_timeout=0', 'event_triggers=off'];

/** Returns the `options` of Barista's own connections to a server of this major version. */
export function sessionOptions(version: number): string {
  return [...SESSION_SETTINGS, ...(version >= 17 ? SESSION_SETTINGS_FROM_17 : [])]
    .map((setting) => `-c ${setting}`)
    .join(' ');
}

export function unresponsive(): BaristaError {
  return new BaristaError('ERR_TIMEOUT', `PostgreSQL has not responded for ${RESPONSE_MS / 1_000} s`);
}

/** A query that the server refused, or that did not reach it. */
export class QueryError extends BaristaError {
  /** The SQLSTATE, or the code of the system. */
  readonly state: string;

  constructor(cause: unknown) {
    super('ERR_CONN', messageOf(cause), { cause });
    this.state = `${(cause as { readonly code?: string } | null)?.code}`;
  }
}

/** A login that failed because of its database. */
class DatabaseError extends QueryError {}

export type Row = readonly unknown[];

/** Barista's own connection to a server. It connects on demand, and every call has a time limit. */
export class ControlConnection {
  readonly #config: pg.ClientConfig;
  /** The database that the next connection tries first. */
  #database: string;
  #client: { readonly client: pg.Client; readonly connected: Promise<unknown> } | null = null;

  constructor(config: pg.ClientConfig & { readonly replication?: 'true' }) {
    this.#config = { user: OWN_ROLE, application_name: 'barista', ssl: false, ...config };
    this.#database = config.database ?? DATABASES[0];
  }

  /** Opens a connection for one statement. */
  static async once(
    config: ConstructorParameters<typeof ControlConnection>[0],
    sql: string,
    limitMs = RESPONSE_MS,
  ): Promise<Row> {
    const connection = new ControlConnection(config);
    try {
      return await connection.row(sql, limitMs);
    } finally {
      connection.close();
    }
  }

  /** Resolves to the first row of a statement. Rejects with a `QueryError`, or with ERR_TIMEOUT. */
  async row(text: string, limitMs = RESPONSE_MS): Promise<Row> {
    const untried = DATABASES.filter((name) => name !== this.#database);
    for (;;) {
      try {
        return await this.#row(text, limitMs);
      } catch (thrown) {
        const next = untried.shift();
        if (next === undefined || !(thrown instanceof DatabaseError)) throw thrown;
        this.#database = next;
      }
    }
  }

  /** Ends the session. The next statement connects to this database. */
  moveTo(database: string): void {
    this.#database = database;
    this.close();
  }

  async #row(text: string, limitMs: number): Promise<Row> {
    const { client, connected } = this.#client ?? this.#connect();
    let timer: NodeJS.Timeout | undefined;
    const limit = new Promise<never>((_, reject) => {
      // If this process was suspended, the response is waiting to be read.
      timer = setTimeout(() => {
        timer = setTimeout(() => reject(unresponsive()), 100);
      }, limitMs);
    });
    try {
      const result = connected.then(() => client.query<unknown[]>({ text, rowMode: 'array' }));
      return (await Promise.race([result, limit])).rows[0] ?? [];
    } catch (thrown) {
      if (this.#client?.client === client) this.close();
      throw thrown instanceof BaristaError ? thrown : new QueryError(thrown);
    } finally {
      clearTimeout(timer);
    }
  }

  close(): void {
    const client = this.#client?.client;
    this.#client = null;
    void client?.end().catch(() => undefined);
    // A server that hangs never closes its side.
    if (client !== undefined) setTimeout(() => client.connection.stream.destroy(), 100).unref();
  }

  #connect(): { readonly client: pg.Client; readonly connected: Promise<unknown> } {
    const client = new pg.Client({ ...this.#config, database: this.#database });
    client.on('error', () => {
      if (this.#client?.client === client) this.#client = null;
    });
    const connected = client.connect().catch((thrown: unknown) => {
      const error = new DatabaseError(thrown);
      throw [NO_DATABASE, CLOSED_DATABASE].includes(error.state) ? error : thrown;
    });
    this.#client = { client, connected };
    return this.#client;
  }
}
