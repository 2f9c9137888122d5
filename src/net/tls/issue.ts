import {
  createHash,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import { bits, element, identifier, integer, octets, sequence, set, TRUE, text, time } from './der.js';

/** A certificate with its private key. */
export interface Issued {
  readonly certificate: X509Certificate;
  readonly key: KeyObject;
}

/** The holder of a certificate: `OU` and `CN` of its subject. A CA has only the latter. */
export interface Holder {
  readonly kind: 'replica' | 'user' | 'authority';
  readonly name: string;
}

/** How far a certificate is backdated, for machines whose clock is behind. */
export const BEGINS_EARLIER_MS = 24 * 3_600_000;

/** The SHA-256 signature algorithm for each key type. */
const ALGORITHMS: Readonly<Record<string, Buffer>> = {
  ec: sequence(identifier('1.2.840.10045.4.3.2')),
  rsa: sequence(identifier('1.2.840.113549.1.1.11'), element(0x05)),
};
const NAME_PARTS = { O: '2.5.4.10', OU: '2.5.4.11', CN: '2.5.4.3' } as const;
const SERVER = identifier('1.3.6.1.5.5.7.3.1');
const CLIENT = identifier('1.3.6.1.5.5.7.3.2');

/**
 * Creates a key (ECDSA, P-256) and a certificate (RFC 5280) valid until `until`. It is signed by `authority`, or
 * self-signed if that is null.
 */
export function issue(cluster: string, holder: Holder, until: number, authority: Issued | null, from?: number): Issued {
  const { privateKey: key, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const signer = authority ?? { certificate: null, key };
  return { certificate: certify(cluster, holder, publicKey, { from, until }, signer), key };
}

/** Creates a certificate for an existing key. It ends no later than that of `signer`, which is null if it is self-signed. */
export function certify(
  cluster: string,
  holder: Holder,
  publicKey: KeyObject,
  { from = Date.now() - BEGINS_EARLIER_MS, until }: { readonly from?: number | undefined; readonly until: number },
  signer: { readonly certificate: X509Certificate | null; readonly key: KeyObject },
): X509Certificate {
  const isAuthority = holder.kind === 'authority';
  const own = name({ O: cluster, ...(isAuthority ? {} : { OU: holder.kind }), CN: holder.name });
  const issuer = signer.certificate === null ? own : subjectOf(signer.certificate);
  const algorithm = ALGORITHMS[signer.key.asymmetricKeyType ?? ''];
  if (algorithm === undefined) {
    const message = `the CA key has type ${signer.key.asymmetricKeyType}; only ec and rsa are supported`;
    throw new BaristaError('ERR_OPTION', message);
  }
  const issuerId = (signer.certificate && statedIdOf(signer.certificate)) ?? idOf(createPublicKey(signer.key));
  const serial = randomBytes(16);
  const ends = signer.certificate === null ? until : Math.min(until, Date.parse(signer.certificate.validTo));
  const content = sequence(
    element(0xa0, integer(2)),
    integer(0x40 | ((serial[0] as number) & 0x3f), ...serial.subarray(1)),
    algorithm,
    issuer,
    sequence(time(from), time(ends)),
    own,
    publicKey.export({ type: 'spki', format: 'der' }),
    element(0xa3, sequence(...extensions(holder.kind, idOf(publicKey), issuerId))),
  );
  const signature = sign('sha256', content, signer.key);
  return new X509Certificate(sequence(content, algorithm, bits(signature)));
}

function name(parts: Readonly<Partial<Record<keyof typeof NAME_PARTS, string>>>): Buffer {
  return sequence(
    ...Object.entries(parts).map(([part, value]) =>
      set(sequence(identifier(NAME_PARTS[part as keyof typeof NAME_PARTS]), text(value))),
    ),
  );
}

function extensions(kind: Holder['kind'], ownId: Buffer, issuerId: Buffer): readonly Buffer[] {
  const isAuthority = kind === 'authority';
  const uses = kind === 'replica' ? [SERVER, CLIENT] : [CLIENT];
  return [
    // Basic constraints: whether it is a CA.
    sequence(identifier('2.5.29.19'), TRUE, octets(isAuthority ? sequence(TRUE) : sequence())),
    // Key usage: signing certificates and revocation lists, or signatures.
    sequence(
      identifier('2.5.29.15'),
      TRUE,
      octets(isAuthority ? bits(Buffer.from([0x06]), 1) : bits(Buffer.from([0x80]), 7)),
    ),
    ...(isAuthority ? [] : [sequence(identifier('2.5.29.37'), octets(sequence(...uses)))]),
    sequence(identifier('2.5.29.14'), octets(octets(ownId))),
    sequence(identifier('2.5.29.35'), octets(sequence(element(0x80, issuerId)))),
  ];
}

/** The key's identifier: the hash of its bits, as RFC 5280 proposes. */
function idOf(key: KeyObject): Buffer {
  // SubjectPublicKeyInfo: the algorithm, then the key as a bit string, whose first byte counts unused bits.
  const der = key.export({ type: 'spki', format: 'der' });
  const bitString = endOf(der, contentOf(der, 0));
  return createHash('sha1')
    .update(der.subarray(contentOf(der, bitString) + 1))
    .digest();
}

/** The subject key identifier of a CA; null if it has none. It may be any value, and must be copied (RFC 5280, 4.2.1.2). */
function statedIdOf({ raw }: X509Certificate): Buffer | null {
  const tagged = childrenOf(raw, contentOf(raw, 0)).find((at) => raw[at] === 0xa3);
  for (const extension of tagged === undefined ? [] : childrenOf(raw, contentOf(raw, tagged))) {
    // Extension: its name, optionally whether it is critical, and its value inside an octet string.
    const name = contentOf(raw, extension);
    if (!raw.subarray(name, endOf(raw, name)).equals(identifier('2.5.29.14'))) continue;
    const value = contentOf(raw, childrenOf(raw, extension).at(-1) as number);
    return raw.subarray(contentOf(raw, value), endOf(raw, value));
  }
  return null;
}

function childrenOf(der: Buffer, parent: number): readonly number[] {
  const children: number[] = [];
  for (let at = contentOf(der, parent); at < endOf(der, parent); at = endOf(der, at)) children.push(at);
  return children;
}

/** The raw subject of a certificate, so that the issuer name matches byte for byte. */
function subjectOf(certificate: X509Certificate): Buffer {
  // TBSCertificate: version, serial number, algorithm, issuer, validity, subject.
  const { raw } = certificate;
  let at = contentOf(raw, contentOf(raw, 0));
  for (let skipped = 0; skipped < 5; skipped++) at = endOf(raw, at);
  return raw.subarray(at, endOf(raw, at));
}

/** Where the content of the element at `at` begins. */
function contentOf(der: Buffer, at: number): number {
  const length = der[at + 1] as number;
  return at + 2 + (length < 0x80 ? 0 : length & 0x7f);
}

function endOf(der: Buffer, at: number): number {
  const content = contentOf(der, at);
  const length = content === at + 2 ? (der[at + 1] as number) : der.readUIntBE(at + 2, content - at - 2);
  return content + length;
}
