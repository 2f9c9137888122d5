import { assert } from '../../base/outcome.js';
import { RingMap } from '../../base/ring-map.js';

/** Most clients have few requests in flight, and there may be many clients. */
const SLOTS_MIN = 4;
/** The longest gap between client times that is scanned linearly. */
const GAP_MAX = 64;

/**
 * One client's cached results, by client time, for deduplicating retries. Each request adds and removes one: a `Map`
 * would allocate for that, and would iterate over its deleted slots.
 */
export class ResultCache<Answer> {
  readonly #answers = new RingMap<Answer>(SLOTS_MIN);
  /** A lower bound of the cached client times. */
  #first = 0;

  get size(): number {
    return this.#answers.size;
  }

  get(clientTime: number): Answer | undefined {
    return this.#answers.get(clientTime);
  }

  /** The request must not have a result yet. */
  add(clientTime: number, answer: Answer): void {
    this.#first = this.size === 0 ? clientTime : Math.min(this.#first, clientTime);
    this.#answers.add(clientTime, answer);
  }

  /** Evicts the results of all requests below a client time. */
  forgetBelow(clientTime: number, forgotten: (answer: Answer) => void = () => undefined): void {
    while (this.size > 0 && this.#findFirst() < clientTime) forgotten(this.forgetFirst().answer);
  }

  /** Evicts the result with the lowest client time. The cache must not be empty. */
  forgetFirst(): { readonly clientTime: number; readonly answer: Answer } {
    const clientTime = this.#findFirst();
    const answer = this.#answers.take(clientTime);
    assert(answer !== undefined, 'the cache is not empty');
    this.#first = clientTime + 1;
    return { clientTime, answer };
  }

  /** The results by ascending client time. */
  entries(): readonly (readonly [clientTime: number, answer: Answer])[] {
    return this.#answers.entries();
  }

  #findFirst(): number {
    const end = this.#first + GAP_MAX;
    while (this.#first < end && this.#answers.get(this.#first) === undefined) this.#first += 1;
    // Some clients use the wall clock as their client time, which leaves large gaps.
    if (this.#first === end) this.#first = this.#answers.entries()[0]?.[0] ?? end;
    return this.#first;
  }
}
