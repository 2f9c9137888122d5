import { BaristaError } from '../../base/errors.js';
import type { Origin } from '../../base/ids.js';
import { HUB_KEYS } from '../../base/reserved-keys.js';
import type { ClusterTerms } from '../../kv/core/messages/messages.js';
import { VersionVector } from '../../kv/core/version-vector.js';
import type { Walked } from '../../kv/feed/feed.js';

const FORMAT = 1;

/** What the hub has of a site. Only the hub stores it, with each page, so that any replica can resume. */
export interface SiteCursor {
  /** The ID of the replica that sent the page; null if none has sent since a restore. */
  readonly sender: string | null;
  /** The cluster's settings, for a restore. */
  readonly terms: ClusterTerms;
  /** The last state that the hub has completely; null during a copy. */
  readonly seen: VersionVector | null;
  /** The progress of an unfinished catch-up or copy. */
  readonly walked: Walked | null;
  /** Covers every write that a row may reflect. A replica that lacks one would turn rows back, so it must not send. */
  readonly reached: VersionVector;
  /** True until the rows of earlier copies are removed. */
  readonly mustSweep: boolean;
}

/** Links a restored site to the hub: it had these writes when it equalled the hub's rows after that page. */
export interface Restored {
  readonly page: string;
  readonly seen: VersionVector;
}

export const RESTORED_KEY = `${HUB_KEYS}restored`;

const VECTORS = ['seen', 'since', 'reached'];

export function encodeCursor(cursor: SiteCursor | Restored): string {
  const plain = (_name: string, value: unknown): unknown => (value instanceof VersionVector ? value.sorted() : value);
  return JSON.stringify({ format: FORMAT, ...cursor }, plain);
}

/** Throws ERR_HUB if the text is not from `encodeCursor`. */
export function decodeCursor<Cursor extends SiteCursor | Restored = SiteCursor>(text: string): Cursor {
  const revive = (name: string, value: unknown): unknown =>
    VECTORS.includes(name) && value !== null ? new VersionVector(value as [Origin, number][]) : value;
  try {
    const { format, ...cursor } = JSON.parse(text, revive);
    if (format === FORMAT) return cursor;
  } catch {
    // It gets the same error as an unknown format.
  }
  const advice = 'Upgrade Barista on this machine, or start over with `barista hub reset`.';
  throw new BaristaError('ERR_HUB', "the site's cursor at the hub has an unknown format", { advice });
}
