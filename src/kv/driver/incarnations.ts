import type { BaristaError } from '../../base/errors.js';
import { nextSuffixedId, type ReplicaId } from '../../base/ids.js';
import { type Done, succeed } from '../../base/outcome.js';
import type { PullRequest } from '../core/messages/messages.js';
import type { VersionVector } from '../core/model/version-vector.js';
import { isEager, OVERTAKEN_MAX, RENEWALS_MAX, RENEWALS_WITHIN_MS } from './settings.js';
import type { StepContext } from './step-context.js';

interface IncarnationsParts extends StepContext {
  /** See `DriverConfig.reincarnate`. */
  readonly reincarnate: (done: Done<void>, latest: number, id: ReplicaId) => void;
}

/**
 * Replaces the replica's incarnation when it was retired, superseded or copied. The new incarnation keeps all data.
 * The order is: the core leaves, the storage flushes that, the storage takes a new incarnation, and the core reopens.
 */
export class Incarnations {
  readonly #parts: IncarnationsParts;
  /** How often a later incarnation was superseded. Above `OVERTAKEN_MAX`, another machine runs under this id. */
  #superseded = 0;
  /** The times at which the replica gave up an incarnation recently. */
  #renewedAt: readonly number[] = [];

  constructor(parts: IncarnationsParts) {
    this.#parts = parts;
  }

  /** Completes a change of incarnation that a restart or a storage failure has interrupted, if there is one. */
  resume(): void {
    if (this.#parts.current.replica.incarnation.hasLeft) this.#reincarnate();
  }

  /** Records a linked peer's vector. If it has a later incarnation of this replica, this replica supersedes that. */
  heardOf(peer: ReplicaId, vector: VersionVector): void {
    const { current, links, outage } = this.#parts;
    const { incarnation, restrictions } = current.replica;
    if (!links.has(peer) || outage.ofWrites !== null || incarnation.hasLeft) return;
    if (restrictions.of(peer) !== null) return;
    incarnation.noteSuccessor(vector);
    if (incarnation.successor !== null) this.#leave(peer);
  }

  /** See `LinkSteps.renew`. */
  renew(peer: ReplicaId, request: PullRequest): void {
    if (this.#parts.current.hasRequest(request)) this.#leave(peer);
  }

  /** See `LinkSteps.copied`. */
  copied(request: PullRequest, error: BaristaError): void {
    const { current } = this.#parts;
    if (!current.hasRequest(request) || current.replica.restrictions.of(request.to) !== null) return;
    current.replica.incarnation.fence(error.message);
    this.leaveIfCopied(request.to);
  }

  /**
   * Takes a new incarnation, with all accepted writes, if another process issues stamps under this origin. `peer` is the
   * replica that showed this, if any.
   */
  leaveIfCopied(peer: ReplicaId | null): void {
    const { current, settings, outage, log } = this.#parts;
    const { origin } = current.replica;
    const { copied, hasLeft } = current.replica.incarnation;
    if (copied === null || hasLeft || !settings.leavesCopies) return;
    if (outage.ofWrites !== null || !this.#mayRenew) return;
    log.warn(
      { code: 'ERR_COPIED', origin },
      `a copy of this replica's data may be in use, so it takes another incarnation: ${copied}`,
    );
    // If that process answers with a later incarnation it is still running, and this replica then changes its id.
    this.#superseded = OVERTAKEN_MAX;
    this.#leave(peer);
  }

  /** `peer` is the replica that showed the need, if any. */
  #leave(peer: ReplicaId | null): void {
    const { current, outage, gate, links, clock, settings } = this.#parts;
    // The reply to an earlier pull may arrive while the storage rolls back. The peer repeats it after the outage.
    if (outage.ofWrites !== null) return;
    // A restricted peer cannot end another replica's incarnation.
    if (!this.#mayRenew || (peer !== null && current.replica.restrictions.of(peer) !== null)) return;
    this.#renewedAt = [...this.#renewedAt, clock.now()];
    if (current.replica.incarnation.successor !== null) this.#superseded += 1;
    current.replica.leave(clock.now());
    gate.changed('claims');
    gate.answer((outcome) => {
      if (outcome.ok) this.#reincarnate();
      if (isEager(settings) && peer !== null) links.get(peer)?.pulls.pull(() => undefined);
    }, succeed(undefined));
  }

  get #mayRenew(): boolean {
    const now = this.#parts.clock.now();
    // The wall clock may have been set back, so the difference may be negative.
    this.#renewedAt = this.#renewedAt.filter((at) => Math.abs(now - at) < RENEWALS_WITHIN_MS);
    return this.#renewedAt.length < RENEWALS_MAX;
  }

  #reincarnate(): void {
    const { current, outage, links, log, reincarnate } = this.#parts;
    const { origin: formerly, id } = current.replica;
    const { successor } = current.replica.incarnation;
    const isShared = this.#superseded > OVERTAKEN_MAX;
    const next = isShared ? nextSuffixedId(id) : id;
    current.forgetRequests();
    reincarnate(
      (outcome) => {
        if (!outcome.ok) {
          const { code, message } = outcome.error;
          log.warn({ code }, `cannot take a new incarnation: ${message}`);
          outage.retryLater();
          return;
        }
        if (isShared) this.#superseded = 0;
        current.reopen();
        for (const link of links.values()) link.reincarnated();
        const { origin } = current.replica;
        const why = successor === null ? '' : `, superseding ${successor}, and keeps its accepted writes`;
        log.warn(
          { origin, formerly },
          `${formerly} continues as ${origin}${isShared ? `: another machine runs as replica ${id}` : why}`,
        );
      },
      current.replica.membership.latestOf(next),
      next,
    );
  }
}
