import type { KeyObject, X509Certificate } from 'node:crypto';
import { isSignedWith, signWith } from '../../net/tls/signing.js';
import { type AccessRecord, partsOfValue, readRecord, signedValue, textOfRecord } from './record.js';

const PURPOSE = 'barista access 1\n';

/** Signs a record with the CA key. Returns the value to store. */
export function signRecord(record: AccessRecord, key: KeyObject): Uint8Array {
  const text = textOfRecord(record);
  return signedValue(text, signWith(key, PURPOSE, text));
}

/** Returns the record in a value; null if it is malformed, or not signed by one of the CAs. */
export function verifyRecord(value: Uint8Array, authorities: readonly X509Certificate[]): AccessRecord | null {
  const parts = partsOfValue(value);
  const record = parts === null ? null : readRecord(parts.text);
  if (parts === null || record === null) return null;
  const { text, signature } = parts;
  return authorities.some(({ publicKey }) => isSignedWith(publicKey, PURPOSE, text, signature)) ? record : null;
}
