import type { X509Certificate } from 'node:crypto';
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileError } from '../../base/file-error.js';
import { makeDirectory } from '../../disk/node/directory.js';
import { replaceFile } from '../../disk/node/replace-file.js';
import type { AcceptStamp } from '../../kv/core/model/write.js';
import { type Authority, readAuthorityFile } from '../../net/tls/authority.js';
import { hasIssued, isSameKey } from '../../net/tls/chain.js';
import { fileNameOf } from '../../net/tls/folder.js';
import { subjectOf } from '../../net/tls/subject.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import { chainOf, signCertificate, storedCertificate } from './certificate-record.js';
import { clusterOf, reservedEntries, writeSigned } from './manage-permissions.js';

/*
 * The certificates that a CA has issued for replicas. Its directory has those that were issued there. The store has
 * those that were published, also from another copy of the directory. Neither source is trusted: only the CA's
 * signature counts.
 */

/** The subdirectory for invitations' and renewed certificates. It holds no private keys. */
const ISSUED_FOLDER = 'issued';
const NAME_LENGTH_MAX = 200;

/** Returns the certificates by replica ID. Of those that began in the same second, the directory's own comes last. */
export async function issuedCertificates(
  folder: string,
  authority: Authority,
  replica: ReplicaConnection,
  timeoutMs: number,
): Promise<ReadonlyMap<string, readonly X509Certificate[]>> {
  const cluster = clusterOf(authority);
  const found: X509Certificate[] = [];
  for await (const { key, value } of reservedEntries(replica, timeoutMs)) {
    const stored = storedCertificate(key, value, cluster, [authority.certificate]);
    if (stored?.isTrusted === true) found.push(...(chainOf(stored.published) ?? []));
  }
  const byId = new Map<string, X509Certificate[]>();
  for (const certificate of [...found, ...certificatesIn(join(folder, ISSUED_FOLDER)), ...certificatesIn(folder)]) {
    const { principal, cluster: theirs } = subjectOf(certificate);
    if (principal?.kind !== 'replica' || theirs !== cluster || !hasIssued(authority.certificate, certificate)) continue;
    byId.set(principal.id, [...(byId.get(principal.id) ?? []), certificate]);
  }
  return byId;
}

/**
 * Returns the certificates of a replica's newest key, oldest first. A key is as old as its first certificate, so a
 * renewal that did not know of a newer key does not bring back the replaced one. A certificate that begins after `now`
 * was issued under a wrong clock, and would otherwise stay the newest.
 */
export function ofNewestKey(certificates: readonly X509Certificate[], now: number): readonly X509Certificate[] {
  const sorted = certificates
    .filter(({ validFrom }) => Date.parse(validFrom) <= now)
    .sort((a, b) => Date.parse(a.validFrom) - Date.parse(b.validFrom));
  const newest = sorted.findLast((one, at) => sorted.findIndex((other) => isSameKey(one, other)) === at);
  return sorted.filter((one) => newest !== undefined && isSameKey(one, newest));
}

/** How `barista invite` has issued a certificate: with `--replace`, or without. Its file's name records that. */
export type Purpose = 'replacement' | 'invitation';

/** The certificates in the CA's directory that were issued for a purpose. Release 0.7.0 recorded none. */
export function issuedAs(folder: string, purpose: Purpose): readonly X509Certificate[] {
  return certificatesIn(join(folder, ISSUED_FOLDER), `.${purpose}.crt`);
}

/** Durably adds a certificate to the CA's directory. Returns its path. */
export function saveIssued(
  folder: string,
  authority: Authority,
  id: string,
  certificate: X509Certificate,
  purpose?: Purpose,
): string {
  const issued = join(folder, ISSUED_FOLDER);
  const until = new Date(certificate.validTo).toISOString().slice(0, 10);
  const name = fileNameOf('replica', id).slice(0, NAME_LENGTH_MAX);
  const path = join(
    issued,
    `${name}.${until}.${certificate.serialNumber.slice(-8)}${purpose === undefined ? '' : `.${purpose}`}.crt`,
  );
  try {
    makeDirectory(issued);
  } catch (thrown) {
    throw fileError('ERR_OUTPUT', thrown, 'create', issued);
  }
  replaceFile(path, [certificate, ...authority.intermediates].join(''));
  return path;
}

/** Writes a certificate to the store. */
export function publish(
  replica: ReplicaConnection,
  timeoutMs: number,
  authority: Authority,
  name: string,
  certificate: X509Certificate,
  replaces?: readonly string[],
): Promise<AcceptStamp> {
  const chain = [certificate, ...authority.intermediates].join('');
  const { key, value } = signCertificate(
    { cluster: clusterOf(authority), name, version: Date.now(), chain, replaces },
    authority.key,
  );
  return writeSigned(replica, timeoutMs, key, value);
}

/** Returns the signed records that revoke keys, by their keys in the store. */
export async function replacementRecords(
  authority: Authority,
  replica: ReplicaConnection,
  timeoutMs: number,
): Promise<ReadonlyMap<string, Uint8Array>> {
  const records = new Map<string, Uint8Array>();
  for await (const { key, value } of reservedEntries(replica, timeoutMs)) {
    const stored = storedCertificate(key, value, clusterOf(authority), authority.trusted);
    if (stored?.isTrusted === true && stored.published.replaces !== undefined) records.set(key, value);
  }
  return records;
}

/** An unreadable file is an error, because it may have been the newest certificate. */
function certificatesIn(folder: string, ending = '.crt'): readonly X509Certificate[] {
  let names: readonly string[];
  try {
    names = existsSync(folder) ? readdirSync(folder) : [];
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'list', folder);
  }
  return names
    .filter((name) => name.startsWith('replica-') && name.endsWith(ending))
    .flatMap((name) => readAuthorityFile(join(folder, name)).certificates);
}
