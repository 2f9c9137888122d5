import { type KeyObject, sign, verify } from 'node:crypto';

/*
 * Signs with a certificate's key. `purpose` prefixes the content, so that a signature is not valid in another context.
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
    // The signature has the wrong length for the key.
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
