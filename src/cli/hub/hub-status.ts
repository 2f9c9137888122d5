import { formatCount } from '../../base/printable.js';
import type { ReplicaStatus, SiteStatus } from '../../hub/status.js';

/** Returns a table with a line for each replica, and then the problems. */
export async function formatSites(sites: readonly SiteStatus[], now: number): Promise<readonly string[]> {
  if (sites.length === 0) return [];
  // The bundle cannot `require` this ES module.
  const { default: stringWidth } = await import('string-width');
  const describe = (feeds: ReplicaStatus['feeds']): string =>
    Object.entries(feeds)
      .map(([feed, isApplied]) => (isApplied ? feed : `${feed} (behind)`))
      .join(', ');
  const lines = sites.flatMap(({ site, revoked, replicas, feeds }) => {
    const name = revoked ? `${site} (revoked)` : site;
    if (replicas.length === 0) return [[name, 'never', 'never', '-', describe(feeds), '-']];
    return replicas.map((one) => {
      return [
        name,
        ago(one.contact, now),
        ago(one.caughtUp, now),
        formatCount(one.backlog),
        describe(one.feeds),
        one.replica,
      ];
    });
  });
  // The replica is last, so that scripts find the other columns where release 0.2.0 has them.
  const table = [['SITE', 'CONTACT', 'CAUGHT UP', 'BACKLOG', 'FEEDS', 'REPLICA'], ...lines];
  const widths = [0, 1, 2, 3, 4].map((i) => table.reduce((most, row) => Math.max(most, stringWidth(row[i] ?? '')), 0));
  const padded = (cell: string, i: number): string =>
    cell + ' '.repeat(Math.max(0, (widths[i] ?? 0) - stringWidth(cell)));
  return [
    ...table.map((row) => row.map(padded).join('  ').trimEnd()),
    ...sites.flatMap(({ site, problem, refusal }) =>
      [problem, refusal].flatMap((text) => (text === null ? [] : [`${site}: ${text}`])),
    ),
  ];
}

function ago(time: Date | null, now: number): string {
  if (time === null) return 'never';
  const seconds = Math.max(0, Math.round((now - time.getTime()) / 1_000));
  if (seconds < 120) return `${seconds}s ago`;
  if (seconds < 7_200) return `${Math.floor(seconds / 60)}m ago`;
  return seconds < 172_800 ? `${Math.floor(seconds / 3_600)}h ago` : `${Math.floor(seconds / 86_400)}d ago`;
}
