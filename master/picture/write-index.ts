import type { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { type AcceptStamp, nameStamp } from '../../src/kv/core/model/write.js';
import { ENTRIES_MAX, WRITES_KEPT_MAX } from './limits.js';
import type { NamedWrite } from './recording.js';
import { clipped } from './text.js';

/** Remembers which script line made each write. */
export class WriteIndex {
  #writes = new Map<string, NamedWrite>();
  /** The accept times of each origin, ascending. */
  #times = new Map<AcceptStamp['origin'], number[]>();

  add(stamp: AcceptStamp, line: number, text: string): void {
    if (this.#writes.size === WRITES_KEPT_MAX) {
      const kept = [...this.#writes.values()].slice(WRITES_KEPT_MAX / 2);
      this.#writes = new Map();
      this.#times = new Map();
      for (const write of kept) this.#insert(write);
    }
    this.#insert({ stamp, source: { line, text: clipped(text) } });
  }

  named(stamp: AcceptStamp): NamedWrite {
    return this.#writes.get(nameStamp(stamp)) ?? { stamp, source: null };
  }

  /** Returns the stamp before the last ENTRIES_MAX writes that the vector covers; null if it covers no more. */
  beforeLatest(vector: VersionVector): AcceptStamp | null {
    const latest = [...vector.entries()].flatMap(([origin, upTo]) => {
      const times = this.#times.get(origin) ?? [];
      const end = times.findLastIndex((time) => time <= upTo) + 1;
      return times.slice(Math.max(0, end - ENTRIES_MAX - 1), end).map((acceptTime) => ({ origin, acceptTime }));
    });
    return latest.sort((a, b) => b.acceptTime - a.acceptTime)[ENTRIES_MAX] ?? null;
  }

  #insert(write: NamedWrite): void {
    const { origin, acceptTime } = write.stamp;
    this.#writes.set(nameStamp(write.stamp), write);
    const times = this.#times.get(origin) ?? [];
    times.push(acceptTime);
    this.#times.set(origin, times);
  }
}
