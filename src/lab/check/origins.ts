import type { Vector } from './history.js';
import type { Claims, Origin, StampedWrite } from './operation.js';

/** The distinct origins in the history, with the stamps that each assigned. */
export class Origins {
  readonly all: Origin[] = [];
  readonly #byReplica = new Map<string, Map<number, Origin>>();
  readonly #writes: Map<number, StampedWrite[]>[] = [];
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
      origin = { replica, incarnation, index: this.all.length };
      incarnations.set(incarnation, origin);
      this.all.push(origin);
      this.#writes.push(new Map());
    }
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
    for (const [time, replica, incarnation] of vector) {
      const { index } = this.at(replica, incarnation);
      while (claims.length <= index) claims.push(0);
      claims[index] = Math.max(claims[index] as number, time);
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
