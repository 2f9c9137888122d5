import { BaristaError } from '../../base/errors.js';
import type { Origin } from '../../base/ids.js';
import type { ClusterTerms } from '../../kv/core/messages/messages.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import type { Walked } from '../../kv/feed/feed.js';

/** Release 0.2.0 reads this format too. It ignores the optional fields, and omits them from its own cursors. */
const FORMAT = 1;

/** What the hub has of a site. Only the hub stores it, with each page, so that any replica can resume. */
export interface SiteCursor {
  /** The ID of the replica that sent the page. */
  readonly sender: string | null;
  /** The cluster's settings, for a restore. */
  readonly terms: ClusterTerms;
  /** The rows include every write that this vector covers. Null during a copy. */
  readonly seen: VersionVector | null;
  /** The progress of an unfinished catch-up or copy. */
  readonly walked: Walked | null;
  /** Covers every write that a row may include. A replica that lacks one must merge its rows with the hub's. */
  readonly reached: VersionVector;
  /** True until the rows of earlier copies are removed. */
  readonly mustSweep: boolean;
  /** The last page of each replica that has sent lately, oldest first. */
  readonly pages?: readonly (readonly [Origin, page: string])[];
  /** For each origin, the last page that may have brought writes of it. */
  readonly news?: readonly (readonly [Origin, page: string])[];
  /** The page that stored the site's history. */
  readonly history?: string;
  /** The prefixes to which `seen` applies; null or absent for all keys. */
  readonly prefixes?: readonly string[] | null;
  /** True if the sender lacked writes that the hub has. */
  readonly isMerging?: boolean;
  /** Set while rows may be the result of a merge, or have no state. A replica with all writes sends them again. */
  readonly merged?: Merged | null;
  /** The `HubView.rejection` whose writes have left the rows. */
  readonly cleared?: string;
}

/** The rows with writes beyond `since` may be inexact. `page` is the last that had such a row. */
export interface Merged {
  readonly since: VersionVector;
  readonly page: string;
}

const VECTORS = ['seen', 'since', 'reached'];

export function encodeCursor(cursor: SiteCursor): string {
  const plain = (_name: string, value: unknown): unknown => (value instanceof VersionVector ? value.sorted() : value);
  return JSON.stringify({ format: FORMAT, ...cursor }, plain);
}

/** Throws ERR_HUB if the text is not from `encodeCursor`. */
export function decodeCursor(text: string): SiteCursor {
  const revive = (name: string, value: unknown): unknown =>
    VECTORS.includes(name) && value !== null ? new VersionVector(value as [Origin, number][]) : value;
  try {
    const { format, ...cursor } = JSON.parse(text, revive);
    if (format === FORMAT && cursor.reached instanceof VersionVector) return cursor;
  } catch {
    // It gets the same error as an unknown format.
  }
  const advice = 'Upgrade Barista on this machine.';
  throw new BaristaError('ERR_HUB', "the site's cursor at the hub has an unknown format", { advice });
}
