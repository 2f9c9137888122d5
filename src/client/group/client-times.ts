import { BaristaError } from '../../base/errors.js';
import { RingMap } from '../../base/ring-map.js';

/**
 * How far the client times of commands under way may be apart. A group remembers the answers to 1,024 commands of a
 * client, so a command that is sent again must not be older.
 */
const SPAN_MAX = 1_000;

/** Gives each command of one client a client time of its own, and knows up to where all are answered. */
export class ClientTimes {
  #last = 0;
  readonly #underWay = new RingMap<true>();
  #answered = 1;

  /** All commands below this client time are answered. */
  get answered(): number {
    while (this.#answered <= this.#last && this.#underWay.get(this.#answered) === undefined) this.#answered += 1;
    return this.#answered;
  }

  /** The client time that was given last. */
  get last(): number {
    return this.#last;
  }

  /** True if so many requests came after one that waits that no other may begin. */
  get isFull(): boolean {
    return this.#last + 1 - this.answered >= SPAN_MAX;
  }

  begin(): number {
    if (this.isFull) {
      throw new BaristaError('ERR_OVERLOADED', `a change of this client waits, and ${SPAN_MAX} came after it`);
    }
    this.#last += 1;
    this.#underWay.add(this.#last, true);
    return this.#last;
  }

  end(clientTime: number): void {
    this.#underWay.take(clientTime);
  }
}
