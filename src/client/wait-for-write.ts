import type { Address } from '../base/address.js';
import type { AcceptStamp } from '../kv/core/write.js';
import type { SecureDialer } from '../net/secure-dialer.js';
import { EndpointPool } from './endpoint-pool.js';
import { Deadline } from './session/arguments.js';
import { waitUntil } from './session/replica-session.js';

/** Says how far a write must have spread. */
export interface WriteGoal {
  /** The number of replicas that must hold the write on disk; 0: any number. */
  readonly replicas: number;
  /** True if every member of the cluster must hold the write. */
  readonly stable: boolean;
  /** The time limit in milliseconds, up to an hour. */
  readonly patienceMs: number;
}

/**
 * Waits until the nearest replica knows that the write has spread as far as the goal says. Rejects with ERR_TIMEOUT,
 * which says how far it has spread.
 */
export async function waitForWrite(
  addresses: readonly Address[],
  secure: SecureDialer | undefined,
  attemptMs: number,
  stamp: AcceptStamp,
  { replicas, stable, patienceMs }: WriteGoal,
): Promise<void> {
  const pool = new EndpointPool({ addresses, secure, cluster: null, attemptMs });
  try {
    const deadline = new Deadline(patienceMs, undefined);
    await pool.open(deadline);
    await waitUntil(pool, stamp, { holders: replicas, stable }, { timeoutMs: Math.ceil(deadline.leftMs) });
  } finally {
    pool.close();
  }
}
