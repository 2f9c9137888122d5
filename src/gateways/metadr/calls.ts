import { DEFAULT_LIMITS } from '../../base/limits.js';
import type { Procedure } from './rpc.js';
import { words, XdrError, XdrReader, xdrString } from './xdr.js';

/* The RPC program KvStoreApi, which metaDR's clients call. */

export const PROGRAM = 0x4004_8086;
export const VERSION = 1;
/** The longest key of `create` and `set`, in bytes. */
export const KEY_BYTES_MAX = 512;

/** The procedures, numbered from 1. */
const PROCEDURES = ['create', 'remove', 'set', 'get', 'list'] as const;
type ProcedureName = (typeof PROCEDURES)[number];

export type Call =
  | { readonly name: 'create' | 'set'; readonly key: Buffer; readonly value: Buffer }
  | { readonly name: 'remove'; readonly key: Buffer }
  | { readonly name: 'get'; readonly key: Buffer }
  | { readonly name: 'list'; readonly key: Buffer };

/** The errors, by number. */
const ERRORS = [
  'NONE',
  'KEY_ALREADY_PRESENT',
  'KEY_NOT_PRESENT',
  'KEY_HAS_NO_PARENT',
  'KEY_HAS_CHILDREN',
  'KEY_MALFORMED',
  'REPLICA_NOT_PRIMARY',
  'QUORUM_NOT_REACHED',
  'STATUS_NOT_NORMAL',
] as const;
export type ErrorName = (typeof ERRORS)[number];

export type Result =
  | { readonly kind: 'value'; readonly value: Uint8Array }
  | { readonly kind: 'names'; readonly names: readonly Uint8Array[] }
  | { readonly kind: 'error'; readonly error: ErrorName };

const VALUE = 1;
const NAMES = 2;
const ERROR = 0;

export function procedureNamed(name: ProcedureName): Procedure {
  return { program: PROGRAM, version: VERSION, procedure: PROCEDURES.indexOf(name) + 1 };
}

export function nameOf(procedure: number): ProcedureName | null {
  return PROCEDURES[procedure - 1] ?? null;
}

export function readArgument(name: ProcedureName, argument: Buffer): Call {
  const reader = new XdrReader(argument);
  const call =
    name === 'create' || name === 'set'
      ? { name, key: reader.string(KEY_BYTES_MAX), value: reader.string(DEFAULT_LIMITS.valueBytesMax) }
      : { name, key: reader.string() };
  reader.end();
  return call;
}

export function writeArgument(call: Call): Buffer {
  const key = xdrString(call.key);
  return 'value' in call ? Buffer.concat([key, xdrString(call.value)]) : key;
}

export function readResult(content: Buffer): Result {
  const reader = new XdrReader(content);
  const kind = reader.word();
  if (kind === VALUE) return { kind: 'value', value: reader.string() };
  if (kind === NAMES) {
    const names: Buffer[] = [];
    for (let left = reader.word(); left > 0; left--) names.push(reader.string());
    return { kind: 'names', names };
  }
  const error = ERRORS[reader.word()];
  if (error === undefined) throw new XdrError('the answer has an unknown error');
  return { kind: 'error', error };
}

export function writeResult(result: Result): Buffer {
  switch (result.kind) {
    case 'value':
      return Buffer.concat([words(VALUE), xdrString(result.value)]);
    case 'names':
      return Buffer.concat([words(NAMES, result.names.length), ...result.names.map(xdrString)]);
    case 'error':
      return words(ERROR, ERRORS.indexOf(result.error));
  }
}
