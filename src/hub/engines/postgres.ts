import pg from 'pg';
import { BaristaError } from '../../base/errors.js';
import type { AgedRow, StampRanges } from '../engine.js';
import {
  type Contact,
  type Credentials,
  type Engine,
  type Entry,
  type Erased,
  type FeedEntry,
  lagOf,
  type NewRegistration,
  newPageId,
  type Page,
  type Refusal,
  type Rejections,
  type Report,
  type Revocations,
  type Row,
  reporterOf,
  SCHEMA_REVISION,
  type Site,
  type Tombstone,
} from '../engine.js';
import { PAGE_ROWS_MAX, SWEEP_ROWS_MAX } from '../limits.js';
import { CommitQueue, type SitePage } from './commit-queue.js';
import { arrayOf, BYTEA, keyArraysOf, keyColumnOf, pageArraysOf, prefixColumnOf, TEXT } from './postgres-columns.js';
import { PAGE_PARAMETERS, parameters, SERVER_TROUBLE } from './postgres-functions.js';
import { PostgresPool } from './postgres-pool.js';
import { schemaAfter } from './postgres-schema.js';
import { SITE, STATEMENTS } from './postgres-statements.js';

const UNDEFINED_TABLE = '42P01';
/** The first version with `pg_current_xact_id`. */
const SERVER_VERSION_MIN = 130_000;
/** The number of locked rows of one site that a worker retries at a time. Each may wait for 5 ms. */
const LOCKED_ROWS_MAX = 200;

interface StoredEntry {
  readonly key: string;
  readonly key_bytes: Buffer | null;
  readonly value?: string | null;
  readonly value_bytes: Buffer | null;
}

type StoredFeedEntry = StoredEntry & { readonly seq: string };

interface StoredRow extends StoredEntry, Pick<Row, 'stamp' | 'expires'> {
  readonly state?: Buffer | null;
  readonly kind?: string | null;
  readonly is_dropped?: boolean | null;
}

/** A hub in the schema `hub` of a PostgreSQL database. */
export class PostgresEngine implements Engine {
  readonly #pool: PostgresPool;
  readonly #commits = new CommitQueue({
    commitAll: (pages) => this.#commitAll(pages),
    commitEach: (page) => this.#commitEach(page),
    isOfOnePage: isRefusal,
  });

  /** Throws ERR_OPTION if the URL is invalid. */
  constructor(url: string) {
    this.#pool = new PostgresPool(url);
  }

  async init(): Promise<void> {
    const [{ encoding = '', version = 0 } = {}] = await this.#pool.query<{ encoding?: string; version?: number }>(
      "select current_setting('server_encoding') as encoding, current_setting('server_version_num')::integer as version",
    );
    if (encoding !== 'UTF8') {
      const advice = "Create a database for the hub: create database chain encoding 'UTF8' template template0";
      throw new BaristaError('ERR_ENGINE', `the database has the encoding ${encoding}, not UTF8`, { advice });
    }
    if (version < SERVER_VERSION_MIN)
      throw new BaristaError('ERR_ENGINE', 'a hub needs PostgreSQL 13 or later', { advice: 'Upgrade the server.' });
    const revision = (await this.version())?.revision ?? 0;
    // Even a change without effect would lock the tables.
    if (revision < SCHEMA_REVISION) await this.#pool.query(schemaAfter(revision));
  }

  async version(): ReturnType<Engine['version']> {
    try {
      const [found] = await this.#query<{ version: number | null; has_revision: boolean }>('version');
      if (found?.version == null) return null;
      // The schema of release 0.2.0 has no table of revisions. A query of it would fail, and the hub would seem absent.
      const [later] = found.has_revision ? await this.#query<{ revision: number | null }>('revision') : [];
      return { version: found.version, revision: later?.revision ?? 1 };
    } catch (thrown) {
      if (thrown instanceof pg.DatabaseError && thrown.code === UNDEFINED_TABLE) return null;
      throw thrown;
    }
  }

  async probe(): Promise<void> {
    await this.#query('probe');
  }

  async register(site: string, registration: NewRegistration): Promise<void> {
    const { feeds, tokenHash, tokenGeneration, authority, prefixes, archive } = registration;
    const sent = prefixes && JSON.stringify(prefixes);
    await this.#query(
      'register',
      site,
      feeds,
      tokenHash,
      authority,
      sent,
      newPageId(),
      archive ?? null,
      tokenGeneration,
    );
  }

  async tokenKey(): Promise<string> {
    const [found] = await this.#query<{ key: string }>('tokenKey');
    if (found === undefined) throw new BaristaError('ERR_ENGINE', 'the table hub.token_key is empty');
    return found.key;
  }

  async saveRevocations(site: string, revocations: Revocations): Promise<void> {
    await this.#query('saveRevocations', site, JSON.stringify(revocations));
  }

  async site(site: string): Promise<Site | null> {
    return (await this.#pool.call<Site>(`select ${SITE} from hub.site_named($1)`, [site]))[0] ?? null;
  }

  sites(): Promise<readonly Site[]> {
    return this.#query<Site>('sites');
  }

  sitesOf(cluster: string): Promise<readonly Site[]> {
    return this.#query<Site>('sitesOf', cluster);
  }

  credentials(since: number): Promise<readonly Credentials[]> {
    return this.#query<Credentials>('credentials', since);
  }

  async noteUnknown(cluster: string, isDismissed: boolean, reason?: string): Promise<void> {
    await this.#query('noteUnknown', cluster, isDismissed, reason ?? null);
  }

  refusals(): Promise<readonly Refusal[]> {
    return this.#query<Refusal>('refusals');
  }

  async unknown(): Promise<readonly string[]> {
    return (await this.#query<{ cluster: string }>('unknown')).map(({ cluster }) => cluster);
  }

  async rename(site: string, to: string): Promise<boolean> {
    return (await this.#query('rename', site, to)).length === 1;
  }

  async move(from: string, to: string | null): Promise<boolean> {
    if ((await this.#query('moveStates', from, to)).length > 0) return true;
    const moved = await (to === null ? this.#query('removeValues', from) : this.#query('moveValues', from, to));
    if (moved.length > 0) return true;
    // The archive is last, because removing the values adds to it.
    if ((await this.#query('moveArchive', from, to)).length > 0) return true;
    if ((await this.#query('moveUnarchived', from, to)).length > 0) return true;
    const displaced = await (to === null
      ? this.#query('removeDisplaced', from)
      : this.#query('moveDisplaced', from, to));
    if (displaced.length > 0) return true;
    await (to === null ? this.#query('removeSite', from) : this.#query('endRename', from, to));
    return false;
  }

  async report(site: string, report: Report): Promise<Site | null> {
    const values = [site, reporterOf(report), report.replica, JSON.stringify(report), lagOf(report)];
    const call = `select ${SITE} from hub.record_contact(${parameters(1, 7)})`;
    return (
      (await this.#pool.call<Site>(call, [...values, report.caughtUpWith ?? null, report.isSending !== false]))[0] ??
      null
    );
  }

  contacts(site: string | null): Promise<readonly Contact[]> {
    return site === null ? this.#query<Contact>('contacts') : this.#query<Contact>('contactsOf', site);
  }

  async forget(site: string, replica: string): Promise<boolean> {
    return (await this.#query('forget', site, replica)).length > 0;
  }

  commit(site: string, page: Page): Promise<readonly string[] | null> {
    return this.#commits.add(site, page);
  }

  async rejections(): Promise<readonly Rejections[]> {
    const stored = await this.#query<Rejections & { key_bytes: Buffer | null }>('rejections');
    return stored.map(({ key_bytes, ...rest }) => ({ ...rest, key: key_bytes?.toString() ?? rest.key }));
  }

  retry(site: string, after: string): Promise<string | null> {
    return this.#retry(site, after, false, PAGE_ROWS_MAX);
  }

  async retryArchive(site: string, after: string): Promise<string | null> {
    return (await this.#query<{ last: string | null }>('retryArchive', site, after))[0]?.last ?? null;
  }

  async retryLocked(): Promise<void> {
    for (const { site } of await this.#query<{ site: string }>('lockedSites'))
      await this.#retry(site, '', true, LOCKED_ROWS_MAX);
  }

  async pruneDisplaced(): Promise<boolean> {
    return (await this.#query('pruneDisplaced')).length === SWEEP_ROWS_MAX;
  }

  async sweep(site: string, after: string): Promise<string | null> {
    const sweep = (): Promise<readonly { last: string | null }[]> => this.#query('sweep', site, after);
    const [swept] = await sweep().catch(async (thrown) => {
      if (!isRefusal(thrown)) throw thrown;
      await this.#query('sweepEach', site, after);
      return sweep();
    });
    return swept?.last ?? null;
  }

  async erase(site: string, key: string, tombstone?: Tombstone): Promise<Erased> {
    const kept = [tombstone?.stamp ?? null, tombstone === undefined ? null : Buffer.from(tombstone.state)];
    return (await this.#query<Erased>('erase', site, keyColumnOf(key), ...kept))[0] as Erased;
  }

  async keysUnder(site: string, prefix: string, after: string): ReturnType<Engine['keysUnder']> {
    const stored = await this.#query<StoredEntry & { count: number }>('keysUnder', site, after, prefixColumnOf(prefix));
    const keys = stored.map(({ key, key_bytes, count }) => ({ key: key_bytes?.toString() ?? key, count }));
    const next = stored.length < PAGE_ROWS_MAX ? null : (stored.at(-1) as StoredEntry).key;
    return { keys: keys.filter(({ key }) => key.startsWith(prefix)), next };
  }

  async get(site: string, key: string): Promise<Row | null> {
    return (await this.#query<StoredRow>('get', site, keyColumnOf(key))).map(rowOf)[0] ?? null;
  }

  async agedRows(site: string, keys: readonly string[]): Promise<readonly (AgedRow | null)[]> {
    type Stored = (StoredRow & { age: number | null }) | { key: null };
    const stored = await this.#query<Stored>('agedRows', site, arrayOf(TEXT, keys.map(keyColumnOf)));
    return stored.map((one) => (one.key === null ? null : { ...rowOf(one), ageMs: one.age }));
  }

  async displaced(site: string, key: string, ranges: StampRanges): Promise<Row | null> {
    return (
      (await this.#query<StoredRow>('displaced', site, keyColumnOf(key), JSON.stringify(ranges))).map(rowOf)[0] ?? null
    );
  }

  async lastArchived(site: string, key: string): Promise<Row | null> {
    return (await this.#query<StoredRow>('lastArchived', site, keyColumnOf(key))).map(rowOf)[0] ?? null;
  }

  async rows(site: string, after: string): Promise<readonly Row[]> {
    return (await this.#query<StoredRow>('rows', site, keyColumnOf(after))).map(rowOf);
  }

  async states(site: string, after: string): Promise<readonly Row[]> {
    return (await this.#query<StoredRow>('states', site, keyColumnOf(after))).map(rowOf);
  }

  async statesOf(site: string, keys: readonly string[]): Promise<readonly (Row | null)[]> {
    const stored = await this.#query<StoredRow | { key: null }>('statesOf', site, arrayOf(TEXT, keys.map(keyColumnOf)));
    return stored.map((one) => (one.key === null ? null : rowOf(one)));
  }

  async send(feed: string, entries: readonly Entry[], expected?: number): Promise<boolean> {
    const keys = keyArraysOf(entries.map(({ key }) => key));
    const values = entries.map(({ value }) => value);
    return (await this.#query('send', feed, ...keys, arrayOf(BYTEA, values), expected ?? null)).length === 1;
  }

  async feed(feed: string, after: number): Promise<readonly FeedEntry[]> {
    return (await this.#query<StoredFeedEntry>('feed', feed, after)).map(feedEntryOf);
  }

  async entriesOf(feed: string, keys: readonly string[]): Promise<readonly (FeedEntry | null)[]> {
    const columns = arrayOf(TEXT, keys.map(keyColumnOf));
    const stored = await this.#query<StoredFeedEntry | { key: null }>('entriesOf', feed, columns);
    return stored.map((one) => (one.key === null ? null : feedEntryOf(one)));
  }

  async hasLost(feed: string, seq: number): Promise<boolean> {
    return (await this.#query('hasLost', feed, seq)).length > 0;
  }

  async heads(): Promise<ReadonlyMap<string, number>> {
    const stored = await this.#query<{ feed: string; head: string }>('heads');
    return new Map(stored.map(({ feed, head }) => [feed, Number(head)]));
  }

  close(): Promise<void> {
    return this.#pool.close();
  }

  async #commitAll(pages: readonly SitePage[]): Promise<ReadonlySet<string>> {
    const call = `select site from hub.commit_pages(${PAGE_PARAMETERS}) as site`;
    return new Set((await this.#pool.call<{ site: string }>(call, pageArraysOf(pages))).map(({ site }) => site));
  }

  async #commitEach(page: SitePage): Promise<readonly string[] | null> {
    const call = `select hub.commit_page(${PAGE_PARAMETERS}) as reasons`;
    return (await this.#pool.query<{ reasons: string[] | null }>(call, pageArraysOf([page])))[0]?.reasons ?? null;
  }

  async #retry(site: string, after: string, isOnlyLocked: boolean, count: number): Promise<string | null> {
    const call = `select hub.retry_rows(${parameters(1, 4)}) as last`;
    return (await this.#pool.query<{ last: string | null }>(call, [site, after, isOnlyLocked, count]))[0]?.last ?? null;
  }

  #query<Result>(name: keyof typeof STATEMENTS, ...values: unknown[]): Promise<readonly Result[]> {
    return this.#pool.query<Result>(STATEMENTS[name], values);
  }
}

/** True for an error that a row may have caused. */
function isRefusal(error: unknown): boolean {
  return error instanceof pg.DatabaseError && !new RegExp(SERVER_TROUBLE).test(error.code ?? '');
}

function entryOf({ key, key_bytes, value, value_bytes }: StoredEntry): Entry {
  return { key: key_bytes?.toString() ?? key, value: value == null ? value_bytes : Buffer.from(value) };
}

function feedEntryOf(stored: StoredFeedEntry): FeedEntry {
  return { ...entryOf(stored), seq: Number(stored.seq) };
}

function rowOf(stored: StoredRow): Row {
  const { stamp, expires, state, kind, is_dropped: isDropped } = stored;
  const row = { ...entryOf(stored), stamp, expires, ...(state != null && { state }) };
  if (kind === 'erased') return { ...row, isErased: true };
  return kind === 'deleted' && isDropped != null ? { ...row, isDropped } : row;
}
