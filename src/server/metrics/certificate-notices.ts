import type { ReplicaId } from '../../base/ids.js';
import { coded, type Notice } from '../../base/notice.js';
import { type LinkStatus, REJECTS_REPLICA } from '../../kv/core/messages/admin.js';
import { firstExpiry, issuersOf } from '../../net/tls/chain.js';
import type { Credentials } from '../../net/tls/credentials.js';
import { EXPIRY_WARNING_MS, timeText } from '../../net/tls/expiry.js';
import type { PeerCertificates } from '../../net/tls/peer-certificates.js';

/** The most peers that a notice names, and the most notices of rejected peers. */
const NAMED_MAX = 8;
const RENEW = 'barista certs renew --authority DIR --at ADDRESS';

type Own = Pick<Credentials, 'own' | 'ends'> & Partial<Pick<Credentials, 'signers'>>;

/** Why clients reject the replica's certificate now; null if it is valid. */
export function certificateFault({ own, ends }: Own, now: number): string | null {
  if (own === null) return null;
  if (now > ends) return `${whose({ own, ends })} expired on ${timeText(ends)}`;
  const begins = Date.parse(own.validFrom);
  if (now >= begins) return null;
  return `its certificate is not valid before ${timeText(begins)}, and its clock says ${timeText(now)}`;
}

/** The notices about the certificates of a replica and of the peers of its `links`. */
export function certificateNotices(
  own: Own,
  peers: Pick<PeerCertificates, 'endOf' | 'rejectionOf'>,
  links: readonly Pick<LinkStatus, 'peer' | 'lastError'>[],
  now: number,
): readonly Notice[] {
  const ends = links
    .flatMap(({ peer }) => {
      const at = peers.endOf(peer);
      return at === null || at - now > EXPIRY_WARNING_MS ? [] : [{ peer, at }];
    })
    .sort((a, b) => a.at - b.at);
  const [expired, expiring] = [ends.filter(({ at }) => now > at), ends.filter(({ at }) => now <= at)];
  const rejected = links.flatMap(({ peer, lastError }) => {
    // While the link works, it was not the replica that was rejected. A link that fails with ERR_TLS has its own notice.
    const reason = lastError === null || lastError === 'ERR_TLS' ? null : peers.rejectionOf(peer);
    return reason === null ? [] : [`a connection of replica ${peer} was rejected: ${reason}`];
  });
  return [
    ...coded('certificate', ownNotice(own, now)),
    ...coded(
      'peer-certificate',
      expired.length === 0
        ? null
        : `the certificates of these peers have expired: ${listOf(expired)}. Give each a new file from \`barista invite\`, unless it was renewed`,
      expiring.length === 0
        ? null
        : `the certificates of these peers expire soon: ${listOf(expiring)}. They then stop syncing. Run \`${RENEW}\``,
    ),
    ...coded('rejected', ...rejected.slice(0, NAMED_MAX)),
  ];
}

function ownNotice(credentials: Own, now: number): string | null {
  const { ends } = credentials;
  const fault = certificateFault(credentials, now);
  if (fault === null && ends - now > EXPIRY_WARNING_MS) return null;
  const remedy = isOfAuthority(credentials)
    ? 'Renew the CA: see docs/operate/security.md'
    : fault === null
      ? `Run \`${RENEW}\``
      : 'Give it a new file from `barista invite`';
  if (fault === null) {
    return `peers and clients will ${REJECTS_REPLICA} when ${whose(credentials)} expires on ${timeText(ends)}. ${remedy}`;
  }
  return `peers and clients ${REJECTS_REPLICA}: ${fault}. ${now > ends ? remedy : 'Set the clock'}`;
}

/** True if a CA expires no later than the replica's own certificate, so that a renewal of that would not help. */
function isOfAuthority({ own, ends, signers = [] }: Own): boolean {
  return own !== null && (ends < Date.parse(own.validTo) || firstExpiry(issuersOf([own], signers, ends) ?? []) <= ends);
}

function whose(credentials: Own): string {
  return isOfAuthority(credentials) ? 'the certificate of its CA' : 'its certificate';
}

function listOf(ends: readonly { readonly peer: ReplicaId; readonly at: number }[]): string {
  const more = ends.length > NAMED_MAX ? ` and ${ends.length - NAMED_MAX} more` : '';
  const named = ends.slice(0, NAMED_MAX).map(({ peer, at }) => `${peer} on ${timeText(at)}`);
  return named.join(', ') + more;
}
