import { createHash } from 'node:crypto';
import { textOf } from '../../base/byte-codec.js';
import { type Grants, PERMISSION_KEYS } from '../../base/principal.js';
import { printable } from '../../base/printable.js';
import type { KvOperation } from '../../kv/machine/kv.js';

/*
 * Permissions are records signed by the cluster's CA. They replicate as writes to reserved keys,
 *
 *   \u0000access/KIND/NAME/VERSION-HASH
 *
 * where the hash is that of the value. So a record can be neither changed nor deleted, and all replicas keep the same
 * ones, in any order of arrival. The records of one subject are merged (merge-records.ts).
 */

/** The roles that can be granted on a key prefix. `replicate` is for replicas, and for users who transfer bundles. */
const ROLES = ['read', 'write', 'replicate', 'admin'] as const;
export type Role = (typeof ROLES)[number];

export type Kind = 'user' | 'replica';

/** The grants that name SQL databases or subtrees exactly. A replica that predates them ignores them, and so denies. */
export const EXACT_GRANTS = ['readDatabases', 'writeDatabases', 'readSubtrees', 'writeSubtrees'] as const;
type ExactGrant = (typeof EXACT_GRANTS)[number];

export type { Grants };

export interface AccessRecord {
  readonly cluster: string;
  readonly kind: Kind;
  readonly name: string;
  readonly version: number;
  readonly grants: Grants;
  /** The hex SHA-256 of the user's token; null if the user has none. */
  readonly token: string | null;
  /** When the record expires, in Unix milliseconds; null if never. */
  readonly expires: number | null;
  readonly note: string | null;
  /** The removals that the change knew of, including itself, as `VERSION-SALT`. Absent in a record of an earlier release. */
  readonly removals?: readonly string[];
  /** For each field, the version that last set it. If absent, `version` set all fields. */
  readonly setAt?: Readonly<Record<Field, number>>;
}

/** The parts of a record that a change can set independently. */
export const FIELDS = ['grants', 'token', 'expires', 'note'] as const;
export type Field = (typeof FIELDS)[number];

export const NO_GRANTS: Grants = { read: [], write: [], replicate: [], admin: [] };

/** The key prefix of permission records. */
export const RESERVED: string = PERMISSION_KEYS;
export const RECORD_BYTES_MAX = 65_536;
const VERSION_DIGITS = 16;
const HASH_DIGITS = 32;

export function isReserved(key: string): boolean {
  // Fast path: this runs for every written key, and few start with NUL.
  return key.charCodeAt(0) === 0 && key.startsWith(RESERVED);
}

/** Returns the key of a record, which includes the hash of its signed value. */
export function keyOf(
  { kind, name, version }: { readonly kind: string; readonly name: string; readonly version: number },
  signed: Uint8Array,
): string {
  return `${RESERVED}${kind}/${name}/${String(version).padStart(VERSION_DIGITS, '0')}-${hashOf(signed)}`;
}

/** False if the operation writes a value to a reserved key that does not match the hash in that key. */
export function matchesKey(key: string, operation: KvOperation): boolean {
  if (!isReserved(key)) return true;
  const value = recordIn(operation);
  return value !== null && key.endsWith(`-${hashOf(value)}`);
}

/** The value of an operation that can write a record: a put without a time to live. Otherwise null. */
export function recordIn(operation: KvOperation): Uint8Array | null {
  if (operation.kind !== 'put' || operation.ttlMs !== undefined) return null;
  return operation.value.length <= RECORD_BYTES_MAX ? operation.value : null;
}

function hashOf(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex').slice(0, HASH_DIGITS);
}

/** Serializes a record to the text that the CA signs. */
export function textOfRecord({ grants, ...record }: AccessRecord): string {
  return JSON.stringify({ ...record, ...grants });
}

/** Joins a record's text and signature into the stored value. */
export function signedValue(text: string, signature: Uint8Array): Uint8Array {
  return Buffer.from(`${text}\n${Buffer.from(signature).toString('base64')}`);
}

/** The inverse of `signedValue`; null if the value is malformed. */
export function partsOfValue(value: Uint8Array): { readonly text: string; readonly signature: Uint8Array } | null {
  const [text, signature, ...more] = (textOf(value) ?? '').split('\n');
  if (text === undefined || signature === undefined || more.length > 0) return null;
  return { text, signature: Buffer.from(signature, 'base64') };
}

/** Parses a record; null if it is malformed. */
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
    isWholeNumber(version) &&
    (token === null || typeof token === 'string') &&
    (expires === null || isWholeNumber(expires)) &&
    (note === null || typeof note === 'string') &&
    [read, write, replicate, admin, ...exact.map(([, names]) => names)].every(areTexts);
  if (!isRecord) return null;
  const scope = fields['exactDatabases'] === true && { exactDatabases: true };
  const grants = { read, write, replicate, admin, ...Object.fromEntries(exact), ...scope } as Grants;
  const record = { cluster, kind, name, version, grants, token, expires, note } as const;
  const { removals, setAt } = fields as Partial<AccessRecord>;
  if (removals === undefined && setAt === undefined) return record;
  const isValid = areTexts(removals) && FIELDS.every((it) => isWholeNumber(setAt?.[it]));
  return isValid && setAt !== undefined ? { ...record, removals, setAt } : null;
}

export function isWholeNumber(value: unknown): value is number {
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

/** Describes a record's grants for display. */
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
