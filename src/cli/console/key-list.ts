import { compareKeys } from '../../base/ids.js';
import { endOfPrefix } from '../../base/key-prefix.js';
import { promised } from '../../base/outcome.js';
import { positionOf } from '../../client/session/scan-range.js';
import { type KeyListing, type KeyRow, PAGE_ROWS, type Page, type ReplyOf } from '../../console/calls.js';
import type { ScanEntry, ScanReply, ScanRequest } from '../../kv/core/messages/read.js';
import type { Probe } from './probe.js';
import { served } from './store-calls.js';
import { SHOWN_BYTES, storedView } from './views.js';

/** The maximum number of requests for one page of keys. Long runs of deleted keys make the page shorter. */
const SCANS_MAX = 4 * PAGE_ROWS;
/** A replica has no count of its keys, so counting reads them. It stops after this many requests, unless the user insists. */
const COUNT_SCANS_MAX = 25;
const COUNT_ENTRIES = 4_000;

type Scanned = Extract<ScanReply<Uint8Array>, { kind: 'page' }>;

async function scan(
  probe: Probe,
  part: Pick<ScanRequest, 'range' | 'after' | 'reverse' | 'entriesMax'>,
): Promise<Scanned> {
  const request = { hold: false, snapshot: null, needs: null, ...part };
  return served(await promised<ScanReply<Uint8Array>>((done) => probe.connection.scan(request, probe.timeoutMs, done)));
}

/** Skips a folder with one request, however many keys it has. */
export async function keysPage(probe: Probe, listing: KeyListing, signal: AbortSignal): Promise<Page<KeyRow>> {
  const { prefix, folders, reverse = false } = listing;
  const rows: KeyRow[] = [];
  let [from, after]: [string, string | null] = [listing.from, null];
  const isPassed = (key: string): boolean => from !== '' && compareKeys(key, from) < 0 !== reverse;
  for (let scans = 0; scans < SCANS_MAX && !signal.aborted; scans++) {
    const { range } = positionOf(reverse && from !== '' ? { prefix, before: from } : { prefix, from });
    const { entries, upTo } = await scan(probe, { range, after, reverse, entriesMax: PAGE_ROWS + 1 });
    for (const entry of entries) {
      if (isPassed(entry.key)) continue;
      if (rows.length === PAGE_ROWS) return { rows, next: reverse ? (rows.at(-1)?.key ?? from) : entry.key };
      const folder = folders ? entry.key.slice(0, entry.key.indexOf('/', prefix.length) + 1) : '';
      if (folder === '') rows.push({ key: entry.key, stored: storedView(entry, probe.clock, SHOWN_BYTES.row) });
      else {
        rows.push({ key: folder, stored: null });
        from = reverse ? folder : (endOfPrefix(folder) ?? from);
      }
    }
    if (upTo === null) return { rows, next: null };
    after = isPassed(upTo) ? null : upTo;
  }
  return { rows, next: after ?? from };
}

/** The page before a position ends where a page in the other direction does. */
export async function previousPage(probe: Probe, listing: KeyListing, signal: AbortSignal): Promise<string> {
  if (listing.from === '') return '';
  return (await keysPage(probe, { ...listing, reverse: listing.reverse !== true }, signal)).next ?? '';
}

/** Passes the entries of a prefix to `visit`, a request at a time. Returns false if it stopped before the last. */
export async function visitKeys(
  probe: Probe,
  { prefix, scansMax, signal }: { readonly prefix: string; readonly scansMax: number; readonly signal: AbortSignal },
  visit: (entries: readonly ScanEntry<Uint8Array>[]) => void,
): Promise<boolean> {
  const { range } = positionOf({ prefix });
  let after: string | null = null;
  for (let scans = 0; scans < scansMax && !signal.aborted; scans++) {
    const page: Scanned = await scan(probe, { range, after, reverse: false, entriesMax: COUNT_ENTRIES });
    visit(page.entries);
    if (page.upTo === null) return true;
    after = page.upTo;
  }
  return false;
}

export async function countKeys(
  probe: Probe,
  prefix: string,
  isFull: boolean,
  signal: AbortSignal,
): Promise<ReplyOf<'keyCount'>> {
  let count = 0;
  const scansMax = isFull ? Number.POSITIVE_INFINITY : COUNT_SCANS_MAX;
  const hasVisitedAll = await visitKeys(probe, { prefix, scansMax, signal }, ({ length }) => {
    count += length;
  });
  return { count, isCut: !hasVisitedAll };
}
