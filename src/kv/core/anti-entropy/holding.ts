import { type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import type { Refused } from '../../../base/outcome.js';
import type { WriteLog } from '../log/write-log.js';
import { ASK_AGAIN, type Integrated, NOTHING_MORE, type PullRequest } from '../messages/messages.js';
import type { RestrictedPeers } from '../restricted/restricted-peers.js';
import { partOf } from '../restricted/trust.js';
import { type HeldBatch, HeldTransfer, type HeldTransfers } from './held-transfers.js';
import type { IncomingSnapshot } from './incoming-snapshot.js';
import type { LostSenders } from './lost-senders.js';
import type { Transfers } from './transfers.js';

interface HoldingParts<Op, Value> {
  readonly log: WriteLog<Op, Value>;
  readonly held: HeldTransfers<Op, Value>;
  readonly transfers: Transfers;
  readonly incoming: IncomingSnapshot<Op, Value>;
  readonly restricted: RestrictedPeers<Op>;
  readonly senders: LostSenders;
  /** Applies a validated batch. */
  readonly apply: (peer: ReplicaId, batch: HeldBatch<Op>, now: number) => Integrated | Refused;
  readonly save: () => void;
}

/** Decides which batches are held, and applies them when their transfer is released. held-transfers.ts has the reason. */
export class Holding<Op, Value> {
  readonly #parts: HoldingParts<Op, Value>;

  constructor(parts: HoldingParts<Op, Value>) {
    this.#parts = parts;
  }

  /** Holds or applies a validated batch. */
  take(peer: ReplicaId, taken: HeldBatch<Op>, now: number): Integrated | Refused {
    const { log, held, incoming, restricted, save } = this.#parts;
    const { request, batch } = taken;
    const { store: page } = batch;
    if (page !== null && this.#waitsForOther(peer)) {
      held.interrupted(peer);
      return NOTHING_MORE;
    }

    let transfer = held.of(peer);
    let { base } = taken;
    if (transfer?.isContinuedBy(batch) === false) {
      // The sender has compacted more and begins again, or has lost its data. Then the held batches may be the only copy.
      if (batch.seen.dominates(transfer.target)) held.drop(transfer);
      else transfer.state = 'stale';
      if (page !== null && batch.resumed) base = transfer.base;
      transfer = undefined;
    }

    if (transfer === undefined) {
      // A replica that has merged pages already would gain nothing, and could not resume after a restart.
      const begins = page?.after === null && held.mayHold(batch.from) && incoming.awaited === null;
      if (!begins) return this.#apply(peer, { request, batch, base }, now);
      const restrictions = restricted.restrictionsOf(peer);
      const paged = restrictions === null ? page.vector : partOf(page.vector, restrictions);
      transfer = held.begin(new HeldTransfer(batch, base, paged));
      if (held.attempts.begin(batch.from)) save();
      // As a member, the sender holds back compaction, and an operator can retire it.
      if (batch.seen.has(batch.from)) log.addMember(batch.from);
    }
    held.add(transfer, request, batch, base);
    return transfer.state === 'released' ? this.#applySome(transfer, now) : ASK_AGAIN;
  }

  /** Applies more of the peer's released transfer, in place of the reply to `request`. Null if there is none. */
  continue(peer: ReplicaId, request: PullRequest, now: number): Integrated | Refused | null {
    const transfer = this.#parts.held.of(peer);
    if (transfer?.state !== 'released') return null;
    const isLastRequest = transfer.batches.at(-1)?.request === request;
    const outcome = this.#applySome(transfer, now);
    // A later pull has yet to receive what the peer has written since.
    return isLastRequest || outcome.kind === 'refused' ? outcome : { ...outcome, more: true };
  }

  /** Drops the transfers that other peers have made unnecessary, and applies those whose sender is lost. */
  tidy(now: number): void {
    const { log, held, transfers, incoming, senders, save } = this.#parts;
    for (const transfer of held.all) {
      if (transfer.state === 'arriving' || transfer.state === 'released') continue;
      const peer = replicaIdOf(transfer.from);
      const isNeeded = !log.seen.dominates(transfer.target);
      if (isNeeded && (!senders.isLost(transfer.from) || incoming.awaited !== null)) continue;

      if (isNeeded) {
        while (held.all.includes(transfer)) this.#applySome(transfer, now);
        while (incoming.tidy());
        incoming.interrupted(peer);
        incoming.retired(peer);
        save();
      }
      held.drop(transfer);
      // A request in flight may have the position of the held batches.
      transfers.forget(peer);
    }
  }

  #apply(peer: ReplicaId, taken: HeldBatch<Op>, now: number): Integrated | Refused {
    const { held, apply, save } = this.#parts;
    const { from, more, reachesTarget } = taken.batch;
    const outcome = apply(peer, taken, now);
    const isLast = outcome.kind !== 'refused' && (!more || reachesTarget === true);
    if (isLast && held.attempts.complete(from)) save();
    return outcome;
  }

  /** As with merged pages, one snapshot arrives at a time. A new replica would otherwise download that of every peer. */
  #waitsForOther(peer: ReplicaId): boolean {
    const { held, restricted } = this.#parts;
    return held.all.some(({ from, state, store }) => {
      const sender = replicaIdOf(from);
      const isSending = state === 'released' || (state === 'arriving' && store !== null);
      const hasPriority = restricted.restrictionsOf(peer) !== null || restricted.restrictionsOf(sender) === null;
      return sender !== peer && isSending && hasPriority;
    });
  }

  /** Applies the next batches, and drops the transfer after its last. A small transfer takes one step, and so one flush. */
  #applySome(transfer: HeldTransfer<Op>, now: number): Integrated | Refused {
    const { log, held, incoming } = this.#parts;
    const bytesLeft = transfer.bytes - log.limits.heldStepBytes;
    while (transfer.bytes > bytesLeft && held.all.includes(transfer)) {
      if (incoming.staging.isInstalling && incoming.tidy()) break;
      const next = transfer.shift() as HeldBatch<Op>;

      // Another snapshot has displaced these pages between two steps. The log after them would claim their writes.
      const lacksPages = next.batch.store === null && !log.seen.join(incoming.merged).dominates(transfer.paged);
      const outcome = lacksPages ? ASK_AGAIN : this.#apply(replicaIdOf(transfer.from), next, now);
      if (lacksPages || transfer.batches.length === 0 || outcome.kind === 'refused' || !outcome.more) {
        held.drop(transfer);
        return outcome;
      }
    }
    return ASK_AGAIN;
  }
}
