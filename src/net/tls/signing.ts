import { type KeyObject, sign, verify } from 'node:crypto';

/*
 * Signatures with the keys of certificates. `purpose` stands before the signed content, so that a signature means
 * nothing elsewhere.
 */

export function signWith(key: KeyObject, purpose: string, content: string | Uint8Array): Uint8Array {
  return sign(algorithmOf(key), signedBytes(purpose, content), key);
}

export function isSignedWith(
  publicKey: KeyObject,
  purpose: string,
  content: string | Uint8Array,
  signature: Uint8Array,
): boolean {
  try {
    return verify(algorithmOf(publicKey), signedBytes(purpose, content), publicKey, signature);
  } catch {
    // A signature of another length than the key makes.
    return false;
  }
}

function signedBytes(purpose: string, content: string | Uint8Array): Buffer {
  return Buffer.concat([Buffer.from(purpose), typeof content === 'string' ? Buffer.from(content) : content]);
}

/** Ed25519 and Ed448 have their own hash. */
function algorithmOf({ asymmetricKeyType }: KeyObject): 'sha256' | null {
  return asymmetricKeyType === 'ed25519' || asymmetricKeyType === 'ed448' ? null : 'sha256';
}
