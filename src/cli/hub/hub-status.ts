import { formatCount } from '../../base/printable.js';
import type { Site } from '../../hub/engine.js';

/** A site in `barista hub status --json`. */
export interface SiteStatus {
  readonly site: string;
  /** The replica that reported last, the time of that report, and the time of the last one without a backlog. */
  readonly replica: string | null;
  readonly contact: Date | null;
  readonly caughtUp: Date | null;
  readonly backlog: number | null;
  /** For each feed, whether the site has applied all of it. */
  readonly feeds: Readonly<Record<string, boolean>>;
  readonly problem: string | null;
  readonly revoked: boolean;
}

export function statusOf(site: Site, heads: ReadonlyMap<string, number>): SiteStatus {
  const { name, report, contactAt, caughtUpAt, feeds, tokenHash, authority } = site;
  const applied = new Map(report?.applied);
  return {
    site: name,
    replica: report?.replica ?? null,
    contact: contactAt === null ? null : new Date(contactAt),
    caughtUp: caughtUpAt === null ? null : new Date(caughtUpAt),
    backlog: report?.backlog ?? null,
    feeds: Object.fromEntries(feeds.map((feed) => [feed, (applied.get(feed) ?? 0) >= (heads.get(feed) ?? 0)])),
    problem: report?.problem ?? null,
    revoked: tokenHash === null && authority === null,
  };
}

/** True if the site has a problem, or has not caught up since that time. A revoked site is not expected to. */
export function isBehind({ revoked, problem, caughtUp }: SiteStatus, since: number): boolean {
  return !revoked && (problem !== null || (caughtUp?.getTime() ?? 0) < since);
}

export async function formatSites(sites: readonly SiteStatus[], now: number): Promise<readonly string[]> {
  if (sites.length === 0) return [];
  // The bundle cannot `require` this ES module.
  const { default: stringWidth } = await import('string-width');
  const table = [
    ['SITE', 'CONTACT', 'CAUGHT UP', 'BACKLOG', 'FEEDS'],
    ...sites.map(({ site, contact, caughtUp, backlog, feeds, revoked }) => [
      revoked ? `${site} (revoked)` : site,
      ago(contact, now),
      ago(caughtUp, now),
      backlog === null ? '-' : formatCount(backlog),
      Object.entries(feeds)
        .map(([feed, isApplied]) => (isApplied ? feed : `${feed} (behind)`))
        .join(', '),
    ]),
  ];
  const widths = [0, 1, 2, 3].map((i) => table.reduce((most, row) => Math.max(most, stringWidth(row[i] ?? '')), 0));
  const padded = (cell: string, i: number): string =>
    cell + ' '.repeat(Math.max(0, (widths[i] ?? 0) - stringWidth(cell)));
  return [
    ...table.map((row) => row.map(padded).join('  ').trimEnd()),
    ...sites.flatMap(({ site, problem }) => (problem === null ? [] : [`${site}: ${problem}`])),
  ];
}

function ago(time: Date | null, now: number): string {
  if (time === null) return 'never';
  const seconds = Math.max(0, Math.round((now - time.getTime()) / 1_000));
  if (seconds < 120) return `${seconds}s ago`;
  if (seconds < 7_200) return `${Math.floor(seconds / 60)}m ago`;
  return seconds < 172_800 ? `${Math.floor(seconds / 3_600)}h ago` : `${Math.floor(seconds / 86_400)}d ago`;
}
