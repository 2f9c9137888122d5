import type { X509Certificate } from 'node:crypto';
import type { Principal } from '../../base/principal.js';
import { printable } from '../../base/printable.js';

/** The identity in a certificate's subject. */
export interface Subject {
  readonly cluster: string | null;
  /** Null if the certificate names neither a replica nor a user. */
  readonly principal: Extract<Principal, { kind: 'replica' | 'user' }> | null;
}

/** Reads `O=<cluster>, OU=replica|user, CN=<replica id or user name>`. */
export function subjectOf(certificate: X509Certificate): Subject {
  const { O, OU, CN } = certificate.toLegacyObject().subject as unknown as Readonly<Record<string, unknown>>;
  // A repeated attribute is an array. It is ambiguous, and so ignored.
  const cluster = typeof O === 'string' ? O : null;
  if (typeof CN !== 'string') return { cluster, principal: null };
  if (OU === 'replica') return { cluster, principal: { kind: 'replica', id: CN } };
  return { cluster, principal: OU === 'user' ? { kind: 'user', name: CN } : null };
}

/** Names the holder of a certificate for messages: `replica 2`, `user alice`, or the whole subject. */
export function holderOf(certificate: X509Certificate): string {
  const { principal } = subjectOf(certificate);
  if (principal === null) return `"${distinguished(certificate.subject)}"`;
  return printable(principal.kind === 'replica' ? `replica ${principal.id}` : `user ${principal.name}`);
}

/** Formats a distinguished name on one line: `O=shop, CN=shop authority`. */
export function distinguished(name: string): string {
  return printable(name.split('\n').join(', '));
}
