import { WROTE_MAX } from '../protocol/limits.js';
import type { ListedLoss } from '../protocol/messages.js';
import { isUnder } from '../protocol/values.js';
import { ListedLosses } from './listed-losses.js';

/** The most keys that wait to be searched for the device's conflicts. */
const SUSPECTS_MAX = 65_536;

/**
 * The keys on which a device may have lost a conflict since its last state. They are collected from the hello on,
 * because a server that is behind accepts writes long before it sends a state.
 */
export class Suspects {
  readonly listed: ListedLosses;
  readonly #followed: readonly string[];
  readonly #keys = new Set<string>();
  /** The latest keys that the device has written, and does not follow. They are always suspects. */
  readonly #unfollowed: Set<string>;

  /** `wrote` has the keys that the device wrote before this connection and lacks in its state, the latest first. */
  constructor(followed: readonly string[], wrote: readonly string[], losses: readonly ListedLoss[]) {
    this.listed = new ListedLosses(losses);
    this.#followed = followed;
    this.#unfollowed = new Set(wrote.toReversed());
  }

  /**
   * Notes a key that the device is about to write. `lost` returns its conflicts there, which the write may retract. A device of
   * an earlier release does not name them in its hello.
   */
  writing(key: string, lost: () => readonly ListedLoss[]): void {
    if (!this.#keys.has(key)) for (const loss of lost()) this.listed.add(loss);
  }

  /** Notes a key that the device has written. It need not follow it. */
  add(key: string): void {
    if (this.#keys.size < SUSPECTS_MAX) this.#keys.add(key);
    if (isUnder(this.#followed, key)) return;
    const unfollowed = this.#unfollowed;
    unfollowed.delete(key);
    unfollowed.add(key);
    if (unfollowed.size > WROTE_MAX) unfollowed.delete(unfollowed.values().next().value as string);
  }

  /** Returns the keys to search for the next state, and begins to collect those for the state after it. */
  take(): ReadonlySet<string> {
    const keys = new Set([...this.#keys, ...this.#unfollowed]);
    for (const key of keys) this.listed.changed(key);
    this.#keys.clear();
    return keys;
  }
}
