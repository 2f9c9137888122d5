import { DISTANCE_MS_MAX, QUICK_REPLY_MS_MAX, SPEED_WINDOW_MS } from '../../net/limits.js';
import { DEVICE_PINGS_MAX, FAST_BYTES_PER_MS } from './limits.js';

/**
 * Decides whether a device's download crosses a fast local network, where compression costs more time than it saves. A
 * distant link never counts, however fast, because it may be metered.
 */
export class LocalLink {
  #isNear = false;
  #pings = 0;
  #windowAt = Number.NEGATIVE_INFINITY;
  #bytes = 0;
  #fastUntil = Number.NEGATIVE_INFINITY;

  /** Records the round trip of a ping. Returns true if another one should follow. */
  answered(tookMs: number): boolean {
    this.#isNear ||= tookMs <= QUICK_REPLY_MS_MAX;
    return !this.#isNear && tookMs <= DISTANCE_MS_MAX && ++this.#pings < DEVICE_PINGS_MAX;
  }

  /** Records a message by its size on the link. */
  sent(now: number, bytes: number): void {
    if (now - this.#windowAt > SPEED_WINDOW_MS) [this.#windowAt, this.#bytes] = [now, 0];
    this.#bytes += bytes;
    if (this.#bytes >= FAST_BYTES_PER_MS * SPEED_WINDOW_MS) this.#fastUntil = now + SPEED_WINDOW_MS;
  }

  isFast(now: number): boolean {
    return this.#isNear && now < this.#fastUntil;
  }
}
