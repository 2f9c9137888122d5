import { createHash } from 'node:crypto';
import { textOf } from '../../base/byte-codec.js';
import { PERMISSION_KEYS } from '../../base/principal.js';
import { printable } from '../../base/printable.js';
import type { KvOperation } from '../../kv/machine/kv.js';

/*
 * Rights are records that the authority of the cluster has signed. They travel as writes under reserved keys,
 *
 *   \u0000access/KIND/NAME/VERSION-HASH
 *
 * where the hash is that of the value. So a record can neither be changed nor deleted, and all replicas keep the same
 * ones, whatever comes first. The record with the highest version counts.
 */

/** The right that a grant gives under a prefix of keys. `replicate` is for replicas, and for users who carry bundles. */
const ROLES = ['read', 'write', 'replicate', 'admin'] as const;
export type Role = (typeof ROLES)[number];

export type Kind = 'user' | 'replica';

/** The grants that name SQL databases or subtrees exactly. A replica that predates them ignores them, and so denies. */
export const EXACT_GRANTS = ['readDatabases', 'writeDatabases', 'readSubtrees', 'writeSubtrees'] as const;
type ExactGrant = (typeof EXACT_GRANTS)[number];

/** For each role the prefixes that it covers, and the exact grants that are not empty. The empty prefix covers all keys. */
export type Grants = Readonly<Record<Role, readonly string[]> & Partial<Record<ExactGrant, readonly string[]>>>;

export interface AccessRecord {
  readonly cluster: string;
  readonly kind: Kind;
  readonly name: string;
  readonly version: number;
  readonly grants: Grants;
  /** The SHA-256 of the user's token, in hexadecimal digits; null if the user has none. */
  readonly token: string | null;
  /** The Unix time in milliseconds from which on the record grants nothing; null if it does not end. */
  readonly expires: number | null;
  readonly note: string | null;
}

export const NO_GRANTS: Grants = { read: [], write: [], replicate: [], admin: [] };

/** The beginning of all reserved keys. */
export const RESERVED: string = PERMISSION_KEYS;
/** The most bytes of a record. */
export const RECORD_BYTES_MAX = 65_536;
const VERSION_DIGITS = 16;
const HASH_DIGITS = 32;

export function isReserved(key: string): boolean {
  // Every key that is written comes through here, and hardly any begins so.
  return key.charCodeAt(0) === 0 && key.startsWith(RESERVED);
}

/** Returns the key under which a record stands, with its signature. */
export function keyOf({ kind, name, version }: AccessRecord, signed: Uint8Array): string {
  return `${RESERVED}${kind}/${name}/${String(version).padStart(VERSION_DIGITS, '0')}-${hashOf(signed)}`;
}

/** True unless the operation writes something else under a reserved key than what the key names. */
export function mayStand(key: string, operation: KvOperation): boolean {
  if (!isReserved(key)) return true;
  const value = recordIn(operation);
  return value !== null && key.endsWith(`-${hashOf(value)}`);
}

/** The value that the operation sets, if a record may be written by it; else null. */
export function recordIn(operation: KvOperation): Uint8Array | null {
  if (operation.kind !== 'put' || operation.ttlMs !== undefined) return null;
  return operation.value.length <= RECORD_BYTES_MAX ? operation.value : null;
}

function hashOf(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex').slice(0, HASH_DIGITS);
}

/** Writes a record as the text that the authority signs. */
export function textOfRecord({ grants, ...record }: AccessRecord): string {
  return JSON.stringify({ ...record, ...grants });
}

/** Puts a record's text and its signature together, as the value of its key. */
export function signedValue(text: string, signature: Uint8Array): Uint8Array {
  return Buffer.from(`${text}\n${Buffer.from(signature).toString('base64')}`);
}

/** Takes the value of a reserved key apart; null if it is none. */
export function partsOfValue(value: Uint8Array): { readonly text: string; readonly signature: Uint8Array } | null {
  const [text, signature, ...more] = (textOf(value) ?? '').split('\n');
  if (text === undefined || signature === undefined || more.length > 0) return null;
  return { text, signature: Buffer.from(signature, 'base64') };
}

/** Reads the text of a record; null if it is none. */
export function readRecord(text: string): AccessRecord | null {
  let fields: Readonly<Record<string, unknown>>;
  try {
    fields = JSON.parse(text) as Readonly<Record<string, unknown>>;
  } catch {
    return null;
  }
  if (typeof fields !== 'object' || fields === null) return null;
  const { cluster, kind, name, version, token, expires, note, read, write, replicate, admin } = fields;
  const exact = EXACT_GRANTS.filter((grant) => grant in fields).map((grant) => [grant, fields[grant]] as const);
  const isRecord =
    typeof cluster === 'string' &&
    (kind === 'user' || kind === 'replica') &&
    typeof name === 'string' &&
    isWhole(version) &&
    (token === null || typeof token === 'string') &&
    (expires === null || isWhole(expires)) &&
    (note === null || typeof note === 'string') &&
    [read, write, replicate, admin, ...exact.map(([, names]) => names)].every(areTexts);
  if (!isRecord) return null;
  const grants = { read, write, replicate, admin, ...Object.fromEntries(exact) } as Grants;
  return { cluster, kind, name, version, grants, token, expires, note };
}

function isWhole(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function areTexts(value: unknown): value is readonly string[] {
  return Array.isArray(value) && value.every((one) => typeof one === 'string');
}

/** True if the grants allow nothing, as after `barista user remove`. */
export function isEmpty(grants: Grants): boolean {
  return ROLES.every((role) => grants[role].length === 0) && EXACT_GRANTS.every((grant) => !grants[grant]?.length);
}

const EXACT_WORDS: Readonly<Record<ExactGrant, string>> = {
  readDatabases: 'read database',
  writeDatabases: 'write database',
  readSubtrees: 'read subtree',
  writeSubtrees: 'write subtree',
};

/** Says what the record grants, in words. */
export function describeGrants({ grants, expires }: Pick<AccessRecord, 'grants' | 'expires'>): string {
  if (isEmpty(grants)) return 'nothing';
  const granted = ROLES.filter((role) => grants[role].length > 0).map((role) => {
    const prefixes = grants[role].includes('') ? ['all'] : grants[role].map((prefix) => JSON.stringify(prefix));
    return role === 'admin' ? role : `${role} ${prefixes.join(' and ')}`;
  });
  for (const grant of EXACT_GRANTS) {
    const names = grants[grant]?.map((name) => JSON.stringify(name)) ?? [];
    if (names.length > 0) granted.push(`${EXACT_WORDS[grant]} ${names.join(' and ')}`);
  }
  return `${printable(granted.join(', '))}${expires === null ? '' : `, until ${new Date(expires).toISOString()}`}`;
}
