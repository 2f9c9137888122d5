import { fromBase64, toBase64 } from '../../base/base64.js';
import { bytesOf, textOf, utf8Length } from '../../base/byte-codec.js';
import { hasControlCharacter } from '../../base/checks.js';
import { BaristaError, type ErrorCode } from '../../base/errors.js';
import { DIGEST_MODULUS, hashText } from '../../base/hash.js';
import { compareKeys } from '../../base/ids.js';
import type { KvOperation } from '../../kv/machine/kv-operation.js';
import { USER_BYTES_MAX } from './limits.js';
import type { Data, Entry, WireError, WireOperation } from './messages.js';

/** JSON takes six characters for each of these. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: the pattern finds them
const CONTROL = /[\0-\x08\x0b\x0c\x0e-\x1f]/;

export function toData(bytes: Uint8Array): Data {
  const text = textOf(bytes);
  return text !== null && !CONTROL.test(text) ? text : [toBase64(bytes)];
}

/** Throws if the data is not valid Base64. */
export function fromData(data: Data): Uint8Array {
  return typeof data === 'string' ? bytesOf(data) : fromBase64(data[0]);
}

export function lengthOf(data: Data | undefined): number {
  return (typeof data === 'string' ? data : (data?.[0] ?? '')).length;
}

export function digestOf([key, value, time]: Entry): number {
  return (
    hashText(`${key.length} ${key} ${time} ${typeof value === 'string' ? `t${value}` : value[0]}`) % DIGEST_MODULUS
  );
}

/** Adds a digest to a sum, or subtracts it if it is negative. */
export function withDigest(sum: number, digest: number): number {
  return (sum + digest + DIGEST_MODULUS) % DIGEST_MODULUS;
}

/** A total becomes a put. What a replica added to the operation is left out. */
export function toWire(operation: KvOperation): WireOperation {
  switch (operation.kind) {
    case 'put':
    case 'putIfAbsent': {
      const { kind, value, ttlMs } = operation;
      return ttlMs === undefined ? { kind, value: toData(value) } : { kind, value: toData(value), ttlMs };
    }
    case 'total':
      return { kind: 'put', value: toData(operation.value) };
    case 'append':
      return { kind: 'append', value: toData(operation.bytes) };
    case 'merge': {
      const { value, procedure, expects, reads } = operation;
      const expected = expects === null ? {} : { expects: expects !== 'absent' && toData(expects) };
      return { kind: 'merge', value: toData(value), procedure, ...expected, ...(reads === undefined ? {} : { reads }) };
    }
    case 'delete':
    case 'increment':
    case 'setAdd':
    case 'setRemove':
      return operation;
  }
}

/** Copies only the known fields, so that a device cannot set those of a replica. */
export function fromWire(operation: WireOperation): KvOperation {
  switch (operation.kind) {
    case 'put':
    case 'putIfAbsent': {
      const { kind, value, ttlMs } = operation;
      return ttlMs === undefined ? { kind, value: fromData(value) } : { kind, value: fromData(value), ttlMs };
    }
    case 'delete':
      return { kind: 'delete' };
    case 'increment':
      return { kind: 'increment', by: operation.by };
    case 'append':
      return { kind: 'append', bytes: fromData(operation.value) };
    case 'setAdd':
    case 'setRemove':
      return { kind: operation.kind, member: operation.member };
    case 'merge': {
      const { value, procedure, expects, reads } = operation;
      let expected: Uint8Array | 'absent' | null = null;
      if (expects === false) expected = 'absent';
      else if (expects !== undefined) expected = fromData(expects);
      return { kind: 'merge', value: fromData(value), procedure, expects: expected, ...(reads && { reads }) };
    }
  }
}

export function toWireError({ code, message }: WireError): WireError {
  return { code, message };
}

const UNRELATED_ADVICE =
  "The device keeps its writes. Correct the server's address, or open the device under another name. In a program, --web-rewind is the web option rewind: true.";

export function fromWireError({ code, message }: WireError): BaristaError {
  if (code === 'ERR_CLUSTER_MISMATCH') return BaristaError.of(code, message, { advice: UNRELATED_ADVICE });
  const details = code === 'ERR_DENIED' ? { advice: "Check the user's token, and the rules of the web port." } : {};
  return BaristaError.of(/^ERR_[A-Z_]+$/.test(code) ? (code as ErrorCode) : 'ERR_INTERNAL', message, details);
}

/** True for a name that a device can have as its user. */
export function isUserName(value: unknown): value is string {
  if (typeof value !== 'string' || hasControlCharacter(value)) return false;
  const bytes = utf8Length(value);
  return bytes > 0 && bytes <= USER_BYTES_MAX;
}

/** True if the key, or the whole prefix, is under one of the prefixes. */
export function isUnder(prefixes: readonly string[], key: string): boolean {
  return prefixes.some((prefix) => key.startsWith(prefix));
}

/** Sorts prefixes, and drops those that another one covers. */
export function outermost(prefixes: readonly string[]): readonly string[] {
  const kept: string[] = [];
  for (const prefix of [...prefixes].sort(compareKeys)) if (!isUnder(kept.slice(-1), prefix)) kept.push(prefix);
  return kept;
}

/** The remedy is a part of the message, because an error on the wire has no advice. */
export function unrelatedError(why: string): BaristaError {
  const message = `${why}. To take the device's writes, start the server with --web-rewind`;
  return new BaristaError('ERR_CLUSTER_MISMATCH', message, { advice: UNRELATED_ADVICE });
}
