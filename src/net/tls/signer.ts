import type { KeyObject, X509Certificate } from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import { issuersOf } from './chain.js';
import { type Credentials, loadShown } from './credentials.js';
import type { TlsOptions } from './options.js';
import { distinguished, holderOf, type Subject, subjectOf } from './subject.js';

/*
 * Holders of certificates who sign files. There is no connection, so OpenSSL checks no chain here.
 */

/** A certificate, the ones between it and the authority, and its private key. */
export interface Signer {
  readonly chain: readonly X509Certificate[];
  readonly key: KeyObject;
}

export type SignerName = NonNullable<Subject['principal']>;

/** The most certificates between that of a signer and the authority, itself included. */
export const CHAIN_MAX = 8;

/** Reads the certificate of a signer. Throws ERR_OPTION if nobody would accept its signatures. */
export function loadSigner(options: Pick<TlsOptions, 'cert' | 'key'>, now: number): Signer {
  const { cert } = options;
  if (cert === undefined) throw new BaristaError('ERR_OPTION', 'to sign takes a certificate: cert');
  const signer = loadShown({ ...options, cert });
  const [own] = signer.chain as [X509Certificate];
  const wrong = subjectOf(own).principal === null ? 'names neither a replica nor a user' : wrongTime(own, now);
  if (wrong === null) return signer;
  throw new BaristaError('ERR_OPTION', `nobody takes a signature of ${holderOf(own)}: the certificate ${wrong}`);
}

/** Says why a signer's certificate is not accepted; null if it is. The authority must have issued it for the cluster. */
export function wrongSigner(
  chain: readonly X509Certificate[],
  cluster: string,
  { authorities, authorityFile }: Pick<Credentials, 'authorities' | 'authorityFile'>,
  now: number,
): string | null {
  const [own] = chain;
  if (own === undefined) return 'it has no certificate';
  const whose = `the certificate of ${holderOf(own)}, who signed it,`;
  const subject = subjectOf(own);
  if (subject.principal === null) return `${whose} names neither a replica nor a user`;
  const issuers = issuersOf(chain, authorities, now);
  if (issuers === null) {
    const trusted = authorities.map((one) => `"${distinguished(one.subject)}"`).join(', ');
    const issuer = `"${distinguished(own.issuer)}"`;
    const other = trusted === issuer ? 'another authority of that name' : trusted;
    return `${whose} comes from ${issuer}, and ${authorityFile} has ${other}`;
  }
  for (const one of [own, ...issuers]) {
    const wrong = wrongTime(one, now);
    if (wrong === null) continue;
    return one === own ? `${whose} ${wrong}` : `the certificate of "${distinguished(one.subject)}" ${wrong}`;
  }
  return subject.cluster === cluster ? null : `${whose} is of cluster ${subject.cluster}, and the bundle of ${cluster}`;
}

function wrongTime(certificate: X509Certificate, now: number): string | null {
  const [begins, ends] = [Date.parse(certificate.validFrom), Date.parse(certificate.validTo)];
  if (now > ends) return `ended on ${timeText(ends)}`;
  return now < begins ? `is not valid before ${timeText(begins)}, and this clock says ${timeText(now)}` : null;
}

export function timeText(ms: number): string {
  return `${new Date(ms).toISOString().slice(0, 16).replace('T', ' ')} UTC`;
}
