import type { KeyObject, X509Certificate } from 'node:crypto';
import type { Chain } from '../../net/tls/chain.js';
import { readPem } from '../../net/tls/pem.js';
import { isWholeNumber, keyOf, partsOfValue, RESERVED } from './record.js';
import { isSignedBy, signText } from './signature.js';

/*
 * The CA publishes a replica's certificate as a signed record beside the permissions, so that it replicates, passes
 * through restricted replicas, and stays in the data directory and its backups. A replica of an earlier release stores
 * such a record and ignores it.
 */

const KIND = 'certificate';

export interface CertificateRecord {
  readonly cluster: string;
  /** The ID of the replica. */
  readonly name: string;
  /** When it was published, in Unix milliseconds. */
  readonly version: number;
  /** The certificate and its intermediate CAs, in PEM. */
  readonly chain: string;
  /** Set if the certificate revokes the earlier keys of its ID: the hashes of those that the CA knew of. */
  readonly replaces?: readonly string[] | undefined;
}

export interface StoredCertificate {
  readonly published: CertificateRecord;
  readonly isTrusted: boolean;
}

/** Signs a record with the CA key. Returns the key and the value to store. */
export function signCertificate(
  record: CertificateRecord,
  authorityKey: KeyObject,
): { readonly key: string; readonly value: Uint8Array } {
  const fields = { kind: KIND, ...record };
  const value = signText(JSON.stringify(fields), authorityKey);
  return { key: keyOf(fields, value), value };
}

/** Parses and verifies the value of a reserved key; null if it is not a certificate record of `cluster`. */
export function storedCertificate(
  key: string,
  value: Uint8Array,
  cluster: string,
  signers: readonly X509Certificate[],
): StoredCertificate | null {
  if (!key.startsWith(`${RESERVED}${KIND}/`)) return null;
  const published = parsed(partsOfValue(value)?.text ?? '');
  if (published?.cluster !== cluster || keyOf({ kind: KIND, ...published }, value) !== key) return null;
  return { published, isTrusted: isSignedBy(value, signers) };
}

/** The certificates of a record; null if it has none that can be read. */
export function chainOf({ chain }: CertificateRecord): Chain | null {
  try {
    const [own, ...intermediates] = readPem(Buffer.from(chain), KIND).certificates;
    return own === undefined ? null : [own, ...intermediates];
  } catch {
    return null;
  }
}

function parsed(text: string): CertificateRecord | null {
  try {
    const { kind, cluster, name, version, chain, replaces } = JSON.parse(text) as Readonly<Record<string, unknown>>;
    const isRecord =
      kind === KIND && typeof cluster === 'string' && typeof name === 'string' && typeof chain === 'string';
    return isRecord && isWholeNumber(version)
      ? { cluster, name, version, chain, ...(Array.isArray(replaces) && { replaces }) }
      : null;
  } catch {
    return null;
  }
}
