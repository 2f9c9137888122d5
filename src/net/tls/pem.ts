import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { BaristaError, messageOf } from '../../base/errors.js';
import { systemCodeOf } from '../../base/file-error.js';
import { textOfFile } from '../../base/file-text.js';

/** The content of a file with certificates or keys. */
export interface PemFile {
  readonly certificates: readonly X509Certificate[];
  readonly keys: readonly KeyObject[];
  /** The content of the block that makes the file an invitation; absent if it is none. */
  readonly invitation?: Buffer;
  /** Describes the content, for messages. */
  readonly holds: string;
}

/** The label of the block with an invitation's settings. The file's other blocks are its credentials. */
export const INVITATION_LABEL = 'BARISTA INVITATION';

/** A block may contain single hyphens: the headers of a traditional encrypted key have them. */
const BLOCK = /-----BEGIN ([^-\r\n]+)-----([^-]*(?:-[^-]+){0,16})-----END \1-----/g;

/**
 * Reads certificates and keys, as PEM or DER. PEM may have any line endings, a byte-order mark, UTF-16, indented lines,
 * and text around its blocks. `file` names the source in errors.
 */
export function readPem(bytes: Buffer, file: string): PemFile {
  // A DER file begins with a sequence.
  if (bytes[0] === 0x30 && bytes.length > 2) return readDer(bytes, file);
  const certificates: X509Certificate[] = [];
  const keys: KeyObject[] = [];
  const others: string[] = [];
  let invitation: Buffer | undefined;
  for (const [, label = '', content = ''] of textOfFile(bytes).matchAll(BLOCK)) {
    try {
      if (/^(?:X509 |TRUSTED )?CERTIFICATE$/.test(label)) certificates.push(new X509Certificate(block(label, content)));
      else if (label === 'ENCRYPTED PRIVATE KEY' || content.includes('ENCRYPTED')) throw encrypted(file);
      else if (label.endsWith('PRIVATE KEY')) keys.push(createPrivateKey(block(label, content)));
      else if (label === INVITATION_LABEL) invitation ??= Buffer.from(content, 'base64');
      else if (label !== 'EC PARAMETERS') others.push(`a ${label.toLowerCase()}`);
    } catch (thrown) {
      if (thrown instanceof BaristaError) throw thrown;
      const message = `${file} contains an unreadable ${label.toLowerCase()}: ${messageOf(thrown)}`;
      throw new BaristaError('ERR_OPTION', message, { cause: thrown, advice: 'Copy the complete file again.' });
    }
  }
  return { certificates, keys, ...(invitation && { invitation }), holds: described(bytes, certificates, keys, others) };
}

function readDer(bytes: Buffer, file: string): PemFile {
  try {
    return { certificates: [new X509Certificate(bytes)], keys: [], holds: 'a certificate' };
  } catch {
    // It may be a key.
  }
  for (const type of ['pkcs8', 'sec1', 'pkcs1'] as const) {
    try {
      return {
        certificates: [],
        keys: [createPrivateKey({ key: bytes, format: 'der', type })],
        holds: 'a private key',
      };
    } catch (thrown) {
      if (systemCodeOf(thrown) === 'ERR_MISSING_PASSPHRASE') throw encrypted(file);
      // It may be a key in another form.
    }
  }
  const advice = `If it is a PKCS #12 file, convert it: openssl pkcs12 -in ${file} -nodes -out ${file}.pem`;
  throw new BaristaError('ERR_OPTION', `${file} is binary, and neither a certificate nor a key`, { advice });
}

/** Normalizes a block, so that every parser accepts it. */
function block(label: string, content: string): string {
  const lines = content.split(/\r\n|\r|\n/).map((line) => line.trim());
  return [`-----BEGIN ${label}-----`, ...lines.filter((line) => line !== ''), `-----END ${label}-----`, ''].join('\n');
}

function encrypted(file: string): BaristaError {
  const advice = `Remove the passphrase, and protect the file instead: openssl pkey -in ${file} -out plain.key`;
  return new BaristaError('ERR_OPTION', `the key in ${file} is encrypted with a passphrase`, { advice });
}

function described(
  bytes: Buffer,
  certificates: readonly X509Certificate[],
  keys: readonly KeyObject[],
  others: readonly string[],
): string {
  const parts = [...others];
  if (keys.length > 0) parts.unshift(keys.length === 1 ? 'a private key' : `${keys.length} private keys`);
  if (certificates.length > 0)
    parts.unshift(certificates.length === 1 ? 'a certificate' : `${certificates.length} certificates`);
  if (parts.length > 0) return parts.join(' and ');
  if (bytes.length === 0) return 'nothing';
  return textOfFile(bytes).includes('-----BEGIN') ? 'truncated PEM data' : 'no PEM data';
}
