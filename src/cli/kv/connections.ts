import type { Address } from '../../base/address.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { assert, fail, succeed } from '../../base/outcome.js';
import { Failover, UNTIMED } from '../../base/retry/failover.js';
import { isUnreachable } from '../../base/retry/failures.js';
import type { Missing, Stamp } from '../../client/session/calls.js';
import { nameStamp } from '../../kv/core/model/write.js';
import { type SecureDialer, secureDialer } from '../../net/secure-dialer.js';
import { ReplicaConnection } from '../../rpc/client.js';
import type { ClientRequest } from './client-request.js';

export async function withReplica(
  { at, tls }: ClientRequest,
  work: (replica: ReplicaConnection) => Promise<void>,
): Promise<number> {
  const [address] = at;
  assert(address !== undefined && at.length === 1, 'the command speaks to one replica');
  await withConnection(address, secureDialer(tls), work);
  return 0;
}

/** Runs `work` at the first reachable replica. */
export async function withAny(
  request: ClientRequest,
  work: (replica: ReplicaConnection, address: Address) => Promise<void>,
): Promise<number> {
  const failover = new Failover<Address, number>();
  let step = failover.round(request.at, UNTIMED);
  while (step.kind === 'send') {
    const { to } = step;
    const outcome = await withReplica({ ...request, at: [to] }, (replica) => work(replica, to)).then(
      succeed,
      (thrown) => {
        // Work that a replica rejected may be partly done, so it is not retried elsewhere.
        if (thrown instanceof BaristaError && isUnreachable(thrown.code)) return fail<number>(thrown);
        throw thrown;
      },
    );
    step = failover.after(outcome, UNTIMED);
  }
  if (step.kind === 'reply') return step.reply;
  throw failover.lastError;
}

export async function withConnection<T>(
  address: Address,
  secure: SecureDialer | undefined,
  work: (replica: ReplicaConnection) => Promise<T>,
): Promise<T> {
  using replica = new ReplicaConnection({ address, secure });
  return await work(replica);
}

export async function accepted(
  { at, timeoutMs, tls, goal }: ClientRequest,
  { stamp }: { readonly stamp: Stamp },
): Promise<number> {
  if (goal === null) return 0;
  const { waitForWrite } = await import('../../client/wait-for-write.js');
  const { WRITE_SUCCEEDED } = await import('../../client/session/write-progress.js');
  try {
    await waitForWrite(at, secureDialer(tls), timeoutMs, stamp, goal);
  } catch (thrown) {
    throw toBaristaError(thrown).advised(WRITE_SUCCEEDED);
  }
  return 0;
}

export function missingWritesError({ missing, lost }: Missing): BaristaError {
  const stamps = missing.map(nameStamp).join(', ');
  if (lost === true) {
    const advice = 'Check the write ID. Waiting does not help, unless that replica returns with its data.';
    const message = `no member has the write ${stamps}, and its replica was retired, replaced or reverted`;
    return new BaristaError('ERR_DEP', message, { advice, reason: 'writes-lost' });
  }
  return new BaristaError('ERR_DEP', `no responding replica has the write ${stamps}`);
}
