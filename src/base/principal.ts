import { BaristaError } from './errors.js';

/** The authenticated caller of a connection. */
export type Principal =
  /** Any caller of a server without TLS, or a program in the replica's own process. Unrestricted. */
  | { readonly kind: 'anybody' }
  /** The replica with this id. */
  | { readonly kind: 'replica'; readonly id: string }
  /** A user authenticated by a certificate, or by a token whose hash is `token`. */
  | { readonly kind: 'user'; readonly name: string; readonly token?: string }
  /** An anonymous TLS caller: it presented neither a certificate nor a token. */
  | { readonly kind: 'nobody' };

/** For each role the prefixes that it covers, and the exact grants that are not empty. The empty prefix covers all keys. */
export interface Grants {
  readonly read: readonly string[];
  readonly write: readonly string[];
  readonly replicate: readonly string[];
  readonly admin: readonly string[];
  readonly readDatabases?: readonly string[];
  readonly writeDatabases?: readonly string[];
  readonly readSubtrees?: readonly string[];
  readonly writeSubtrees?: readonly string[];
  /** True if a prefix covers no database. Grants of release 0.8.0 and earlier lack it, and keep their meaning. */
  readonly exactDatabases?: boolean;
}

export const ANYBODY: Principal = { kind: 'anybody' };

/** The prefix of the keys that store permissions, followed by `KIND/NAME/VERSION`. */
export const PERMISSION_KEYS = '\u0000access/';

/** The name in the short-lived certificate with which the holder of the CA key manages permissions. */
export const AUTHORITY_NAME = 'authority';

export function isAuthority(principal: Principal): boolean {
  return principal.kind === 'user' && principal.name === AUTHORITY_NAME && principal.token === undefined;
}

/** Throws ERR_OPTION if the user name is reserved. */
export function refuseReservedName(name: string): void {
  if (name !== AUTHORITY_NAME) return;
  throw new BaristaError('ERR_OPTION', `the user name ${name} is reserved`, { advice: 'Choose another name.' });
}
