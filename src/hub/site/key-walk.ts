import { compareKeys } from '../../base/ids.js';
import { stampsOf } from '../../kv/core/keys/summary.js';
import type { VersionVector } from '../../kv/core/model/version-vector.js';
import type { KeyEntry } from '../../kv/core/ports/storage.js';
import type { Core } from '../../kv/driver/watch-handler.js';
import type { Walked } from '../../kv/feed/feed.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { HubView } from './hub-view.js';

/** The most keys that one step examines. */
const EXAMINED_MAX = 4_096;

/** Finds the keys with writes that the hub lacks, by reading all keys and then all tombstones. */
export class KeyWalk {
  phase: 'keys' | 'tombstones' | 'done' = 'keys';
  /** The last key that the first phase has examined. */
  upTo: string | null = null;
  readonly #core: Core;
  readonly #view: HubView;
  readonly #seen: VersionVector;
  readonly #earlier: Walked | null;
  readonly #inexactSince: VersionVector | null;
  readonly #start: VersionVector;
  #tombstone: string | null = null;

  /** Unless `inexactSince` is null, the walk also finds the keys whose rows may be inexact. */
  constructor(core: Core, view: HubView, inexactSince: VersionVector | null) {
    const { walked } = view.cursor;
    this.#core = core;
    this.#view = view;
    this.#seen = view.seen;
    this.#earlier = walked && { upTo: walked.upTo, since: walked.since.join(view.seen) };
    this.#inexactSince = inexactSince;
    this.#start = core.seen();
  }

  /** The progress once the hub has the keys that were found up to this one. */
  walkedTo(upTo: string): Walked {
    const earlier = this.#earlier;
    return earlier !== null && compareKeys(upTo, earlier.upTo) < 0 ? earlier : { upTo, since: this.#start };
  }

  /** Examines the next keys of one phase. `unclaimed` gets those whose value may change when received writes are claimed. */
  step(found: (key: string) => void, unclaimed: (key: string) => void): void {
    const { reader, exchange } = this.#core;
    let left = EXAMINED_MAX;
    if (this.phase === 'keys') {
      reader.claimed.walk('', this.upTo, (key, entry) => {
        this.upTo = key;
        left -= 1;
        if (this.#view.isSent(key)) {
          if (reader.claimed.hasUnclaimed(key, entry)) unclaimed(key);
          if (this.#isDue(key, entry)) found(key);
        }
        return left > 0;
      });
      if (left > 0) this.phase = 'tombstones';
      return;
    }
    // Compaction may move a delete from the keys to the tombstones between two steps. If the tombstones came first, both
    // phases could miss it.
    reader.claimed.walkDeleted('', this.#tombstone, (key) => {
      this.#tombstone = key;
      const base = exchange.baseOf(key);
      const known = (base?.summary === undefined ? null : this.#inexactSince) ?? this.#seen;
      if (base !== null && this.#view.isSent(key) && !stampsOf(base).every((it) => known.includes(it))) found(key);
      left -= 1;
      return left > 0;
    });
    if (left > 0) this.phase = 'done';
  }

  #isDue(key: string, entry: KeyEntry<KvOperation>): boolean {
    const { claimed } = this.#core.reader;
    const earlier = this.#earlier;
    const known = earlier !== null && compareKeys(key, earlier.upTo) <= 0 ? earlier.since : this.#seen;
    if (claimed.isNewerThan(known, key, entry)) return true;
    if (this.#inexactSince === null) return false;
    const { base, history } = entry;
    const isComputed =
      base?.summary !== undefined ||
      base?.operation.kind === 'total' ||
      history.some(({ operation }) => !this.#core.rules.machine.isBlind(operation));
    return isComputed && claimed.isNewerThan(this.#inexactSince, key, entry);
  }
}
