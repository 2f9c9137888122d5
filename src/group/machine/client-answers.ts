import { assert } from '../../base/outcome.js';
import { RingMap } from '../../base/ring-map.js';

/** Most clients have few requests under way, and there may be many clients. */
const SLOTS_MIN = 4;
/** The client times without an answer that are passed one by one. */
const GAP_MAX = 64;

/**
 * The answers that one client may ask for again, by the client times of its requests. They come and go with each request:
 * a `Map` would make garbage with that, and would walk over the places of all that it has lost.
 */
export class ClientAnswers<Answer> {
  readonly #answers = new RingMap<Answer>(SLOTS_MIN);
  /** No answer has a lower client time. */
  #first = 0;

  get size(): number {
    return this.#answers.size;
  }

  get(clientTime: number): Answer | undefined {
    return this.#answers.get(clientTime);
  }

  /** Adds the answer to a request that has none. */
  add(clientTime: number, answer: Answer): void {
    this.#first = this.size === 0 ? clientTime : Math.min(this.#first, clientTime);
    this.#answers.add(clientTime, answer);
  }

  /** Forgets the answers to all requests below a client time. */
  forgetBelow(clientTime: number, forgotten: (answer: Answer) => void = () => undefined): void {
    while (this.size > 0 && this.#findFirst() < clientTime) forgotten(this.forgetFirst().answer);
  }

  /** Forgets the answer with the lowest client time, of which there must be one. */
  forgetFirst(): { readonly clientTime: number; readonly answer: Answer } {
    const clientTime = this.#findFirst();
    const answer = this.#answers.take(clientTime);
    assert(answer !== undefined, 'the first answer is there');
    this.#first = clientTime + 1;
    return { clientTime, answer };
  }

  /** The answers by ascending client time. */
  entries(): readonly (readonly [clientTime: number, answer: Answer])[] {
    return this.#answers.entries();
  }

  #findFirst(): number {
    const end = this.#first + GAP_MAX;
    while (this.#first < end && this.#answers.get(this.#first) === undefined) this.#first += 1;
    // Some clients take the time of day, so that most client times have no request.
    if (this.#first === end) this.#first = this.#answers.entries()[0]?.[0] ?? end;
    return this.#first;
  }
}
