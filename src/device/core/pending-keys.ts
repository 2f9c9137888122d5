import { compareKeys } from '../../base/ids.js';
import { countBefore, SortedMap } from '../../base/maps.js';
import { BEFORE_ANY_RECORD } from '../../base/state-machine.js';
import type { KvFolding } from '../../kv/machine/kv-folding.js';
import type { Entry, WireOperation } from '../protocol/messages.js';
import { isIn, type Range } from './pages.js';

export interface PendingPart {
  /** The number of its write. It is provisional until the write is stored, and then above all stored numbers. */
  number: number;
  /** When it was made, by the device's own clock. */
  readonly at: number;
  readonly operation: WireOperation;
}

/** The first `count` pending operations of a key, applied to `base`. A read continues it instead of replaying them. */
export interface Preview {
  base: Entry | undefined;
  readonly folding: KvFolding;
  count: number;
  /** The applied operations that a state has included since the last read. */
  settled: readonly PendingPart[];
  /** When a value expires that a merge has read. */
  expiresAt: number;
}

export interface KeyWrites {
  readonly parts: PendingPart[];
  /** The latest preview, and one that follows it. A new write is compared with the value before it, which a read may have passed. */
  previews: [latest: Preview | null, earlier: Preview | null];
  /** True once a put or delete has been among the parts, so that the value does not come from the key's entry. */
  isReplaced: boolean;
  /** The latest accept time of the first state that includes all parts; 0 until there is one. */
  settlement: { time: number };
}

/** The pending operations on each key, in order. */
export class PendingKeys {
  readonly #byKey = new Map<string, KeyWrites>();
  readonly #sorted = new SortedMap<string, null>(compareKeys);
  /** The keys with a merge that reads other keys. A change to any key may alter their previews. */
  readonly #reading = new Set<string>();

  get size(): number {
    return this.#byKey.size;
  }

  has(key: string): boolean {
    return this.#byKey.has(key);
  }

  get(key: string): readonly PendingPart[] | undefined {
    return this.#byKey.get(key)?.parts;
  }

  writesOn(key: string): KeyWrites | undefined {
    return this.#byKey.get(key);
  }

  isReading(key: string): boolean {
    return this.#reading.has(key);
  }

  keys(): Iterable<string> {
    return this.#byKey.keys();
  }

  /** The keys of a range, in order. A change invalidates the iterator. */
  *keysIn(range: Range, reverse = false): Generator<string, undefined> {
    const keys = reverse ? this.#sorted.keysDescending(range.before ?? undefined) : this.#keysFrom(range.from);
    for (const key of keys) {
      if (!isIn(range, key)) return;
      yield key;
    }
  }

  add(key: string, part: PendingPart): void {
    let writes = this.#byKey.get(key);
    if (writes === undefined) {
      writes = { parts: [], previews: [null, null], isReplaced: false, settlement: { time: 0 } };
      this.#byKey.set(key, writes);
      this.#sorted.set(key, null);
    }
    const at = countUpTo(writes.parts, part.number);
    // Another tab's write precedes those that this tab has not stored yet.
    if (at < writes.parts.length) writes.previews = [null, null];
    writes.parts.splice(at, 0, part);
    writes.isReplaced ||= isDeciding(part);
    if (part.operation.kind === 'delete') {
      writes.settlement.time = BEFORE_ANY_RECORD;
      writes.settlement = { time: 0 };
    }
    if (part.operation.kind === 'merge' && part.operation.reads?.length) this.#reading.add(key);
  }

  /** Gives an operation the number under which it was stored. True if that has changed its position. */
  renumber(key: string, part: PendingPart, number: number): boolean {
    const parts = this.get(key) ?? [];
    const hasMoved = parts[countUpTo(parts, number)] !== part;
    if (hasMoved) this.remove(key, part);
    part.number = number;
    if (hasMoved) this.add(key, part);
    return hasMoved;
  }

  /** If a later operation overwrites the removed one, the key's previews stay valid. */
  remove(key: string, { number }: Pick<PendingPart, 'number'>, isOverwritten = false): void {
    const writes = this.#byKey.get(key) as KeyWrites;
    const at = countUpTo(writes.parts, number) - 1;
    writes.parts.splice(at, 1);
    if (!isOverwritten) writes.previews = [null, null];
    for (const preview of writes.previews) if (preview !== null && preview.count > at) preview.count -= 1;
    if (writes.parts.length === 0) this.#delete(key);
  }

  /** Removes the operations of the writes up to `number`, which the state of the accept time `time` includes. */
  settle(key: string, number: number, time: number): void {
    const writes = this.#byKey.get(key);
    if (writes === undefined) return;
    const { parts, previews } = writes;
    const settled = parts.splice(0, countUpTo(parts, number));
    if (parts.length === 0) {
      writes.settlement.time = time;
      this.#delete(key);
    }
    for (const [at, preview] of previews.entries()) {
      if (preview === null || preview.count <= settled.length) previews[at] = null;
      else {
        preview.count -= settled.length;
        preview.settled = preview.settled.concat(settled);
      }
    }
  }

  /** Discards the previews that depend on other keys, and adds their keys to `changed`. */
  invalidateReading(changed: Set<string>): void {
    for (const key of this.#reading) {
      (this.#byKey.get(key) as KeyWrites).previews = [null, null];
      changed.add(key);
    }
  }

  *#keysFrom(from: string): Generator<string, undefined> {
    if (this.#byKey.has(from)) yield from;
    const cursor = this.#sorted.cursor(from);
    for (let key = cursor.key(); key !== undefined; key = cursor.key()) {
      cursor.take();
      yield key;
    }
  }

  #delete(key: string): void {
    this.#byKey.delete(key);
    this.#sorted.delete(key);
    this.#reading.delete(key);
  }
}

/** True for a put or delete. */
export function isDeciding({ operation: { kind } }: PendingPart): boolean {
  return kind === 'put' || kind === 'delete';
}

/** Counts the leading items whose numbers are at most `number`. */
export function countUpTo(items: readonly { readonly number: number }[], number: number): number {
  return countBefore(items.length, (at) => (items[at]?.number as number) <= number);
}
