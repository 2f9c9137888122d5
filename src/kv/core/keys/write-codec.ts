import { ByteReader, ByteWriter, concatBytes } from '../../../base/byte-codec.js';
import { checkId } from '../../../base/checks.js';
import { type ClientId, incarnationOf, type Origin, originOf, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import { ORIGINS_MAX, TIME_MAX } from '../../../base/limits.js';
import type { OperationBytes } from '../../../base/state-machine.js';
import { readExtension, readSummary, writeExtension, writeSummary } from '../../../base/summary-codec.js';
import { listOf } from '../model/sequences.js';
import { type AcceptStamp, boundOf, type Draft, distanceTo, newWrite, setBound, type Write } from '../model/write.js';

/* A self-contained encoding of writes, for trails and staged pages (docs/internals/formats/data-directory.md). */

const HAS_AFTER = 1;
const HAS_OVER = 2;
const HAS_OVER_TOO = 4;
const PART = 8;
const SHARES_BODY = 16;
const IS_EARLIER = 32;
const HAS_SUMMARY = 64;
const HAS_KEY = 128;
const VALUE_DROPPED = 256;
const RESUBMITTED = 512;
const HAS_DATE = 1024;
const IS_PLACED = 2048;
const IS_BORN = 4096;

/** Shorter bodies are not compared with the reference. */
const SHARED_BYTES_MIN = 16;
/** A few bytes can name all of the reference, so the decoded size needs a limit of its own. */
const EXPANDED_BYTES_MAX = 64 * 1024 * 1024;

/** What encoder and decoder both know, so that the bytes can omit it. */
export interface Reference {
  readonly key: string;
  /** The encoding omits the prefix and suffix that a body shares with this reference body. */
  readonly body: Uint8Array;
}

export const NO_REFERENCE: Reference = { key: '', body: /* @__PURE__ */ new Uint8Array() };

export function encodeWrites<Op>(
  writes: readonly Write<Op>[],
  codec: OperationBytes<Op>,
  reference: Reference,
): Uint8Array {
  const bytes = new ByteWriter();
  const origins = new Map<string, number>();
  const clients = new Map<string, number>();
  /** Writes the index of a name. True if the name is new, and must follow. */
  const isNew = (names: Map<string, number>, name: string): boolean => {
    const index = names.get(name);
    bytes.number(index ?? names.size);
    if (index === undefined) names.set(name, names.size);
    return index === undefined;
  };
  const writeOrigin = (origin: Origin): void => {
    if (!isNew(origins, origin)) return;
    bytes.text(replicaIdOf(origin));
    bytes.number(incarnationOf(origin));
  };
  let previous = 0;
  let expanded = 0;
  for (const write of writes) {
    const { acceptTime, over, overToo, summary, key, date, placedAt, bornAt } = write;
    const bound = boundOf(write);
    const body = codec.bodyOf(write.operation);
    const mayShare = body.length >= SHARED_BYTES_MIN && expanded + body.length <= EXPANDED_BYTES_MAX;
    const [head, tail] = mayShare ? sharedEnds(body, reference.body) : [0, 0];
    const isShared = head + tail >= SHARED_BYTES_MIN;
    const flag = (isSet: unknown, value: number): number => (isSet ? value : 0);
    const causal = flag(bound !== undefined, HAS_AFTER) + flag(over, HAS_OVER) + flag(overToo, HAS_OVER_TOO);
    const marks =
      flag(write.part, PART) + flag(write.valueDropped, VALUE_DROPPED) + flag(write.resubmitted, RESUBMITTED);
    const layout = flag(isShared, SHARES_BODY) + flag(acceptTime < previous, IS_EARLIER);
    const fields = flag(summary, HAS_SUMMARY) + flag(key !== reference.key, HAS_KEY) + flag(date, HAS_DATE);
    bytes.number(causal + marks + layout + fields + flag(placedAt, IS_PLACED) + flag(bornAt, IS_BORN));
    writeOrigin(write.origin);
    bytes.number(Math.abs(acceptTime - previous));
    previous = acceptTime;
    if (isNew(clients, write.client)) bytes.text(write.client);
    bytes.number(write.clientTime);
    if (key !== reference.key) bytes.text(key);
    bytes.number(codec.kindOf(write.operation));
    if (isShared) {
      expanded += body.length;
      bytes.number(head);
      bytes.number(tail);
    }
    bytes.bytes(isShared ? body.subarray(head, body.length - tail) : body);
    if (date !== undefined) bytes.number(date);
    if (bound !== undefined) bytes.number(acceptTime - bound);
    if (placedAt !== undefined) bytes.number(distanceTo(write, placedAt));
    if (bornAt !== undefined) bytes.number(distanceTo(write, bornAt));
    if (overToo !== undefined) bytes.number(overToo.length);
    for (const stamp of [...(overToo ?? []), ...listOf(over)]) {
      writeOrigin(stamp.origin);
      bytes.number(acceptTime - stamp.acceptTime);
    }
    if (summary === undefined) continue;
    writeSummary(bytes, summary, writeOrigin);
    writeExtension(bytes, summary);
  }
  return bytes.take().slice();
}

/** The number of bytes that two arrays share at the start, and after those at the end. */
function sharedEnds(a: Uint8Array, b: Uint8Array): readonly [head: number, tail: number] {
  const most = Math.min(a.length, b.length);
  let head = 0;
  let tail = 0;
  while (head < most && a[head] === b[head]) head += 1;
  while (head + tail < most && a[a.length - 1 - tail] === b[b.length - 1 - tail]) tail += 1;
  return [head, tail];
}

/** The inverse of `encodeWrites`. Throws a RangeError if the bytes are malformed. */
export function decodeWrites<Op>(encoded: Uint8Array, codec: OperationBytes<Op>, reference: Reference): Write<Op>[] {
  const bytes = new ByteReader(encoded);
  const within = (number: number, least: number, most: number): number => {
    if (number < least || number > most) throw new RangeError(`${number} is not from ${least} to ${most}`);
    return number;
  };
  const named = <Name>(names: Name[], read: () => Name): Name => {
    const index = within(bytes.number(), 0, names.length);
    if (index === names.length) names.push(read());
    return names[index] as Name;
  };
  const origins: Origin[] = [];
  const clients: ClientId[] = [];
  const readOrigin = (): Origin =>
    named(origins, () => {
      const id = bytes.text();
      if (checkId(id) !== null) throw new RangeError('invalid replica id');
      return originOf(id as ReplicaId, within(bytes.number(), 1, TIME_MAX));
    });
  const writes: Write<Op>[] = [];
  let acceptTime = 0;
  let expanded = 0;
  const before = (): number => within(acceptTime - bytes.number(), 1, TIME_MAX);
  const readStamp = (): AcceptStamp => ({ origin: readOrigin(), acceptTime: before() });
  const readShared = (): Uint8Array => {
    const { body } = reference;
    const head = within(bytes.number(), 0, body.length);
    const tail = within(bytes.number(), 0, body.length - head);
    expanded = within(expanded + head + tail, 0, EXPANDED_BYTES_MAX);
    return concatBytes([body.subarray(0, head), bytes.view(), body.subarray(body.length - tail)]);
  };
  while (bytes.remaining > 0) {
    const flags = within(bytes.number(), 0, 2 * IS_BORN - 1);
    const origin = readOrigin();
    acceptTime = within(acceptTime + ((flags & IS_EARLIER) === 0 ? 1 : -1) * bytes.number(), 1, TIME_MAX);
    const client = named(clients, () => bytes.text() as ClientId);
    const clientTime = bytes.number();
    const key = (flags & HAS_KEY) === 0 ? reference.key : bytes.uncachedText();
    const operation = codec.decode(bytes.number(), (flags & SHARES_BODY) === 0 ? bytes.bytes() : readShared());
    const write: Draft<Op> = newWrite(origin, acceptTime, client, clientTime, key, operation);
    if ((flags & RESUBMITTED) !== 0) write.resubmitted = true;
    if ((flags & PART) !== 0) write.part = true;
    if ((flags & HAS_DATE) !== 0) write.date = within(bytes.number(), 1, TIME_MAX);
    if ((flags & HAS_AFTER) !== 0) setBound(write, client, before());
    if ((flags & IS_PLACED) !== 0) write.placedAt = before();
    if ((flags & IS_BORN) !== 0) write.bornAt = before();
    if ((flags & HAS_OVER_TOO) !== 0)
      write.overToo = Array.from({ length: within(bytes.number(), 0, 2 * ORIGINS_MAX) }, readStamp);
    if ((flags & HAS_OVER) !== 0) write.over = readStamp();
    if ((flags & VALUE_DROPPED) !== 0) write.valueDropped = true;
    if ((flags & HAS_SUMMARY) !== 0) write.summary = readExtension(bytes, readSummary(bytes, readOrigin));
    writes.push(write);
  }
  return writes;
}
