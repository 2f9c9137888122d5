import type { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { BaristaError } from '../../base/errors.js';
import { baseIdOf, type ReplicaId } from '../../base/ids.js';
import type { Principal } from '../../base/principal.js';
import { chainOfPeer, isRoot, isSameKey, issuersOf, isValidAt } from './chain.js';
import type { Credentials } from './credentials.js';
import { timeText } from './expiry.js';
import { distinguished, holderOf, subjectOf } from './subject.js';

const INTERMEDIATE_HINT =
  " If an intermediate CA issued the certificate, append that CA's certificate to the same file.";
const NOBODY: Principal = { kind: 'nobody' };

/**
 * Returns the server's own certificate if a client has presented an expired one for the same key; otherwise null. A
 * renewal reaches only the replica, so local commands, such as its backup, still present the file that it started
 * with. The handshake proves that they have its private key, with which they could present the renewal too.
 */
export function renewalOf(presented: X509Certificate, { own, ends }: Credentials, now: number): X509Certificate | null {
  const isExpired = now > Date.parse(presented.validTo);
  return isExpired && own !== null && now <= ends && isSameKey(presented, own) ? own : null;
}

/** Authenticates the client of a connection by its certificate `presented`, if any. Throws ERR_TLS if that is rejected. */
export function principalOf(
  socket: TLSSocket,
  presented: X509Certificate | undefined,
  credentials: Credentials,
  now: number,
): Principal {
  if (presented === undefined) return NOBODY;
  const renewal = renewalOf(presented, credentials, now);
  if (renewal !== null) return namedBy(renewal);
  const principal = namedBy(presented);
  checkCertificate(presented, errorOf(socket), credentials, now);
  return principal;
}

/**
 * Throws ERR_TLS unless the server is a replica certified by a trusted CA. `presented` is its certificate; for a resumed
 * session, that of the original handshake. `expected` is the id that it must name; null accepts any.
 */
export function checkServer(
  socket: TLSSocket,
  presented: X509Certificate | undefined,
  credentials: Credentials,
  expected: string | null,
  now: number,
): void {
  if (presented === undefined)
    throw refusal('the server presented no certificate', 'Check that the address belongs to a replica.');
  // Check this first: OpenSSL would only report a wrong purpose for a user's certificate, which is less helpful.
  const { principal } = subjectOf(presented);
  if (principal?.kind === 'user') {
    const message = `it presented the certificate of ${holderOf(presented)}, not that of a replica`;
    throw refusal(
      message,
      'Start the server with its replica certificate; `barista certs add DIR replica ID` creates one.',
    );
  }
  checkCertificate(presented, errorOf(socket), credentials, now);
  const found = namedBy(presented);
  const id = found.kind === 'replica' ? baseIdOf(found.id as ReplicaId) : null;
  if (expected === null || id === baseIdOf(expected as ReplicaId)) return;
  const message = `it presented the certificate of ${holderOf(presented)}, not of replica ${expected}`;
  throw refusal(
    message,
    `Connect to the address of ${expected}, or start that server with the certificate of ${expected}.`,
  );
}

/** True if a trusted CA has issued the certificate to the replica `expected`, or to any if that is null. It may have expired. */
export function isCertified(
  presented: X509Certificate | undefined,
  { authorities }: Credentials,
  expected: string | null,
): boolean {
  if (presented === undefined) return false;
  const { principal } = subjectOf(presented);
  if (principal?.kind !== 'replica') return false;
  const isExpected = expected === null || baseIdOf(principal.id as ReplicaId) === baseIdOf(expected as ReplicaId);
  return isExpected && issuersOf(chainOfPeer(presented), authorities, Date.now()) !== null;
}

/** Throws unless the certificate is from a trusted CA, for this cluster, and currently valid. */
function checkCertificate(
  presented: X509Certificate,
  error: string | null,
  credentials: Credentials,
  now: number,
): void {
  const { own, authorities, authorityFile } = credentials;
  const checker = own === null ? 'this machine' : holderOf(own);
  const clock = `the clock of ${checker} says ${timeText(now)}`;
  const chain = chainOfPeer(presented);
  // Verifying the signatures a second time is needed only to name a cause.
  const isSound = error === null && [...chain, ...authorities].every((one) => isValidAt(one, now));
  const issuers = isSound ? [] : issuersOf(chain, authorities, now);
  for (const one of [presented, ...(issuers ?? [])]) {
    const whose = one === presented ? holderOf(one) : `CA "${distinguished(one.subject)}"`;
    if (now < Date.parse(one.validFrom)) {
      const message = `the certificate of ${whose} is not valid before ${timeText(Date.parse(one.validFrom))}, and ${clock}`;
      throw refusal(message, 'Correct that clock: it is probably behind.');
    }
    if (now > Date.parse(one.validTo)) {
      const message = `the certificate of ${whose} expired on ${timeText(Date.parse(one.validTo))}, and ${clock}`;
      const isReplica = subjectOf(one).principal?.kind === 'replica';
      const hint = isReplica ? ' A replica that has missed or lost its renewal needs a new invitation.' : '';
      throw refusal(message, `Replace the certificate, or correct that clock if it is ahead.${hint}`);
    }
  }
  if (error !== null) {
    const trusted = authorities.map(({ subject }) => `"${distinguished(subject)}"`).join(', ');
    const top = issuers?.at(-1);
    if (top !== undefined && !isRoot(top)) {
      const message = `${authorityFile} of ${checker} contains the intermediate CA "${distinguished(top.subject)}" without its root`;
      throw refusal(message, `Add the certificate of "${distinguished(top.issuer)}" to it.`);
    }
    const issuer = `"${distinguished(presented.issuer)}"`;
    const whose = trusted === issuer ? 'a different CA with the same name' : trusted;
    const message =
      issuers === null
        ? `the certificate of ${holderOf(presented)} was issued by ${issuer}, but ${checker} trusts ${whose} (${authorityFile})`
        : `the certificate of ${holderOf(presented)} is not valid: ${error}`;
    const hint = issuers === null && trusted !== issuer ? INTERMEDIATE_HINT : '';
    throw refusal(message, `Both sides need certificates from the same CA, and its ca.crt.${hint}`);
  }
  const [theirs, ours] = [subjectOf(presented).cluster, own === null ? null : subjectOf(own).cluster];
  if (own !== null && theirs !== ours) {
    const message = `the certificate of ${holderOf(presented)} is for cluster ${theirs}, but that of ${checker} is for ${ours}`;
    throw refusal(message, 'All certificates of a cluster must have the same O in their subject.');
  }
}

function namedBy(presented: X509Certificate): Principal {
  const { principal } = subjectOf(presented);
  if (principal !== null) return principal;
  const message = `the certificate of ${holderOf(presented)} names neither a replica nor a user`;
  throw refusal(message, 'Its subject must have OU=replica or OU=user, and the ID or user name as CN.');
}

/** Returns OpenSSL's reason for rejecting the certificate, or null. */
function errorOf({ authorized, authorizationError }: TLSSocket): string | null {
  return authorized ? null : String(authorizationError);
}

/** The advice is part of the message, because the peer receives only the message. */
function refusal(message: string, advice: string): BaristaError {
  return new BaristaError('ERR_TLS', `${message}. ${advice}`);
}
