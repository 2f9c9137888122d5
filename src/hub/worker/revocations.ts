import { X509Certificate } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { BaristaError } from '../../base/errors.js';
import { baseIdOf, compareKeys, type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { ORIGINS_MAX } from '../../base/limits.js';
import { type Contact, type Engine, type Receipt, type Revocations, reporterOf, type Site } from '../engine.js';
import { REVOCATION_BYTES_MAX } from '../limits.js';
import { digestOfRevocations, type Request } from '../protocol.js';
import { reachedAt, receivedBefore } from './receipts.js';

/** How long after its last report a replica may have sent pages. It reports far more often, unless a page is slow. */
const PAGES_AFTER_REPORT_MS = 600_000;

/** What a replica tells the hub, with the receipts of its connection that are not stored yet. */
type Offer = Pick<Request & { readonly call: 'revocations' }, 'records' | 'held'> & {
  readonly receipts: readonly Receipt[];
};

/** What a site's records say about its replicas. */
export interface Verdicts {
  /**
   * When the CA revoked the ID, or the key of the certificate, in Unix milliseconds; null if it has not. `unknown` stands
   * for any revoked key of the ID.
   */
  revokedAt(id: string, certificate: X509Certificate | 'unknown' | null): number | null;
  /** The prefixes that a restricted replica may write; null if it may write all keys. */
  prefixesOf(id: string): readonly string[] | null;
}

/** Reads the records of a site's CA. Their format belongs to a higher layer. */
export interface RecordRules {
  /** The records of the cluster among `texts` that one of `signers` has signed, or with null anybody. */
  valid(texts: readonly string[], cluster: string, signers: readonly X509Certificate[] | null): readonly string[];
  /** Orders valid records, newest first. */
  sorted(records: readonly string[]): readonly string[];
  verdicts(records: readonly string[]): Verdicts;
}

/** Returns rules that parse the same records only once. A connection asks with each page. */
export function withLastVerdicts(rules: RecordRules): RecordRules {
  let last: { readonly records: readonly string[]; readonly verdicts: Verdicts } | null = null;
  return {
    ...rules,
    verdicts(records) {
      if (last === null || !isDeepStrictEqual(last.records, records))
        last = { records, verdicts: rules.verdicts(records) };
      return last.verdicts;
    },
  };
}

/** Throws ERR_DENIED if the site has revoked this replica or its key. */
export function refuseRevoked(
  rules: RecordRules,
  site: Site,
  replica: string,
  certificate: X509Certificate | null,
): void {
  const records = site.revocations?.records ?? [];
  const id = baseIdOf(replica as ReplicaId);
  if (records.length === 0 || rules.verdicts(records).revokedAt(id, certificate) === null) return;
  throw new BaristaError('ERR_DENIED', `site ${site.name} has revoked replica ${id}, or its key`, {
    advice: `Give this machine a new invitation. If the revocation was a mistake, run \`barista limit ${id} --lift\`.`,
  });
}

/**
 * Returns the site with the record that lifts a replica's revocation, if `lift` is one. The replica may be the only one
 * with a hub, so nobody else would bring that record.
 */
export async function withLift(
  engine: Pick<Engine, 'contacts' | 'saveRevocations'>,
  rules: RecordRules,
  site: Site,
  { id, shown, lift }: { readonly id: string; readonly shown: X509Certificate | null; readonly lift: string },
  signers: readonly X509Certificate[] | null,
): Promise<Site> {
  const known = site.revocations?.records ?? [];
  const isRefusedBy = (records: readonly string[]): boolean =>
    rules.verdicts(records).revokedAt(baseIdOf(id as ReplicaId), shown) !== null;
  if (!isRefusedBy(known) || isRefusedBy([...known, ...rules.valid([lift], site.cluster, signers)])) return site;
  const offer = { records: [lift], held: [], receipts: [] };
  return { ...site, revocations: await mergeRevocations(engine, rules, site, offer, signers) };
}

/**
 * Adds a member's records to those of its site, and works out whose writes the site must not take from the hub. Two
 * concurrent calls may lose one's records. That member sees another digest, and calls again.
 */
export async function mergeRevocations(
  engine: Pick<Engine, 'contacts' | 'saveRevocations'>,
  rules: RecordRules,
  site: Site,
  offer: Offer,
  signers: readonly X509Certificate[] | null,
): Promise<Revocations> {
  const known = new Set(site.revocations?.records);
  const added = rules.valid(
    offer.records.filter((text) => !known.has(text)),
    site.cluster,
    signers,
  );
  const records = fittingRecords(rules.sorted([...new Set([...known, ...added])]));

  const merged = { records, barred: barredOf(rules.verdicts(records), site, await engine.contacts(site.name), offer) };
  if (digestOfRevocations(merged) !== digestOfRevocations(site.revocations))
    await engine.saveRevocations(site.name, merged);
  return merged;
}

/** The leading records that the hub keeps. */
export function fittingRecords(records: readonly string[]): readonly string[] {
  let bytes = 0;
  return records.filter((text) => {
    bytes += text.length;
    return bytes <= REVOCATION_BYTES_MAX;
  });
}

/** Null unless the text is a certificate in base64. */
export function certificateIn(text: unknown): X509Certificate | null {
  try {
    return typeof text === 'string' ? new X509Certificate(Buffer.from(text, 'base64')) : null;
  } catch {
    return null;
  }
}

/**
 * Gives each revoked origin its limit: the last write that a member has accepted, or that the hub had received before the
 * revocation was signed.
 */
function barredOf(
  verdicts: Verdicts,
  site: Site,
  contacts: readonly Contact[],
  { held, receipts }: Offer,
): Revocations['barred'] {
  const earlier = new Map(site.revocations?.barred.map((entry) => [entry[0], entry]));
  const reports = contacts.map(({ report }) => report);
  const certificates = new Map(reports.map((report) => [reporterOf(report), certificateIn(report.certificate)]));
  const revokedAt = (origin: string): number | null => {
    const id = baseIdOf(replicaIdOf(origin as Origin));
    const certificate = certificates.get(origin) ?? null;
    // Only its certificate tells a replaced machine from its successor, and `barista hub forget` may have dropped that.
    return verdicts.revokedAt(id, certificate === null && earlier.has(origin) ? 'unknown' : certificate);
  };
  const isBarred = (origin: string): boolean => revokedAt(origin) !== null;

  // The last report of a member counts too, because that member may have lost its disk since.
  const members = reports.filter(({ origin }) => origin !== undefined && !isBarred(origin));
  const accepted = new Map<string, number>(
    reports.flatMap(({ origin }) => (origin === undefined ? [] : [[origin, 0]])),
  );
  for (const [origin, time] of [...earlier.values(), ...held, ...members.flatMap(({ seen = [] }) => seen)])
    accepted.set(origin, Math.max(time, accepted.get(origin) ?? 0));

  const revoked = contacts.filter(({ report }) => report.origin !== undefined && isBarred(report.origin));
  const proofs = [
    ...receipts,
    ...[site.report, ...reports].flatMap((report) => report?.receipts ?? []),
    ...lastReceipts(site, revoked),
  ];
  return [...accepted]
    .filter(([origin]) => isBarred(origin))
    .sort(([a], [b]) => compareKeys(a, b))
    .slice(0, ORIGINS_MAX)
    .map(([origin, time]) => {
      const upTo = Math.max(time, receivedBefore(proofs, origin, revokedAt(origin) ?? 0));
      const rejectedUpTo = earlier.get(origin)?.[2];
      return rejectedUpTo === undefined ? [origin, upTo] : [origin, upTo, rejectedUpTo];
    });
}

/** The hub has had all its writes since the site's last contact, and those of revoked replicas since their last. */
function lastReceipts({ position, report, contactAt }: Site, revoked: readonly Contact[]): readonly Receipt[] {
  if (contactAt === null) return [];
  const reached = reachedAt(position);
  const origins = new Set(revoked.map((contact) => contact.report.origin));
  const silentAt = origins.has(report?.origin)
    ? contactAt
    : Math.max(0, ...revoked.map((contact) => contact.contactAt + PAGES_AFTER_REPORT_MS));
  return [
    [contactAt, reached],
    [silentAt, reached.filter(([origin]) => origins.has(origin))],
  ];
}
