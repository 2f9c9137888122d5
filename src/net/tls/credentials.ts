import { createPrivateKey, type KeyObject, type X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createSecureContext, type SecureContext } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { BaristaError, messageOf } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { type Chain, firstExpiry, isRoot, isSameKey, issuersOf, renewalsFirst } from './chain.js';
import { AUTHORITY, isFolder } from './folder.js';
import { readLimited } from './limited-file.js';
import type { TlsOptions } from './options.js';
import { type PemFile, readPem } from './pem.js';
import { distinguished, holderOf, subjectOf } from './subject.js';

/** A loaded set of certificates. */
export interface Credentials {
  /** The certificate to present; null if none. */
  readonly own: X509Certificate | null;
  readonly authorities: readonly X509Certificate[];
  /** The CAs that may sign permissions: the trusted ones, and the intermediates that issued `own`. */
  readonly signers: readonly X509Certificate[];
  /** The source of the trusted CAs, for messages. */
  readonly authorityFile: string;
  /** The PEM data, for a server that creates its own context. */
  readonly pem: { readonly ca: string[]; readonly cert?: string; readonly key?: string };
  readonly context: SecureContext;
  /** When `own` or one of its issuers expires, in Unix milliseconds. */
  readonly ends: number;
}

/** A certificate with its intermediate CAs, and its private key. */
interface Presented {
  readonly chain: readonly X509Certificate[];
  readonly key: KeyObject;
}

/** The maximum file size. A system's CA bundle is about a fifth of it. */
export const FILE_BYTES_MAX = 1024 * 1024;

export const isPem = (text: string): boolean => text.includes('-----BEGIN');

/** The paths of the files that the options refer to, for change detection. */
export function filesOf(options: TlsOptions): readonly string[] {
  const paths = [options.cert, keyFileOf(options), authorityFileOf(options)].filter(
    (path) => path !== undefined && !isPem(path),
  );
  return [...new Set(paths as readonly string[])];
}

/** Loads the certificates. Throws ERR_OPTION with the invalid file and a description of its content. */
export function loadCredentials(options: TlsOptions): Credentials {
  checkTexts(options);
  const { cert } = options;
  const presented = cert === undefined ? null : loadCertificateAndKey({ ...options, cert });
  if (cert !== undefined && options.ca === undefined && presented?.file.invitation !== undefined) {
    return credentialsOf(presented, presented.file, nameOf(cert, 'cert'));
  }
  const ca = authorityFileOf(options);
  if (ca === undefined)
    throw wrong('no CA certificate was specified, and there is no ca.crt next to the certificate', 'ca');
  return credentialsOf(presented, read(ca, 'ca'), nameOf(ca, 'ca'));
}

/**
 * Returns the credentials with the longest-lasting of `chains` in place of their own certificate. A chain qualifies if
 * it certifies the same key and subject, is from a trusted CA, and does not expire earlier.
 */
export function withRenewal(credentials: Credentials, chains: readonly Chain[], now: number): Credentials {
  const { own, authorities, authorityFile, pem } = credentials;
  if (own === null || pem.key === undefined) return credentials;
  let best: { readonly chain: Chain | null; readonly ends: number } = { chain: null, ends: credentials.ends };
  for (const chain of chains) {
    const [renewed] = chain;
    if (!isSameKey(renewed, own) || !isDeepStrictEqual(subjectOf(renewed), subjectOf(own))) continue;
    const issuers = issuersOf(chain, authorities, now);
    const ends = issuers === null ? null : firstExpiry([renewed, ...issuers]);
    if (ends !== null && ends > best.ends) best = { chain, ends };
  }
  if (best.chain === null) return credentials;
  const trusted = { certificates: authorities, keys: [], holds: '' };
  return credentialsOf({ chain: best.chain, key: createPrivateKey(pem.key) }, trusted, authorityFile);
}

function credentialsOf(presented: Presented | null, trusted: PemFile, authorityFile: string): Credentials {
  const now = Date.now();
  const authorities = renewalsFirst(authoritiesIn(trusted, authorityFile), now);
  const pem = {
    ca: authorities.map(String),
    ...(presented === null ? {} : { cert: presented.chain.map(String).join(''), key: pemOf(presented.key) }),
  };
  const chain = presented?.chain ?? [];
  const own = chain[0] ?? null;
  const issuers = issuersOf(chain, authorities, now);
  return {
    own,
    authorities,
    signers: [...new Set([...authorities, ...(issuers ?? [])])],
    authorityFile,
    pem,
    context: contextOf(pem, own),
    ends: firstExpiry(issuers === null ? [...chain, ...authorities.slice(0, 1)] : [...chain.slice(0, 1), ...issuers]),
  };
}

/** OpenSSL decides which keys and signatures are too weak, because a user can lower its security level. */
function contextOf(pem: Credentials['pem'], own: X509Certificate | null): SecureContext {
  try {
    return createSecureContext({ ...pem, minVersion: 'TLSv1.3' });
  } catch (cause) {
    const holder = own === null ? 'the CA' : holderOf(own);
    throw new BaristaError('ERR_OPTION', `cannot use the certificate of ${holder}: ${messageOf(cause)}`, {
      cause,
      advice: 'Issue a new certificate. In its whole chain, use ECDSA or RSA with at least 2,048 bits, and SHA-256.',
    });
  }
}

function checkTexts(options: TlsOptions): void {
  for (const [name, value] of Object.entries(options)) {
    if (value === '')
      throw wrong(
        `the option ${name} is empty, as if a variable were unset`,
        name === 'key' || name === 'cert' ? name : 'ca',
      );
    if (typeof value === 'string' || value === undefined) continue;
    throw wrong(`${name} must be a file path or a PEM string, not ${value === null ? value : typeof value}`, 'ca');
  }
}

/** The `key` option, or the key file next to the certificate. */
export function keyFileOf({ cert, key }: TlsOptions): string | undefined {
  if (key !== undefined || cert === undefined || isPem(cert)) return key;
  const sibling = `${cert.replace(/\.(?:crt|cer|pem|der)$/i, '')}.key`;
  return existsSync(sibling) ? sibling : undefined;
}

/** The `ca` option, or the ca.crt next to the certificate. */
export function authorityFileOf({ cert, ca }: TlsOptions): string | undefined {
  if (ca !== undefined || cert === undefined || isPem(cert)) return ca;
  const sibling = join(dirname(cert), `${AUTHORITY}.crt`);
  return existsSync(sibling) ? sibling : undefined;
}

/** Loads a certificate with its chain and private key, and the rest of its file. Throws ERR_OPTION if they are invalid. */
export function loadCertificateAndKey(
  options: TlsOptions & { readonly cert: string },
): Presented & { readonly file: PemFile } {
  checkTexts(options);
  const { cert } = options;
  if (!isPem(cert) && isFolder(cert)) {
    throw wrong(`${cert} is a directory, not a certificate file`, 'cert');
  }
  const key = keyFileOf(options);
  const where = nameOf(cert, 'cert');
  const file = read(cert, 'cert');
  if (file.certificates.length === 0) throw wrong(`${where} contains ${file.holds}; expected a certificate`, 'cert');
  const keyFile = key === undefined ? file : read(key, 'key');
  const keyWhere = key === undefined ? where : nameOf(key, 'key');
  if (keyFile.keys.length === 0) {
    const missing =
      key === undefined
        ? `${where} contains ${file.holds} but no private key`
        : `${keyWhere} contains ${keyFile.holds}; expected a private key`;
    throw wrong(missing, 'key');
  }
  const now = Date.now();
  // A certificate may precede its renewal, which has the same key.
  for (const own of renewalsFirst(file.certificates, now)) {
    const fitting = keyFile.keys.find((one) => own.checkPrivateKey(one));
    if (fitting !== undefined)
      return { chain: chainFrom(own, renewalsFirst(file.certificates, now)), key: fitting, file };
  }
  const [first] = file.certificates as [X509Certificate];
  throw wrong(`the key in ${keyWhere} does not match the certificate of ${holderOf(first)} in ${where}`, 'key');
}

/** The certificate and its issuers, without the root, which the peer already has. */
export function chainFrom(own: X509Certificate, among: readonly X509Certificate[]): readonly X509Certificate[] {
  const chain = [own];
  for (let last = own; ;) {
    const issuer = among.find((one) => !chain.includes(one) && last.checkIssued(one));
    if (issuer === undefined || isRoot(issuer)) return chain;
    chain.push(issuer);
    last = issuer;
  }
}

function authoritiesIn(file: PemFile, where: string): readonly X509Certificate[] {
  const { holds, invitation } = file;
  const certificates = file.certificates.filter(({ ca }) => ca || invitation === undefined);
  if (certificates.length === 0) throw wrong(`${where} contains ${holds}; expected a CA certificate`, 'ca');
  const other = certificates.find(({ ca }) => !ca);
  if (other === undefined) return certificates;
  throw wrong(
    `${where} contains the certificate of ${holderOf(other)}, which is not a CA; it was issued by "${distinguished(other.issuer)}"`,
    'ca',
  );
}

const ADVICE = {
  ca: 'Specify the certificate of the issuing CA: the ca.crt created by `barista certs init`.',
  cert: 'Specify a certificate file created by `barista certs init`, such as replica-1.crt or user-alice.crt.',
  key: 'Specify the private key that belongs to the certificate.',
} as const;

function wrong(message: string, option: keyof typeof ADVICE): BaristaError {
  return new BaristaError('ERR_OPTION', message, { advice: ADVICE[option] });
}

/** Names the source in messages. */
function nameOf(option: string, name: string): string {
  return isPem(option) ? `the option ${name}` : option;
}

function read(option: string, name: keyof typeof ADVICE): PemFile {
  if (isPem(option)) return readPem(Buffer.from(option), nameOf(option, name));
  let bytes: Buffer;
  try {
    bytes = readLimited(option, FILE_BYTES_MAX);
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', option);
  }
  return readPem(bytes, option);
}

export function pemOf(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }).toString();
}
