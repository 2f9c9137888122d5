import pg from 'pg';
import { BaristaError, messageOf } from '../../../base/errors.js';

/** Barista's own database role. Clients cannot log in as it. */
export const OWN_ROLE = 'barista';

/** The replication slot that keeps WAL for the other members. No standby streams from it: Barista advances it. */
export const OWN_SLOT = 'barista_wal';

/** The time within which a healthy server responds, in milliseconds. */
export const RESPONSE_MS = 10_000;
/** The milliseconds in which a login finishes after the release of a lock. */
const UNLOCKED_MS = 2_000;

/** The SQLSTATE of a server that is starting or shutting down. */
export const CANNOT_CONNECT_NOW = '57P03';

/** The SQLSTATEs of a database that does not exist, and of one that accepts no connections. */
export const NO_DATABASE = '3D000';
export const CLOSED_DATABASE = '55000';

/** The SQLSTATE of a statement or login that has given up waiting for a lock. */
export const LOCKED = '55P03';

/** The rows of `pg_stat_activity`. The view itself also reads catalogs, on which users may hold locks. */
export const ACTIVITY = 'pg_stat_get_activity(null)';

/** The ID of the role of Barista's own session, which needs no catalog either. */
export const OWN_ROLE_ID = '(select usesysid from pg_stat_get_activity(pg_backend_pid()))';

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
  'role=none',
  'idle_in_transaction_session_timeout=0',
  'exit_on_error=off',
  'standard_conforming_strings=on',
  'extra_float_digits=1',
  'client_min_messages=error',
  'update_process_title=on',
  'jit=off',
  'max_parallel_workers_per_gather=0',
  'work_mem=4MB',
  'temp_file_limit=-1',
  'log_statement=none',
  'log_min_duration_statement=-1',
  // The standbys need not acknowledge Barista's own writes.
  'synchronous_commit=local',
];
const NO_LIBRARIES = ['session_preload_libraries=', 'local_preload_libraries='];
const SESSION_SETTINGS_FROM_17 = ['transaction_timeout=0', 'event_triggers=off'];

/** Returns the `options` of Barista's own connections to a server of this major version. */
export function sessionOptions(version: number, loadsLibraries = false): string {
  return [
    ...SESSION_SETTINGS,
    ...(loadsLibraries ? [] : NO_LIBRARIES),
    ...(version >= 17 ? SESSION_SETTINGS_FROM_17 : []),
  ]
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

/** Waits for work that is repeated periodically, and so may be skipped while a user holds a lock that it needs. */
export async function unlessLocked(work: Promise<void>): Promise<void> {
  try {
    await work;
  } catch (thrown) {
    if (!isLocked(thrown)) throw thrown;
  }
}

export function isLocked(thrown: unknown): boolean {
  return thrown instanceof QueryError && thrown.state === LOCKED;
}

export type Row = readonly unknown[];

export interface ControlConfig extends pg.ClientConfig {
  readonly replication?: 'true';
  /** Resolves to true if a lock explains why a login has not finished. */
  readonly isLoginLocked?: () => Promise<boolean>;
}

/** Barista's own connection to a server. It connects on demand, and every call has a time limit. */
export class ControlConnection {
  readonly #config: ControlConfig;
  /** The database that the next connection tries first. */
  #database: string;
  #client: { readonly client: pg.Client; readonly connected: Promise<unknown> } | null = null;

  constructor(config: ControlConfig) {
    this.#config = { user: OWN_ROLE, application_name: 'barista', ssl: false, ...config };
    this.#database = config.database ?? DATABASES[0];
  }

  /** Opens a connection for one statement. */
  static async once(config: ControlConfig, sql: string, limitMs = RESPONSE_MS): Promise<Row> {
    const connection = new ControlConnection(config);
    try {
      return await connection.row(sql, limitMs);
    } finally {
      connection.close();
    }
  }

  /** Resolves to the first row of the last statement. Rejects with a `QueryError`, or with ERR_TIMEOUT. */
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
    try {
      await this.#untilLoggedIn(connected, limitMs);
      const results = await within(limitMs, client.query<unknown[]>({ text, rowMode: 'array' }));
      return [results].flat().at(-1)?.rows[0] ?? [];
    } catch (thrown) {
      const error = thrown instanceof BaristaError ? thrown : new QueryError(thrown);
      // Another login could wait for the same lock, and each abandoned one would use up a connection.
      if (this.#client?.client === client && !isLocked(error)) this.close();
      throw error;
    }
  }

  /** A login reads catalogs before its `lock_timeout` applies. */
  async #untilLoggedIn(connected: Promise<unknown>, limitMs: number): Promise<void> {
    try {
      await within(limitMs, connected);
    } catch (thrown) {
      const { isLoginLocked } = this.#config;
      if (!(thrown instanceof BaristaError) || thrown.code !== 'ERR_TIMEOUT' || isLoginLocked === undefined)
        throw thrown;
      if (await isLoginLocked())
        throw new QueryError(Object.assign(new Error('logins wait for a lock on a system catalog'), { code: LOCKED }));
      // The lock may have been released a moment ago.
      await within(UNLOCKED_MS, connected);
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
      if (this.#client?.client === client) this.close();
      const error = new DatabaseError(thrown);
      throw [NO_DATABASE, CLOSED_DATABASE].includes(error.state) ? error : thrown;
    });
    this.#client = { client, connected };
    return this.#client;
  }
}

async function within<T>(limitMs: number, response: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const limit = new Promise<never>((_, reject) => {
    // If this process was suspended, the response is waiting to be read.
    timer = setTimeout(() => {
      timer = setTimeout(() => reject(unresponsive()), 100);
    }, limitMs);
  });
  try {
    return await Promise.race([response, limit]);
  } finally {
    clearTimeout(timer);
  }
}
