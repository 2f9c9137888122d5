import type { KeyObject, X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { fileError, newFileError } from '../../base/file-error.js';
import { isRoot, renewalsFirst } from './chain.js';
import { chainFrom, FILE_BYTES_MAX, pemOf } from './credentials.js';
import { timeText } from './expiry.js';
import { AUTHORITY, fileNameOf, isFolder } from './folder.js';
import { type Holder, type Issued, issue } from './issue.js';
import { readLimited } from './limited-file.js';
import { readPem } from './pem.js';
import { subjectOf } from './subject.js';

const DAY_MS = 24 * 3_600_000;
/** The minimum validity period of a CA. */
const AUTHORITY_DAYS_MIN = 3_650;

/** A certificate holder other than a CA. */
export type Member = Holder & { readonly kind: 'replica' | 'user' };

/** Creates a CA and the members' certificates in a directory. On failure, nothing is changed. */
export function initFolder(folder: string, cluster: string, members: readonly Member[], days: number): void {
  if (existsSync(join(folder, `${AUTHORITY}.crt`))) {
    const advice = 'Add certificates with `barista certs add`, or choose another directory.';
    throw new BaristaError('ERR_OPTION', `${folder} already contains a CA; nothing was overwritten`, { advice });
  }
  const holder = { kind: 'authority', name: `${cluster} authority` } as const;
  const authority = issue(cluster, holder, endOf(Math.max(days, AUTHORITY_DAYS_MIN)), null);
  const issued = members.map((member) => [nameOf(member), issue(cluster, member, endOf(days), authority)] as const);
  writeAll(folder, [[AUTHORITY, authority], ...issued]);
}

/** Adds a member's certificate to a directory with a CA. Returns the CA's cluster name. `preamble` precedes the key in its file. */
export function addToFolder(folder: string, member: Member, days: number, preamble = ''): string {
  const authority = authorityIn(folder);
  const { cluster } = subjectOf(authority.certificate);
  if (cluster === null)
    throw new BaristaError('ERR_OPTION', `the subject of ${folder}/${AUTHORITY}.crt has no cluster name (O)`);
  writeAll(
    folder,
    [[nameOf(member), issue(cluster, member, endOf(days), authority)]],
    authority.intermediates,
    preamble,
  );
  return cluster;
}

function nameOf({ kind, name }: Member): string {
  return fileNameOf(kind, name);
}

export function endOf(days: number): number {
  return Date.now() + days * DAY_MS;
}

/** A CA whose key is in a directory. */
export interface Authority extends Issued {
  /**
   * The certificates that must accompany one it issues: none for a root, otherwise its own chain up to the root,
   * exclusive.
   */
  readonly intermediates: readonly X509Certificate[];
  /** Every certificate in its ca.crt. */
  readonly trusted: readonly X509Certificate[];
}

export function authorityIn(folder: string): Authority {
  const trusted = renewalsFirst(readAuthorityFile(join(folder, `${AUTHORITY}.crt`)).certificates, Date.now());
  const keyPath = join(folder, `${AUTHORITY}.key`);
  const key: KeyObject | undefined = readAuthorityFile(keyPath).keys[0];
  const certificate = key && trusted.find((one) => one.checkPrivateKey(key));
  if (certificate !== undefined && key !== undefined) {
    const ends = Date.parse(certificate.validTo);
    if (ends < Date.now()) {
      const advice = `Renew it with the same key, and copy ca.crt to every machine. For a root: openssl x509 -in ca.crt -signkey ca.key -days ${AUTHORITY_DAYS_MIN}`;
      throw new BaristaError('ERR_OPTION', `the CA in ${folder} expired on ${timeText(ends)}`, { advice });
    }
    return { certificate, key, intermediates: isRoot(certificate) ? [] : chainFrom(certificate, trusted), trusted };
  }
  const advice = 'Specify the directory created by `barista certs init`, which contains the CA key.';
  throw new BaristaError('ERR_OPTION', `${keyPath} does not match ${AUTHORITY}.crt in the same directory`, { advice });
}

/** Reads a file of a CA's directory. Throws ERR_OPTION if it is unreadable. */
export function readAuthorityFile(path: string): ReturnType<typeof readPem> {
  try {
    return readPem(readLimited(path, FILE_BYTES_MAX), path);
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', path);
  }
}

/** Writes certificates and keys. Never overwrites a file, and removes its own files if one cannot be written. */
function writeAll(
  folder: string,
  all: readonly (readonly [name: string, issued: Issued])[],
  intermediates: readonly X509Certificate[] = [],
  preamble = '',
): void {
  const files = all.flatMap(([name, { certificate, key }]) => [
    { path: join(folder, `${name}.key`), text: preamble + pemOf(key), mode: 0o600 },
    { path: join(folder, `${name}.crt`), text: [certificate, ...intermediates].join(''), mode: 0o644 },
  ]);
  const there = files.find(({ path }) => existsSync(path));
  if (there !== undefined) {
    const advice = 'To replace the certificate, first move it and its key elsewhere.';
    throw new BaristaError('ERR_OPTION', `${there.path} already exists; nothing was overwritten`, { advice });
  }
  const written: string[] = [];
  try {
    if (!isFolder(folder)) mkdirSync(folder, { mode: 0o700 });
    for (const { path, text, mode } of files) {
      // `wx` fails if another process has created the file meanwhile.
      writeFileSync(path, text, { mode, flag: 'wx', flush: true });
      written.push(path);
    }
  } catch (thrown) {
    for (const path of written) rmSync(path, { force: true });
    throw newFileError('ERR_OUTPUT', thrown, isFolder(folder) ? (files[written.length]?.path ?? folder) : folder);
  }
}
