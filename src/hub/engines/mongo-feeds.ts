import type * as Driver from 'mongodb';
import type { Entry, FeedEntry } from '../engine.js';
import { type Collection, entryOf, LIMITED, pageOf, type StoredEntry } from './mongo-documents.js';
import type { MongoTransactions } from './mongo-transactions.js';

/** The number of keys in one filter, which keeps it below the size of a document. */
const FILTER_KEYS_MAX = 2_000;
/** A gap in the numbers of a feed is remembered for a year. */
const GAP_KEPT_US = 365 * 86_400_000_000;

/** The feeds of a hub: their heads, their entries, and the gaps in their numbers. */
export class MongoFeeds {
  readonly #transactions: MongoTransactions;
  readonly #feeds: Collection;
  readonly #entries: Collection;
  readonly #gaps: Collection;

  constructor(db: Driver.Db, transactions: MongoTransactions) {
    this.#transactions = transactions;
    this.#feeds = db.collection('feeds');
    this.#entries = db.collection('feed_entries');
    this.#gaps = db.collection('feed_gaps');
  }

  async add(feed: string): Promise<void> {
    await this.#feeds.updateOne({ _id: feed }, { $setOnInsert: { head: 0 } }, { upsert: true, ...LIMITED });
  }

  send(feed: string, entries: readonly Entry[], expected?: number): Promise<boolean> {
    // Writers of one feed conflict on its document, so numbers become visible in order.
    const least = { $max: ['$head', { $multiply: [{ $toLong: '$$NOW' }, 1_000] }] };
    const raise = [{ $set: { previous: '$head', head: { $add: [least, entries.length] } } }];
    const filter = { _id: feed, ...(expected !== undefined && { head: expected }) };
    return this.#transactions.persistently(async (inSession) => {
      if (entries.length === 0) return (await this.#feeds.findOne(filter, inSession)) !== null;
      const raised = await this.#feeds.findOneAndUpdate(filter, raise, { ...inSession, returnDocument: 'after' });
      if (raised === null) return false;
      const upTo = raised['head'] - entries.length;
      // After a restore from a backup, the clock takes the head past numbers that a site has applied and the database
      // has lost. Without a record of the skipped range, `hasLost` would take them for issued, and the site would keep
      // the values of the lost entries.
      if (upTo > raised['previous']) await this.#gaps.insertOne({ feed, after: raised['previous'], upTo }, inSession);
      await this.#gaps.deleteMany({ feed, upTo: { $lt: upTo - GAP_KEPT_US } }, inSession);
      for (let at = 0; at < entries.length; at += FILTER_KEYS_MAX) {
        const some = entries.slice(at, at + FILTER_KEYS_MAX);
        await this.#entries.deleteMany({ feed, key: { $in: some.map(({ key }) => key) } }, inSession);
        await this.#entries.insertMany(
          some.map(({ key, value }, i) => ({ feed, key, value, seq: upTo + at + i + 1 })),
          inSession,
        );
      }
      return true;
    });
  }

  async after(feed: string, after: number): Promise<readonly FeedEntry[]> {
    return (await this.#entriesWhere({ feed, seq: { $gt: after } }, { seq: 1 })).page;
  }

  async entriesOf(feed: string, keys: readonly string[]): Promise<readonly (FeedEntry | null)[]> {
    for (let asked = keys; ; asked = asked.slice(0, Math.ceil(asked.length / 4))) {
      const { page, isFull } = await this.#entriesWhere({ feed, key: { $in: asked } }, { key: 1 });
      const found = new Map(page.map((entry) => [entry.key, entry]));
      if (!isFull || found.size === asked.length) return asked.map((key) => found.get(key) ?? null);
    }
  }

  async hasLost(feed: string, seq: number): Promise<boolean> {
    if ((await this.#feeds.findOne({ _id: feed, head: { $lt: seq } }, LIMITED)) !== null) return true;
    const gap = await this.#gaps.findOne({ feed, upTo: { $gte: seq } }, { sort: { upTo: 1 }, ...LIMITED });
    return gap !== null && gap['after'] < seq;
  }

  async heads(): Promise<ReadonlyMap<string, number>> {
    const feeds = await this.#feeds.find<{ _id: string; head: number }>({}, LIMITED).toArray();
    return new Map(feeds.map(({ _id, head }) => [_id, head]));
  }

  async #entriesWhere(
    filter: Driver.Document,
    order: Driver.Sort,
  ): Promise<{ readonly page: readonly FeedEntry[]; readonly isFull: boolean }> {
    // Outside a snapshot, a scan could pass the place of an entry and then see a later one.
    const options = { readConcern: { level: 'snapshot' }, ...LIMITED } as const;
    const { page, isFull } = await pageOf(
      this.#entries.find<StoredEntry & { seq: number }>(filter, options).sort(order),
    );
    return { page: page.map((stored) => ({ ...entryOf(stored), seq: stored.seq })), isFull };
  }
}
