/** The time slice that busy connections share in each iteration of the event loop. */
const TURN_MS = 1;
/** The maximum time for which busy connections are paused while clients connect. */
const PAUSE_MS_MAX = 20;

/**
 * Shares the event loop fairly, so that heavy clients do not delay light ones. Every connection may serve a few calls
 * as they arrive. Connections with more work share a short time slice in each iteration, round-robin.
 *
 * Node accepts one connection per iteration. So iterations are kept short while clients connect: thousands may
 * reconnect at once when a network recovers.
 */
export class Turns {
  readonly #waiting = new Set<() => void>();
  /** When the current time slice ends, from `performance.now()`; null if no connection has requested one. */
  #endsAt: number | null = null;
  #accepted = false;

  /** True if a connection that has served its first few calls may continue. */
  mayContinue(): boolean {
    const now = performance.now();
    if (this.#endsAt === null) {
      this.#endsAt = now + TURN_MS;
      setImmediate(() => this.#next());
    }
    return now < this.#endsAt;
  }

  /** True if other connections are waiting. */
  get isShared(): boolean {
    return this.#waiting.size > 0;
  }

  /** Schedules the callback for a later iteration. */
  wait(resume: () => void): void {
    this.#waiting.add(resume);
  }

  leave(resume: () => void): void {
    this.#waiting.delete(resume);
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
    for (const resume of this.#waiting) {
      this.#waiting.delete(resume);
      resume();
      if (performance.now() >= endsAt) return;
    }
  }
}
