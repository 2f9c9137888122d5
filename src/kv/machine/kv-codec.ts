import { bytesOf, digitsOf, isBytes, type Slab, textOf } from '../../base/byte-codec.js';
import { checkReads } from '../../base/checks.js';
import { DEFAULT_LIMITS, TIME_MAX, TTL_MS_MAX } from '../../base/limits.js';
import { exactUnder, nameOfExact } from './exact-procedures.js';
import { packed, unpacked } from './kv-fitting.js';
import { integerOf } from './kv-folding.js';
import type { KvOperation } from './kv-operation.js';
import { isProcedureName } from './procedures.js';

/**
 * The number of each kind on disk and in packed writes. A kind never changes its number. Operations with a time to live
 * have kinds of their own, and so have merges that read other keys.
 */
const KINDS = {
  put: 1,
  delete: 2,
  increment: 3,
  append: 4,
  setAdd: 5,
  setRemove: 6,
  putIfAbsent: 7,
  total: 8,
  merge: 9,
  expiringPut: 10,
  expiringPutIfAbsent: 11,
  expiringTotal: 12,
  readingMerge: 13,
} as const satisfies Readonly<Record<KvOperation['kind'], number>> & Readonly<Record<string, number>>;

type KindNumber = (typeof KINDS)[keyof typeof KINDS];

const NOTHING = new Uint8Array();

export function kindOf(operation: KvOperation): number {
  switch (operation.kind) {
    case 'put':
      return operation.expires === undefined ? KINDS.put : KINDS.expiringPut;
    case 'putIfAbsent':
      return operation.expires === undefined ? KINDS.putIfAbsent : KINDS.expiringPutIfAbsent;
    case 'total':
      return operation.expires === undefined ? KINDS.total : KINDS.expiringTotal;
    case 'merge':
      return operation.reads === undefined ? KINDS.merge : KINDS.readingMerge;
    default:
      return KINDS[operation.kind];
  }
}

/** The data of the operation: bytes as they are, a set member in UTF-8, a number in decimal digits. */
export function bodyOf(operation: KvOperation): Uint8Array {
  switch (operation.kind) {
    case 'delete':
      return NOTHING;
    case 'increment':
      return digitsOf(operation.by);
    case 'append':
      return operation.bytes;
    case 'setAdd':
    case 'setRemove':
      return bytesOf(operation.member);
    case 'merge':
      return bodyOfMerge(packed(operation));
    case 'total':
      return operation.expires === undefined ? operation.value : expiringBody(operation.expires, null, operation.value);
    case 'put':
    case 'putIfAbsent': {
      const { ttlMs, expires, value } = operation;
      return expires === undefined ? value : expiringBody(ttlMs ?? 0, expires, value);
    }
  }
}

/** Shared, because every write that has lost its value decodes as a delete. */
export const DELETE: KvOperation = /* @__PURE__ */ Object.freeze({ kind: 'delete' });

function decode(stored: number, body: Uint8Array): KvOperation {
  const kind = stored as KindNumber;
  switch (kind) {
    case KINDS.put:
      return { kind: 'put', value: body };
    case KINDS.delete:
      if (body.length > 0) break;
      return DELETE;
    case KINDS.increment:
      return { kind: 'increment', by: numberFrom(body) };
    case KINDS.append:
      return { kind: 'append', bytes: body };
    case KINDS.setAdd:
      return { kind: 'setAdd', member: memberFrom(body) };
    case KINDS.setRemove:
      return { kind: 'setRemove', member: memberFrom(body) };
    case KINDS.putIfAbsent:
      return { kind: 'putIfAbsent', value: body };
    case KINDS.total:
      return { kind: 'total', value: body };
    case KINDS.merge:
      return unpacked(mergeFrom(body, 0));
    case KINDS.readingMerge:
      return readingMergeFrom(body);
    case KINDS.expiringPut:
      return expiringFrom('put', body);
    case KINDS.expiringPutIfAbsent:
      return expiringFrom('putIfAbsent', body);
    case KINDS.expiringTotal:
      return { kind: 'total', expires: timeFrom(body, 0), value: valueFrom(body, TIME_BYTES) };
    default:
      // Only invalid input gets here: a kind without a case does not compile.
      kind satisfies never;
  }
  throw new RangeError(`invalid operation: kind ${kind} with ${body.length} bytes`);
}

/** The longest body of an operation of this kind, in bytes. */
function bodyBytesMax(kind: number): number {
  const { valueBytesMax } = DEFAULT_LIMITS;
  return kind >= KINDS.expiringPut ? valueBytesMax + 2 * TIME_BYTES : valueBytesMax;
}

/** Returns an operation that shares no buffer with other data, copying it if necessary. */
function detached(operation: KvOperation, slab?: Slab): KvOperation {
  switch (operation.kind) {
    case 'delete':
    case 'increment':
    case 'setAdd':
    case 'setRemove':
      return operation;
    case 'append': {
      const bytes = unshared(operation.bytes, slab);
      return bytes === operation.bytes ? operation : { kind: 'append', bytes };
    }
    case 'put':
    case 'putIfAbsent':
    case 'total':
    case 'merge': {
      // `expects` of a merge was copied when the merge was decoded.
      const value = unshared(operation.value, slab);
      if (value === operation.value) return operation;
      // Most operations are plain puts, and spreading a polymorphic object is slower.
      const isPlain = operation.kind === 'put' && operation.expires === undefined && operation.ttlMs === undefined;
      return isPlain ? { kind: 'put', value } : { ...operation, value };
    }
  }
}

/**
 * The size up to which JavaScript keeps a byte array on its heap, unless the array is a view. Reading `buffer` of such
 * an array allocates one.
 */
const HEAP_BYTES_MAX = 64;

/** Returns the bytes in a buffer of their own. */
function unshared(bytes: Uint8Array, slab?: Slab): Uint8Array {
  const { length } = bytes;
  if (length > HEAP_BYTES_MAX) {
    if (bytes.buffer.byteLength === length) return bytes;
    return slab === undefined ? new Uint8Array(bytes) : slab.copyOf(bytes);
  }
  const copy = new Uint8Array(length);
  for (let at = 0; at < length; at++) copy[at] = bytes[at] as number;
  return copy;
}

function isLasting(kind: number): boolean {
  return kind === KINDS.put || kind === KINDS.total;
}

/** Encodes operations for the disk. */
export const kvOperationCodec = { kindOf, bodyOf, decode, detached, expiresOf, isLasting, bodyBytesMax } as const;

function numberFrom(body: Uint8Array): number {
  const number = integerOf(body);
  if (number === null) throw new RangeError('the increment is not a safe integer');
  return number;
}

function memberFrom(body: Uint8Array): string {
  const { memberBytesMax } = DEFAULT_LIMITS;
  if (body.length > memberBytesMax) throw new RangeError(`set member too large: ${body.length} bytes`);
  const member = textOf(body);
  if (member === null) throw new RangeError('the set member is not valid UTF-8');
  return member;
}

/*
 * The body of an operation with a time to live: the time to live in milliseconds (a snapshot value has none), then the
 * accept time at which it ends, 8 bytes each, big-endian, then the value.
 */
const TIME_BYTES = 8;
const LOW_BITS = 2 ** 32;

function expiringBody(first: number, second: number | null, value: Uint8Array): Uint8Array {
  const valueAt = second === null ? TIME_BYTES : 2 * TIME_BYTES;
  const body = new Uint8Array(valueAt + value.length);
  putTime(body, 0, first);
  if (second !== null) putTime(body, TIME_BYTES, second);
  body.set(value, valueAt);
  return body;
}

/** Writes 8 bytes without a DataView and BigInt, which would take longer than all other work on an operation. */
function putTime(body: Uint8Array, at: number, time: number): void {
  let low = time % LOW_BITS;
  let high = (time - low) / LOW_BITS;
  for (let i = at + 7; i >= at + 4; i--, low >>>= 8) body[i] = low & 0xff;
  for (let i = at + 3; i >= at; i--, high >>>= 8) body[i] = high & 0xff;
}

function wordFrom(body: Uint8Array, at: number): number {
  let word = 0;
  for (let i = at; i < at + 4; i++) word = word * 0x100 + (body[i] as number);
  return word;
}

function expiringFrom(kind: 'put' | 'putIfAbsent', body: Uint8Array): KvOperation {
  const ttlMs = timeFrom(body, 0);
  if (ttlMs > TTL_MS_MAX) throw new RangeError(`invalid time to live: ${ttlMs} ms`);
  return { kind, ttlMs, expires: timeFrom(body, TIME_BYTES), value: valueFrom(body, 2 * TIME_BYTES) };
}

/** Like the value of a plain put, it shares the buffer of the body. A copy would allocate outside the heap. */
function valueFrom(body: Uint8Array, at: number): Uint8Array {
  const value = body.subarray(at);
  const { valueBytesMax } = DEFAULT_LIMITS;
  if (value.length > valueBytesMax) throw new RangeError(`value too large: ${value.length} bytes`);
  return value;
}

/** Reads a time, which is at least 1. */
function timeFrom(body: Uint8Array, at: number): number {
  if (body.length < at + TIME_BYTES) throw new RangeError('the time to live is truncated');
  const time = wordFrom(body, at) * LOW_BITS + wordFrom(body, at + 4);
  if (time < 1 || time > TIME_MAX) throw new RangeError(`invalid time to live or expiry: ${time}`);
  return time;
}

/** The accept time at which the result of the operation expires; null if it never does. */
function expiresOf(operation: KvOperation): number | null {
  return 'expires' in operation ? (operation.expires ?? null) : null;
}

/*
 * The body of a merge: the length of the procedure's name (1 byte), the name in ASCII, the expectation (1 byte: 0
 * nothing in particular, 1 an absent key, 2 a value, which follows after its length in 4 bytes, big-endian), and the
 * value.
 */
function nameFromDisk(name: string): { readonly procedure: string; readonly exact?: true } {
  const procedure = exactUnder(name);
  return procedure === undefined ? { procedure: name } : { procedure, exact: true };
}

const EXPECTS_ANYTHING = 0;
const EXPECTS_ABSENT = 1;
const EXPECTS_VALUE = 2;

function bodyOfMerge(merge: Extract<KvOperation, { kind: 'merge' }>): Uint8Array {
  const { expects, value, reads } = merge;
  const name = bytesOf(merge.exact === true ? nameOfExact(merge.procedure) : merge.procedure);
  const expected = isBytes(expects) ? expects : null;
  const start = reads === undefined ? NOTHING : keysBytes(reads);
  const valueAt = start.length + 2 + name.length + (expected === null ? 0 : 4 + expected.length);
  const body = new Uint8Array(valueAt + value.length);
  body.set(start);
  body[start.length] = name.length;
  body.set(name, start.length + 1);
  let at = start.length + 1 + name.length;
  const expectation = expected === null ? EXPECTS_ABSENT : EXPECTS_VALUE;
  body[at++] = expects === null ? EXPECTS_ANYTHING : expectation;
  if (expected !== null) {
    new DataView(body.buffer).setUint32(at, expected.length);
    body.set(expected, at + 4);
  }
  body.set(value, valueAt);
  return body;
}

function mergeFrom(body: Uint8Array, start: number): Extract<KvOperation, { kind: 'merge' }> {
  let at = start + 1 + (body[start] ?? 0);
  const procedure = textOf(body.subarray(start + 1, at)) ?? '';
  const expectation = body[at++];
  let expects: Uint8Array | 'absent' | null = expectation === EXPECTS_ABSENT ? 'absent' : null;
  if (expectation === EXPECTS_VALUE && at + 4 <= body.length) {
    const length = new DataView(body.buffer, body.byteOffset).getUint32(at);
    at += 4;
    expects = body.slice(at, at + length);
    at += length;
  }
  const isWellFormed = expectation !== undefined && expectation <= EXPECTS_VALUE && at <= body.length;
  const isKnown = expectation !== EXPECTS_VALUE || expects !== null;
  if (!isWellFormed || !isKnown || !isProcedureName(procedure))
    throw new RangeError('the merge is truncated or has an invalid procedure name');
  // Copies the value: the operation keeps it beside its own body, and must not keep a frame in memory.
  return { kind: 'merge', ...nameFromDisk(procedure), expects, value: body.slice(at) };
}

/*
 * The body of a merge that reads other keys begins with their number (1 byte). Each key follows as its length (2 bytes,
 * big-endian) and its text in UTF-8.
 */

function keysBytes(keys: readonly string[]): Uint8Array {
  const texts = keys.map(bytesOf);
  const bytes = new Uint8Array(texts.reduce((length, text) => length + 2 + text.length, 1));
  bytes[0] = keys.length;
  let at = 1;
  for (const text of texts) {
    bytes[at] = text.length >> 8;
    bytes[at + 1] = text.length & 0xff;
    bytes.set(text, at + 2);
    at += 2 + text.length;
  }
  return bytes;
}

function readingMergeFrom(body: Uint8Array): KvOperation {
  const reads: string[] = [];
  let at = 1;
  for (let left = body[0] ?? 0; left > 0; left--) {
    const end = at + 2 + (body[at] ?? 0) * 0x100 + (body[at + 1] ?? 0);
    const key = end <= body.length ? textOf(body.subarray(at + 2, end)) : null;
    if (key === null) throw new RangeError('a key that the merge reads is truncated or not valid UTF-8');
    reads.push(key);
    at = end;
  }
  const wrong = checkReads(reads);
  if (wrong !== null) throw new RangeError(wrong.message);
  return { reads, ...mergeFrom(body, at) };
}
