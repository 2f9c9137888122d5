import { WROTE_MAX } from '../protocol/limits.js';
import { isUnder } from '../protocol/values.js';

/** The most keys that wait to be searched for the device's conflicts. */
const SUSPECTS_MAX = 65_536;

/**
 * The keys on which a device may have lost a conflict since its last state. They are collected from the hello on,
 * because a server that is behind accepts writes long before it sends a state.
 */
export class Suspects {
  readonly #followed: readonly string[];
  readonly #keys = new Set<string>();
  /** The latest keys that the device has written, and does not follow. They are always suspects. */
  readonly #unfollowed: Set<string>;

  /** By key, the device's conflicts from before its first write since the last state. Its writes may retract them. */
  readonly #before = new Map<string, readonly string[]>();

  /** `wrote` has the keys that the device wrote before this connection and lacks in its state, the latest first. */
  constructor(followed: readonly string[], wrote: readonly string[]) {
    this.#followed = followed;
    this.#unfollowed = new Set(wrote.toReversed());
  }

  /** Notes a key that the device is about to write. `lost` returns the IDs of its conflicts there. */
  writing(key: string, lost: () => readonly string[]): void {
    if (!this.#before.has(key) && this.#before.size < SUSPECTS_MAX) this.#before.set(key, lost());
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

  /**
   * Returns the keys to search for the next state, and the IDs of the conflicts that the device had there before it wrote them.
   * It begins to collect those for the state after it.
   */
  take(): { readonly keys: ReadonlySet<string>; readonly before: ReadonlyMap<string, readonly string[]> } {
    const keys = new Set([...this.#keys, ...this.#unfollowed, ...this.#before.keys()]);
    const before = new Map([...this.#before].filter(([, lost]) => lost.length > 0));
    this.#keys.clear();
    this.#before.clear();
    return { keys, before };
  }
}
