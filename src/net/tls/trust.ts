import type { X509Certificate } from 'node:crypto';
import type { TLSSocket } from 'node:tls';
import { BaristaError } from '../../base/errors.js';
import { givenNameOf, type ReplicaId } from '../../base/ids.js';
import type { Principal } from '../../base/principal.js';
import { chainOfPeer, isRoot, issuersOf, isValidAt } from './chain.js';
import type { Credentials } from './credentials.js';
import { timeText } from './signer.js';
import { distinguished, holderOf, subjectOf } from './subject.js';

const INTERMEDIATE_HINT = ' If an intermediate authority issued the certificate, append that one to its file.';
const NOBODY: Principal = { kind: 'nobody' };

/**
 * Returns the party at the other end of a connection to this server. `shown` is its certificate, if it has one. Throws
 * ERR_TLS if that is refused.
 */
export function principalOf(
  socket: TLSSocket,
  shown: X509Certificate | undefined,
  credentials: Credentials,
  now: number,
): Principal {
  if (shown === undefined) return NOBODY;
  const principal = namedBy(shown);
  checkCertificate(shown, errorOf(socket), credentials, now);
  return principal;
}

/**
 * Throws ERR_TLS unless the server at the other end is a replica of the authority. `shown` is its certificate, which in
 * a session that is resumed is the one from its beginning. `expected` is the id that it must name; null accepts any.
 */
export function checkServer(
  socket: TLSSocket,
  shown: X509Certificate | undefined,
  credentials: Credentials,
  expected: string | null,
  now: number,
): void {
  if (shown === undefined)
    throw refusal('the server shows no certificate', 'Check the address: it must be that of a replica.');
  // The purpose of a user's certificate is wrong for a server, which says less than its name.
  const { principal } = subjectOf(shown);
  if (principal?.kind === 'user') {
    const message = `it shows the certificate of ${holderOf(shown)}, where that of a replica is due`;
    throw refusal(
      message,
      'Start the server with the certificate of its replica: `barista certs add DIR replica ID` makes one.',
    );
  }
  checkCertificate(shown, errorOf(socket), credentials, now);
  const found = namedBy(shown);
  const id = found.kind === 'replica' ? givenNameOf(found.id as ReplicaId) : null;
  if (expected === null || id === givenNameOf(expected as ReplicaId)) return;
  const message = `it has the certificate of ${holderOf(shown)}, not of replica ${expected}`;
  throw refusal(
    message,
    `Go to the address of ${expected}, or start the server there with the certificate of ${expected}.`,
  );
}

/** Throws unless the authority issued the certificate, for this cluster and this time. */
function checkCertificate(shown: X509Certificate, error: string | null, credentials: Credentials, now: number): void {
  const { own, authorities, authorityFile } = credentials;
  const checker = own === null ? 'this machine' : holderOf(own);
  const clock = `the clock of ${checker} says ${timeText(now)}`;
  const chain = chainOfPeer(shown);
  // Verifying the signatures a second time is needed only to name a cause.
  const isSound = error === null && [...chain, ...authorities].every((one) => isValidAt(one, now));
  const issuers = isSound ? [] : issuersOf(chain, authorities, now);
  for (const one of [shown, ...(issuers ?? [])]) {
    const whose = one === shown ? holderOf(one) : `the authority "${distinguished(one.subject)}"`;
    if (now < Date.parse(one.validFrom)) {
      const message = `the certificate of ${whose} is not valid before ${timeText(Date.parse(one.validFrom))}, and ${clock}`;
      throw refusal(message, 'Set that clock, which is probably behind.');
    }
    if (now > Date.parse(one.validTo)) {
      const message = `the certificate of ${whose} ended on ${timeText(Date.parse(one.validTo))}, and ${clock}`;
      throw refusal(message, 'Replace the certificate, or set that clock if it is ahead.');
    }
  }
  if (error !== null) {
    const trusted = authorities.map(({ subject }) => `"${distinguished(subject)}"`).join(', ');
    const top = issuers?.at(-1);
    if (top !== undefined && !isRoot(top)) {
      const message = `${authorityFile} of ${checker} has the intermediate authority "${distinguished(top.subject)}" without its root`;
      throw refusal(message, `Add the certificate of "${distinguished(top.issuer)}" to it.`);
    }
    const issuer = `"${distinguished(shown.issuer)}"`;
    const whose = trusted === issuer ? 'another authority of that name' : trusted;
    const message =
      issuers === null
        ? `the certificate of ${holderOf(shown)} comes from ${issuer}, and ${checker} trusts ${whose} (${authorityFile})`
        : `the certificate of ${holderOf(shown)} is not valid: ${error}`;
    const hint = issuers === null && trusted !== issuer ? INTERMEDIATE_HINT : '';
    throw refusal(message, `Both sides need certificates of one authority, and its ca.crt.${hint}`);
  }
  const [theirs, ours] = [subjectOf(shown).cluster, own === null ? null : subjectOf(own).cluster];
  if (own !== null && theirs !== ours) {
    const message = `the certificate of ${holderOf(shown)} is of cluster ${theirs}, and that of ${checker} of ${ours}`;
    throw refusal(message, 'Certificates of one cluster have the same O in their subject.');
  }
}

function namedBy(shown: X509Certificate): Principal {
  const { principal } = subjectOf(shown);
  if (principal !== null) return principal;
  const message = `the certificate of ${holderOf(shown)} names neither a replica nor a user`;
  throw refusal(message, 'Its subject must have OU=replica or OU=user, and as CN the id or the name.');
}

/** Returns the reason why OpenSSL does not accept the certificate; null if it does. */
function errorOf({ authorized, authorizationError }: TLSSocket): string | null {
  return authorized ? null : String(authorizationError);
}

/** The advice is a part of the message, since the other side gets only that. */
function refusal(message: string, advice: string): BaristaError {
  return new BaristaError('ERR_TLS', `${message}. ${advice}`);
}
