import type { X509Certificate } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { Log } from '../../base/log.js';
import { printable } from '../../base/printable.js';
import { distinguished } from '../../net/tls/subject.js';
import { needsReissue, type StoredRecord } from './current-records.js';
import { describeGrants, NO_GRANTS } from './record.js';

export const REISSUE_ADVICE = 'Sign the records with the current CA: barista user reissue.';

/** Logs each change of permissions. `before` is null at startup, when only untrusted records are logged. */
export function auditRecords(
  log: Log,
  before: ReadonlyMap<string, StoredRecord> | null,
  after: ReadonlyMap<string, StoredRecord>,
): void {
  for (const [subject, stored] of after) {
    const earlier = before?.get(subject);
    if (isDeepStrictEqual(earlier, stored)) continue;
    const { kind, name, version, note } = stored.record;
    const isLockedOut = !stored.isTrusted && kind === 'user';
    const grants = describeGrants(isLockedOut ? { grants: NO_GRANTS, expires: null } : stored.record);
    const fields = { audit: 'rights', kind, name, version, grants, ...(note === null ? {} : { note }) };
    const message = `the permissions of ${kind} ${printable(name)} are now: ${grants}`;
    if (needsReissue(stored)) {
      log.warn({ ...fields, signer: 'untrusted' }, `${message}. No trusted CA signed the record. ${REISSUE_ADVICE}`);
    } else if (before !== null && stored.isTrusted) log.info(fields, message);
  }
}

/** Logs each CA that was added to or removed from the trusted ones. */
export function auditAuthorities(
  log: Log,
  before: readonly X509Certificate[],
  after: readonly X509Certificate[],
): void {
  for (const [change, these, others] of [
    ['added', after, before],
    ['removed', before, after],
  ] as const) {
    for (const { subject, fingerprint256: fingerprint } of these) {
      if (others.some((other) => other.fingerprint256 === fingerprint)) continue;
      const name = distinguished(subject);
      const state = change === 'added' ? 'now' : 'no longer';
      log.info({ audit: 'authority', change, name, fingerprint }, `CA "${name}" is ${state} trusted`);
    }
  }
}
