import { setTimeout as sleep } from 'node:timers/promises';
import { BaristaError } from '../../base/errors.js';
import { baseIdOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { promised } from '../../base/outcome.js';
import { printable } from '../../base/printable.js';
import type { PullOutcome, StabilizeReply } from '../../kv/core/messages/admin.js';
import type { WriteState } from '../../kv/core/messages/read.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import type { ReplicaConnection } from '../../rpc/client.js';

/** How long one call waits at the replica. */
const BUDGET_MS = 5_000;
/** How long the pulls of an acceptance may fail. The first ones can show that the replica needs a new incarnation. */
const FAILING_MS = 10_000;
const PAUSE_MS = 250;

/** Waits until every member has a change, except the revoked ones. Rejects with ERR_TIMEOUT, which names the others. */
export async function awaitChange(
  replica: ReplicaConnection,
  { timeoutMs, waitMs }: { readonly timeoutMs: number; readonly waitMs: number },
  stamp: AcceptStamp,
  revoked: ReadonlySet<string>,
): Promise<void> {
  const endsAt = performance.now() + waitMs;
  for (let holders = 1; ;) {
    const budgetMs = Math.ceil(Math.min(Math.max(endsAt - performance.now(), 0), BUDGET_MS));
    const request = { stamp, holders, stable: false, budgetMs };
    const state = await promised<WriteState>((done) => replica.writeState(request, budgetMs + timeoutMs, done));
    const lacking = state.waitsFor.map(replicaIdOf).filter((id) => !revoked.has(baseIdOf(id)));
    if (lacking.length === 0) return;
    if (performance.now() >= endsAt) {
      const message = printable(`these replicas have not confirmed the change: ${lacking.join(', ')}`);
      const advice =
        'The change is made, and takes effect at each when it arrives. Until then they apply the old permissions.';
      throw new BaristaError('ERR_TIMEOUT', message, { advice });
    }
    holders = state.holders.length + 1;
  }
}

/** Makes the replica take all writes of a restricted peer, and waits until it has them. */
export async function acceptWrites(replica: ReplicaConnection, timeoutMs: number, peer: ReplicaId): Promise<void> {
  const request = { peers: [peer], budgetMs: BUDGET_MS, compact: false, accept: true };
  for (let failingSince: number | null = null; ; await sleep(PAUSE_MS)) {
    const reply = await promised<StabilizeReply>((done) => replica.stabilize(request, BUDGET_MS + timeoutMs, done));
    const { done, error } = reply.outcomes[0] as PullOutcome;
    if (done) return;
    if (error === null) {
      failingSince = null;
      continue;
    }
    failingSince ??= performance.now();
    const isFinal = error.code === 'ERR_NOT_LINKED' || error.code === 'ERR_DENIED';
    if (!isFinal && performance.now() - failingSince < FAILING_MS) continue;
    const advice =
      error.code === 'ERR_DENIED'
        ? 'Nothing was accepted. The writes of a revoked replica can be accepted only after barista limit --to.'
        : 'Its writes are accepted if it syncs, or its bundle is imported, within an hour and before a restart.';
    throw BaristaError.of(error.code, `the pull from replica ${printable(peer)}: ${error.message}`).advised(advice);
  }
}
