import { ByteReader, ByteWriter } from '../../base/byte-codec.js';
import { checkId } from '../../base/checks.js';
import { incarnationOf, type Origin, originOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { ORIGINS_MAX } from '../../base/limits.js';
import {
  hasExtension,
  readExtension,
  readSummary,
  type Summary,
  writeExtension,
  writeSummary,
} from '../../base/summary-codec.js';
import {
  type AcceptStamp,
  boundOf,
  type Draft,
  distanceTo,
  hasMetadata,
  setBound,
  type Write,
  withCausality,
  withDate,
} from '../../kv/core/model/write.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { malformed } from '../../net/field-error.js';

/* Flags for the fields that follow for a write; see PackedWrites.known in barista.thrift. */
const HAS_AFTER = 1;
const HAS_OVER = 2;
const VALUE_DROPPED = 4;
const HAS_OVER_TOO = 8;
const IS_PLACED = 16;
const IS_BORN = 32;
const FLAGS_MAX = 2 * IS_BORN - 1;

/** An operation that changes nothing, whatever the value. */
const NOTHING: KvOperation = { kind: 'setRemove', member: '\u0000' };

/**
 * The form in which a write is sent. A receiver that cannot read causality treats a write without a value as a delete,
 * or as an empty value if it has a time to live. That is harmless, because the overwriting write comes later. A
 * resubmitted write may come after the write that overwrote it, so it must be sent as a no-op.
 */
export function asSent(write: Write<KvOperation>): Write<KvOperation> {
  return write.valueDropped === true && write.resubmitted === true ? { ...write, operation: NOTHING } : write;
}

/** Packs the causality of the writes: their knowledge of other writes to their keys. Null if none has any. */
export function packKnowledge(writes: readonly Write<unknown>[]): Uint8Array | null {
  let packer: Packer | null = null;
  let next = 0;
  for (const [index, write] of writes.entries()) {
    if (!hasMetadata(write)) continue;
    packer ??= new Packer();
    packer.bytes.number(index - next);
    next = index + 1;
    packer.write(write);
  }
  return packer?.bytes.take() ?? null;
}

/** Packs the dates of the writes; null if none has one. They are a separate field, so that earlier editions skip them. */
export function packDates(writes: readonly Write<unknown>[]): Uint8Array | null {
  return packNumbers(writes, ({ date }) => date);
}

/** Adds the dates in `bytes` to the writes. */
export function withPackedDates(
  writes: readonly Write<KvOperation>[],
  bytes: Uint8Array,
): readonly Write<KvOperation>[] {
  return withPackedNumbers(writes, bytes, 'date', (write, date) => {
    if (date < 1) throw malformed('invalid date 0');
    return withDate(write, date);
  });
}

/** Like `packDates`, for the accept times up to which the writes keep earlier ones of their clients. */
export function packSpared(writes: readonly Write<unknown>[]): Uint8Array | null {
  return packNumbers(writes, ({ acceptTime, keepsOwnWritesUpTo }) =>
    keepsOwnWritesUpTo === undefined ? undefined : acceptTime - keepsOwnWritesUpTo,
  );
}

/** Adds to the writes the accept times in `bytes`, up to which they keep earlier ones of their clients. */
export function withPackedSpared(
  writes: readonly Write<KvOperation>[],
  bytes: Uint8Array,
): readonly Write<KvOperation>[] {
  return withPackedNumbers(writes, bytes, 'spared time', (write, distance) => {
    const keepsOwnWritesUpTo = write.acceptTime - distance;
    if (keepsOwnWritesUpTo < 1)
      throw malformed(`a write at ${write.acceptTime} refers to the invalid time ${keepsOwnWritesUpTo}`);
    return withCausality(write, { keepsOwnWritesUpTo });
  });
}

function packNumbers(
  writes: readonly Write<unknown>[],
  numberOf: (write: Write<unknown>) => number | undefined,
): Uint8Array | null {
  let bytes: ByteWriter | null = null;
  let next = 0;
  for (let index = 0; index < writes.length; index++) {
    const number = numberOf(writes[index] as Write<unknown>);
    if (number === undefined) continue;
    bytes ??= new ByteWriter();
    bytes.number(index - next);
    bytes.number(number);
    next = index + 1;
  }
  return bytes?.take() ?? null;
}

function withPackedNumbers(
  writes: readonly Write<KvOperation>[],
  bytes: Uint8Array,
  what: string,
  withNumber: (write: Write<KvOperation>, number: number) => Write<KvOperation>,
): readonly Write<KvOperation>[] {
  const result = [...writes];
  const reader = new Reader(bytes);
  for (let index = 0; reader.bytes.remaining > 0; index++) {
    index += reader.number();
    const [write, number] = [result[index], reader.number()];
    if (write === undefined) throw malformed(`${what} for write ${index}, but there are only ${result.length} writes`);
    result[index] = withNumber(write, number);
  }
  return result;
}

/**
 * Packs the summaries of bases; null if none has one. They are a separate field, so that earlier editions skip them.
 */
export function packSummaries(writes: readonly Write<unknown>[]): Uint8Array | null {
  return packBases(
    writes,
    () => true,
    (packer, summary) => packer.summary(summary),
  );
}

/** Packs the trails and restarts of summaries, which edition 3 skips; null if there are none. */
export function packExtensions(writes: readonly Write<unknown>[]): Uint8Array | null {
  return packBases(writes, hasExtension, (packer, summary) => writeExtension(packer.bytes, summary));
}

function packBases(
  writes: readonly Write<unknown>[],
  isPacked: (summary: Summary) => boolean,
  pack: (packer: Packer, summary: Summary) => void,
): Uint8Array | null {
  let packer: Packer | null = null;
  let next = 0;
  for (let index = 0; index < writes.length; index++) {
    const { summary } = writes[index] as Write<unknown>;
    if (summary === undefined || !isPacked(summary)) continue;
    packer ??= new Packer();
    packer.bytes.number(index - next);
    next = index + 1;
    pack(packer, summary);
  }
  return packer?.bytes.take() ?? null;
}

/** Adds the summaries in `bytes` to the writes. */
export function withPackedSummaries(
  writes: readonly Write<KvOperation>[],
  bytes: Uint8Array,
): readonly Write<KvOperation>[] {
  return withPackedBases(writes, bytes, (reader) => reader.summary());
}

/** Adds the trails and restarts in `bytes` to the summaries of the writes. */
export function withPackedExtensions(
  writes: readonly Write<KvOperation>[],
  bytes: Uint8Array,
): readonly Write<KvOperation>[] {
  return withPackedBases(writes, bytes, (reader, { summary }) => {
    if (summary === undefined) throw malformed('a trail for a write that has no summary');
    return readExtension(reader.bytes, summary);
  });
}

function withPackedBases(
  writes: readonly Write<KvOperation>[],
  bytes: Uint8Array,
  read: (reader: Reader, write: Write<KvOperation>) => Summary,
): readonly Write<KvOperation>[] {
  const bases = [...writes];
  const reader = new Reader(bytes);
  for (let index = 0; reader.bytes.remaining > 0; index++) {
    index += reader.number();
    const write = bases[index];
    if (write === undefined) throw malformed(`summary for write ${index}, but there are only ${bases.length} writes`);
    try {
      bases[index] = withCausality(write, { summary: read(reader, write) });
    } catch (thrown) {
      throw thrown instanceof RangeError ? malformed(`invalid summary: ${thrown.message}`) : thrown;
    }
  }
  return bases;
}

class Packer {
  readonly bytes = new ByteWriter();
  readonly #origins = new Map<Origin, number>();

  write(write: Write<unknown>): void {
    const { acceptTime, over, overToo, valueDropped, placedAt, bornAt } = write;
    const bound = boundOf(write);
    const hasOver = (over === undefined ? 0 : HAS_OVER) + (overToo === undefined ? 0 : HAS_OVER_TOO);
    const times = (placedAt === undefined ? 0 : IS_PLACED) + (bornAt === undefined ? 0 : IS_BORN);
    this.bytes.number((bound === undefined ? 0 : HAS_AFTER) + times + hasOver + (valueDropped ? VALUE_DROPPED : 0));
    if (bound !== undefined) this.bytes.number(acceptTime - bound);
    if (placedAt !== undefined) this.bytes.number(distanceTo(write, placedAt));
    if (bornAt !== undefined) this.bytes.number(distanceTo(write, bornAt));
    if (over !== undefined) this.#over(acceptTime, over);
    if (overToo === undefined) return;
    this.bytes.number(overToo.length);
    for (const stamp of overToo) this.#over(acceptTime, stamp);
  }

  summary(summary: Summary): void {
    writeSummary(this.bytes, summary, (origin) => this.#origin(origin));
  }

  #over(acceptTime: number, over: AcceptStamp): void {
    this.#origin(over.origin);
    this.bytes.number(acceptTime - over.acceptTime);
  }

  #origin(origin: Origin): void {
    const index = this.#origins.get(origin);
    this.bytes.number(index ?? this.#origins.size);
    if (index !== undefined) return;
    this.#origins.set(origin, this.#origins.size);
    this.bytes.text(replicaIdOf(origin));
    this.bytes.number(incarnationOf(origin));
  }
}

/** Adds the causality in `bytes` to writes that were just decoded. */
export function addPackedKnowledge(writes: readonly Draft<KvOperation>[], bytes: Uint8Array): void {
  const reader = new Reader(bytes);
  for (let index = 0; reader.bytes.remaining > 0; index++) {
    index += reader.number();
    const write = writes[index];
    if (write === undefined)
      throw malformed(`causality for write ${index}, but there are only ${writes.length} writes`);
    reader.knowledge(write);
  }
}

class Reader {
  readonly bytes: ByteReader;
  readonly #origins: Origin[] = [];

  constructor(bytes: Uint8Array) {
    this.bytes = new ByteReader(bytes);
  }

  knowledge(write: Draft<KvOperation>): void {
    const { acceptTime, client } = write;
    const flags = this.number();
    if (flags < 1 || flags > FLAGS_MAX) throw malformed(`invalid causality flags ${flags}`);
    if ((flags & HAS_AFTER) !== 0) setBound(write, client, this.#timeBefore(acceptTime));
    if ((flags & IS_PLACED) !== 0) write.placedAt = this.#timeBefore(acceptTime);
    if ((flags & IS_BORN) !== 0) write.bornAt = this.#timeBefore(acceptTime);
    if ((flags & HAS_OVER) !== 0) write.over = this.#over(acceptTime);
    if ((flags & HAS_OVER_TOO) !== 0) write.overToo = this.#overToo(acceptTime);
    if ((flags & VALUE_DROPPED) === 0) return;
    write.operation = kvMachine.emptied(write.operation);
    write.valueDropped = true;
  }

  summary(): Summary {
    return readSummary(this.bytes, () => this.#origin());
  }

  number(): number {
    return this.#checked(() => this.bytes.number());
  }

  #checked<T>(read: () => T): T {
    try {
      return read();
    } catch (thrown) {
      throw malformed(`invalid causality: ${(thrown as RangeError).message}`);
    }
  }

  #overToo(acceptTime: number): readonly AcceptStamp[] {
    const count = this.number();
    if (count < 1 || count > ORIGINS_MAX) throw malformed(`invalid number of overwritten writes: ${count}`);
    const stamps: AcceptStamp[] = [];
    while (stamps.length < count) stamps.push(this.#over(acceptTime));
    return stamps;
  }

  #over(acceptTime: number): AcceptStamp {
    const origin = this.#origin();
    return { origin, acceptTime: this.#timeBefore(acceptTime) };
  }

  #timeBefore(acceptTime: number): number {
    const time = acceptTime - this.number();
    if (time < 1) throw malformed(`a write at ${acceptTime} refers to the invalid time ${time}`);
    return time;
  }

  #origin(): Origin {
    const index = this.number();
    if (index > this.#origins.length)
      throw malformed(`index ${index} is out of range: ${this.#origins.length} are defined`);
    const known = this.#origins[index];
    if (known !== undefined) return known;
    const id = this.#checked(() => this.bytes.uncachedText());
    const wrong = checkId(id);
    if (wrong !== null) throw malformed(wrong.message);
    const incarnation = this.number();
    if (incarnation < 1) throw malformed('invalid incarnation 0');
    const origin = originOf(id as ReplicaId, incarnation);
    this.#origins.push(origin);
    return origin;
  }
}
