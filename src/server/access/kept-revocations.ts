import { join } from 'node:path';
import { replaceFile } from '../../disk/node/replace-file.js';
import { authorityIn } from '../../net/tls/authority.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import { storedCertificate } from './certificate-record.js';
import { storedRecord, subjectKey } from './current-records.js';
import { clusterOf, reservedEntries } from './manage-permissions.js';
import { mergeRecords } from './merge-records.js';
import { type AccessRecord, isEmpty } from './record.js';
import { lineOf, REVOCATIONS_FILE, revocationsIn } from './revocations-file.js';

interface Signed {
  readonly record: AccessRecord;
  readonly value: Uint8Array;
  readonly isInFile: boolean;
}

/**
 * Adds what a replica knows to the revocations in the CA's directory. It keeps each replaced key, and the deciding record
 * of each limited replica and each changed user. Users come last, since a key file may have room for only some lines.
 */
export async function keepRevocations(folder: string, replica: ReplicaConnection, timeoutMs: number): Promise<void> {
  const authority = authorityIn(folder);
  const cluster = clusterOf(authority);
  const before = revocationsIn(folder);
  const all = new Map(before);
  for await (const { key, value } of reservedEntries(replica, timeoutMs)) all.set(key, value);

  const replacements: Uint8Array[] = [];
  const signed: Signed[] = [];
  // In key order, replicas precede users, and the records of each are ascending.
  for (const [key, value] of [...all].sort(([a], [b]) => (a < b ? -1 : 1))) {
    const certificate = storedCertificate(key, value, cluster, authority.trusted);
    if (certificate?.isTrusted === true && certificate.published.replaces !== undefined) replacements.push(value);
    const stored = storedRecord(key, value, cluster, authority.trusted);
    if (stored?.isTrusted === true) signed.push({ record: stored.record, value, isInFile: before.has(key) });
  }
  const subjects = Map.groupBy(signed, ({ record }) => subjectKey(record.kind, record.name));
  const text = [...replacements, ...[...subjects.values()].flatMap(deciding)].map(lineOf).join('');
  if (text !== [...before.values()].map(lineOf).join('')) replaceFile(join(folder, REVOCATIONS_FILE), text);
}

/** The one record that says what a subject may do; none for a user who was only added, and so has lost nothing. */
function deciding(records: readonly Signed[]): readonly Uint8Array[] {
  const isRemoved = isEmpty(mergeRecords(records.map(({ record }) => record)).grants);
  const last = records.findLast(({ record }) => !isRemoved || isEmpty(record.grants)) as Signed;
  const isUnchanged = last.record.kind === 'user' && records.length === 1 && !isRemoved && !last.isInFile;
  return isUnchanged ? [] : [last.value];
}
