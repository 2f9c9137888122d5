import { countBefore } from '../../base/maps.js';
import type { PushedWrite, WireOperation } from '../protocol/messages.js';
import { type Meta, settledOf } from './meta.js';

const DAY_MS = 86_400_000;
/** A stable write is kept this long, to be sent again to a server that was restored from a backup. */
const RETAINED_MS = 7 * DAY_MS;
/** The most accepted writes that are kept, and their total length. The oldest go first. */
const RETAINED_MAX = 10_000;
const RETAINED_LENGTH_MAX = 16 * 1024 * 1024;

/** A record of the outbox. `made` is corrected by the offset of that time, and `at` is the device's own clock. */
export type OutboxRecord = Pick<PushedWrite, 'tag' | 'made' | 'after' | 'seen' | 'parts'> & { readonly at: number };

export interface QueuedWrite extends OutboxRecord {
  readonly number: number;
  /** The length of its record. */
  readonly length: number;
}

export interface PendingPart {
  readonly number: number;
  readonly operation: WireOperation;
}

/** The outbox in memory: the pending writes, and before them the accepted ones that are kept. */
export class Outbox {
  /** The highest number that was loaded. */
  highest = 0;
  /** The total length of the pending writes. */
  pendingLength = 0;
  /** The pending operations on each key, in order. */
  readonly pendingOn = new Map<string, PendingPart[]>();
  /** The keys with a pending merge that reads other keys. Any change may alter their previews. */
  readonly #reading = new Set<string>();
  #writes: QueuedWrite[] = [];
  #settled = 0;
  #refused: ReadonlySet<number> = new Set();

  get pendingCount(): number {
    return this.#writes.length - this.#countUpTo(this.#settled);
  }

  /** The first `count` writes with higher numbers. */
  after(number: number, count = Number.POSITIVE_INFINITY): readonly QueuedWrite[] {
    const start = this.#countUpTo(number);
    return this.#writes.slice(start, start + count);
  }

  find(number: number): QueuedWrite | undefined {
    const write = this.#writes[this.#countUpTo(number) - 1];
    return write?.number === number ? write : undefined;
  }

  isRefused(number: number): boolean {
    return this.#refused.has(number);
  }

  /** Adds the next write, and the keys that it changes to `changed`. */
  add(write: QueuedWrite, changed: Set<string>): void {
    if (write.number <= this.highest) return;
    this.highest = write.number;
    this.#writes.push(write);
    if (write.number > this.#settled) this.#index(write, changed);
    this.#addReading(changed);
  }

  /** Makes the writes after the mark the pending ones, and forgets those that are trimmed. */
  settle(meta: Meta, changed: Set<string>): void {
    const [before, settled, { trimmed }] = [this.#settled, settledOf(meta), meta];
    this.#refused = new Set(meta.refused);
    this.#settled = settled;
    if (settled < before) {
      this.pendingOn.clear();
      this.pendingLength = 0;
      for (const write of this.after(settled)) this.#index(write, changed);
    } else {
      const keys = new Set<string>();
      for (const { parts, length } of this.#writes.slice(this.#countUpTo(before), this.#countUpTo(settled))) {
        this.pendingLength -= length;
        for (const [key] of parts) keys.add(key);
      }
      for (const key of keys) {
        const left = this.pendingOn.get(key)?.filter(({ number }) => number > settled) ?? [];
        if (left.length > 0) this.pendingOn.set(key, left);
        else this.pendingOn.delete(key);
        changed.add(key);
      }
    }
    this.#addReading(changed);
    const dropped = this.#countUpTo(Math.min(trimmed, settled));
    if (dropped > 0) this.#writes = this.#writes.slice(dropped);
  }

  /** The number up to which writes can leave the outbox, at the server's time `now`. */
  trimmable({ stable, trimmed, mark, first }: Meta, now: number): number {
    let upTo = Math.min(stable.findLast(([, at]) => at + RETAINED_MS <= now)?.[0] ?? 0, mark);
    let [count, length] = [0, 0];
    for (let at = this.#countUpTo(mark) - 1; at >= 0; at--) {
      const write = this.#writes[at] as QueuedWrite;
      length += write.length;
      if (write.number <= upTo) break;
      if (++count > RETAINED_MAX || length > RETAINED_LENGTH_MAX) upTo = write.number;
    }
    return Math.max(upTo, trimmed, first - 1);
  }

  #addReading(changed: Set<string>): void {
    for (const key of this.#reading) {
      if (this.pendingOn.has(key)) changed.add(key);
      else this.#reading.delete(key);
    }
  }

  #countUpTo(number: number): number {
    return countBefore(this.#writes.length, (at) => (this.#writes[at] as QueuedWrite).number <= number);
  }

  #index({ number, parts, length }: QueuedWrite, changed: Set<string>): void {
    this.pendingLength += length;
    for (const [key, operation] of this.isRefused(number) ? [] : parts) {
      const pending = this.pendingOn.get(key);
      if (pending === undefined) this.pendingOn.set(key, [{ number, operation }]);
      else pending.push({ number, operation });
      if (operation.kind === 'merge' && operation.reads?.length) this.#reading.add(key);
      changed.add(key);
    }
  }
}

/** Records that the writes up to `number` are stable. Those of one day count as stable from its end. */
export function withStable(stable: Meta['stable'], number: number, now: number): Meta['stable'] {
  const at = (Math.floor(now / DAY_MS) + 1) * DAY_MS;
  const due = stable.findLast(([, time]) => time + RETAINED_MS <= now)?.[1] ?? 0;
  return [...stable.filter(([, time]) => time >= due && time < at), [number, at]];
}
