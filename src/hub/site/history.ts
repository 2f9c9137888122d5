import { bytesOf, lossyTextOf } from '../../base/byte-codec.js';
import type { Origin } from '../../base/ids.js';
import { HUB_KEYS } from '../../base/reserved-keys.js';
import type { Rename } from '../../kv/core/forks/branch-names.js';
import type { Fork } from '../../kv/core/messages/messages.js';
import { decodeStarts, encodeStarts, type Start } from '../../kv/core/model/starts.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { Row } from '../engine.js';
import { malformed } from '../protocol.js';

export const HISTORY_KEY = `${HUB_KEYS}history`;

/** The most starts of all origins together, which keeps the row below the size of a value. */
const STARTS_MAX = 16_384;

/** Tells apart the branches of the origins whose writes the hub has. It changes rarely, so it is a row of its own. */
export interface SiteHistory {
  /** The page that stored it; null if there was none. */
  readonly page: string | null;
  readonly starts: ReadonlyMap<Origin, readonly Start[]>;
  readonly forks: readonly Fork[];
  /** The branches that the hub had under another name, in order. A row is renamed when it is read. */
  readonly renames: readonly Rename[];
  /** Covers the writes in the rows without a state. */
  readonly stateless: VersionVector;
}

export function historyRowOf({ page, starts, forks, renames, stateless }: SiteHistory): Row {
  const each = Math.max(1, Math.floor(STARTS_MAX / starts.size));
  const encoded = [...starts].map(([origin, all]) => [
    origin,
    Buffer.from(encodeStarts(all.slice(-each))).toString('base64'),
  ]);
  const value = bytesOf(JSON.stringify({ page, starts: encoded, forks, renames, stateless: stateless.sorted() }));
  return { key: HISTORY_KEY, value, stamp: '', expires: null };
}

/** The inverse of `historyRowOf`. Without a row, the history is empty. */
export function historyOf(row: Row | null | undefined): SiteHistory {
  if (row?.value == null)
    return { page: null, starts: new Map(), forks: [], renames: [], stateless: new VersionVector() };
  try {
    const { page, starts, forks, renames, stateless } = JSON.parse(lossyTextOf(row.value));
    const decoded = (starts as [Origin, string][]).map(
      ([origin, text]) => [origin, decodeStarts(Buffer.from(text, 'base64'))] as const,
    );
    const vector = new VersionVector(stateless);
    return { page, starts: new Map(decoded), forks: [...forks], renames: [...renames], stateless: vector };
  } catch (cause) {
    throw malformed("the site's history is invalid", cause);
  }
}
