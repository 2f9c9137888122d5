import type { Address } from '../base/address.js';
import type { AcceptStamp } from '../kv/core/model/write.js';
import type { SecureDialer } from '../net/secure-dialer.js';
import { EndpointPool } from './endpoint-pool.js';
import { Deadline } from './session/deadline.js';
import { waitUntil } from './session/write-progress.js';

/** How widely a write must be replicated. */
export interface WriteGoal {
  /** The number of replicas that must have the write on disk; 0 for no minimum. */
  readonly replicas: number;
  /** True if every member of the cluster must have the write. */
  readonly stable: boolean;
  /** The timeout in milliseconds, at most an hour. */
  readonly replicationTimeoutMs: number;
}

/**
 * Waits until the nearest replica knows that the write has reached the goal. Rejects with ERR_TIMEOUT, which reports
 * its progress.
 */
export async function waitForWrite(
  addresses: readonly Address[],
  secure: SecureDialer | undefined,
  attemptMs: number,
  stamp: AcceptStamp,
  { replicas, stable, replicationTimeoutMs }: WriteGoal,
): Promise<void> {
  const pool = new EndpointPool({ addresses, secure, cluster: null, attemptMs });
  try {
    const deadline = new Deadline(replicationTimeoutMs, undefined);
    await pool.open(deadline);
    await waitUntil(pool, stamp, { holders: replicas, stable }, { timeoutMs: Math.ceil(deadline.leftMs) });
  } finally {
    pool.close();
  }
}
