import { compareKeys } from '../base/ids.js';
import { formatCount, quoted } from '../base/printable.js';
import {
  type Contact,
  type Engine,
  lagOf,
  type Position,
  type Refusal,
  type Rejections,
  reporterOf,
  type Site,
} from './engine.js';
import { decodeCursor } from './site/cursor.js';

/** A replica counts as present while its last contact is at most this much older than the latest of its site. */
const PRESENT_MS = 60_000;

export interface ReplicaStatus {
  readonly replica: string;
  readonly contact: Date;
  /** The last time at which nothing was known to be missing in either direction. */
  readonly caughtUp: Date | null;
  readonly backlog: number;
  /** For each feed, whether the replica has all of it. */
  readonly feeds: Readonly<Record<string, boolean>>;
  readonly problem: string | null;
}

/** A site in `barista hub status --json`. */
export interface SiteStatus {
  readonly site: string;
  /** The replica that reported last, and the time of that report. */
  readonly replica: string | null;
  readonly contact: Date | null;
  /** The last time at which nothing was known to be missing at any replica, or from it. */
  readonly caughtUp: Date | null;
  /** For how long the site may omit its reports, in milliseconds. Absent unless it has caught up and is idle. */
  readonly quietMs?: number;
  readonly backlog: number | null;
  /** For each feed, whether the site has applied all of it. */
  readonly feeds: Readonly<Record<string, boolean>>;
  readonly problem: string | null;
  /** Why the hub has refused a replica since the site's last contact. Anybody can cause that, so it is no problem. */
  readonly refusal: string | null;
  readonly revoked: boolean;
  /** The last change of the site's registration; null if that is unknown. */
  readonly registered: Date | null;
  /** The number of rows that are set aside. */
  readonly rejected: number;
  readonly prefixes: readonly string[] | null;
  /** The archived prefixes; null if the site has never had that setting. */
  readonly archive: readonly string[] | null;
  readonly replicas: readonly ReplicaStatus[];
}

/** Reads the status of all sites, and of the clusters that were refused because they have none. */
export async function readStatus(
  engine: Pick<Engine, 'sites' | 'contacts' | 'rejections' | 'unknown' | 'refusals' | 'heads'>,
): Promise<readonly SiteStatus[]> {
  // The heads are read last, so that no report is ahead of them unless the engine has lost entries.
  const contacts = await engine.contacts(null);
  const sites = await engine.sites();
  const rejections = await engine.rejections();
  const unknown = await engine.unknown();
  const refusals = (await engine.refusals()).toSorted((a, b) => b.at - a.at);
  const heads = await engine.heads();
  const bySite = new Map(sites.map(({ name }) => [name, [] as Contact[]]));
  for (const contact of contacts) bySite.get(contact.site)?.push(contact);
  const rejected = new Map(rejections.map((one) => [one.site, one]));
  const names = new Set(sites.flatMap(({ name, cluster }) => [name, cluster]));
  return [
    ...sites.map((site) => {
      const status = statusOf(site, bySite.get(site.name) ?? [], heads, rejected.get(site.name));
      const refusal = refusals.find(({ cluster }) => cluster === site.name || cluster === site.cluster);
      return { ...status, refusal: describeRefusal(refusal, status) };
    }),
    ...unknown.filter((cluster) => !names.has(cluster)).map(unknownStatusOf),
  ];
}

/** True if the site has a problem, or has not caught up since that time. A revoked site is not expected to. */
export function isBehind({ revoked, problem, caughtUp, quietMs = 0 }: SiteStatus, since: number): boolean {
  return !revoked && (problem !== null || (caughtUp?.getTime() ?? 0) + quietMs < since);
}

function statusOf(
  site: Site,
  contacts: readonly Contact[],
  heads: ReadonlyMap<string, number>,
  rejections: Rejections | undefined,
): Omit<SiteStatus, 'refusal'> {
  const { name, feeds, tokenHash, authority, prefixes } = site;
  const barred = new Set(site.revocations?.barred.map(([origin]) => origin));
  const heard = withLastPage(site, contacts);
  const all = heard.filter(({ report }) => !barred.has(reporterOf(report)));
  const lines = all.filter((line) => !all.some((other) => hasEnded(line, other)));
  const [latest] = lines.toSorted((a, b) => b.contactAt - a.contactAt);
  const isPresent = ({ contactAt, report }: Contact): boolean =>
    contactAt + (report.quietMs ?? 0) + PRESENT_MS >= (latest?.contactAt ?? 0);
  const isCovered = coverageOf(site);
  // An absent replica matters only if it had writes that have still not arrived.
  const counted = lines.filter((line) => isPresent(line) || !isCovered(line));
  const statuses = new Map(lines.map((line) => [line, replicaStatusOf(line, feeds, heads)]));
  const of = (some: readonly Contact[]): ReplicaStatus[] => some.map((line) => statuses.get(line) as ReplicaStatus);
  const times = of(counted).map(({ caughtUp }) => caughtUp?.getTime() ?? 0);
  const caughtUpAt = times.length === 0 ? 0 : Math.min(...times);
  const problems = new Set([
    ...(site.renamedFrom === null
      ? []
      : [`the rename is unfinished. Run \`barista hub rename ${site.renamedFrom} ${name}\` again.`]),
    ...(all.length === 0 ? allRevoked(heard) : []),
    ...twoClusters(lines.filter(isPresent)),
    ...counted.filter((line) => !isPresent(line)).flatMap((line) => lostBacklog(line, lines.filter(isPresent))),
    ...of(counted).flatMap(({ problem }) => problem ?? []),
    ...lines.filter(isPresent).flatMap((line) => lostEntries(line, feeds, heads)),
    ...(rejections === undefined ? [] : [describeRejections(rejections)]),
  ]);
  const backlogs = lines.map((line) => (isPresent(line) || !isCovered(line) ? line.report.backlog : 0));
  const hasFeed = (feed: string): boolean =>
    (heads.get(feed) ?? 0) === 0 || of(lines).some((status) => status.feeds[feed] === true);
  const isIdle = feeds.every(hasFeed) && counted.every(({ report }) => report.caughtUpWith !== undefined);
  const quietMs = isIdle ? Math.max(0, ...counted.map(({ report }) => report.quietMs ?? 0)) : 0;
  return {
    site: name,
    replica: latest?.report.replica ?? null,
    contact: latest === undefined ? null : new Date(latest.contactAt),
    caughtUp: caughtUpAt === 0 ? null : new Date(caughtUpAt),
    ...(quietMs > 0 && { quietMs }),
    backlog: latest === undefined ? null : Math.max(...backlogs),
    feeds: Object.fromEntries(feeds.map((feed) => [feed, hasFeed(feed)])),
    problem: problems.size === 0 ? null : [...problems].join(' '),
    revoked: tokenHash === null && authority === null,
    registered: site.registeredAt === 0 ? null : new Date(site.registeredAt),
    rejected: rejections?.count ?? 0,
    prefixes,
    archive: site.archived ?? null,
    replicas: of(lines).sort((a, b) => compareKeys(a.replica, b.replica)),
  };
}

function unknownStatusOf(site: string): SiteStatus {
  const problem =
    'a replica was refused, because the hub has no site of this name. If a restore of the database has lost the site, ' +
    'run `barista hub add` again, and install the new token. Otherwise dismiss this with `barista hub remove`.';
  const unheard = { replica: null, contact: null, caughtUp: null, backlog: null };
  const unregistered = { feeds: {}, revoked: false, registered: null, prefixes: null, archive: null };
  return { site, ...unheard, ...unregistered, problem, refusal: null, rejected: 0, replicas: [] };
}

function describeRefusal(
  refusal: Refusal | undefined,
  { contact, revoked }: Omit<SiteStatus, 'refusal'>,
): string | null {
  if (refusal === undefined || refusal.at < (contact?.getTime() ?? 0)) return null;
  const reason = revoked
    ? 'the site is revoked. `barista hub add` with --new-token or --site-ca admits it again'
    : refusal.reason;
  return `a replica was refused at ${new Date(refusal.at).toISOString()}: ${reason}.`;
}

/** Explains a site whose only contacts are those of revoked replicas. */
function allRevoked(lines: readonly Contact[]): readonly string[] {
  if (lines.length === 0) return [];
  const ids = [...new Set(lines.map(({ report }) => report.replica))].join(', ');
  return [
    `the site has revoked replica ${ids}, so the hub refuses it, and no other replica has connected. ` +
      'Start another with --hub, or undo a mistaken revocation at the site with `barista limit --lift`.',
  ];
}

/** The report in a page is stored with the site, and may be newer than the contact of its replica. */
function withLastPage(
  { name: site, report, contactAt, caughtUpAt: siteAt }: Site,
  contacts: readonly Contact[],
): readonly Contact[] {
  if (report === null || contactAt === null) return contacts;
  const known = contacts.find((contact) => reporterOf(contact.report) === reporterOf(report));
  if (known !== undefined && known.contactAt >= contactAt) return contacts;
  const lagMs = lagOf(report);
  const times = [
    known?.caughtUpAt ?? 0,
    lagMs === null ? 0 : contactAt - lagMs,
    report.origin === undefined ? (siteAt ?? 0) : 0,
  ];
  const { seen, members } = known?.report ?? {};
  const newer = { site, report: { ...(seen && members && { seen, members }), ...report }, contactAt };
  const line = { ...newer, firstAt: known?.firstAt ?? contactAt, caughtUpAt: Math.max(...times) || null };
  return [...contacts.filter((contact) => contact !== known), line];
}

/** True if the other line shows that the replica of the first was replaced, upgraded or retired. */
function hasEnded(line: Contact, other: Contact): boolean {
  const { origin, replica } = line.report;
  if (other === line || other.contactAt <= line.contactAt) return false;
  if (other.report.replica === replica && other.firstAt >= line.contactAt) return true;
  const { seen = [], members = [] } = other.report;
  return origin !== undefined && seen.some(([known]) => known === origin) && !members.includes(origin);
}

/** Returns a test of whether the hub has all writes that a replica had at its last contact. */
function coverageOf({ position }: Site): (line: Contact) => boolean {
  let covered: ReadonlyMap<string, number> | null = null;
  return ({ report: { backlog, seen } }) => {
    // Release 0.2.0 has one sender, which takes over the backlog of the others.
    if (seen === undefined) return true;
    covered ??= seenAt(position);
    return backlog === 0 || seen.every(([origin, time]) => time <= (covered?.get(origin) ?? 0));
  };
}

function seenAt({ cursor }: Position): ReadonlyMap<string, number> {
  try {
    return new Map(cursor === null ? [] : decodeCursor(cursor).seen?.entries());
  } catch {
    // The cursor of one site must not hide the status of the others.
    return new Map();
  }
}

function replicaStatusOf(line: Contact, feeds: readonly string[], heads: ReadonlyMap<string, number>): ReplicaStatus {
  const { replica, backlog, problem, origin } = line.report;
  const applied = new Map(line.report.applied);
  const lagging = feeds.filter((feed) => (applied.get(feed) ?? 0) < (heads.get(feed) ?? 0));
  // The number of an entry is its time in microseconds. A replica is not caught up from then on, even before it knows.
  // Release 0.2.0 does not count the feeds itself, and may have been behind since the last entry that it applied.
  const entryAt = (feed: string): number =>
    Math.floor(((origin === undefined ? applied : heads).get(feed) ?? 0) / 1_000);
  const caughtUpAt = Math.min(line.caughtUpAt ?? 0, ...lagging.map(entryAt));
  return {
    replica,
    contact: new Date(line.contactAt),
    caughtUp: caughtUpAt === 0 ? null : new Date(caughtUpAt),
    backlog,
    feeds: Object.fromEntries(feeds.map((feed) => [feed, !lagging.includes(feed)])),
    problem,
  };
}

/** Finds two replicas that run at the same time, and know no origin in common. */
function twoClusters(lines: readonly Contact[]): readonly string[] {
  for (const [at, a] of lines.entries()) {
    const origins = new Set(a.report.seen?.map(([origin]) => origin));
    const isApart = ({ report, firstAt, contactAt }: Contact): boolean =>
      origins.size > 0 &&
      report.seen?.every(([origin]) => !origins.has(origin)) === true &&
      Math.min(contactAt, a.contactAt) > Math.max(firstAt, a.firstAt);
    const b = lines.slice(at + 1).find(isApart);
    if (b === undefined) continue;
    const names = `${reporterOf(a.report)} and ${reporterOf(b.report)}`;
    return [
      `two clusters use this site: the replicas ${names} have never synced. Link them, or give each a site of its own.`,
    ];
  }
  return [];
}

/** Explains an absent replica that keeps its site behind, if another one now has its ID. */
function lostBacklog({ site, report }: Contact, present: readonly Contact[]): readonly string[] {
  if (!present.some((line) => line.report.replica === report.replica)) return [];
  return [
    `another machine or disk has the ID of replica ${reporterOf(report)}, whose last changes have not arrived. ` +
      `If its data is gone, run \`barista hub forget ${site} ${report.replica}\`.`,
  ];
}

function lostEntries(
  { report }: Contact,
  feeds: readonly string[],
  heads: ReadonlyMap<string, number>,
): readonly string[] {
  return report.applied
    .filter(([feed, seq]) => feeds.includes(feed) && seq > (heads.get(feed) ?? 0))
    .map(
      ([feed]) =>
        `the site has applied entries of the feed ${feed} that the hub has lost, so other sites may have other values. ` +
        'Repeat the put, delete and load commands since the backup of the database.',
    );
}

function describeRejections({ site, count, key, reason }: Rejections): string {
  const rows = count === 1 ? '1 row is' : `${formatCount(count)} rows are`;
  const advice = `Correct the value or the database, then run \`barista hub retry ${site}\`.`;
  return `${rows} set aside${count === 1 ? ':' : ', such as'} ${quoted(key)} (${reason}). ${advice}`;
}
