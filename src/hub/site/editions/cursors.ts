import { VersionVector } from '../../../kv/core/model/version-vector.js';
import type { SiteCursor } from '../cursor.js';
import type { SiteHistory } from '../history.js';

/**
 * Converts the cursor of release 0.2.0, which omits `merged`. That release has sent the last page, so any row may be
 * without a state. All rows then count as inexact, and a replica with all writes sends them again.
 */
export function upgraded(
  cursor: SiteCursor,
  history: SiteHistory,
): { readonly cursor: SiteCursor; readonly history: SiteHistory } {
  if (cursor.merged !== undefined) return { cursor, history };
  return {
    cursor: { ...cursor, merged: { since: new VersionVector(), page: '' } },
    history: { ...history, stateless: history.stateless.join(cursor.reached) },
  };
}
