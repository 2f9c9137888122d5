import { seededRandom } from '../../src/base/random.js';
import type { FleetSpec, LinkQuality } from './fleet.js';
import { type Outage, outage } from './outage.js';
import { type Propagation, propagation } from './propagation.js';
import { type Links, SITE_REPLICAS, TOPOLOGIES, TOPOLOGY_NAMES, type TopologyName } from './topology.js';
import { type Visited, type VisitorsSpec, visit } from './visitors.js';

export interface ReportOptions {
  readonly seed: number;
  /** The number of replicas in the largest fleet, at least 3. */
  readonly largest: number;
  /** Called before each step with the finished and the total work, in estimated milliseconds on an idle machine. */
  readonly onStep: (doneMs: number, totalMs: number, what: string) => void;
}

export interface OutageResult {
  readonly topology: TopologyName;
  readonly replicas: number;
  readonly outage: Outage;
}

export interface GrowthResult extends Propagation {
  readonly topology: TopologyName;
  readonly replicas: number;
  readonly links: number;
}

export interface LinkQualityResult extends Visited {
  readonly topology: TopologyName;
  readonly replicas: number;
  readonly quality: LinkQuality;
  readonly propagation: Propagation;
}

export interface ReportData {
  readonly options: Pick<ReportOptions, 'seed' | 'largest'>;
  readonly outages: readonly OutageResult[];
  readonly loss: readonly LinkQualityResult[];
  readonly delay: readonly LinkQualityResult[];
  readonly growth: readonly GrowthResult[];
}

export const ANTI_ENTROPY_MS = 10_000;
export const LAN: LinkQuality = { minMs: 1, maxMs: 5, loss: 0 };
export const WAN: LinkQuality = { minMs: 20, maxMs: 60, loss: 0 };

const MINUTE_MS = 60_000;
export const OUTAGE = { beforeMs: 3 * MINUTE_MS, downMs: 30 * MINUTE_MS, afterMs: 3 * MINUTE_MS } as const;
const WINDOW_MS = MINUTE_MS;
const REPLICAS = 13;
const LOSSES: readonly number[] = [0, 0.05, 0.2];
const DELAYS_MS: readonly number[] = [10, 100, 500];
const SIZES: readonly number[] = [3, 10, 30, 100, 300, 1_000];
/** The largest full mesh. In a larger one too many replicas would notify each other. */
const FULL_MESH_MAX = 300;
export const VISITORS: VisitorsSpec = { clients: 52, thinkMs: 4_000, keys: 100, writes: 0.1, roams: 0.02 };
/** The topologies in the charts. The results of the others lie between theirs. */
export const COMPARED: readonly TopologyName[] = ['full', 'ring', 'star', 'edge'];
const LINK_QUALITY_MS = MINUTE_MS;
const WRITES = 5;
const TIMEOUT_MS = 60 * MINUTE_MS;

interface Step {
  readonly what: string;
  /** The estimated duration on an idle machine, in milliseconds. */
  readonly workMs: number;
  run(): void;
}

/** Runs every experiment: a link outage, degraded links, and growing fleets. */
export function runExperiments(options: ReportOptions): ReportData {
  const outages: OutageResult[] = [];
  const loss: LinkQualityResult[] = [];
  const delay: LinkQualityResult[] = [];
  const growth: GrowthResult[] = [];
  const steps: Step[] = [
    ...growthSteps(options, (result) => growth.push(result)),
    ...LOSSES.flatMap((part) => linkQualitySteps(options, { ...WAN, loss: part }, (result) => loss.push(result))),
    ...DELAYS_MS.flatMap((ms) =>
      linkQualitySteps(options, { minMs: ms, maxMs: 2 * ms, loss: 0 }, (result) => delay.push(result)),
    ),
    ...outageSteps(options, (result) => outages.push(result)),
  ];
  const totalMs = steps.reduce((sum, { workMs }) => sum + workMs, 0);
  let doneMs = 0;
  for (const { what, workMs, run } of steps) {
    options.onStep(doneMs, totalMs, what);
    run();
    doneMs += workMs;
  }
  const { seed, largest } = options;
  return { options: { seed, largest }, outages, loss, delay, growth };
}

function outageSteps(options: ReportOptions, done: (result: OutageResult) => void): Step[] {
  const site = Array.from({ length: SITE_REPLICAS }, (_, i) => 1 + i);
  const cases: readonly (readonly [TopologyName, Links, readonly number[] | null])[] = [
    ['edge', [[0, 1]], site],
    ['chain', [[5, 6]], null],
    ['ring', [[5, 6]], null],
  ];
  return cases.map(([topology, cut, watched]) => ({
    what: `a link is down in ${TOPOLOGIES[topology].called}`,
    workMs: 2_500,
    run: () => {
      const fleet = fleetSpec(options, topology, REPLICAS, WAN);
      const times = { ...OUTAGE, windowMs: WINDOW_MS };
      done({ topology, replicas: REPLICAS, outage: outage({ fleet, visitors: VISITORS, cut, watched, ...times }) });
    },
  }));
}

function linkQualitySteps(
  options: ReportOptions,
  quality: LinkQuality,
  done: (result: LinkQualityResult) => void,
): Step[] {
  const { loss, minMs, maxMs } = quality;
  return COMPARED.map((topology) => ({
    what: `${loss > 0 ? `${100 * loss} % of the messages are lost` : `messages take ${minMs} to ${maxMs} ms`} in ${TOPOLOGIES[topology].called}`,
    workMs: topology === 'full' ? 600 : 300,
    run: () => {
      const fleet = fleetSpec(options, topology, REPLICAS, quality);
      const visited = visit(fleet, VISITORS, LINK_QUALITY_MS);
      const spread = propagation(fleet, 2 * WRITES, TIMEOUT_MS);
      done({ topology, replicas: REPLICAS, quality, ...visited, propagation: spread });
    },
  }));
}

function growthSteps(options: ReportOptions, done: (result: GrowthResult) => void): Step[] {
  return SIZES.filter((size) => size <= options.largest).flatMap((replicas) =>
    TOPOLOGY_NAMES.filter((name) => name !== 'full' || replicas <= FULL_MESH_MAX).map((topology) => ({
      what: `${replicas} replicas in ${TOPOLOGIES[topology].called}`,
      workMs: (topology === 'full' ? 0.3 : 2 / replicas) * replicas ** 2,
      run: () => {
        const fleet = fleetSpec(options, topology, replicas, LAN);
        const spread = propagation(fleet, fleet.links.length < 1_000 ? WRITES : 3, TIMEOUT_MS);
        done({ topology, replicas, links: fleet.links.length, ...spread });
      },
    })),
  );
}

function fleetSpec({ seed }: ReportOptions, topology: TopologyName, replicas: number, quality: LinkQuality): FleetSpec {
  const links = TOPOLOGIES[topology].links(replicas, seededRandom(seed));
  return { replicas, links, quality, antiEntropyMs: ANTI_ENTROPY_MS, seed };
}
