import type { Origin } from '../base/ids.js';
import { promised } from '../base/outcome.js';
import type { Status } from '../kv/core/messages/admin.js';
import type { HoldsReply } from '../kv/core/messages/read.js';
import type { InspectedReplica } from './inspected-replica.js';

/**
 * Waits for the transfers that were unfinished at a status. Returns the origins of the writes that the replica showed
 * then, and still does not pass on.
 */
export async function awaitClaims(
  connection: InspectedReplica,
  { unclaimed: needs }: Status,
  budgetMs: number,
  timeoutMs: number,
): Promise<readonly Origin[]> {
  if (needs === undefined) return [];
  const { missing } = await promised<HoldsReply>((done) =>
    connection.holds({ needs, budgetMs }, budgetMs + timeoutMs, done),
  );
  return (missing?.sorted() ?? []).map(([origin]) => origin);
}
