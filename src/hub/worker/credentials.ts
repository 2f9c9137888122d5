import { createHash, randomBytes, type X509Certificate } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import { checkId } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { chainOfPeer, issuersOf, isValidAt } from '../../net/tls/chain.js';
import { readPem } from '../../net/tls/pem.js';
import { subjectOf } from '../../net/tls/subject.js';
import type { Site } from '../engine.js';
import { SITE_HEADER } from '../protocol.js';

/** The name that a connection claims, and its evidence. */
export interface Claim {
  readonly site: string;
  readonly tokenHash: string | null;
  /** The client's certificate and its issuers. The TLS handshake has proved that the client has its key. */
  readonly chain: readonly X509Certificate[];
}

export function newToken(): string {
  return `site_${randomBytes(32).toString('base64url')}`;
}

/** The engine stores only this hash, so its readers cannot impersonate a site. */
export function hashOfToken(token: string): string {
  return createHash('sha256').update(token).digest('hex');
}

/** Throws ERR_DENIED if the request names no valid site. */
export function claimOf({ headers, socket }: IncomingMessage): Claim {
  const token = /^Bearer (.+)$/.exec(headers.authorization ?? '')?.[1];
  const presented = socket instanceof TLSSocket ? socket.getPeerX509Certificate() : undefined;
  return {
    site: siteIn(String(headers[SITE_HEADER] ?? '')),
    tokenHash: token === undefined ? null : hashOfToken(token),
    chain: presented === undefined ? [] : chainOfPeer(presented),
  };
}

/** Returns the site if the claim holds. Throws ERR_DENIED, without revealing whether the site exists. */
export function provenSite(claim: Claim, site: Site | null, now: number): Site {
  if (site !== null && (hasToken(claim, site) || hasCertificate(claim, site, now))) return site;
  const advice =
    "A site's name is its cluster's (--cluster). Register it with `barista hub add`, and pass the token with " +
    '--hub-token-file, or a valid certificate from the registered CA with --tls-cert.';
  throw new BaristaError('ERR_DENIED', `the hub does not accept these credentials for site ${claim.site}`, { advice });
}

function hasToken({ tokenHash }: Claim, site: Site): boolean {
  return tokenHash !== null && tokenHash === site.tokenHash;
}

/** Each site has a CA of its own, so one site's CA cannot vouch for another site. */
function hasCertificate({ chain }: Claim, { name, authority }: Site, now: number): boolean {
  const [own] = chain;
  if (own === undefined || authority === null) return false;
  const { cluster, principal } = subjectOf(own);
  if (cluster !== name || principal?.kind !== 'replica') return false;
  const issuers = issuersOf(chain, readPem(Buffer.from(authority), name).certificates, now);
  return issuers !== null && [own, ...issuers].every((one) => isValidAt(one, now));
}

function siteIn(header: string): string {
  try {
    const site = decodeURIComponent(header);
    if (checkId(site) === null) return site;
  } catch {
    // Invalid percent-encoding gets the same refusal.
  }
  throw new BaristaError('ERR_DENIED', 'the request names no site', { advice: 'Connect with `barista server --hub`.' });
}
