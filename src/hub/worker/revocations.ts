import { X509Certificate } from 'node:crypto';
import { BaristaError } from '../../base/errors.js';
import { baseIdOf, compareKeys, type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { ORIGINS_MAX } from '../../base/limits.js';
import { type Engine, type Report, type Revocations, reporterOf, type Site } from '../engine.js';
import { REVOCATION_BYTES_MAX } from '../limits.js';
import { digestOfRevocations, type Request } from '../protocol.js';

/** What a site's records say about its replicas. */
export interface Verdicts {
  /** True if the ID is revoked, or the key of the certificate. */
  refuses(id: string, certificate: X509Certificate | null): boolean;
  /** True if some keys of the ID are revoked. */
  isReplaced(id: string): boolean;
}

/** Reads the records of a site's CA. Their format belongs to a higher layer. */
export interface RecordRules {
  /** The records of the cluster among `texts` that one of `signers` has signed, or with null anybody. */
  valid(texts: readonly string[], cluster: string, signers: readonly X509Certificate[] | null): readonly string[];
  /** Orders valid records, newest first. */
  sorted(records: readonly string[]): readonly string[];
  verdicts(records: readonly string[]): Verdicts;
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
  if (records.length === 0 || !rules.verdicts(records).refuses(id, certificate)) return;
  throw new BaristaError('ERR_DENIED', `site ${site.name} has revoked replica ${id}, or its key`, {
    advice:
      'Give this machine a new invitation. After `barista limit --lift`, another replica with --hub tells the hub.',
  });
}

/**
 * Adds a member's records to those of its site, and works out whose writes the site must not take from the hub. Two
 * concurrent calls may lose one's records. That member sees another digest, and calls again.
 */
export async function mergeRevocations(
  engine: Pick<Engine, 'contacts' | 'saveRevocations'>,
  rules: RecordRules,
  site: Site,
  { records: offered, held }: Request & { readonly call: 'revocations' },
  signers: readonly X509Certificate[] | null,
): Promise<Revocations> {
  const before = site.revocations ?? { records: [], barred: [] };
  const known = new Set(before.records);
  const added = rules.valid(
    offered.filter((text) => !known.has(text)),
    site.cluster,
    signers,
  );
  const records = fittingRecords(rules.sorted([...new Set([...known, ...added])]));

  const reports = (await engine.contacts(site.name)).map(({ report }) => report);
  const merged = { records, barred: barredOf(rules.verdicts(records), before, reports, held) };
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

function barredOf(
  verdicts: Verdicts,
  before: Revocations,
  reports: readonly Report[],
  held: NonNullable<Report['seen']>,
): Revocations['barred'] {
  const earlier = new Map(before.barred);
  const certificates = new Map(reports.map((report) => [reporterOf(report), certificateIn(report.certificate)]));
  const isBarred = (origin: string): boolean => {
    const id = baseIdOf(replicaIdOf(origin as Origin));
    const certificate = certificates.get(origin) ?? null;
    // Only its certificate tells a replaced machine from its successor, and `barista hub forget` may have dropped that.
    return (
      verdicts.refuses(id, certificate) || (certificate === null && earlier.has(origin) && verdicts.isReplaced(id))
    );
  };

  // The last report of a member counts too, because that member may have lost its disk since.
  const members = reports.filter(({ origin }) => origin !== undefined && !isBarred(origin));
  const accepted = new Map<string, number>(
    reports.flatMap(({ origin }) => (origin === undefined ? [] : [[origin, 0]])),
  );
  for (const [origin, time] of [...earlier, ...held, ...members.flatMap(({ seen = [] }) => seen)])
    accepted.set(origin, Math.max(time, accepted.get(origin) ?? 0));
  return [...accepted]
    .filter(([origin]) => isBarred(origin))
    .sort(([a], [b]) => compareKeys(a, b))
    .slice(0, ORIGINS_MAX);
}
