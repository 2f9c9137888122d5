import { type Engine, type Entry, type FeedEntry, sizeOfRow } from '../engine.js';
import { PAGE_BYTES_MAX, PAGE_ROWS_MAX } from '../limits.js';
import type { Message, Replies, Request } from '../protocol.js';

export type FeedEngine = Pick<Engine, 'feed' | 'entriesOf' | 'hasLost'>;

/** Reads the next entries of a feed. Each gets the value that its key has in all the site's feeds together. */
export async function feedPage(
  engine: FeedEngine,
  { feed, feeds = [feed], after, bytesMax }: Request & { readonly call: 'feed' },
): Promise<Message<Replies['feed']>> {
  const page = await engine.feed(feed, after);
  let own = fitting(page, bytesMax);
  const columns: (readonly (FeedEntry | null)[])[] = [];
  for (const name of own.length === 0 ? [] : feeds) {
    const keys = own.map(({ key }) => key);
    const column = name === feed ? own : await engine.entriesOf(name, keys);
    own = own.slice(0, column.length);
    columns.push(column);
  }
  const inForce = own.map(
    (entry, i) => columns.map((column) => column[i]).findLast((it) => it?.value != null) ?? entry,
  );
  const entries = fitting(inForce, bytesMax);
  const needs = columns.flatMap((column, at) => {
    const highest = Math.max(0, ...column.slice(0, entries.length).map((entry) => entry?.seq ?? 0));
    return highest === 0 || feeds[at] === feed ? [] : [[feeds[at] as string, highest] as const];
  });
  const overridden = entries.flatMap((entry, i) => (entry === own[i] ? [] : i));
  // An engine may count up to three bytes for a character of a key.
  const size = page.reduce((sum, entry) => sum + sizeOfRow(entry), 0);
  const isLast = entries.length === page.length && page.length < PAGE_ROWS_MAX && 3 * size < PAGE_BYTES_MAX;
  const isLost = after > 0 && (await engine.hasLost(feed, after));
  const seqs = own.slice(0, entries.length).map(({ seq }) => seq);
  return {
    head: { seqs, isLast, isLost, ...(needs.length > 0 && { needs, overridden }) },
    rows: entries.map(({ key, value }) => ({ key, value, stamp: '', expires: null })),
  };
}

/** The leading rows that reach `bytesMax`, and at least one. */
export function fitting<T extends Entry | null>(rows: readonly T[], bytesMax: number): readonly T[] {
  let bytes = 0;
  const end = rows.findIndex((row) => {
    bytes += row === null ? 0 : sizeOfRow(row);
    return bytes >= bytesMax;
  });
  return end === -1 ? rows : rows.slice(0, end + 1);
}
