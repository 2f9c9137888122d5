import { replicaIdOf } from '../../../src/base/ids.js';
import { type Refused, refused } from '../../../src/base/outcome.js';
import type { Random } from '../../../src/base/random.js';
import type { Bundle } from '../../../src/client/bundle/bundle.js';
import { BundlePeer } from '../../../src/client/bundle/bundle-peer.js';
import { type ExportResult, exportBundle } from '../../../src/client/bundle/export.js';
import { offerOf } from '../../../src/client/bundle/import.js';
import type { PullBatch, PullRequest } from '../../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { checkOffer } from '../../../src/kv/driver/bundle-handler.js';
import type { KvOperation } from '../../../src/kv/machine/kv.js';
import { sourceOf } from '../../client/bundle/bare-replica.js';
import { good, MemorySink, now, opened } from '../../client/bundle/memory.js';
import type { Node } from './membership-node.js';

/** The number of bundles kept; older ones are lost. */
const KEPT_MAX = 8;

interface Lying {
  readonly bundle: Bundle;
  /** Shared by all importers, each of which may be at any position. */
  readonly peer: BundlePeer;
}

/**
 * The bundles of a history: exported during other activity, and imported at any time, by any replica, repeatedly and in
 * parts.
 */
export class Bundles {
  readonly #random: Random;
  readonly #lying: Lying[] = [];
  made = 0;
  taken = 0;

  constructor(random: Random) {
    this.#random = random;
  }

  /** Exports what `node` has, part by part, with `meanwhile` before each. Yields nothing if the node dies. */
  make(node: Node, since: VersionVector, at: () => number, keeps: () => boolean, meanwhile: () => void): void {
    const source = sourceOf(() => node.replica, at, meanwhile, keeps);
    const sink = new MemorySink();
    const writesMax = 1 + this.#random.below(4);
    const outcome = now<ExportResult>((done) =>
      exportBundle(
        { exportBatch: (request, reply) => source.exportBatch({ ...request, writesMax }, reply) },
        sink,
        since,
        done,
      ),
    );
    if (!outcome.ok) return;
    const bundle = good(opened(sink.bytes));
    this.#lying.push({ bundle, peer: new BundlePeer(bundle) });
    if (this.#lying.length > KEPT_MAX) this.#lying.splice(this.#random.below(KEPT_MAX), 1);
    this.made += 1;
  }

  /** Where a bundle may start: from nothing, from a replica's vector, or where another bundle ended. */
  since(nodes: readonly Node[]): VersionVector {
    const holders = [
      ...nodes.map(({ replica }) => replica.seen()),
      ...this.#lying.map(({ bundle }) => bundle.end.seen),
    ];
    if (this.#random.below(2) === 0) return new VersionVector();
    return holders[this.#random.below(holders.length)]?.clone() ?? new VersionVector();
  }

  /** Any bundle that starts from nothing. */
  whole(): Lying | undefined {
    const whole = this.#lying.filter(({ bundle }) => bundle.head.since.size === 0);
    return whole[this.#random.below(Math.max(whole.length, 1))];
  }

  /** A bundle of the peer that `node` may take, if there is one: the last or any. */
  wayFrom(peer: Node, node: Node, which: 'last' | 'any'): BundlePeer | null {
    const fitting = this.#lying.filter(
      ({ bundle }) => replicaIdOf(bundle.head.from) === peer.id && checkOffer(offerOf(bundle), node.replica) === null,
    );
    const at = which === 'last' ? fitting.length - 1 : this.#random.below(Math.max(fitting.length, 1));
    const found = fitting[at]?.peer ?? null;
    if (found !== null) this.taken += 1;
    return found;
  }
}

/** A bundle's reply, or why its creator would refuse. */
export function answerOf(way: BundlePeer, request: PullRequest): PullBatch<KvOperation> | Refused {
  const outcome = now<PullBatch<KvOperation>>((done) => way.pull(request, 1_000, done));
  return outcome.ok ? outcome.value : refused(outcome.error.code, outcome.error.message);
}
