import type { Database } from 'lmdb';
import { ByteReader, ByteWriter } from '../../../base/byte-codec.js';
import { compareKeys } from '../../../base/ids.js';
import { countBefore } from '../../../base/maps.js';
import type { RunChanges, RunWrites } from '../table.js';

/** The number of writes at which a record is split. Writes with the same accept time are never split. */
const RECORD_WRITES_MAX = 64;
/** The size of the buffer into which records are encoded, in bytes. */
const RECORDS_BYTES = 64 * 1024;
/** The number of records whose writes are counted. Other records are assumed to have as many on average. */
const COUNTED_RECORDS_MAX = 16;
/**
 * The number of records per read. Iterators are drained immediately, because an open one would prevent the reuse of
 * replaced pages.
 */
const RECORDS_READ = 16;
/** Many callers need only the first write of a run, which is in one of two records. */
const FIRST_RECORDS_READ = 2;

interface RunRecord extends RunWrites {
  readonly start: number;
}

/**
 * Stores the runs of origins in LMDB, with many writes in each record. The key of a record is the ordinal of the origin
 * (4 bytes) and the accept time of the first write (8 bytes), both big-endian. Its value holds the accept times, each
 * as the difference from the one before, and the keys. No record is empty, and all writes of one accept time are in the
 * same record.
 */
export class LmdbRuns {
  readonly #database: Database<Buffer, Buffer>;
  readonly #writer = new ByteWriter(RECORDS_BYTES);
  readonly #reader = new ByteReader();
  /** By ordinal, an accept time after which the run has no write. Each pull asks for writes that are not stored yet. */
  readonly #ends = new Map<number, number>();

  constructor(database: Database<Buffer, Buffer>) {
    this.#database = database;
  }

  *run(ordinal: number, after: number, upTo: number): Generator<RunWrites, undefined> {
    if (after >= this.#endOf(ordinal)) return undefined;
    let limit = FIRST_RECORDS_READ;
    let records = this.#recordsFrom(ordinal, this.#startOf(ordinal, after) ?? after + 1, upTo, limit);
    while (records.length > 0) {
      for (const record of records) {
        const { times, keys } = record;
        const isInRange = (times[0] as number) > after && (times.at(-1) as number) <= upTo;
        const from = isInRange ? 0 : countBefore(times.length, (at) => (times[at] as number) <= after);
        const to = isInRange ? times.length : countBefore(times.length, (at) => (times[at] as number) <= upTo);
        if (from < to) yield isInRange ? record : { times: times.slice(from, to), keys: keys.slice(from, to) };
      }
      if (records.length < limit) return undefined;
      limit = RECORDS_READ;
      records = this.#recordsFrom(ordinal, (records.at(-1) as RunRecord).start + 1, upTo, limit);
    }
    return undefined;
  }

  /** The approximate number of writes. Its cost does not grow with that number. */
  count(ordinal: number, after: number, upTo: number): number {
    const start = this.#startOf(ordinal, after) ?? after + 1;
    const records = this.#recordsFrom(ordinal, start, upTo, COUNTED_RECORDS_MAX);
    let counted = 0;
    for (const { times } of records) for (const time of times) if (time > after && time <= upTo) counted += 1;
    if (records.length < COUNTED_RECORDS_MAX) return counted;
    return Math.round((counted / records.length) * this.#database.getKeysCount(rangeOf(ordinal, start, upTo)));
  }

  /** Applies changes, inside a transaction of the database. */
  change(ordinal: number, changes: RunChanges): void {
    const { times, keys, present } = changes;
    this.#ends.set(ordinal, Math.max(this.#endOf(ordinal), times.at(-1) ?? 0));
    for (let from = 0; from < times.length;) {
      const first = times[from] as number;
      const start = this.#startOf(ordinal, first);
      const old = start === undefined ? undefined : this.#recordsFrom(ordinal, start, start, 1)[0];
      // The record takes all writes before the start of the next record.
      const next = this.#startAfter(ordinal, start ?? first);
      let to = from + 1;
      while (to < times.length && (times[to] as number) < next) to += 1;
      if (old === undefined && present === null) this.#put(ordinal, { times, keys }, from, to);
      else {
        const merged = merge(old ?? NO_WRITES, changes, from, to);
        if (start !== undefined && merged.times[0] !== start) void this.#database.remove(keyOf(ordinal, start));
        this.#put(ordinal, merged, 0, merged.times.length);
      }
      from = to;
    }
  }

  #put(ordinal: number, writes: RunWrites, from: number, to: number): void {
    const { times } = writes;
    for (let at = from; at < to;) {
      let end = Math.min(at + RECORD_WRITES_MAX, to);
      // The writes of a batch share one accept time. If a large batch were split, two records could get the same key,
      // and the second would overwrite the first.
      while (end < to && times[end] === times[end - 1]) end += 1;
      void this.#database.put(keyOf(ordinal, times[at] as number), this.#encode(writes, at, end));
      at = end;
    }
  }

  #endOf(ordinal: number): number {
    let end = this.#ends.get(ordinal);
    if (end === undefined) {
      const start = this.#startOf(ordinal, Number.POSITIVE_INFINITY) ?? 0;
      end = this.#recordsFrom(ordinal, start, start, 1)[0]?.times.at(-1) ?? 0;
      this.#ends.set(ordinal, end);
    }
    return end;
  }

  /** The start of the last record that begins at or before `time`. */
  #startOf(ordinal: number, time: number): number | undefined {
    const range = { start: keyOf(ordinal, Math.min(time, Number.MAX_SAFE_INTEGER)), end: keyOf(ordinal, 0) };
    for (const key of this.#database.getKeys({ ...range, reverse: true, inclusiveEnd: true, limit: 1 })) {
      return timeOf(key);
    }
    return undefined;
  }

  /** The start of the first record that begins after `time`; infinite if there is none. */
  #startAfter(ordinal: number, time: number): number {
    const [key] = this.#database.getKeys({ limit: 1, ...rangeOf(ordinal, time + 1, Number.POSITIVE_INFINITY) });
    return key === undefined ? Number.POSITIVE_INFINITY : timeOf(key);
  }

  #recordsFrom(ordinal: number, start: number, upTo: number, limit: number): RunRecord[] {
    const records: RunRecord[] = [];
    for (const { key, value } of this.#database.getRange({ ...rangeOf(ordinal, start, upTo), limit })) {
      records.push(this.#decode(timeOf(key), value));
    }
    return records;
  }

  #encode({ times, keys }: RunWrites, from: number, to: number): Buffer {
    let before = times[from] as number;
    for (let at = from; at < to; at++) {
      const time = times[at] as number;
      this.#writer.number(time - before);
      this.#writer.text(keys[at] as string);
      before = time;
    }
    const { buffer, byteOffset, length } = this.#writer.cut();
    return Buffer.from(buffer, byteOffset, length);
  }

  #decode(start: number, bytes: Uint8Array): RunRecord {
    const reader = this.#reader;
    reader.open(bytes);
    // No record is empty, and arrays that start empty over-allocate.
    let time = start + reader.number();
    const times = [time];
    const keys = [reader.uncachedText()];
    while (reader.remaining > 0) {
      time += reader.number();
      times.push(time);
      keys.push(reader.uncachedText());
    }
    return { start, times, keys };
  }
}

const NO_WRITES: RunWrites = { times: [], keys: [] };

/** Merges the changes from index `from` up to `to` into the writes of a record. */
function merge(old: RunWrites, changes: RunChanges, from: number, to: number): RunWrites {
  if (changes.present === null && (old.times.at(-1) ?? 0) < (changes.times[from] as number)) {
    return {
      times: old.times.concat(changes.times.slice(from, to)),
      keys: old.keys.concat(changes.keys.slice(from, to)),
    };
  }
  const times: number[] = [];
  const keys: string[] = [];
  let at = 0;
  const take = (): void => {
    times.push(old.times[at] as number);
    keys.push(old.keys[at] as string);
    at += 1;
  };
  for (let change = from; change < to; change++) {
    const time = changes.times[change] as number;
    const key = changes.keys[change] as string;
    while (at < old.times.length && (old.times[at] as number) < time) take();
    while (old.times[at] === time && old.keys[at] !== key && compareKeys(old.keys[at] as string, key) < 0) take();
    if (old.times[at] === time && old.keys[at] === key) at += 1;
    if (changes.present !== null && changes.present[change] === false) continue;
    times.push(time);
    keys.push(key);
  }
  while (at < old.times.length) take();
  return { times, keys };
}

function rangeOf(ordinal: number, from: number, upTo: number) {
  // A time that lies a span before a young clock is negative.
  const end = keyOf(ordinal, Math.max(0, Math.min(upTo, Number.MAX_SAFE_INTEGER)));
  return { start: keyOf(ordinal, from), end, inclusiveEnd: true };
}

function keyOf(ordinal: number, acceptTime: number): Buffer {
  const key = Buffer.allocUnsafe(12);
  key.writeUInt32BE(ordinal, 0);
  key.writeUInt32BE(Math.floor(acceptTime / 2 ** 32), 4);
  key.writeUInt32BE(acceptTime % 2 ** 32, 8);
  return key;
}

function timeOf(key: Buffer): number {
  return key.readUInt32BE(4) * 2 ** 32 + key.readUInt32BE(8);
}
