import { type Origin, replicaIdOf } from '../../src/base/ids.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';
import type { Exchange, RunEvent } from './recording.js';

type Vectors = ReadonlyMap<string, VersionVector>;
/** The neighbours of each replica. */
export type Links = ReadonlyMap<string, readonly string[]>;

const NOTHING = new VersionVector();

/**
 * Places the background syncs of one step. The master sees only the vectors before and after the step, so the order
 * follows from the links: a replica gets a write below a neighbour that has it, and above any event that needs it.
 */
export class Background {
  /** The vectors as far as they are drawn. */
  readonly #shown: Map<string, VersionVector>;
  readonly #final: Vectors;

  constructor(before: Vectors, after: Vectors) {
    this.#shown = new Map(before);
    this.#final = after;
  }

  /** Returns the syncs that these links explain, for a command that has cut some of them. */
  over(links: Links): readonly Exchange[] {
    const syncs = this.#spread(this.#final, links);
    for (const [replica, vector] of this.#final) syncs.push(...this.#bring(vector, [replica], links));
    return syncs;
  }

  /** Returns the events with the syncs among them. `requested` has the vectors that the master's own calls explain. */
  among(events: readonly RunEvent[], requested: Vectors, links: Links): readonly RunEvent[] {
    const lastChange = events.findLastIndex((it) => it.kind === 'exchange' || (it.kind === 'device' && it.writes > 0));
    const placed = events.flatMap((event, i) => this.#withCauses(event, links, i > lastChange));
    // Events beyond the limit of a step are not drawn, and must not return as background syncs.
    for (const [replica, vector] of requested) this.#advance(replica, vector);
    placed.push(...this.#spread(this.#final, links));

    // Writes that cross a chain in both directions leave no replica that could be drawn first.
    const [first, ...others] = this.#behind(this.#final).map(([replica, vector]) => this.#advance(replica, vector));
    if (first !== undefined) placed.push(others.length === 0 ? first : { others, ...first });
    return placed;
  }

  /** `isLast`: the step has no further pull or write, so a device may have received all that its replica ends with. */
  #withCauses(event: RunEvent, links: Links, isLast: boolean): readonly RunEvent[] {
    const { replica } = event;
    if (event.kind === 'exchange') {
      const causes = this.#bring(event.after, [replica, ...event.peers.map(({ id }) => id)], links);
      const { before, after } = this.#advance(replica, event.after);
      return [...causes, { ...event, before, after }];
    }
    if (event.kind === 'device' && event.keys > 0 && isLast) {
      return [...this.#bring(this.#final.get(replica) ?? NOTHING, [replica], links), event];
    }
    if (event.kind !== 'request') return [event];

    const causes = this.#bring(event.needs, [replica], links);
    if (event.reply.kind === 'accepted')
      this.#advance(replica, only(event.reply.stamp.origin, event.reply.stamp.acceptTime));
    return [...causes, event];
  }

  /** Returns the syncs that bring each of the writes to one of the replicas. */
  #bring(writes: VersionVector, replicas: readonly string[], links: Links): readonly Exchange[] {
    return writes.sorted().flatMap(([origin, time]) => {
      const hasArrived = (): boolean => replicas.some((id) => this.#has(id, origin, time));
      if (hasArrived()) return [];
      const holders = [...this.#final].filter(([, vector]) => vector.covers(origin, time));
      return this.#spread(new Map(holders.map(([id]) => [id, only(origin, time)])), links, hasArrived);
    });
  }

  /** Advances one replica after another to its target, as long as there is one whose neighbours have those writes. */
  #spread(targets: Vectors, links: Links, isDone = (): boolean => false): Exchange[] {
    const isHeldBy = (ids: readonly string[], target: VersionVector): boolean =>
      [...target.entries()].every(([origin, time]) => ids.some((id) => this.#has(id, origin, time)));
    const syncs: Exchange[] = [];
    while (!isDone()) {
      const behind = this.#behind(targets);
      const next =
        behind.find(([id, target]) => isHeldBy([id], target)) ??
        behind.find(([id, target]) => isHeldBy([id, ...(links.get(id) ?? [])], target));
      if (next === undefined) break;
      syncs.push(this.#advance(...next));
    }
    return syncs;
  }

  #behind(targets: Vectors): readonly (readonly [string, VersionVector])[] {
    return [...targets].filter(([id, target]) => !this.#shownAt(id).dominates(target));
  }

  /** A replica advances its own entry without a sync. */
  #has(replica: string, origin: Origin, time: number): boolean {
    return replicaIdOf(origin) === replica || this.#shownAt(replica).get(origin) >= time;
  }

  #advance(replica: string, vector: VersionVector): Exchange {
    const before = this.#shownAt(replica);
    const after = before.join(vector);
    this.#shown.set(replica, after);
    return { kind: 'exchange', replica, peers: [], before, after };
  }

  #shownAt(replica: string): VersionVector {
    return this.#shown.get(replica) ?? NOTHING;
  }
}

function only(origin: Origin, time: number): VersionVector {
  const vector = new VersionVector();
  vector.raise(origin, time);
  return vector;
}
