import type { Stamp, Vector } from './history.js';
import type { Claims, Origin, Position, StampedWrite } from './operation.js';

/**
 * The distinct origins in the history, with the stamps that each assigned.
 *
 * A disk that goes back in place gives its origin two sequences of writes, and a vector entry then covers only one of
 * them. Each is therefore a branch with an entry of its own. An accept time identifies the branch that issued it.
 */
export class Origins {
  readonly all: Origin[] = [];
  readonly #byReplica = new Map<string, Map<number, Origin>>();
  readonly #writes: Map<number, StampedWrite[]>[] = [];
  /** For an origin whose disk was reverted, all its branches in the order of their creation, itself first. */
  readonly #branches = new Map<Origin, Origin[]>();
  /** The accept times that each origin or branch issued, as far as the history records acceptances. */
  readonly #issued: Set<number>[] = [];
  /** For the name that replicas gave to a branch, the origin that it came from. */
  readonly #renamed = new Map<string, Origin>();
  /** By origin, the first accept time of its renamed branches. */
  readonly #firstRenamed = new Map<Origin, number>();
  /** Caches the last result of `claims`, since successive events often have the same vector. */
  #last: Claims = [];
  #lastVector: Vector = [];

  at(replica: string, incarnation: number): Origin {
    let incarnations = this.#byReplica.get(replica);
    if (incarnations === undefined) {
      incarnations = new Map();
      this.#byReplica.set(replica, incarnations);
    }
    let origin = incarnations.get(incarnation);
    if (origin === undefined) {
      origin = this.#add({ replica, incarnation, index: this.all.length });
      incarnations.set(incarnation, origin);
    }
    return origin;
  }

  /** Returns the origin, or its branch, that issued the stamp. */
  issuerOf([time, replica, incarnation]: Stamp): Origin {
    const first = this.#trunkOf(replica, incarnation);
    const branches = this.#branches.get(first);
    if (branches === undefined) return first;
    const issuer = branches.findLast(({ index }) => this.#issued[index]?.has(time));
    if (issuer !== undefined) return issuer;
    // Acceptances are recorded before a revert, so an unknown time belongs to the disk that runs now.
    let branch = branches.at(-1) as Origin;
    while (branch.root !== undefined && time <= branch.root.time) branch = branch.root.origin;
    return branch;
  }

  /** Records an acceptance. */
  issue(stamp: Stamp): Position {
    const [time, replica, incarnation] = stamp;
    const first = this.#trunkOf(replica, incarnation);
    const latest = this.#branches.get(first)?.at(-1) ?? first;
    const origin = time > (latest.root?.time ?? 0) ? latest : this.issuerOf(stamp);
    this.#issued[origin.index]?.add(time);
    return { origin, time };
  }

  /** Begins a branch after the write with this stamp. */
  revert(last: Stamp): void {
    const [time, replica, incarnation] = last;
    const first = this.#trunkOf(replica, incarnation);
    const root = { origin: this.issuerOf(last), time };
    const branch = this.#add({ replica, incarnation, index: this.all.length, root });
    this.#branches.set(first, [...(this.#branches.get(first) ?? [first]), branch]);
  }

  /** Records that replicas have renamed a branch. Its writes keep their accept times, so both names denote one origin. */
  rename(from: Stamp, [, newReplica, newIncarnation]: Stamp): void {
    const [first, replica, incarnation] = from;
    const [trunk, branch] = [this.#trunkOf(replica, incarnation), this.issuerOf(from)];
    branch.renamedFrom = Math.min(first, branch.renamedFrom ?? first);
    this.#renamed.set(`${newReplica}#${newIncarnation}`, trunk);
    this.#firstRenamed.set(trunk, Math.min(first, this.#firstRenamed.get(trunk) ?? first));
  }

  /** True if the write precedes all renamed branches of its origin. `claims` takes their entries to cover it too. */
  precedesRenamed({ origin, time }: Position): boolean {
    return time < (this.#firstRenamed.get(this.at(origin.replica, origin.incarnation)) ?? 0);
  }

  /** Returns the other branches of the write's origin, if it is not on all of them. */
  rivalsOf({ origin, time }: Position): readonly Origin[] {
    const branches = this.#branches.get(this.at(origin.replica, origin.incarnation)) ?? [];
    const isShared = branches.every(({ root }) => root === undefined || time <= root.time);
    return isShared ? [] : branches.filter((it) => it !== origin);
  }

  #trunkOf(replica: string, incarnation: number): Origin {
    const renamed = this.#renamed.size === 0 ? undefined : this.#renamed.get(`${replica}#${incarnation}`);
    return renamed ?? this.at(replica, incarnation);
  }

  #add(origin: Origin): Origin {
    this.all.push(origin);
    this.#writes.push(new Map());
    this.#issued.push(new Set());
    return origin;
  }

  /** Returns the writes of an origin by accept time. Only a batch has several at one time, one for each key. */
  writesOf(origin: Origin): Map<number, StampedWrite[]> {
    return this.#writes[origin.index] as Map<number, StampedWrite[]>;
  }

  claims(vector: Vector): Claims {
    if (vector === this.#lastVector) return this.#last;
    this.#lastVector = vector;
    const claims: number[] = [];
    for (const stamp of vector) {
      let last: Position | undefined = { origin: this.issuerOf(stamp), time: stamp[0] };
      for (; last !== undefined; last = last.origin.root) {
        const { index } = last.origin;
        while (claims.length <= index) claims.push(0);
        claims[index] = Math.max(claims[index] as number, last.time);
      }
    }
    while (claims.at(-1) === 0) claims.pop();
    const isSame = claims.length === this.#last.length && claims.every((time, i) => time === this.#last[i]);
    if (!isSame) this.#last = claims;
    return this.#last;
  }

  /** Yields the later incarnations of the origin's replica. */
  *laterOf({ replica, incarnation }: Origin): Generator<Origin> {
    for (const origin of this.#byReplica.get(replica)?.values() ?? []) {
      if (origin.incarnation > incarnation) yield origin;
    }
  }
}
