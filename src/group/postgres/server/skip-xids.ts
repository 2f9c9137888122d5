import { SKIPPED_XIDS } from '../failover/xid-reservation.js';
import type { Instance } from './instance.js';

const XIDS_PER_QUERY = 1_000;
/** The most milliseconds for one query. */
const QUERY_MS = 600_000;

/** The next transaction ID, which the query does not use up. A snapshot's `xmax` alone omits open transactions. */
export const NEXT_XID = `(select xmax::text::bigint + age(xmax::xid) from pg_snapshot_xmax(pg_current_snapshot()) xmax)`;

/**
 * Uses up the transaction IDs that an earlier run of the primary may have assigned. Each one is rolled back, so that
 * `txid_status` calls it aborted. Resolves to the next ID.
 */
export async function skipXids(instance: Instance, recorded: number): Promise<number> {
  const [first, hasLoops] = await instance.row(
    `select ${NEXT_XID}, exists (select from pg_language where lanname = 'plpgsql')`,
  );
  // A database may have dropped PL/pgSQL. Separate statements are slower.
  const batch =
    hasLoops === true
      ? `do $$ begin for i in 1..${XIDS_PER_QUERY} loop perform txid_current(); rollback; end loop; end $$`
      : 'begin; select txid_current(); rollback;'.repeat(XIDS_PER_QUERY);

  let next = Number(first);
  for (const end = Math.max(next, recorded) + SKIPPED_XIDS; next < end; next += XIDS_PER_QUERY)
    await instance.row(batch, QUERY_MS);
  return next;
}
