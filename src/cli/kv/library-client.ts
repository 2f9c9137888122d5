import { nameAddress } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import { promised } from '../../base/outcome.js';
import { type Client, connect, type Scan, type ScanOptions, type Session } from '../../client/library.js';
import { TIMEOUT_MS_MAX } from '../../client/session/limits.js';
import type { Status } from '../../kv/core/messages/admin.js';
import { secureDialer } from '../../net/secure-dialer.js';
import { ReplicaConnection } from '../../rpc/client.js';
import type { ClientRequest } from './client-request.js';

/**
 * The time limit of a call, as a multiple of the time that a replica may be silent. A call retries, and large answers
 * take their time.
 */
const CALL_FACTOR = 5;

/**
 * Opens a client of the library for the replicas that a command names. Rejects as soon as it is clear that none of them
 * answers.
 */
export async function libraryClient({ at, timeoutMs, tls }: ClientRequest): Promise<Client> {
  const secure = secureDialer(tls);
  const replicas = at.map((address) => new ReplicaConnection({ address, secure }));
  try {
    await Promise.any(replicas.map((replica) => promised<Status>((done) => replica.status(timeoutMs, done))));
  } catch (thrown) {
    throw (thrown as AggregateError).errors.at(-1);
  } finally {
    // A replica that is silent would keep the process waiting behind the results.
    for (const replica of replicas) replica.close();
  }
  return connect({
    endpoints: at.map(nameAddress),
    timeoutMs: callMs({ timeoutMs }),
    attemptMs: timeoutMs,
    ...(tls === null ? {} : { tls }),
  });
}

/** Returns the time limit for a call of such a client, in milliseconds. */
export function callMs({ timeoutMs }: Pick<ClientRequest, 'timeoutMs'>): number {
  return Math.min(CALL_FACTOR * timeoutMs, TIMEOUT_MS_MAX);
}

/** Begins a scan. A new session needs no writes, so the answer is never `missing`. */
export async function beginScan<V>(session: Session<V>, options: ScanOptions): Promise<Scan<V>> {
  const scan = await session.scan(options);
  if (scan.kind === 'scan') return scan;
  throw new BaristaError('ERR_DEP', 'the replica is missing writes that an earlier read returned');
}
