import { assert } from '../../base/outcome.js';
import type { Opened } from '../../kv/machine/json-forms.js';
import { NUMBER_MAX } from '../protocol/limits.js';
import type { PushedWrite, WireOperation, Writer } from '../protocol/messages.js';
import { isRefused, type Meta, settledOf } from './meta.js';
import { countUpTo, PendingKeys, type PendingPart } from './pending-keys.js';

export type { PendingPart };

const DAY_MS = 86_400_000;
/** A stable write is kept this long, to be sent again to a server that was restored from a backup. */
const RETAINED_MS = 7 * DAY_MS;
/** The most accepted writes that are kept, and their total length. The oldest go first. */
const RETAINED_MAX = 10_000;
const RETAINED_LENGTH_MAX = 16 * 1024 * 1024;

export type Parts = readonly (readonly [key: string, operation: WireOperation])[];

/** What a write says besides its operations. */
export interface WriteNotes extends Pick<PushedWrite, 'settles' | 'covers'> {
  /** Set in a draft: its field, which is the same text in each draft that overwrites it (drafts.ts). */
  readonly draft?: string | undefined;
  /** The write has not seen the changes of its keys after this accept time, so those that it overwrites are listed. */
  readonly sawUpTo?: number | undefined;
  /** For each part that saves a form, the value that the form opened with. */
  readonly opened?: readonly (Opened | undefined)[];
}

/** A record of the outbox. `made` is corrected by the offset of that time, and `at` is the device's own clock. */
export type OutboxRecord = Pick<PushedWrite, 'tag' | 'made' | 'after' | 'seen' | 'parts' | 'had' | 'edits'> &
  Omit<WriteNotes, 'sawUpTo' | 'opened'> & {
    readonly at: number;
    /** Set in the first write of an opened device: the writer of this record and the later ones (writers.ts). */
    readonly writer?: string | undefined;
  };

export interface QueuedWrite extends OutboxRecord {
  readonly number: number;
  /** The length of its record. */
  readonly length: number;
}

/** A write that the view shows while the storage flushes it. */
export interface UnstoredWrite extends Pick<OutboxRecord, 'tag' | 'at'> {
  readonly notes: WriteNotes;
  readonly parts: readonly (readonly [key: string, part: PendingPart])[];
}

/** The outbox in memory: the accepted writes that are kept, then the pending ones, then those that are being stored. */
export class Outbox {
  /** The highest number that was loaded or trimmed. It never falls, and no stored write in memory has a higher one. */
  highest = 0;
  /** The total length of the stored writes after `#settled`, refused ones included. */
  pendingLength = 0;
  /** The operations of the unstored writes, and of those after `#settled` that are not refused. */
  pendingOn = new PendingKeys();
  /** The writers that begin with one of the writes, in order. */
  writers: Writer[] = [];
  /** By their tags, in order. */
  readonly #unstored: Map<number, UnstoredWrite>;
  /** The number of the last shown write. It is above `NUMBER_MAX`, so that unstored writes follow all stored ones. */
  #provisional: number;
  /** In strictly ascending order of their numbers, which may have gaps. Settled writes leave from the front, and drafts anywhere. */
  #writes: QueuedWrite[] = [];
  /** The highest number that is not pending. It falls with the mark. */
  #settled = 0;
  #refusals: Meta['refusals'] = [];
  /** By the ID of a problem or conflict, the number of the write that has retried it. */
  readonly #retries = new Map<string | undefined, number>();

  /** Takes over the writes that an earlier outbox is still storing. */
  constructor(earlier?: Outbox) {
    this.#unstored = earlier === undefined ? new Map() : earlier.#unstored;
    this.#provisional = earlier === undefined ? NUMBER_MAX : earlier.#provisional;
    this.#indexUnstored();
  }

  /** The number of stored writes that are pending. */
  get pendingCount(): number {
    return this.#writes.length - countUpTo(this.#writes, this.#settled);
  }

  /** The first `count` writes with higher numbers. */
  after(number: number, count = Number.POSITIVE_INFINITY): readonly QueuedWrite[] {
    const start = countUpTo(this.#writes, number);
    return this.#writes.slice(start, start + count);
  }

  find(number: number): QueuedWrite | undefined {
    const write = this.#writes[countUpTo(this.#writes, number) - 1];
    return write?.number === number ? write : undefined;
  }

  isRefused(number: number): boolean {
    return isRefused(this.#refusals, number);
  }

  /** The number of the write that `settles` this ID; undefined if the outbox has none. */
  retryOf(id: string): number | undefined {
    return this.#retries.get(id);
  }

  /** Shows a write until it is added, or withdrawn. */
  show(operations: Parts, at: number, drawTag: () => number, notes: WriteNotes = {}): UnstoredWrite {
    let tag = drawTag();
    while (this.#unstored.has(tag)) tag = drawTag();
    const number = ++this.#provisional;
    const write = {
      tag,
      at,
      notes,
      parts: operations.map(([key, operation]) => [key, { number, at, operation }] as const),
    };
    this.#unstored.set(tag, write);
    for (const [key, part] of write.parts) this.pendingOn.add(key, part);
    return write;
  }

  /** The shown write with this tag; undefined once it was added or withdrawn. */
  unstored(tag: number): UnstoredWrite | undefined {
    return this.#unstored.get(tag);
  }

  /** Stops showing a write, unless it was added. */
  withdraw(write: UnstoredWrite, changed: Set<string>): void {
    if (this.#unstored.get(write.tag) !== write) return;
    this.#unstored.delete(write.tag);
    for (const [key, part] of write.parts) {
      this.pendingOn.remove(key, part);
      changed.add(key);
    }
    this.pendingOn.invalidateReading(changed);
  }

  /** Adds the next stored write, and the keys that it changes to `changed`. */
  add(stored: QueuedWrite, changed: Set<string>): void {
    const { number, tag, at, writer, settles } = stored;
    if (number <= this.highest) return;
    // Two tabs may retry one problem at once. Every tab reads the records in this order, and empties the second.
    const isRepeat = this.#retries.has(settles);
    const write = isRepeat ? { ...stored, parts: [] } : stored;
    if (settles !== undefined && !isRepeat) this.#retries.set(settles, number);
    const last = this.#writes.at(-1);
    assert(!(last && number <= last.number), 'writes are in order');
    this.highest = number;
    this.#writes.push(write);
    if (writer !== undefined) this.writers.push([writer, number]);
    const shown = this.#unstored.get(tag);
    const isPending = number > this.#settled && !this.isRefused(number);
    if (shown?.at === at && isPending && !isRepeat) {
      this.#unstored.delete(tag);
      this.pendingLength += write.length;
      for (const [key, part] of shown.parts) if (this.pendingOn.renumber(key, part, number)) changed.add(key);
      return;
    }
    // Another tab has sent the write before the storage answered this one.
    if (shown?.at === at) this.withdraw(shown, changed);
    if (number > this.#settled) this.#index(write, changed);
    if (this.#unstored.size > 0) this.pendingOn.invalidateReading(changed);
  }

  /** Removes pending drafts that later ones overwrite. */
  drop(numbers: readonly number[]): void {
    for (const { number, parts, length } of numbers.flatMap((it) => this.find(it) ?? [])) {
      this.#writes.splice(countUpTo(this.#writes, number) - 1, 1);
      this.pendingLength -= length;
      for (const [key] of parts) this.pendingOn.remove(key, { number }, true);
    }
  }

  /** Makes the writes after the mark the pending ones, and forgets those that are trimmed. */
  settle(meta: Meta, changed: Set<string>): void {
    const before = this.#settled;
    const settled = settledOf(meta);
    const writes = this.#writes;
    this.#refusals = meta.refusals;
    this.#settled = settled;
    if (settled < before) {
      // The mark has gone back, as after the restore of a server. Writes that were settled are pending again.
      this.pendingOn = new PendingKeys();
      this.pendingLength = 0;
      for (const write of this.after(settled)) this.#index(write, changed);
      this.#indexUnstored();
    } else {
      const keys = new Set<string>();
      for (const { parts, length } of writes.slice(countUpTo(writes, before), countUpTo(writes, settled))) {
        this.pendingLength -= length;
        for (const [key] of parts) keys.add(key);
      }
      const time = meta.cursor?.seen.reduce((latest, [, it]) => Math.max(latest, it), 0) ?? 0;
      for (const key of keys) {
        this.pendingOn.settle(key, settled, time);
        changed.add(key);
      }
    }
    this.pendingOn.invalidateReading(changed);
    const trimmed = Math.min(meta.trimmed, settled);
    const forgotten = writes.splice(0, countUpTo(writes, trimmed));
    for (const { settles } of forgotten) this.#retries.delete(settles);
    if (forgotten.some(({ writer }) => writer !== undefined)) {
      this.writers = this.writers.filter(([, from]) => from > trimmed);
    }
  }

  /** The number up to which writes can leave the outbox, at the server's time `now`. */
  trimmable({ stable, trimmed, mark, first }: Meta, now: number): number {
    let upTo = Math.min(stable.findLast(([, at]) => at + RETAINED_MS <= now)?.[0] ?? 0, mark);
    let count = 0;
    let length = 0;
    for (let at = countUpTo(this.#writes, mark) - 1; at >= 0; at--) {
      const write = this.#writes[at] as QueuedWrite;
      length += write.length;
      if (write.number <= upTo) break;
      count += 1;
      if (count > RETAINED_MAX || length > RETAINED_LENGTH_MAX) upTo = write.number;
    }
    return Math.max(upTo, trimmed, first - 1);
  }

  #index({ number, at, parts, length }: QueuedWrite, changed: Set<string>): void {
    this.pendingLength += length;
    if (this.isRefused(number)) return;
    for (const [key, operation] of parts) {
      this.pendingOn.add(key, { number, at, operation });
      changed.add(key);
    }
  }

  #indexUnstored(): void {
    for (const { parts } of this.#unstored.values()) for (const [key, part] of parts) this.pendingOn.add(key, part);
  }
}

/** Records that the writes up to `number` are stable. Those of one day count as stable from its end. */
export function withStable(stable: Meta['stable'], number: number, now: number): Meta['stable'] {
  const at = (Math.floor(now / DAY_MS) + 1) * DAY_MS;
  const due = stable.findLast(([, time]) => time + RETAINED_MS <= now)?.[1] ?? 0;
  return [...stable.filter(([, time]) => time >= due && time < at), [number, at]];
}
