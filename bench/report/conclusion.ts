import { formatCount } from '../../src/base/printable.js';
import { duration, percent } from '../../src/lab/units.js';
import { OUTAGE, type OutageResult, type ReportData } from './experiments.js';
import { TOPOLOGIES, type TopologyName } from './topology.js';

/** The conclusion of the report, for readers who decide how replicas are linked. */
export interface Conclusion {
  readonly title: string;
  /** The main result. */
  readonly lead: string;
  /** Recommendations with their reasons. */
  readonly advice: readonly string[];
}

export function conclusionOf(data: ReportData): Conclusion {
  const site = data.outages.find(({ topology }) => topology === 'edge');
  return {
    title: 'What your users notice when the network is bad',
    lead: site === undefined ? 'Every write reaches every replica.' : leadOf(site),
    advice: [secondLink(data), losses(data), shapes(data)].filter((line) => line !== null),
  };
}

/** Returns the mean share of stale reads while the link was down. */
export function staleWhileDown({ outage }: OutageResult): number {
  const down = outage.windows.filter(({ endMs }) => endMs > 0 && endMs <= OUTAGE.downMs);
  return down.reduce((sum, { stale }) => sum + stale, 0) / Math.max(1, down.length);
}

function leadOf(site: OutageResult): string {
  const { caughtUpMs } = site.outage;
  const again = caughtUpMs === null ? 'some time' : duration(caughtUpMs);
  return (
    `Users keep working when the only link of their site is down for ${duration(OUTAGE.downMs)}: every write reaches every replica, and the ` +
    `replicas converge ${again} after the link is back. Until then ${percent(staleWhileDown(site))} of their reads return a value ` +
    'that has been changed elsewhere.'
  );
}

function secondLink({ outages }: ReportData): string | null {
  const [chain, ring] = ['chain', 'ring'].map((name) => outages.find(({ topology }) => topology === name));
  if (chain === undefined || ring === undefined) return null;
  return (
    `Give each site a second link if that is too much. With a redundant path, ${percent(staleWhileDown(ring))} of the reads are stale during ` +
    `the same outage; without one, ${percent(staleWhileDown(chain))}.`
  );
}

function losses({ loss }: ReportData): string | null {
  const worst = Math.max(...loss.map(({ quality }) => quality.loss));
  const [mesh, star] = (['full', 'star'] as const).map((name) =>
    loss.find(({ topology, quality }) => topology === name && quality.loss === worst),
  );
  if (mesh === undefined || star === undefined) return null;
  const [soon, late] = [mesh, star].map(({ propagation }) => duration(propagation.allMs));
  return (
    `On lossy links, link each replica to several others: with ${percent(worst)} loss, a write reaches every replica after ${soon} in ` +
    `${TOPOLOGIES.full.called}, and after ${late} in ${TOPOLOGIES.star.called}.`
  );
}

function shapes({ growth }: ReportData): string | null {
  const replicas = Math.max(...growth.filter(({ topology }) => topology === 'full').map((it) => it.replicas));
  const messages = (name: TopologyName): number =>
    growth.find((it) => it.topology === name && it.replicas === replicas)?.messages ?? Number.NaN;
  const [mesh, star] = [messages('full'), messages('star')].map(formatCount);
  if (replicas < 30 || mesh === undefined || star === undefined) return null;
  return `Link more than a few dozen replicas through a hub: among ${replicas}, a write takes ${star} messages in ${TOPOLOGIES.star.called}, and ${mesh} in a full mesh.`;
}
