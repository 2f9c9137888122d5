import { type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import { iterable } from '../compaction/archive.js';
import { nameOf } from '../log/outcomes.js';
import { dropWrites } from '../membership/restamp.js';
import type { CoreParts } from '../parts.js';
import type { VersionVector } from '../version-vector.js';
import type { AcceptStamp, Write } from '../write.js';

/**
 * Finds the writes that only this restricted replica has and that no peer would accept from it: its own from before it
 * learned of its restrictions, and those of ended replicas. They are removed from the log and listed as conflicts.
 */
export class Undeliverable<Op, Value> {
  readonly #parts: CoreParts<Op, Value>;
  /** The last vector of each unrestricted peer. */
  readonly #elsewhere = new Map<ReplicaId, VersionVector>();

  constructor(parts: CoreParts<Op, Value>) {
    this.#parts = parts;
  }

  note(peer: ReplicaId, vector: VersionVector): void {
    if (this.#parts.trust?.own()) this.#elsewhere.set(peer, vector);
  }

  /** The first undeliverable write of each origin. */
  get firsts(): readonly AcceptStamp[] {
    const { self, log, members, trust } = this.#parts;
    const limits = trust?.own() ?? null;
    if (limits === null) return [];
    return [...log.seen.entries()].flatMap(([origin, time]) => {
      if (origin !== self && !members.hasEnded(origin)) return [];
      // A replica may end before it has replicated its own writes.
      const others = [...this.#elsewhere].filter(([peer]) => peer !== replicaIdOf(origin));
      const run = log.storage.run(origin, Math.max(0, ...others.map(([, seen]) => seen.get(origin))), time);
      const mayRelay = origin === self || limits.isTrustedFor(origin);
      for (const write of iterable(run)) if (!mayRelay || !limits.mayWrite(write.key)) return [write];
      return [];
    });
  }

  /** Drops the writes of an ended replica from the accept time `from` on. */
  dropFrom(origin: Origin, from: number): void {
    this.#list(dropWrites(this.#parts.log, origin, from - 1));
  }

  /** Drops this replica's forbidden writes. Returns the accept time after which the rest must move; null if none are. */
  dropOwn(): number | null {
    const { self, log, trust } = this.#parts;
    const first = this.firsts.find(({ origin }) => origin === self);
    if (first === undefined) return null;
    // A restricted peer may have copies. It drops them because no other replica claims them.
    const own = [...iterable(log.storage.run(self, first.acceptTime - 1, Number.POSITIVE_INFINITY))];
    const times = new Set(own.filter(({ key }) => !trust?.own()?.mayWrite(key)).map(({ acceptTime }) => acceptTime));
    this.#list(own.filter((write) => times.has(write.acceptTime) && log.drop(write)));
    // They may have pruned earlier writes, so everything that is not known to be replicated moves.
    return Math.max(...[log.baseVector, ...this.#elsewhere.values()].map((seen) => seen.get(self)));
  }

  #list(writes: readonly Write<Op>[]): void {
    const rest = { rule: 'inapplicable', winner: null, concurrent: 'unknown' } as const;
    for (const write of writes) {
      this.#parts.log.ledger.add({ key: write.key, lost: nameOf(write), operation: write.operation, ...rest });
    }
  }
}
