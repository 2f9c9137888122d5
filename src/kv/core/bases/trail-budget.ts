import { anyNeedsReplay, trailBytesOf, trailOf, unfold } from '../keys/trail.js';
import type { KeyRules } from '../model/key-rules.js';
import type { CoreLimits } from '../model/limits.js';
import { firstItems } from '../model/sequences.js';
import type { Write } from '../model/write.js';
import type { ReplicaStorage } from '../ports/storage.js';
import type { KeyArchive } from './archive.js';
import { buildBase, expiredBase, settledBase } from './bases.js';

/** The part of the write log that the budget uses. */
interface TrailsLog<Op, Value> {
  readonly storage: Pick<ReplicaStorage<Op>, 'base' | 'history'>;
  readonly rules: KeyRules<Op, Value>;
  readonly limits: CoreLimits;
  readonly archive: KeyArchive<Op>;
  setBase(key: string, base: Write<Op> | null): void;
}

/**
 * The budget for the trails that are kept only while a member is absent: those with increments, appends or merges. The
 * archive lists their keys, so that they can be folded once the member has returned or was retired.
 */
export class TrailBudget<Op, Value> {
  readonly #log: TrailsLog<Op, Value>;
  /** The total size of these trails. */
  bytes: number;
  /** No listed trail can be folded before this accept time is settled. */
  #earliest = 0;
  /** The pass over the listed keys, and the earliest time among those that it has left; null between passes. */
  #pass: { after: string | null; earliest: number } | null = null;

  constructor(log: TrailsLog<Op, Value>, bytes: number) {
    this.#log = log;
    this.bytes = bytes;
  }

  /** True if the trail of the key has little room, or all trails together have none. */
  isFull(key: string): boolean {
    const { storage, limits } = this.#log;
    return this.isSpent || trailBytesOf(storage.base(key)) >= limits.trailBytesMax / 2;
  }

  get isSpent(): boolean {
    return this.bytes >= this.#log.limits.trailsBytesMax;
  }

  /** Records the new base of a key. */
  based(key: string, base: Write<Op> | null): void {
    const { archive, rules } = this.#log;
    const trail = trailOf(base, rules);
    // The operations of an expired value are not kept for good either, unless they have lost their values.
    const isHeld = ({ operation, valueDropped }: Write<Op>): boolean =>
      !rules.machine.isIdempotent(operation) || (base?.valueDropped === true && valueDropped !== true);
    const last = trail?.writes.findLast(isHeld);
    if (last === undefined && this.bytes === 0) return;
    const bytes = last === undefined ? 0 : trailBytesOf(base);
    this.bytes += bytes - (archive.heldTrail(key)?.bytes ?? 0);
    archive.holdTrail(key, last === undefined ? null : { last, bytes });
    if (last === undefined) return;
    this.#earliest = Math.min(this.#earliest, last.acceptTime);
    if (this.#pass !== null) this.#pass.earliest = Math.min(this.#pass.earliest, last.acceptTime);
  }

  /** Folds some of the trails whose operations are at or before the accept time `settled`. True if more remain. */
  fold(settled: number): boolean {
    const { archive, storage, rules, limits } = this.#log;
    if (this.bytes === 0 || settled < Math.max(this.#earliest, 1)) return false;
    this.#pass ??= { after: null, earliest: Number.POSITIVE_INFINITY };
    const pass = this.#pass;
    const keys = firstItems(archive.heldTrails(pass.after), limits.compactionWrites);
    let room = limits.compactionBytes;
    for (const key of keys) {
      if (room < 0) return true;
      pass.after = key;
      const held = archive.heldTrail(key);
      const acceptTime = held?.last.acceptTime ?? 0;
      const base = acceptTime > settled ? null : (storage.base(key) ?? archive.tombstone(key));
      // A late write that has arrived is still in the log, and needs the trail until it is compacted too.
      if (acceptTime > settled || anyNeedsReplay(base, storage.history(key), rules)) {
        pass.earliest = Math.min(pass.earliest, acceptTime);
        continue;
      }
      room -= held?.bytes ?? 0;
      if (base?.summary?.trail === undefined) this.based(key, base);
      else this.#log.setBase(key, foldedBase(base, base.summary.trail.upTo, settled, rules));
    }
    if (keys.length >= limits.compactionWrites) return true;
    this.#earliest = pass.earliest;
    this.#pass = null;
    return false;
  }
}

function foldedBase<Op, Value>(
  base: Write<Op>,
  upTo: number,
  settled: number,
  rules: KeyRules<Op, Value>,
): Write<Op> | null {
  if (base.valueDropped !== true) return settledBase(base, settled, rules);
  const contents = { ...unfold(base, rules), repeats: base.summary?.repeats ?? [], settled };
  const value = buildBase(contents, rules);
  return value && expiredBase(value, upTo, Number.POSITIVE_INFINITY, rules);
}
