import { nameStamp } from '../../kv/core/model/write.js';
import type { ClaimedState } from '../../kv/core/reads/claimed-state.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { PROBLEMS_MAX } from '../protocol/limits.js';
import type { ListedLoss, StateEnd } from '../protocol/messages.js';

/** The total length of the fields that one state corrects. The others wait for the next. */
const REVISED_LENGTH_MAX = 256 * 1024;

interface Known {
  readonly since: number;
  /** The fields that the device was last sent, as JSON. */
  fields: string | undefined;
}

/** The conflicts that a device lists as problems. Its states report those that have ended, or have other fields by now. */
export class ListedLosses {
  /** By key, and by the stamp of the loser. */
  readonly #known = new Map<string, Map<string, Known>>();
  /** The keys to review for the next state, and whether each was written since the last. */
  readonly #due = new Map<string, boolean>();
  #count = 0;

  constructor(named: readonly ListedLoss[]) {
    for (const loss of named) this.add(loss);
    // A dismissal that is compacted is no change of its key.
    for (const [key] of named) this.#due.set(key, false);
  }

  add([key, stamp, since]: ListedLoss, fields?: readonly string[]): void {
    const known = this.#known.get(key) ?? new Map<string, Known>();
    if (known.has(stamp) || this.#count >= PROBLEMS_MAX) return;
    this.#known.set(key, known.set(stamp, { since, fields: JSON.stringify(fields) }));
    this.#count += 1;
  }

  /** Notes that the key may have a new write. */
  changed(key: string): void {
    if (this.#known.has(key)) this.#due.set(key, true);
  }

  /** `time` is the time of day. The fields show something of other writes, and so are only for keys that the device follows. */
  review(
    state: ClaimedState<KvOperation, Uint8Array>,
    time: number,
    isFollowed: (key: string) => boolean,
  ): Pick<StateEnd, 'retracted' | 'revised'> {
    const retracted: string[] = [];
    const revised: [string, readonly string[]][] = [];
    let room = REVISED_LENGTH_MAX;
    for (const [key, isWritten] of this.#due) {
      if (room <= 0) break;
      this.#due.delete(key);
      const losses = this.#known.get(key) as Map<string, Known>;
      const open = new Map(state.losses.on(key).map((listed) => [nameStamp(listed.lost.stamp), listed]));
      const isResolved = state.losses.resolvedOn(key);
      for (const [stamp, known] of losses) {
        const listed = open.get(stamp);
        const full = listed && isWritten && isFollowed(key) ? state.losses.inFull(listed) : undefined;
        if (listed === undefined ? isResolved(stamp, time - known.since) : full?.isMoot === true) {
          retracted.push(`${stamp} ${key}`);
          losses.delete(stamp);
          this.#count -= 1;
          continue;
        }
        const fields = full?.conflict.fields;
        if (fields === undefined || JSON.stringify(fields) === known.fields) continue;
        known.fields = JSON.stringify(fields);
        room -= key.length + stamp.length + known.fields.length;
        revised.push([`${stamp} ${key}`, fields]);
      }
      if (losses.size === 0) this.#known.delete(key);
    }
    return { ...(retracted.length > 0 && { retracted }), ...(revised.length > 0 && { revised }) };
  }
}
