import type { X509Certificate } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { mergeRecords } from './merge-records.js';
import { type AccessRecord, isEmpty, type Kind, keyOf, partsOfValue, readRecord } from './record.js';
import { verifyRecord } from './signature.js';

/**
 * A stored permission record. An untrusted record, such as one signed by a former CA, never grants anything: its user
 * has no permissions. Its restrictions on a replica still apply, so changing the CA lifts none.
 */
export interface StoredRecord {
  readonly record: AccessRecord;
  readonly isTrusted: boolean;
  /** True if a later change is not applied, because no trusted CA has signed it. */
  readonly isOutdated?: true;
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
  return { record, isTrusted: verified !== null };
}

/** Merges the trusted records of each subject, or its others if it has none. Pass the records in key order. */
export function currentRecords(all: Iterable<StoredRecord | null>): ReadonlyMap<string, StoredRecord> {
  const bySubject = new Map<string, StoredRecord[]>();
  for (const stored of all) {
    if (stored === null) continue;
    const subject = subjectKey(stored.record.kind, stored.record.name);
    const others = bySubject.get(subject);
    if (others === undefined) bySubject.set(subject, [stored]);
    else others.push(stored);
  }
  return new Map(
    Array.from(bySubject, ([subject, stored]) => {
      const isTrusted = stored.some((it) => it.isTrusted);
      const record = mergeRecords(stored.filter((it) => it.isTrusted === isTrusted).map((it) => it.record));
      const isOutdated = isTrusted && hasUnsignedChange(record, stored);
      return [subject, { record, isTrusted, ...(isOutdated && { isOutdated }) }];
    }),
  );
}

/** True if an untrusted record would change the permissions. A replica that missed a CA rotation brings such records. */
function hasUnsignedChange(current: AccessRecord, stored: readonly StoredRecord[]): boolean {
  const changedAt = Math.max(...Object.values(current.setAt ?? {}));
  if (!stored.some(({ isTrusted, record }) => !isTrusted && record.version > changedAt)) return false;
  const { grants, token, expires } = mergeRecords(stored.map(({ record }) => record));
  return !isDeepStrictEqual([grants, token, expires], [current.grants, current.token, current.expires]);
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
