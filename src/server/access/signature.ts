import type { KeyObject, X509Certificate } from 'node:crypto';
import { isSignedWith, signWith } from '../../net/tls/signing.js';
import { type AccessRecord, partsOfValue, readRecord, signedValue, textOfRecord } from './record.js';

const PURPOSE = 'barista access 1\n';

/** Signs a record with the CA key. Returns the value to store. */
export function signRecord(record: AccessRecord, key: KeyObject): Uint8Array {
  return signText(textOfRecord(record), key);
}

export function signText(text: string, key: KeyObject): Uint8Array {
  return signedValue(text, signWith(key, PURPOSE, text));
}

/** Returns the record in a value; null if it is malformed, or not signed by one of the CAs. */
export function verifyRecord(value: Uint8Array, authorities: readonly X509Certificate[]): AccessRecord | null {
  const record = readRecord(partsOfValue(value)?.text ?? '');
  return record !== null && isSignedBy(value, authorities) ? record : null;
}

export function isSignedBy(value: Uint8Array, authorities: readonly X509Certificate[]): boolean {
  const parts = partsOfValue(value);
  if (parts === null) return false;
  return authorities.some(({ publicKey }) => isSignedWith(publicKey, PURPOSE, parts.text, parts.signature));
}
