/** How long connections with much to do may keep the event loop from the others in one round, in milliseconds. */
const TURN_MS = 1;
/** How long these connections wait at most while clients connect, in milliseconds. */
const PAUSE_MS_MAX = 20;

/**
 * Divides the event loop among connections, so that clients that ask for much do not delay those that ask for little.
 * Each connection may serve a few calls whenever some arrive. A connection with more to do must ask: together these get
 * a little time in each round of the event loop, one after the other.
 *
 * Node accepts one connection in each round. So the rounds stay short while clients connect: thousands may do so at
 * once when a network is back.
 */
export class Turns {
  readonly #waiting = new Set<() => void>();
  /** When the present turn ends, on the clock of `performance.now()`; null if no connection has asked for one. */
  #endsAt: number | null = null;
  #accepted = false;

  /** True if a connection that has served its few calls may go on. */
  mayGoOn(): boolean {
    const now = performance.now();
    if (this.#endsAt === null) {
      this.#endsAt = now + TURN_MS;
      setImmediate(() => this.#next());
    }
    return now < this.#endsAt;
  }

  /** True if further connections wait. */
  get isShared(): boolean {
    return this.#waiting.size > 0;
  }

  /** Has `goOn` called in one of the next rounds. It may ask again. */
  wait(goOn: () => void): void {
    this.#waiting.add(goOn);
  }

  leave(goOn: () => void): void {
    this.#waiting.delete(goOn);
  }

  /** Reports that a client has connected. More may wait to be accepted. */
  accepted(): void {
    this.#accepted = true;
  }

  #next(): void {
    if (this.#waiting.size === 0) {
      this.#endsAt = null;
      return;
    }
    setImmediate(() => this.#next());
    const now = performance.now();
    const isPaused = this.#accepted && now < (this.#endsAt ?? now) + PAUSE_MS_MAX;
    this.#accepted = false;
    if (isPaused) return;
    const endsAt = now + TURN_MS;
    this.#endsAt = endsAt;
    for (const goOn of this.#waiting) {
      this.#waiting.delete(goOn);
      goOn();
      if (performance.now() >= endsAt) return;
    }
  }
}
