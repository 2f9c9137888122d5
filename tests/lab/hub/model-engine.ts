import { compareKeys } from '../../../src/base/ids.js';
import {
  type AgedRow,
  type Contact,
  type Entry,
  type FeedEntry,
  kindOf,
  lagOf,
  MISSED_REASON,
  type Page,
  type Refusal,
  type Rejections,
  type Report,
  type Row,
  reporterOf,
  type Site,
} from '../../../src/hub/engine.js';
import type { AnsweringEngine } from '../../../src/hub/worker/answers.js';

/** Pages of a few rows, so that every reader must continue. */
const PAGE_ROWS = 7;
const LOOKUP_ROWS = 2;

export const SITE = 'simulated';

/** Everything that a backup of the engine has. */
export interface EngineData {
  site: Site;
  readonly rows: Map<string, Row>;
  readonly contacts: Map<string, Contact>;
  readonly feeds: ReadonlyMap<string, Feed>;
}

interface Feed {
  readonly entries: Map<string, FeedEntry>;
  /** Every number that the feed has issued. */
  readonly issued: number[];
}

/** The engine of a hub with one site, in memory. */
export class ModelEngine implements AnsweringEngine {
  data: EngineData;
  /** Called with each row that is stored, and the one that it replaces. */
  onRow: (row: Row, old: Row | undefined) => void = () => undefined;
  readonly #now: () => number;

  constructor(now: () => number, prefixes: readonly string[] | null, feeds: readonly string[]) {
    const position = { page: 'first', cursor: null, copy: 0, isWhole: false };
    const registration = { feeds, tokenGeneration: 0, tokenHash: 'hash', authority: null, prefixes, registeredAt: 0 };
    const unheard = { report: null, contactAt: null, caughtUpAt: null };
    const site = { name: SITE, cluster: SITE, renamedFrom: null, position, ...registration, ...unheard };
    const empty = feeds.map((feed): [string, Feed] => [feed, { entries: new Map(), issued: [] }]);
    this.data = { site, rows: new Map(), contacts: new Map(), feeds: new Map(empty) };
    this.#now = now;
  }

  /** Returns a copy of the data, or of a backup. */
  copy({ site, rows, contacts, feeds } = this.data): EngineData {
    const copies = [...feeds].map(([name, { entries, issued }]): [string, Feed] => {
      return [name, { entries: new Map(entries), issued: [...issued] }];
    });
    return { site, rows: new Map(rows), contacts: new Map(contacts), feeds: new Map(copies) };
  }

  send(feed: string, sent: readonly Entry[]): void {
    const { entries, issued } = this.#feed(feed);
    for (const entry of sent) {
      const seq = Math.max(issued.at(-1) ?? 0, this.#now() * 1_000) + 1;
      issued.push(seq);
      entries.set(entry.key, { ...entry, seq });
    }
  }

  async site(): Promise<Site> {
    return this.data.site;
  }

  async sites(): Promise<readonly Site[]> {
    return [this.data.site];
  }

  async report(site: string, report: Report): Promise<Site> {
    const [{ data }, contactAt, lagMs] = [this, this.#now(), lagOf(report, this.data.site.position.page)];
    const old = data.contacts.get(reporterOf(report));
    const caughtUpAt = Math.max(old?.caughtUpAt ?? 0, lagMs === null ? 0 : contactAt - lagMs) || null;
    data.contacts.set(reporterOf(report), { site, report, firstAt: old?.firstAt ?? contactAt, contactAt, caughtUpAt });
    if (report.isSending !== false) data.site = { ...data.site, report, contactAt };
    return data.site;
  }

  async contacts(): Promise<readonly Contact[]> {
    return [...this.data.contacts.values()];
  }

  forget(replica: string): void {
    const { data } = this;
    for (const [reporter, { report }] of data.contacts) if (report.replica === replica) data.contacts.delete(reporter);
    if (data.site.report?.replica === replica) data.site = { ...data.site, report: null };
  }

  async commit(_site: string, { follows, position, rows, report }: Page): Promise<readonly string[] | null> {
    const { data } = this;
    if (data.site.position.page !== follows) return null;
    data.site = { ...data.site, position, report, contactAt: this.#now() };
    for (const row of rows) {
      this.onRow(row, data.rows.get(row.key));
      data.rows.set(row.key, row);
    }
    return [];
  }

  async rejections(): Promise<readonly Rejections[]> {
    const missed = [...this.data.rows.values()].filter((row) => kindOf(row) === 'missed');
    return missed.slice(0, 1).map(({ key }) => ({ site: SITE, count: missed.length, key, reason: MISSED_REASON }));
  }

  /** Only a reset needs a sweep, and no run has one. */
  sweep(): Promise<string | null> {
    return Promise.reject(new Error('the site removes rows although it was not reset'));
  }

  async get(_site: string, key: string): Promise<Row | null> {
    const row = this.data.rows.get(key);
    return row !== undefined && kindOf(row) === 'value' ? row : null;
  }

  async agedRows(site: string, keys: readonly string[]): Promise<readonly (AgedRow | null)[]> {
    const rows = await Promise.all(keys.slice(0, PAGE_ROWS).map((key) => this.get(site, key)));
    return rows.map((row) => row && { ...row, ageMs: null });
  }

  async displaced(): Promise<Row | null> {
    return null;
  }

  async lastArchived(): Promise<Row | null> {
    return null;
  }

  async states(_site: string, after: string): Promise<readonly Row[]> {
    const next = [...this.data.rows.values()].filter(({ key }) => compareKeys(key, after) > 0);
    return next.sort((a, b) => compareKeys(a.key, b.key)).slice(0, PAGE_ROWS);
  }

  async statesOf(_site: string, keys: readonly string[]): Promise<readonly (Row | null)[]> {
    return keys.slice(0, PAGE_ROWS).map((key) => this.data.rows.get(key) ?? null);
  }

  async unknown(): Promise<readonly string[]> {
    return [];
  }

  async refusals(): Promise<readonly Refusal[]> {
    return [];
  }

  async feed(feed: string, after: number): Promise<readonly FeedEntry[]> {
    return [...this.#feed(feed).entries.values()].filter(({ seq }) => seq > after).sort((a, b) => a.seq - b.seq);
  }

  async entriesOf(feed: string, keys: readonly string[]): Promise<readonly (FeedEntry | null)[]> {
    return keys.slice(0, LOOKUP_ROWS).map((key) => this.#feed(feed).entries.get(key) ?? null);
  }

  async hasLost(feed: string, seq: number): Promise<boolean> {
    return !this.#feed(feed).issued.includes(seq);
  }

  async heads(): Promise<ReadonlyMap<string, number>> {
    return new Map([...this.data.feeds].map(([feed, { issued }]) => [feed, issued.at(-1) ?? 0]));
  }

  #feed(name: string): Feed {
    return this.data.feeds.get(name) as Feed;
  }
}
