import { bytesOf } from '../../base/byte-codec.js';
import { type Origin, replicaIdOf } from '../../base/ids.js';
import { HUB_KEYS, isReservedKey } from '../../base/reserved-keys.js';
import { isCreatedAfter } from '../../kv/core/membership/kinship.js';
import type { HubView } from './hub-view.js';
import type { LocalStore } from './local-store.js';

/** Names an origin of the hub's history, which the site has set out to recover. */
const ADOPTED_KEY = `${HUB_KEYS}adopted`;

/** How long after an empty start the first contact may come. A program may write while its replica connects. */
const GRACE_MS = 2_000;

/**
 * Tells the replacement of a lost site from another cluster with its name. Neither shares a write with the hub, but the
 * replacement arrives without keys. It may take writes while it waits to recover, and be restarted.
 */
export class Arrival {
  readonly #store: LocalStore;
  readonly #steady: () => number;
  /** The monotonic time until which a replica that has started empty arrives empty. */
  readonly #graceEnd: number;
  #wasEmpty = false;

  constructor(store: LocalStore, steady: () => number) {
    this.#store = store;
    this.#steady = steady;
    this.#graceEnd = this.#isEmpty ? steady() + GRACE_MS : Number.NEGATIVE_INFINITY;
  }

  /** Call it with each view of a stranger. It stores the arrival once the keys no longer show it. */
  note(view: HubView): void {
    const isEmpty = this.#isEmpty;
    this.#wasEmpty ||= isEmpty || this.#steady() < this.#graceEnd;
    if (this.#wasEmpty && !isEmpty) this.adopt(view);
  }

  /** Stores that the site continues the hub's history. A recovery calls it before it merges the first row. */
  adopt(view: HubView): void {
    const { core } = this.#store;
    const [origin] = view.admitted.sorted().find(([, time]) => time > 0) ?? [];
    if (origin === undefined || this.#hasAdopted(view) || !core.exchange.mayMerge) return;
    try {
      this.#store.write([{ key: ADOPTED_KEY, operation: { kind: 'put', value: bytesOf(origin) } }]);
    } catch {
      // A replica that accepts no writes tries again with the next view.
    }
  }

  /** True if the replica arrived empty, and no peer has since brought the writes of an older cluster. */
  isReplacement(view: HubView): boolean {
    const { core } = this.#store;
    const writers = core
      .seen()
      .sorted()
      .filter(([origin, time]) => time > 0 && replicaIdOf(origin) !== core.id);
    const areNew = writers.every(([origin]) => isCreatedAfter(origin, [...view.admitted.entries()], core.terms.clock));
    return areNew && (this.#wasEmpty || this.#hasAdopted(view));
  }

  #hasAdopted({ cursor }: HubView): boolean {
    return cursor.reached.has(this.#store.text(ADOPTED_KEY) as Origin);
  }

  /** Permissions and certificates do not count. */
  get #isEmpty(): boolean {
    const { claimed } = this.#store.core.reader;
    if (!claimed.isReadable) return false;
    let isEmpty = true;
    claimed.walk('', null, (key) => {
      isEmpty = isReservedKey(key);
      return isEmpty;
    });
    return isEmpty;
  }
}
