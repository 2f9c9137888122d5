import { BaristaError } from '../../base/errors.js';
import type { ReplicaId } from '../../base/ids.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import {
  type BundleOffer,
  type ExportReply,
  type ExportRequest,
  type ImportBatch,
  type ImportReply,
  NOBODY,
} from '../core/messages/bundle.js';
import type { PullBatch, PullRequest } from '../core/messages/messages.js';
import type { BundleService, PeerConnection } from '../core/ports/connections.js';
import type { Replica } from '../core/replica/replica.js';
import { BundleImportQueue, type BundleImportQueueParts } from './bundle-import-queue.js';
import { ImportHandler } from './import-handler.js';
import type { UnrelatedPeers } from './unrelated-peers.js';

interface BundleHandlerParts<Op> extends BundleImportQueueParts<Op> {
  readonly unrelated: UnrelatedPeers;
  readonly serve: (request: PullRequest, done: Done<PullBatch<Op>>) => void;
}

/** Exports and imports bundles. An export answers anonymous pull requests, and an import pulls from the bundle. */
export class BundleHandler<Op> implements BundleService<Op> {
  readonly #parts: BundleHandlerParts<Op>;
  readonly #queue: BundleImportQueue<Op>;
  readonly #imports: ImportHandler<Op>;

  constructor(parts: BundleHandlerParts<Op>) {
    this.#parts = parts;
    this.#queue = new BundleImportQueue(parts);
    this.#imports = new ImportHandler((offer, way, done) => this.pullThrough(offer, way, done), parts);
  }

  exportBatch({ since: seen, ...progress }: ExportRequest, done: Done<ExportReply<Op>>): void {
    const { id: to, terms } = this.#parts.replica();
    const asker = { terms, from: NOBODY, to, report: true, clock: 0, life: 0, outside: false };
    const request: PullRequest = { ...asker, seen, ...progress };
    this.#parts.serve(request, (outcome) => done(outcome.ok ? succeed({ terms, batch: outcome.value }) : outcome));
  }

  beginImport(offer: BundleOffer, done: Done<ImportReply>): void {
    this.#imports.begin(offer, done);
  }

  importBatch(batch: ImportBatch<Op>, done: Done<ImportReply>): void {
    this.#imports.receive(batch, done);
  }

  /** The peers whose pushes are in progress. */
  get pushers(): Iterable<ReplicaId> {
    return this.#imports.pushers;
  }

  arriving(): void {
    this.#imports.arriving();
  }

  sending(peer: ReplicaId): void {
    this.#imports.sending(peer);
  }

  pullThrough(offer: BundleOffer, way: PeerConnection<Op>, done: Done<void>): void {
    const wrong = checkOffer(offer, this.#parts.replica());
    if (wrong === 'nothing') return done(succeed(undefined));
    if (wrong !== null) return done(fail(wrong));
    // A push is a sync, while the import of a file is an operator's request.
    const unrelated =
      offer.live === true ? this.#parts.unrelated.check({ origin: offer.from, seen: offer.seen }) : null;
    if (unrelated !== null) return done(fail(unrelated));
    this.#queue.pull(offer, way, done);
  }

  /** Aborts the imports that run without a link, because the peer is now linked. The caller can restart them. */
  cut(peer: ReplicaId): void {
    this.#queue.cut(peer);
  }

  close(): void {
    this.#imports.close();
    this.#queue.close();
  }
}

/** Checks that the bundle is of this cluster and consistent. 'nothing': it is the replica's own, and adds nothing. */
export function checkOffer<Op>(
  { terms, from, since, seen, live }: BundleOffer,
  replica: Replica<Op, unknown>,
): BaristaError | 'nothing' | null {
  const isOwn = from === replica.origin;
  const refusal = replica.refusalOf({ terms, from: isOwn ? NOBODY : from, to: replica.id, fresh: seen }, live !== true);
  // The writes of an ended incarnation are valid.
  const isEnded = replica.membership.hasEnded(from) && ['ERR_RETIRED', 'ERR_IDENTITY'].includes(refusal?.code ?? '');
  // A replica that syncs only by bundle must learn from the import that its disk went back.
  const isReverted = refusal?.code === 'ERR_FORGED_STAMPS' && !isOwn && replica.incarnation.copied === null;
  if (refusal !== null && !isEnded && !isReverted)
    return BaristaError.of(refusal.code, `the bundle of ${from} is refused: ${refusal.message}`);
  const lacking = replica.seen().missing(since);
  if (lacking !== null) {
    return new BaristaError(
      'ERR_BUNDLE_GAP',
      `the bundle of ${from} builds on writes that this replica lacks: ${lacking}`,
    );
  }
  if (!isOwn) return null;
  if (replica.seen().dominates(seen)) return 'nothing';
  const message = `the bundle was exported by this replica, ${from}, and contains writes that it has lost`;
  const advice = 'Start the replica with --new-incarnation, then import the bundle.';
  return new BaristaError('ERR_IDENTITY', message, { advice });
}
