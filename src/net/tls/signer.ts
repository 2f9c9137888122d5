import type { KeyObject, X509Certificate } from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import { issuersOf } from './chain.js';
import { type Credentials, loadCertificateAndKey } from './credentials.js';
import { fileWarning, PROCESS_WARNINGS, timeText } from './expiry.js';
import type { TlsOptions } from './options.js';
import { distinguished, holderOf, type Subject, subjectOf } from './subject.js';

/* Signers of files. There is no TLS connection, so the chain is verified here instead of by OpenSSL. */

/** A certificate with its intermediate CAs and its private key. */
export interface Signer {
  readonly chain: readonly X509Certificate[];
  readonly key: KeyObject;
}

export type SignerName = NonNullable<Subject['principal']>;

/** The maximum length of a signer's chain, including its own certificate. */
export const CHAIN_MAX = 8;

/** Loads a signer's certificate. Throws ERR_OPTION if its signatures would be rejected. */
export function loadSigner(options: Pick<TlsOptions, 'cert' | 'key'>, now: number): Signer {
  const { cert } = options;
  if (cert === undefined) throw new BaristaError('ERR_OPTION', 'signing requires a certificate (option cert)');
  const signer = loadCertificateAndKey({ ...options, cert });
  const [own] = signer.chain as [X509Certificate];
  const wrong = subjectOf(own).principal === null ? 'names neither a replica nor a user' : validityProblem(own, now);
  if (wrong !== null) throw new BaristaError('ERR_OPTION', `cannot sign as ${holderOf(own)}: the certificate ${wrong}`);
  PROCESS_WARNINGS.give([fileWarning(own, now)], now);
  return signer;
}

/** Returns why a signer's certificate is rejected, or null. A trusted CA must have issued it for the cluster. */
export function signerProblem(
  chain: readonly X509Certificate[],
  cluster: string,
  { authorities, authorityFile }: Pick<Credentials, 'authorities' | 'authorityFile'>,
  now: number,
): string | null {
  const [own] = chain;
  if (own === undefined) return 'it has no certificate';
  const whose = `the signing certificate of ${holderOf(own)}`;
  const subject = subjectOf(own);
  if (subject.principal === null) return `${whose} names neither a replica nor a user`;
  const issuers = issuersOf(chain, authorities, now);
  if (issuers === null) {
    const trusted = authorities.map((one) => `"${distinguished(one.subject)}"`).join(', ');
    const issuer = `"${distinguished(own.issuer)}"`;
    const other = trusted === issuer ? 'a different CA with the same name' : trusted;
    return `${whose} was issued by ${issuer}, but ${authorityFile} contains ${other}`;
  }
  for (const one of [own, ...issuers]) {
    const wrong = validityProblem(one, now);
    if (wrong === null) continue;
    return one === own ? `${whose} ${wrong}` : `the certificate of "${distinguished(one.subject)}" ${wrong}`;
  }
  return subject.cluster === cluster
    ? null
    : `${whose} is for cluster ${subject.cluster}, but the bundle is for ${cluster}`;
}

function validityProblem(certificate: X509Certificate, now: number): string | null {
  const [begins, ends] = [Date.parse(certificate.validFrom), Date.parse(certificate.validTo)];
  if (now > ends) return `expired on ${timeText(ends)}`;
  return now < begins ? `is not valid before ${timeText(begins)}, and the local time is ${timeText(now)}` : null;
}
