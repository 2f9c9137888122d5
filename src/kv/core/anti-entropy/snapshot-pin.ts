/** How long compaction stays paused after the last request for a snapshot page. */
const PIN_MS = 60_000;

const PIN_MS_MAX = 60 * 60_000;

/** Pauses compaction while a peer or a watch reads the snapshot. */
export class SnapshotPin {
  /** The pause, by the wall clock; null if there is none. */
  #pinned: { readonly until: number; readonly since: number } | null = null;

  /** Starts or extends the pause. */
  renew(now: number): void {
    this.#pinned = { until: now + PIN_MS, since: this.#pinned?.since ?? now };
  }

  holds(now: number): boolean {
    const { until = 0, since = 0 } = this.#pinned ?? {};
    if (now >= Math.min(until, since + PIN_MS_MAX)) this.#pinned = null;
    // A pause that began under a clock which was ahead would last until that time.
    else if (until > now + PIN_MS) this.#pinned = { until: now + PIN_MS, since: Math.min(since, now) };
    return this.#pinned !== null;
  }

  fingerprint(): string {
    return `pinned ${this.#pinned?.until} ${this.#pinned?.since}`;
  }
}
