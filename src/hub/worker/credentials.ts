import type { X509Certificate } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import { checkId } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { chainOfPeer, issuersOf, isValidAt } from '../../net/tls/chain.js';
import { timeText } from '../../net/tls/expiry.js';
import { readPem } from '../../net/tls/pem.js';
import { subjectOf } from '../../net/tls/subject.js';
import type { Engine, Site } from '../engine.js';
import { CERTIFICATE_HEADER, LIFT_HEADER, SITE_HEADER } from '../protocol.js';
import { certificateIn } from './revocations.js';
import { hashOfToken } from './tokens.js';

/** The cluster that a connection claims to be of, and its evidence. */
export interface Claim {
  readonly cluster: string;
  readonly token?: string | undefined;
  readonly tokenHash: string | null;
  /** The client's certificate and its issuers. The TLS handshake has proved that the client has its key. */
  readonly chain: readonly X509Certificate[];
  /** That certificate, or else the one in the request's header. It serves only to refuse a revoked replica. */
  readonly shown: X509Certificate | null;
  /** The record that has lifted the caller's revocation, if it has one. */
  readonly lift?: string | undefined;
}

/** Throws ERR_DENIED if the request names no valid site. */
export function claimOf({ headers, socket }: IncomingMessage): Claim {
  const token = /^Bearer (.+)$/.exec(headers.authorization ?? '')?.[1];
  const presented = socket instanceof TLSSocket ? socket.getPeerX509Certificate() : undefined;
  const lift = headers[LIFT_HEADER];
  return {
    cluster: siteIn(String(headers[SITE_HEADER] ?? '')),
    token,
    tokenHash: token === undefined ? null : hashOfToken(token),
    chain: presented === undefined ? [] : chainOfPeer(presented),
    shown: presented ?? certificateIn(headers[CERTIFICATE_HEADER]),
    lift: typeof lift === 'string' ? Buffer.from(lift, 'base64').toString() : undefined,
  };
}

/**
 * Reads the sites for which the claim may hold. The search for renamed sites involves every shard of an engine, so it is
 * skipped if the token is that of the site with the cluster's name.
 */
export async function sitesFor(claim: Claim, engine: Engine): Promise<readonly Site[]> {
  const named = claim.tokenHash === null ? null : await engine.site(claim.cluster);
  return named !== null && hasToken(claim, named) ? [named] : engine.sitesOf(claim.cluster);
}

/** Returns the site for which the claim holds. Throws ERR_DENIED, without revealing whether there is a site. */
export function provenSite(claim: Claim, sites: readonly Site[], now: number): Site {
  const isNamed = ({ name, cluster }: Site): boolean => claim.cluster === name || claim.cluster === cluster;
  const site = sites.find((it) => isNamed(it) && (hasToken(claim, it) || hasCertificate(claim, it, now)));
  if (site?.renamedFrom === null) return site;
  if (site !== undefined) {
    const advice = `The replica retries automatically. If this persists, run \`barista hub rename ${site.renamedFrom} ${site.name}\` again.`;
    throw new BaristaError('ERR_HUB', `site ${site.renamedFrom} is being renamed`, { advice });
  }
  const advice =
    "A site's name is its cluster's (--cluster). Register it with `barista hub add`, and pass the token with " +
    '--hub-token-file, or a valid certificate from the registered CA with --tls-cert.';
  throw new BaristaError('ERR_DENIED', `the hub does not accept these credentials for site ${claim.cluster}`, {
    advice,
  });
}

/** Tells head office why a claim does not hold for a site. It quotes nothing that the CA has not signed. */
export function whyUnproven({ tokenHash, chain, shown }: Claim, { name, authority }: Site, now: number): string {
  const [own] = chain;
  if (tokenHash !== null && (own === undefined || authority === null))
    return `its token is not the site's current one. Install that, or create another with \`barista hub add ${name} --new-token\``;
  if (authority === null) return 'it has no token, and the site has no CA. Start it with --hub-token-file';
  if (own === undefined)
    return `no certificate has reached the worker${shown === null ? '' : '. With --site-ca, no proxy may terminate TLS'}`;

  const issuers = issuersOf(chain, readPem(Buffer.from(authority), name).certificates, now);
  if (issuers === null)
    return `its certificate is not from the site's CA. After a rotation, run \`barista hub add ${name} --site-ca FILE\``;
  const invalid = [own, ...issuers].find((one) => !isValidAt(one, now));
  if (invalid === undefined) return 'its certificate is not that of a replica of this cluster';
  const [from, to] = [invalid.validFrom, invalid.validTo].map((time) => timeText(Date.parse(time)));
  return `${invalid === own ? 'its certificate' : "its CA's certificate"} is valid only from ${from} to ${to}`;
}

/** The CAs that may sign the site's records: its own, and those between them and the caller. Null if it has none. */
export function signersFor(
  { chain }: Claim,
  { name, authority }: Site,
  now: number,
): readonly X509Certificate[] | null {
  if (authority === null) return null;
  const { certificates } = readPem(Buffer.from(authority), name);
  return [...certificates, ...(issuersOf(chain, certificates, now) ?? [])];
}

/** The ID in the certificate that the caller has shown; null if there is none. */
export function shownId({ shown }: Claim): string | null {
  const principal = shown === null ? null : subjectOf(shown).principal;
  return principal?.kind === 'replica' ? principal.id : null;
}

function hasToken({ tokenHash }: Claim, site: Site): boolean {
  return tokenHash !== null && tokenHash === site.tokenHash;
}

/** Each site has a CA of its own, so one site's CA cannot vouch for another site. */
function hasCertificate({ chain, cluster: claimed }: Claim, { name, authority }: Site, now: number): boolean {
  const [own] = chain;
  if (own === undefined || authority === null) return false;
  const { cluster, principal } = subjectOf(own);
  if (cluster !== claimed || principal?.kind !== 'replica') return false;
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
