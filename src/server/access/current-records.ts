import type { X509Certificate } from 'node:crypto';
import { type AccessRecord, isEmpty, type Kind, keyOf, partsOfValue, readRecord } from './record.js';
import { verifyRecord } from './signature.js';

/**
 * A stored permission record. An untrusted record, such as one signed by a former CA, never grants anything: its user
 * has no permissions. Its restrictions on a replica still apply, so changing the CA lifts none.
 */
export interface StoredRecord {
  readonly key: string;
  readonly record: AccessRecord;
  readonly isTrusted: boolean;
}

/** Parses and verifies the value of a reserved key; null if it is not a record of `cluster` (null: of any). */
export function storedRecord(
  key: string,
  value: Uint8Array,
  cluster: string | null,
  signers: readonly X509Certificate[],
): StoredRecord | null {
  const verified = verifyRecord(value, signers);
  const record = verified ?? readRecord(partsOfValue(value)?.text ?? '');
  if (record === null || (cluster !== null && record.cluster !== cluster) || keyOf(record, value) !== key) return null;
  return { key, record, isTrusted: verified !== null };
}

/**
 * Selects the record in effect for each subject: the newest trusted one, or else the newest. Pass the records in key
 * order, so that all replicas break a tie alike.
 */
export function currentRecords<Stored extends StoredRecord>(all: Iterable<Stored | null>): ReadonlyMap<string, Stored> {
  const current = new Map<string, Stored>();
  for (const next of all) {
    if (next === null) continue;
    const subject = subjectKey(next.record.kind, next.record.name);
    const known = current.get(subject) ?? next;
    if (known.isTrusted === next.isTrusted ? known.record.version <= next.record.version : next.isTrusted) {
      current.set(subject, next);
    }
  }
  return current;
}

export function subjectKey(kind: Kind, name: string): string {
  return `${kind} ${name}`;
}

/**
 * True for an untrusted record that an operator must act on: a user is locked out, or restrictions lack a valid
 * signature.
 */
export function needsReissue({ record: { kind, grants }, isTrusted }: StoredRecord): boolean {
  return !isTrusted && (kind === 'user' ? !isEmpty(grants) : !grants.replicate.includes(''));
}
