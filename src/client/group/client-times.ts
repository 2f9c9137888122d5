import { BaristaError } from '../../base/errors.js';
import { RingMap } from '../../base/ring-map.js';

/**
 * The maximum spread of the client times in flight. A group remembers the results of a client's last 1,024 commands, so
 * a retried command must not be older than that.
 */
const SPAN_MAX = 1_000;

/** Assigns a client time to each command of one client, and tracks which commands are complete. */
export class ClientTimes {
  #last = 0;
  readonly #inFlight = new RingMap<true>();
  #answered = 1;

  /** All commands below this client time are complete. */
  get answered(): number {
    while (this.#answered <= this.#last && this.#inFlight.get(this.#answered) === undefined) this.#answered += 1;
    return this.#answered;
  }

  /** The last client time assigned. */
  get last(): number {
    return this.#last;
  }

  /** True if the oldest command in flight is so far behind that no new command may start. */
  get isFull(): boolean {
    return this.#last + 1 - this.answered >= SPAN_MAX;
  }

  begin(): number {
    if (this.isFull) {
      throw new BaristaError(
        'ERR_OVERLOADED',
        `a write of this client is still pending, and ${SPAN_MAX} later ones have started`,
      );
    }
    this.#last += 1;
    this.#inFlight.add(this.#last, true);
    return this.#last;
  }

  end(clientTime: number): void {
    this.#inFlight.take(clientTime);
  }
}
