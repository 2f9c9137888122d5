import type { X509Certificate } from 'node:crypto';

/** A certificate, followed by its intermediate CAs. */
export type Chain = readonly [X509Certificate, ...X509Certificate[]];

export function isSameKey(a: X509Certificate, b: X509Certificate): boolean {
  return a.publicKey.equals(b.publicKey);
}

export function isValidAt({ validFrom, validTo }: X509Certificate, now: number): boolean {
  return Date.parse(validFrom) <= now && now <= Date.parse(validTo);
}

/** Sorts the certificates that are valid now first, latest expiry first, so that a renewal precedes what it renews. */
export function renewalsFirst(certificates: readonly X509Certificate[], now: number): readonly X509Certificate[] {
  return [...certificates].sort(
    (a, b) => Number(isValidAt(b, now)) - Number(isValidAt(a, now)) || Date.parse(b.validTo) - Date.parse(a.validTo),
  );
}

/** The time at which the first of the certificates expires, in Unix milliseconds. */
export function firstExpiry(certificates: readonly X509Certificate[]): number {
  return Math.min(...certificates.map(({ validTo }) => Date.parse(validTo)));
}

export function isRoot(certificate: X509Certificate): boolean {
  return certificate.checkIssued(certificate);
}

/**
 * Returns the issuers of a chain's first certificate, up to the root; null if none of them is a trusted CA. The rest of
 * the chain supplies intermediate CAs. The caller checks the validity periods.
 */
export function issuersOf(
  [own, ...intermediates]: readonly X509Certificate[],
  authorities: readonly X509Certificate[],
  now: number,
): readonly X509Certificate[] | null {
  const candidates = [...renewalsFirst(authorities, now), ...renewalsFirst(intermediates, now)];
  const issuers: X509Certificate[] = [];
  for (let last = own; last !== undefined;) {
    const issued: X509Certificate = last;
    const issuer = candidates.find((one) => !issuers.includes(one) && hasIssued(one, issued));
    if (issuer !== undefined) issuers.push(issuer);
    last = issuer === undefined || isRoot(issuer) ? undefined : issuer;
  }
  const trusted = issuers.findLastIndex((issuer) => authorities.includes(issuer));
  return trusted < 0 ? null : issuers.slice(0, trusted + 1);
}

/** Returns the certificate of a TLS peer, followed by the issuers that the peer sent. A resumed session may have none. */
export function chainOfPeer(presented: X509Certificate): readonly X509Certificate[] {
  const chain = [presented];
  for (
    let next = presented.issuerCertificate;
    next !== undefined && !chain.includes(next);
    next = next.issuerCertificate
  ) {
    chain.push(next);
  }
  return chain;
}

export function hasIssued(issuer: X509Certificate, one: X509Certificate): boolean {
  return issuer.ca && one.checkIssued(issuer) && one.verify(issuer.publicKey);
}
