import type pg from 'pg';

/*
 * The session table, stored in the clients' database. A row holds the last sequenced call of a session and its reply,
 * and is updated in that call's transaction. So every member knows which calls took effect, even after a failover.
 */

/** A session that was not used for this long is removed. */
const RETENTION = '7 days';

const NO_SUCH_TABLE = '42P01';

/** Each role sees only its own sessions, since they contain query results. */
const TABLE = `
create schema if not exists barista_sql;
create table if not exists barista_sql.sessions (
  client text not null,
  role name not null default session_user,
  seq bigint,
  method text,
  reply bytea,
  token text,
  transaction text,
  opened timestamptz not null,
  used timestamptz not null,
  primary key (role, client)
);
create index if not exists sessions_opened on barista_sql.sessions (opened);
comment on table barista_sql.sessions is 'The last call of each client of Barista SQL, so that no retry takes effect twice.';
alter table barista_sql.sessions enable row level security;
drop policy if exists own on barista_sql.sessions;
create policy own on barista_sql.sessions using (role = session_user);
grant usage on schema barista_sql to public;
grant select, insert, update, delete on barista_sql.sessions to public;`;

/** A row of the session table. */
export interface Entry {
  /** The sequence number, method and reply of the last call that took effect. Null for unsequenced calls. */
  readonly seq: bigint | null;
  readonly method: string | null;
  /** May also be null if the call was read-only; a retry then reads again. */
  readonly reply: Buffer | null;
  /** Identifies the last unsequenced write, or the last committed transaction. */
  readonly token: string | null;
  /** The open transaction: the address of the member that owns it, and a unique name. */
  readonly transaction: string | null;
  /** True if the session was opened, or used, after the current call arrived. */
  readonly wasOpenedSince: boolean;
  readonly wasUsedSince: boolean;
  /** True if the connection is read-only, so the session row cannot be updated either. */
  readonly isReadOnly: boolean;
}

/** An update of a session row. Absent fields are unchanged. */
export type Change = Partial<Pick<Entry, 'seq' | 'method' | 'reply' | 'token' | 'transaction'>>;

/** Accesses one client's session row, over a connection with that client's role. */
export class SessionTable {
  readonly #client: pg.Client;
  /** The client's id and role, escaped for SQL. */
  readonly #id: string;
  readonly #where: string;

  constructor(client: pg.Client, id: string, role: string) {
    this.#client = client;
    this.#id = client.escapeLiteral(id);
    this.#where = `where client = ${this.#id} and role = ${client.escapeLiteral(role)}`;
  }

  /**
   * Begins a transaction, locks the session until it ends, and reads the row. Returns null if the session is not open.
   * `receivedAt` is the arrival time of the call, from `performance.now()`.
   */
  async begin(receivedAt: number, mode = ''): Promise<Entry | null> {
    // PostgreSQL uses one timestamp for the whole query string: its arrival.
    const received = `statement_timestamp() - ${Math.round(performance.now() - receivedAt)} * interval '1 ms'`;
    // Each statement sees the commits before its start, so the last one sees those that the lock waited for.
    const text = `begin isolation level read committed ${mode};
      select pg_advisory_xact_lock(hashtextextended(${this.#id}, 0));
      select seq, method, reply, token, transaction, current_setting('transaction_read_only') = 'on' as read_only,
        opened > ${received} as opened_since, used > ${received} as used_since
      from barista_sql.sessions ${this.#where}`;
    const results = await this.#client.query(text).catch(async (thrown) => {
      if (thrown.code !== NO_SUCH_TABLE) throw thrown;
      await this.#client.query('rollback');
      return [];
    });
    const [row] = (results as unknown as readonly pg.QueryResult[])[2]?.rows ?? [];
    if (row === undefined) return null;
    return {
      seq: row.seq === null ? null : BigInt(row.seq),
      method: row.method,
      reply: row.reply,
      token: row.token,
      transaction: row.transaction,
      wasOpenedSince: row.opened_since,
      wasUsedSince: row.used_since,
      isReadOnly: row.read_only,
    };
  }

  /**
   * Returns the statements that precede a select. The last one returns true if the session is open and the call is new.
   * It records the call without a reply, and makes the transaction read-only.
   */
  readingTexts(seq: bigint | null, receivedAt: number): readonly string[] {
    const received = `now() - ${Math.round(performance.now() - receivedAt)} * interval '1 ms'`;
    const session =
      seq === null
        ? `select from barista_sql.sessions ${this.#where}`
        : `update barista_sql.sessions set ${this.#assignments({ seq, method: 'execute_sql', reply: null })} ${this.#where}
            and (seq is null or (seq < ${seq} and opened <= ${received})) returning 1`;
    return [
      'begin isolation level read committed',
      `select pg_advisory_xact_lock(hashtextextended(${this.#id}, 0))`,
      `with session as (${session}) select count(*) = 1, set_config('synchronous_commit', 'off', true),
        set_config('transaction_read_only', 'on', true) from session`,
    ];
  }

  /** Resets the session to this sequence number, and commits. */
  async open(seq: bigint | null, method: string): Promise<void> {
    const values = `${this.#id}, ${seq}, ${this.#client.escapeLiteral(method)}, clock_timestamp(), clock_timestamp()`;
    await this.#client.query(`insert into barista_sql.sessions (client, seq, method, opened, used) values (${values})
      on conflict (role, client) do update set seq = excluded.seq, method = excluded.method, reply = null, token = null,
        transaction = null, opened = excluded.opened, used = excluded.used;
      delete from barista_sql.sessions
        where opened < now() - interval '${RETENTION}' and used < now() - interval '${RETENTION}';
      commit`);
  }

  async close(): Promise<void> {
    await this.#client.query(`delete from barista_sql.sessions ${this.#where}; commit`);
  }

  /** Changes the session in the current transaction, and commits. */
  async commit(change: Change): Promise<void> {
    await this.#client.query(`update barista_sql.sessions set ${this.#assignments(change)} ${this.#where}; commit`);
  }

  /**
   * Commits the current transaction after a statement. If that was read-only, the commit does not wait for replication,
   * and an unsequenced call does not update the session at all.
   */
  async commitStatement(change: Change): Promise<void> {
    const hasOnlyRead = 'pg_current_xact_id_if_assigned() is null';
    const condition = change.seq === undefined ? `and not (${hasOnlyRead})` : '';
    await this.#client.query(`select set_config('synchronous_commit', 'off', true) where ${hasOnlyRead};
      update barista_sql.sessions set ${this.#assignments(change)} ${this.#where} ${condition};
      commit`);
  }

  /** Updates the session within its open transaction. Returns false if another member has declared that lost. */
  async endTransaction(name: string, change: Change): Promise<boolean> {
    // The lock makes a retry wait for the outcome of this call.
    const results = await this.#client.query(`select pg_advisory_xact_lock(hashtextextended(${this.#id}, 0));
      update barista_sql.sessions set ${this.#assignments({ ...change, token: name, transaction: null })}
      ${this.#where} and transaction = ${this.#client.escapeLiteral(name)}`);
    return (results as unknown as readonly pg.QueryResult[])[1]?.rowCount === 1;
  }

  /** True if the current transaction has changed anything. */
  async hasChanged(): Promise<boolean> {
    const { rows } = await this.#client.query('select pg_current_xact_id_if_assigned() is not null as changed');
    return rows[0]?.changed === true;
  }

  #assignments({ reply, ...texts }: Change): string {
    const literal = (value: string | bigint | null): string =>
      typeof value === 'string' ? this.#client.escapeLiteral(value) : `${value}`;
    return [
      'used = clock_timestamp()',
      ...Object.entries(texts).map(([column, value]) => `${column} = ${literal(value)}`),
      ...(reply === undefined ? [] : [`reply = ${reply === null ? 'null' : `'\\x${reply.toString('hex')}'`}`]),
    ].join(', ');
  }
}

/** Creates the session table if it does not exist. */
export async function prepare(client: pg.Client): Promise<void> {
  const { rows } = await client.query("select to_regclass('barista_sql.sessions') is null as missing");
  if (rows[0]?.missing !== true) return;
  // Concurrent creation would fail.
  await client.query(`begin; select pg_advisory_xact_lock(hashtextextended('barista_sql', 0)); ${TABLE}; commit`);
}
