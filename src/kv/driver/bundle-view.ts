import { BaristaError } from '../../base/errors.js';
import { replicaIdOf } from '../../base/ids.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import { formerRequest, type Rename, renamedBatch, renamedVector, renamesOf } from '../core/forks/branch-names.js';
import type { BundleOffer } from '../core/messages/bundle.js';
import type { Correction, OriginStarts, PullBatch, PullRequest, UpdateNotice } from '../core/messages/messages.js';
import { UNKNOWN } from '../core/model/starts.js';
import type { VersionVector } from '../core/model/version-vector.js';
import type { PeerConnection } from '../core/ports/connections.js';
import type { Replica } from '../core/replica/replica.js';

/** How often an import may read the same batch. A fork, a correction or a new incarnation each repeat it once. */
const READS_MAX = 100;

export const MUST_CATCH_UP = 'the replica must catch up first: import the bundle again';

/**
 * A bundle as its importer sees it. Unlike a peer, a bundle learns nothing between two requests. So the view renames
 * its branches for it, and ends an import that would repeat a request forever.
 */
export class BundleView<Op> implements PeerConnection<Op> {
  readonly #offer: BundleOffer;
  readonly #bundle: PeerConnection<Op>;
  readonly #replica: () => Replica<Op, unknown>;
  #renames: readonly Rename[] = [];
  /** The starts of the last batch, under the importer's names. */
  #timelines: readonly OriginStarts[] = [];
  /** The number of times that each batch was read, by its first write or key. */
  readonly #reads = new Map<string, number>();

  constructor(offer: BundleOffer, bundle: PeerConnection<Op>, replica: () => Replica<Op, unknown>) {
    this.#offer = offer;
    this.#bundle = bundle;
    this.#replica = replica;
  }

  /** Why the replica lacks writes of the bundle after a complete pull; null if it lacks only restamped ones. */
  get shortfall(): string | null {
    const replica = this.#replica();
    for (const [origin, time] of replica.seen().missing(this.#seen)?.entries() ?? []) {
      const corrections = replica.status.corrections.filter((it) => it.origin === origin && time > it.after);
      const exporter = replicaIdOf(this.#offer.from);
      if (replica.restrictions.of(exporter)?.isTrustedFor(origin) === false)
        return `replica ${exporter} is restricted, so only its own writes were imported, and not those of ${replicaIdOf(origin)}. To import all, first run \`barista limit ${exporter} --accept\` against this replica`;
      if (corrections.length === 0) return MUST_CATCH_UP;
      if (corrections.some((it) => this.#isRestamped(it, time))) continue;
      return `the disk of ${origin} went back to before a correction of its clock, so its later writes were not imported: import the bundle into a new, empty replica, and link that with this one`;
    }
    return null;
  }

  pull(request: PullRequest, timeoutMs: number, done: Done<PullBatch<Op>>): void {
    this.#bundle.pull(this.#translated(request), timeoutMs, (outcome) => {
      if (!outcome.ok) return done(outcome);
      if (this.#isStuck(outcome.value)) {
        const message = `the import of the bundle of ${this.#offer.from} makes no progress, and was stopped after reading the same batch ${READS_MAX} times: sync the other way, then export a new bundle`;
        return done(fail(new BaristaError('ERR_BEHIND', message)));
      }
      const renames = renamesOf(outcome.value, this.#replica().status.forks);
      if (renames.length === this.#renames.length) return done(this.#renamed(outcome.value));
      // The request had the wrong names, so the batch may lack writes.
      this.#renames = renames;
      this.pull(request, timeoutMs, done);
    });
  }

  news(news: UpdateNotice, timeoutMs: number, done: Done<void>): void {
    this.#bundle.news(news, timeoutMs, done);
  }

  close(): void {
    this.#bundle.close();
  }

  get #seen(): VersionVector {
    return this.#renames.reduce(renamedVector, this.#offer.seen);
  }

  /** True if the correction has moved all the bundle's writes of its origin that it covers, which end at `time`. */
  #isRestamped({ origin, after, least = 0, upTo, moved }: Correction, time: number): boolean {
    const starts = this.#timelines.find((it) => it.origin === origin)?.starts ?? [];
    const isMoved = (id: number): boolean => id === UNKNOWN || moved?.runs.some((run) => run.id === id) !== false;
    return least <= time && time <= upTo && starts.every(({ first, id }) => first <= after || isMoved(id));
  }

  #translated(request: PullRequest): PullRequest {
    if (this.#renames.length === 0) return request;
    // Under its own names, the bundle would also resume a transfer of the other branch.
    const resume = request.resume !== null && this.#seen.dominates(request.resume.target) ? request.resume : null;
    return this.#renames.reduceRight(formerRequest, { ...request, resume });
  }

  #renamed(batch: PullBatch<Op>): Outcome<PullBatch<Op>> {
    const { rules } = this.#replica();
    try {
      const renamed = this.#renames.reduce((it, rename) => renamedBatch(it, rename, rules), batch);
      this.#timelines = renamed.starts ?? [];
      return succeed(renamed);
    } catch (thrown) {
      if (!(thrown instanceof RangeError)) throw thrown;
      return fail(new BaristaError('ERR_PROTOCOL', `the batch from ${batch.from} has an invalid trail`));
    }
  }

  #isStuck({ store, writes: [first] }: PullBatch<Op>): boolean {
    const position = store === null ? `write ${first?.origin} ${first?.acceptTime}` : `page ${store.after}`;
    const reads = (this.#reads.get(position) ?? 0) + 1;
    this.#reads.set(position, reads);
    return reads > READS_MAX;
  }
}
