import type { KeyObject, X509Certificate } from 'node:crypto';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { fileError, newFileError } from '../../base/file-error.js';
import { isRoot, renewalsFirst } from './chain.js';
import { chainFrom, FILE_BYTES_MAX } from './credentials.js';
import { AUTHORITY, fileNameOf, isFolder } from './folder.js';
import { type Holder, type Issued, issue } from './issue.js';
import { readLimited } from './limited-file.js';
import { readPem } from './pem.js';
import { timeText } from './signer.js';
import { subjectOf } from './subject.js';

const DAY_MS = 24 * 3_600_000;
/** The least time for which an authority is valid. */
const AUTHORITY_DAYS_MIN = 3_650;

/** A holder of a certificate that is no authority. */
export type Member = Holder & { readonly kind: 'replica' | 'user' };

/** Makes an authority in a folder, and certificates of the members. Leaves everything as it was if that fails. */
export function initFolder(folder: string, cluster: string, members: readonly Member[], days: number): void {
  if (existsSync(join(folder, `${AUTHORITY}.crt`))) {
    const advice = 'Add certificates to it with `barista certs add`, or name another folder.';
    throw new BaristaError('ERR_OPTION', `${folder} has an authority already, and nothing is overwritten`, { advice });
  }
  const holder = { kind: 'authority', name: `${cluster} authority` } as const;
  const authority = issue(cluster, holder, endOf(Math.max(days, AUTHORITY_DAYS_MIN)), null);
  const issued = members.map((member) => [nameOf(member), issue(cluster, member, endOf(days), authority)] as const);
  writeAll(folder, [[AUTHORITY, authority], ...issued]);
}

/** Adds the certificate of a member to a folder with an authority. Returns the cluster that the authority is for. */
export function addToFolder(folder: string, member: Member, days: number): string {
  const authority = authorityIn(folder);
  const { cluster } = subjectOf(authority.certificate);
  if (cluster === null)
    throw new BaristaError('ERR_OPTION', `the subject of ${folder}/${AUTHORITY}.crt names no cluster (O)`);
  writeAll(folder, [[nameOf(member), issue(cluster, member, endOf(days), authority)]], authority.intermediates);
  return cluster;
}

function nameOf({ kind, name }: Member): string {
  return fileNameOf(kind, name);
}

function endOf(days: number): number {
  return Date.now() + days * DAY_MS;
}

/** The authority whose key is in a folder. */
export interface Authority extends Issued {
  /** The certificates that must accompany one that it issues: none for a root, else its own and those below the root. */
  readonly intermediates: readonly X509Certificate[];
  /** Every certificate in its ca.crt. */
  readonly trusted: readonly X509Certificate[];
}

export function authorityIn(folder: string): Authority {
  const trusted = renewalsFirst(read(join(folder, `${AUTHORITY}.crt`)).certificates, Date.now());
  const keyPath = join(folder, `${AUTHORITY}.key`);
  const key: KeyObject | undefined = read(keyPath).keys[0];
  const certificate = key && trusted.find((one) => one.checkPrivateKey(key));
  if (certificate !== undefined && key !== undefined) {
    const ends = Date.parse(certificate.validTo);
    if (ends < Date.now()) {
      const advice = `Renew it with the same key, and copy ca.crt to every machine. For a root: openssl x509 -in ca.crt -signkey ca.key -days ${AUTHORITY_DAYS_MIN}`;
      throw new BaristaError('ERR_OPTION', `the authority in ${folder} expired on ${timeText(ends)}`, { advice });
    }
    return { certificate, key, intermediates: isRoot(certificate) ? [] : chainFrom(certificate, trusted), trusted };
  }
  const advice = 'Name the folder that `barista certs init` made, with the key of its authority.';
  throw new BaristaError('ERR_OPTION', `${keyPath} is not the key of ${AUTHORITY}.crt beside it`, { advice });
}

function read(path: string): ReturnType<typeof readPem> {
  try {
    return readPem(readLimited(path, FILE_BYTES_MAX), path);
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', path);
  }
}

/** Writes certificates and keys. Overwrites nothing, and leaves nothing if one of the files cannot be written. */
function writeAll(
  folder: string,
  all: readonly (readonly [name: string, issued: Issued])[],
  intermediates: readonly X509Certificate[] = [],
): void {
  const files = all.flatMap(([name, { certificate, key }]) => [
    { path: join(folder, `${name}.key`), text: key.export({ type: 'pkcs8', format: 'pem' }).toString(), mode: 0o600 },
    { path: join(folder, `${name}.crt`), text: [certificate, ...intermediates].join(''), mode: 0o644 },
  ]);
  const there = files.find(({ path }) => existsSync(path));
  if (there !== undefined) {
    const advice = 'Move it and its key away if you want to replace them.';
    throw new BaristaError('ERR_OPTION', `${there.path} is there already, and nothing is overwritten`, { advice });
  }
  const written: string[] = [];
  try {
    if (!isFolder(folder)) mkdirSync(folder, { mode: 0o700 });
    for (const { path, text, mode } of files) {
      // `wx` refuses a file that another process has made meanwhile.
      writeFileSync(path, text, { mode, flag: 'wx' });
      written.push(path);
    }
  } catch (thrown) {
    for (const path of written) rmSync(path, { force: true });
    throw newFileError('ERR_OUTPUT', thrown, isFolder(folder) ? (files[written.length]?.path ?? folder) : folder);
  }
}
