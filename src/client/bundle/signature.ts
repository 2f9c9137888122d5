import { createHash, type Hash, X509Certificate } from 'node:crypto';
import { BaristaError, messageOf } from '../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import { printable } from '../../base/printable.js';
import type { BundleSignature } from '../../kv/core/messages/bundle.js';
import { type Credentials, loadCredentials } from '../../net/tls/credentials.js';
import { CHAIN_MAX, type Signer, type SignerName, signerProblem } from '../../net/tls/signer.js';
import { isSignedWith, signWith } from '../../net/tls/signing.js';
import { holderOf, subjectOf } from '../../net/tls/subject.js';
import type { Bundle, Signed } from './bundle.js';
import { ChunkedBytes } from './chunked.js';
import type { BundleSigner } from './export.js';
import { type BundleBytes, damaged } from './format.js';

/*
 * A bundle's signature covers two hashes: one of the bytes before the signature part, and one of the content of the end
 * block. A signed bundle therefore stays readable by code that ignores the signature.
 */

const PURPOSE = 'barista bundle 1\n';
const HASH = 'sha256';
const CHUNK_BYTES = 1024 * 1024;

export interface RequiredSignature extends Pick<Credentials, 'authorities' | 'authorityFile'> {
  /** The accepted signers; null accepts any replica or user of the cluster. */
  readonly by: readonly SignerName[] | null;
}

/** Parses the option `signed`. Throws ERR_OPTION for unusable certificates and invalid signer names. */
export function requiredSignatureOf({
  ca,
  by,
}: {
  readonly ca: string;
  readonly by?: string | readonly string[];
}): RequiredSignature {
  const { authorities, authorityFile } = loadCredentials({ ca });
  return { authorities, authorityFile, by: by === undefined ? null : [by].flat().map(parseSigner) };
}

/** Parses a signer name, written like the file names of `barista certs`: `replica-ID` or `user-NAME`. */
function parseSigner(word: string): SignerName {
  const [, kind, name = ''] = /^(replica|user)-(.+)$/su.exec(word) ?? [];
  if (kind === 'replica') return { kind, id: name };
  if (kind === 'user') return { kind, name };
  const advice = 'Specify a replica or user by the name of its certificate file, such as replica-hub or user-ann.';
  throw new BaristaError('ERR_OPTION', `${JSON.stringify(word)} is not a valid signer name`, { advice });
}

export function formatSigner(signer: SignerName): string {
  return signer.kind === 'replica' ? `replica-${signer.id}` : `user-${signer.name}`;
}

/** Signs a bundle with the key of a certificate. */
export class CertificateSigner implements BundleSigner {
  readonly #signer: Signer;
  #hash: Hash = createHash(HASH);

  constructor(signer: Signer) {
    this.#signer = signer;
  }

  restart(): void {
    this.#hash = createHash(HASH);
  }

  add(bytes: Uint8Array): void {
    this.#hash.update(bytes);
  }

  sign(end: Uint8Array): BundleSignature {
    const { chain, key } = this.#signer;
    return {
      certificates: chain.map(({ raw }) => raw),
      signature: signWith(key, PURPOSE, hashesOf(this.#hash.copy(), end)),
    };
  }
}

/** Verifies a bundle's signature and returns the signer. Fails with ERR_BUNDLE unless it meets `required`. */
export function checkSignature(
  { head, signed, bytes }: Bundle,
  required: RequiredSignature,
  now: number,
  done: Done<SignerName>,
): void {
  if (signed === null) {
    return done(refusal('the bundle is not signed', 'Export it with --sign (in the library, the option sign).'));
  }
  const chain = certificatesOf(signed);
  if (typeof chain === 'string') return done(refusal(chain, 'Copy the file again, or export a new bundle.'));
  const wrong = signerProblem(chain, head.terms.cluster, required, now);
  const [own] = chain;
  const signer = own === undefined ? null : subjectOf(own).principal;
  if (wrong !== null || own === undefined || signer === null) {
    return done(refusal(`${wrong}`, 'Sign it with a valid certificate issued by the CA.'));
  }
  const { by } = required;
  if (by !== null && !by.some((one) => formatSigner(one) === formatSigner(signer))) {
    const message = printable(
      `the bundle was signed by ${formatSigner(signer)}, not by ${by.map(formatSigner).join(' or ')}`,
    );
    return done(refusal(message, `If you trust ${printable(formatSigner(signer))}, add it to the accepted signers.`));
  }
  hashUpTo(bytes, signed.at, (hash) => {
    if (!hash.ok) return done(hash);
    const content = hashesOf(hash.value, signed.end);
    if (isSignedWith(own.publicKey, PURPOSE, content, signed.signature.signature)) return done(succeed(signer));
    done(
      refusal(
        `the bundle does not match the signature of ${holderOf(own)}`,
        'It was modified after signing: export a new bundle.',
      ),
    );
  });
}

function refusal(message: string, advice: string): Outcome<never> {
  return fail(new BaristaError('ERR_BUNDLE', message, { advice: `Nothing was imported. ${advice}` }));
}

function certificatesOf({ signature }: Signed): readonly X509Certificate[] | string {
  if (signature.certificates.length > CHAIN_MAX) return `its signature has more than ${CHAIN_MAX} certificates`;
  try {
    return signature.certificates.map((one) => new X509Certificate(one));
  } catch (thrown) {
    return `its signature has an unreadable certificate: ${messageOf(thrown)}`;
  }
}

function hashUpTo(bytes: BundleBytes, end: number, done: Done<Hash>): void {
  const hash = createHash(HASH);
  const readFrom = (at: number): void => {
    if (at === end) return done(succeed(hash));
    const length = Math.min(CHUNK_BYTES, end - at);
    bytes.read(at, length, (outcome) => {
      if (!outcome.ok) return done(outcome);
      hash.update(outcome.value);
      readFrom(at + length);
    });
  };
  readFrom(0);
}

function hashesOf(before: Hash, end: Uint8Array): Buffer {
  return Buffer.concat([before.digest(), createHash(HASH).update(end).digest()]);
}

/**
 * Fails a read if the bytes differ from an earlier read, so that the file cannot be swapped after its signature was
 * verified.
 */
export class PinnedBytes extends ChunkedBytes {
  readonly size: number;
  readonly #bytes: BundleBytes;
  readonly #hashes = new Map<number, Buffer>();

  constructor(bytes: BundleBytes) {
    super(CHUNK_BYTES);
    this.#bytes = bytes;
    this.size = bytes.size;
  }

  protected readChunk(number: number, done: Done<Buffer>): void {
    const at = number * CHUNK_BYTES;
    this.#bytes.read(at, Math.min(CHUNK_BYTES, this.size - at), (outcome) => {
      if (!outcome.ok) return done(outcome);
      const hash = createHash(HASH).update(outcome.value).digest();
      const before = this.#hashes.get(number) ?? hash;
      this.#hashes.set(number, before);
      done(before.equals(hash) ? outcome : fail(damaged(at, 'it changed while it was being read')));
    });
  }
}
