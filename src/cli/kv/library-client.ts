import { formatAddress } from '../../base/address.js';
import { promised } from '../../base/outcome.js';
import { type Client, connect } from '../../client/library.js';
import { TIMEOUT_MS_MAX } from '../../client/session/limits.js';
import type { Status } from '../../kv/core/messages/admin.js';
import { secureDialer } from '../../net/secure-dialer.js';
import { ReplicaConnection } from '../../rpc/client.js';
import type { ClientRequest } from './client-request.js';

/** The timeout of a call, as a multiple of the attempt timeout. It allows for retries and large responses. */
const CALL_FACTOR = 5;

/** Connects a library client to a command's replicas. Rejects as soon as all of them have failed. */
export async function libraryClient({ at, timeoutMs, tls }: ClientRequest): Promise<Client> {
  const secure = secureDialer(tls);
  const replicas = at.map((address) => new ReplicaConnection({ address, secure }));
  try {
    await Promise.any(replicas.map((replica) => promised<Status>((done) => replica.status(timeoutMs, done))));
  } catch (thrown) {
    throw (thrown as AggregateError).errors.at(-1);
  } finally {
    // A pending request to an unresponsive replica would keep the process alive after the results.
    for (const replica of replicas) replica.close();
  }
  return connect({
    endpoints: at.map(formatAddress),
    timeoutMs: callMs({ timeoutMs }),
    attemptMs: timeoutMs,
    ...(tls === null ? {} : { tls }),
  });
}

/** Returns the call timeout of such a client, in milliseconds. */
export function callMs({ timeoutMs }: Pick<ClientRequest, 'timeoutMs'>): number {
  return Math.min(CALL_FACTOR * timeoutMs, TIMEOUT_MS_MAX);
}
