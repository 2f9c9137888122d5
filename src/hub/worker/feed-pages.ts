import { type Engine, type Entry, type FeedEntry, sizeOfRow } from '../engine.js';
import { MESSAGE_ROWS_MAX, PAGE_BYTES_MAX, PAGE_ROWS_MAX } from '../limits.js';
import type { Message, Replies, Request } from '../protocol.js';

export type FeedEngine = Pick<Engine, 'feed' | 'entriesOf' | 'hasLost'>;

type HubFeedRequest = Request & { readonly call: 'feed' };
type HubFeedReply = Message<Replies['feed']>;

/** Answers a call of `feed`. A long page joins the answers that successive calls would get. */
export async function feedPage(engine: FeedEngine, request: HubFeedRequest): Promise<HubFeedReply> {
  let page = await enginePage(engine, request);
  for (let added = page; request.bytesMax > PAGE_BYTES_MAX; page = joined(page, added)) {
    const bytesMax = request.bytesMax - page.rows.reduce((sum, row) => sum + sizeOfRow(row), 0);
    const after = added.head.seqs.at(-1);
    const hasRoom = bytesMax > 0 && page.rows.length + PAGE_ROWS_MAX <= MESSAGE_ROWS_MAX;
    if (after === undefined || page.head.isLast || page.head.isLost || !hasRoom) break;
    added = await enginePage(engine, { ...request, after, bytesMax });
    if (added.head.isLost) break;
  }
  return page;
}

function joined(first: HubFeedReply, { head, rows }: HubFeedReply): HubFeedReply {
  const needs = new Map(first.head.needs);
  for (const [feed, seq] of head.needs ?? []) needs.set(feed, Math.max(seq, needs.get(feed) ?? 0));
  const overridden = [...(first.head.overridden ?? []), ...(head.overridden ?? []).map((i) => i + first.rows.length)];
  const seqs = [...first.head.seqs, ...head.seqs];
  return {
    head: { ...head, seqs, ...(needs.size > 0 && { needs: [...needs], overridden }) },
    rows: [...first.rows, ...rows],
  };
}

/** Reads the next entries of a feed. Each gets the value that its key has in all the site's feeds together. */
async function enginePage(
  engine: FeedEngine,
  { feed, feeds = [feed], after, bytesMax }: HubFeedRequest,
): Promise<HubFeedReply> {
  const page = await engine.feed(feed, after);
  const { own, columns } = await lookUp(engine, feed, feeds, fitting(page, bytesMax));
  // The last feed with a put decides a key. Otherwise an old delete in one feed would erase the value of another.
  const inForce = own.map(
    (entry, i) => columns.map((column) => column[i]).findLast((it) => it?.value != null) ?? entry,
  );
  const entries = fitting(inForce, bytesMax);
  // These values may be part of a list in another feed. The site reads that feed this far before it applies any of them.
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

/** For each of a site's feeds in their order, its entries with the keys of `own`. */
interface Columns {
  readonly own: readonly FeedEntry[];
  readonly columns: readonly (readonly (FeedEntry | null)[])[];
}

/** Looks up the keys of these entries in all feeds. The engine may answer only the first ones, which shortens `own`. */
async function lookUp(
  engine: FeedEngine,
  feed: string,
  feeds: readonly string[],
  entries: readonly FeedEntry[],
): Promise<Columns> {
  let own = entries;
  const columns: (readonly (FeedEntry | null)[])[] = [];
  if (own.length === 0) return { own, columns };
  for (const name of feeds) {
    const keys = own.map(({ key }) => key);
    const column = name === feed ? own : await engine.entriesOf(name, keys);
    own = own.slice(0, column.length);
    columns.push(column);
  }
  return { own, columns };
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
