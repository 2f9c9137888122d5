import { backoffMs } from '../../base/retry/backoff.js';

/** The pause after a refusal. It grows by the factor with each further refusal of the same token. */
const PAUSE_MS = 250;
const PAUSE_FACTOR = 3;
/** Two servers are both tried within 30 minutes, and a month of handshakes costs about 20 MB. */
const PAUSE_MS_MAX = 14 * 60_000;
/** The longest pause if the credentials may be new: each token so far was another, or a cookie may have changed. */
const UNSURE_MS_MAX = 30_000;

/** The servers that have refused the device's last token. They share one pause, so their number costs nothing. */
export class Refusals {
  readonly #now: () => number;
  /** The one that was tried longest ago is first. */
  readonly #servers = new Set<string>();
  #token: string | undefined;
  /** The number of different tokens that were refused in a row, each only once at a server. */
  #tokens = 0;
  #pauseMs = 0;
  #refusedAt = 0;

  constructor(now: () => number) {
    this.#now = now;
  }

  refused(server: string, token: string | undefined): void {
    if (token !== this.#token || this.#servers.size === 0) {
      this.#servers.clear();
      this.#tokens += 1;
      this.#pauseMs = PAUSE_MS;
    } else if (this.#servers.delete(server)) {
      this.#tokens = 1;
      this.#pauseMs = Math.min(PAUSE_FACTOR * this.#pauseMs, PAUSE_MS_MAX);
    }
    this.#servers.add(server);
    this.#token = token;
    this.#refusedAt = this.#now();
  }

  /** A server that cannot be reached must not keep its turn. */
  unreachable(server: string): void {
    if (this.#servers.size > 1 && this.#servers.delete(server)) this.#servers.add(server);
  }

  accepted(server: string): void {
    this.#servers.delete(server);
    this.#tokens = 0;
  }

  clear(): void {
    this.#servers.clear();
    this.#tokens = 0;
  }

  /** Allows one attempt now. */
  endPause(): void {
    this.#refusedAt = Number.NEGATIVE_INFINITY;
  }

  /** Shortens the pause of a device without a token. */
  cookieMayChange(): void {
    if (this.#token === undefined) this.#pauseMs = Math.min(this.#pauseMs, UNSURE_MS_MAX / PAUSE_FACTOR);
  }

  /** How long the token must wait before it is presented to the server; infinite while it is another's turn. */
  waitMs(server: string, token: string | undefined): number {
    const leftOf = (pauseMs: number): number => Math.max(pauseMs - Math.abs(this.#now() - this.#refusedAt), 0);
    const [first] = this.#servers;
    if (token !== this.#token)
      return this.#tokens > 1 ? leftOf(backoffMs(PAUSE_MS, this.#tokens - 2, UNSURE_MS_MAX)) : 0;
    if (!this.#servers.has(server)) return 0;
    return server === first ? leftOf(this.#pauseMs) : Number.POSITIVE_INFINITY;
  }
}
