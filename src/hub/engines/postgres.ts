import pg from 'pg';
import { BaristaError } from '../../base/errors.js';
import {
  type Engine,
  type Entry,
  type FeedEntry,
  newPageId,
  type Page,
  type Registration,
  type Report,
  type Row,
  type Site,
} from '../engine.js';
import {
  ENGINE_CALL_MS_MAX,
  ENGINE_CONNECT_MS_MAX,
  ENGINE_CONNECTIONS_MAX,
  PAGE_BYTES_MAX,
  PAGE_ROWS_MAX,
  STATEMENT_MS_MAX,
  SWEEP_ROWS_MAX,
} from '../limits.js';
import { CommitQueue, type SitePage } from './commit-queue.js';
import { arrayOf, BYTEA, keyArraysOf, keyColumnOf, pageArraysOf } from './postgres-columns.js';
import { SCHEMA } from './postgres-schema.js';

const UNDEFINED_TABLE = '42P01';
/** The SQLSTATEs of a server that is unreachable, read-only, out of resources or shutting down. */
const SERVER_TROUBLE = /^(?:08|25|53|57P|58)/;

/** Every statement looks up keys in an index, however small the tables were when it was planned. So plan it once. */
const PLANNER_OPTIONS =
  '-c plan_cache_mode=force_generic_plan -c enable_seqscan=off -c enable_mergejoin=off -c jit=off';
const IDLE_CONNECTION_MS = 180_000;

const milliseconds = (column: string): string => `round(extract(epoch from ${column}) * 1000)::float8`;

const SITE = `site as name, feeds, token_hash as "tokenHash", authority, report::json,
  json_build_object('page', page, 'cursor', cursor, 'copy', copy, 'isWhole', is_whole) as position,
  ${milliseconds('contact_at')} as "contactAt", ${milliseconds('caught_up_at')} as "caughtUpAt"`;
const ROW = `key, key_bytes, value, value_bytes, stamp, ${milliseconds('expires')} as expires`;

/** Limits a query's rows to PAGE_BYTES_MAX, plus one row. */
const paged = (query: string, order: string, size: string): string => `select * from (
  select *, sum(${size}) over (order by ${order} rows between unbounded preceding and 1 preceding) as before
  from (${query} order by ${order} limit ${PAGE_ROWS_MAX}) as next
) as sized where coalesce(before, 0) < ${PAGE_BYTES_MAX} order by ${order}`;

/** Each call is one statement, so a worker that dies or hangs leaves no open transaction. All data are parameters. */
const STATEMENTS = {
  version: 'select max(version) as version from hub.schema_version',
  register: `with feeds as (insert into hub.feeds select unnest($2::text[]) order by 1 on conflict do nothing)
    insert into hub.sites (site, feeds, token_hash, authority, page) values ($1, $2, $3, $4, $5)
    on conflict (site) do update set feeds = $2, token_hash = $3, authority = $4`,
  site: `select ${SITE} from hub.sites where site = $1`,
  sites: `select ${SITE} from hub.sites order by site`,
  report: `update hub.sites
    set report = $2, contact_at = now(), caught_up_at = case when $3 then now() else caught_up_at end
    where site = $1 returning ${SITE}`,
  commit: `with won as (
      update hub.sites as old
      set page = new.page, cursor = new.cursor, copy = new.copy::integer, is_whole = new.is_whole::boolean,
        report = coalesce(new.report, old.report),
        contact_at = case when new.report is null then contact_at else now() end,
        caught_up_at = case when new.backlog = '0' then now() else caught_up_at end
      from unnest($1::text[], $2::text[], $3::text[], $4::text[], $5::text[], $6::text[], $7::text[], $8::text[])
        as new (site, follows, page, cursor, copy, is_whole, report, backlog)
      where old.site = new.site and old.page = new.follows returning old.site, old.copy
    ), deleted as (
      delete from hub.values as old
      using (select site, key from unnest($9::text[], $10::text[]) as gone (site, key) join won using (site) offset 0) as gone
      where old.site = gone.site and old.key = gone.key
    ), put as (
      insert into hub.values as old (site, key, key_bytes, value, value_bytes, json, stamp, expires, copy)
      select site, key, key_bytes, value, value_bytes, case when is_json is not null then value::jsonb end, stamp,
        to_timestamp(expires::float8 / 1000), copy
      from unnest($11::text[], $12::text[], $13::bytea[], $14::text[], $15::bytea[], $16::text[], $17::text[], $18::text[])
        as new (site, key, key_bytes, value, value_bytes, is_json, stamp, expires)
      join won using (site)
      on conflict (site, key) do update
      set (value, value_bytes, json, stamp, expires, copy) =
        (excluded.value, excluded.value_bytes, excluded.json, excluded.stamp, excluded.expires, excluded.copy)
      where (old.stamp, old.copy, old.expires, old.value, old.value_bytes) is distinct from
        (excluded.stamp, excluded.copy, excluded.expires, excluded.value, excluded.value_bytes)
    ) select site from won`,
  sweep: `with next as (
      select max(key) as last from
        (select key from hub.values where site = $1 and key > $2 order by key limit ${SWEEP_ROWS_MAX}) as keys
    ), deleted as (
      delete from hub.values where site = $1 and key > $2 and key <= (select last from next)
        and copy < (select copy from hub.sites where site = $1 and is_whole)
    ) select last from next`,
  get: `select ${ROW} from hub.values where site = $1 and key = $2`,
  rows: paged(
    `select ${ROW} from hub.values where site = $1 and key > $2`,
    'key',
    'coalesce(octet_length(value), octet_length(value_bytes))',
  ),
  // The lock on the feed's row lasts until the commit, so numbers become visible in order.
  send: `with feed as (
      update hub.feeds set head = greatest(head, ${milliseconds('now()')}::bigint * 1000) + cardinality($2::text[])
      where feed = $1 returning head - cardinality($2::text[]) as before
    ), put as (
      insert into hub.feed_entries (feed, key, key_bytes, value_bytes, seq)
      select $1, key, key_bytes, value_bytes, before + number
      from feed, unnest($2::text[], $3::bytea[], $4::bytea[]) with ordinality as new (key, key_bytes, value_bytes, number)
      on conflict (feed, key) do update set value_bytes = excluded.value_bytes, seq = excluded.seq
    ) select from feed`,
  feed: paged(
    'select key, key_bytes, value_bytes, seq from hub.feed_entries where feed = $1 and seq > $2',
    'seq',
    'octet_length(key) + coalesce(octet_length(value_bytes), 0)',
  ),
  heads: 'select feed, head::float8 from hub.feeds',
} as const;

interface StoredEntry {
  readonly key: string;
  readonly key_bytes: Buffer | null;
  readonly value?: string | null;
  readonly value_bytes: Buffer | null;
}

type StoredRow = StoredEntry & Pick<Row, 'stamp' | 'expires'>;

/** A hub in the schema `hub` of a PostgreSQL database. */
export class PostgresEngine implements Engine {
  readonly #pool: pg.Pool;
  readonly #commits = new CommitQueue(
    (pages) => this.#commitAll(pages),
    (error) => error instanceof pg.DatabaseError && !SERVER_TROUBLE.test(error.code ?? ''),
  );

  constructor(url: string) {
    this.#pool = new pg.Pool({
      connectionString: url,
      fallback_application_name: 'barista hub',
      options: PLANNER_OPTIONS,
      idleTimeoutMillis: IDLE_CONNECTION_MS,
      max: ENGINE_CONNECTIONS_MAX,
      connectionTimeoutMillis: ENGINE_CONNECT_MS_MAX,
      statement_timeout: STATEMENT_MS_MAX,
      query_timeout: ENGINE_CALL_MS_MAX,
    });
    // The pool discards a broken connection, and a call that used it rejects. An unhandled event would end the process.
    this.#pool.on('error', () => undefined).on('connect', (client) => client.on('error', () => undefined));
  }

  async init(): Promise<void> {
    const encoding = (await this.#pool.query('show server_encoding')).rows[0].server_encoding;
    if (encoding !== 'UTF8') {
      const advice = "Create a database for the hub: create database chain encoding 'UTF8' template template0";
      throw new BaristaError('ERR_ENGINE', `the database has the encoding ${encoding}, not UTF8`, { advice });
    }
    await this.#pool.query(SCHEMA);
  }

  async version(): Promise<number | null> {
    try {
      return (await this.#query<{ version: number | null }>('version'))[0]?.version ?? null;
    } catch (thrown) {
      if (thrown instanceof pg.DatabaseError && thrown.code === UNDEFINED_TABLE) return null;
      throw thrown;
    }
  }

  async register(site: string, { feeds, tokenHash, authority }: Registration): Promise<void> {
    await this.#query('register', site, feeds, tokenHash, authority, newPageId());
  }

  async site(site: string): Promise<Site | null> {
    return (await this.#query<Site>('site', site))[0] ?? null;
  }

  sites(): Promise<readonly Site[]> {
    return this.#query<Site>('sites');
  }

  async report(site: string, report: Report): Promise<Site | null> {
    return (await this.#query<Site>('report', site, JSON.stringify(report), report.backlog === 0))[0] ?? null;
  }

  commit(site: string, page: Page): Promise<boolean> {
    return this.#commits.add(site, page);
  }

  async sweep(site: string, after: string): Promise<string | null> {
    return (await this.#query<{ last: string | null }>('sweep', site, after))[0]?.last ?? null;
  }

  async get(site: string, key: string): Promise<Row | null> {
    return (await this.#query<StoredRow>('get', site, keyColumnOf(key))).map(rowOf)[0] ?? null;
  }

  async rows(site: string, after: string): Promise<readonly Row[]> {
    return (await this.#query<StoredRow>('rows', site, keyColumnOf(after))).map(rowOf);
  }

  async send(feed: string, entries: readonly Entry[]): Promise<boolean> {
    const keys = keyArraysOf(entries.map(({ key }) => key));
    const values = entries.map(({ value }) => value);
    return (await this.#query('send', feed, ...keys, arrayOf(BYTEA, values))).length === 1;
  }

  async feed(feed: string, after: number): Promise<readonly FeedEntry[]> {
    const stored = await this.#query<StoredEntry & { seq: string }>('feed', feed, after);
    return stored.map((entry) => ({ ...entryOf(entry), seq: Number(entry.seq) }));
  }

  async heads(): Promise<ReadonlyMap<string, number>> {
    return new Map((await this.#query<{ feed: string; head: number }>('heads')).map(({ feed, head }) => [feed, head]));
  }

  close(): Promise<void> {
    return this.#pool.end();
  }

  async #commitAll(pages: readonly SitePage[]): Promise<ReadonlySet<string>> {
    return new Set((await this.#query<{ site: string }>('commit', ...pageArraysOf(pages))).map(({ site }) => site));
  }

  async #query<Result>(name: keyof typeof STATEMENTS, ...values: unknown[]): Promise<readonly Result[]> {
    return (await this.#pool.query({ name, text: STATEMENTS[name], values })).rows;
  }
}

function entryOf({ key, key_bytes, value, value_bytes }: StoredEntry): Entry {
  return { key: key_bytes?.toString() ?? key, value: value == null ? value_bytes : Buffer.from(value) };
}

function rowOf(stored: StoredRow): Row {
  return { ...entryOf(stored), stamp: stored.stamp, expires: stored.expires };
}
