import { bytes, count, duration, percent } from '../../src/lab/units.js';
import type { Chart } from './chart.js';
import {
  COMPARED,
  type GrowthResult,
  type LinkQualityResult,
  OUTAGE,
  type OutageResult,
  type ReportData,
} from './experiments.js';
import { TOPOLOGIES, type TopologyName } from './topology.js';

export interface Table {
  readonly head: readonly string[];
  readonly rows: readonly (readonly string[])[];
}

export interface Section {
  readonly title: string;
  /** Paragraphs that explain the charts. */
  readonly text: readonly string[];
  readonly charts: readonly Chart[];
  readonly table: Table;
}

const MINUTE_MS = 60_000;

export function sectionsOf(data: ReportData): readonly Section[] {
  return [
    outageSection(data.outages),
    linkQualitySection('When links lose messages', data.loss, 'messages lost', ({ quality }) => quality.loss, percent),
    linkQualitySection('When links are slow', data.delay, 'one-way latency', ({ quality }) => quality.minMs, duration),
    growthSection(data.growth),
  ];
}

const OUTAGES: Readonly<Partial<Record<TopologyName, string>>> = {
  edge: 'a site whose only link is down',
  chain: 'a chain, cut in the middle',
  ring: 'a ring, cut at one place',
};

function outageSection(results: readonly OutageResult[]): Section {
  const windows = results[0]?.outage.windows ?? [];
  const names = results.map(({ topology }) => OUTAGES[topology] ?? topology);
  const chart = (
    title: string,
    formatY: Chart['formatY'],
    of: (window: OutageResult['outage']['windows'][number]) => number,
  ): Chart => ({
    title,
    x: 'minutes since the link went down',
    isLogX: false,
    isLogY: false,
    formatX: String,
    formatY,
    shaded: { from: 0, to: OUTAGE.downMs / MINUTE_MS, what: 'link down' },
    series: names,
    columns: [
      windows.map(({ endMs }) => endMs / MINUTE_MS),
      ...results.map(({ outage }) => outage.windows.map((window) => finite(of(window)))),
    ],
  });
  return {
    title: `When a link is down for ${duration(OUTAGE.downMs)}`,
    text: [
      'Every replica keeps accepting reads and writes. A read is stale if it misses a write that some replica has accepted. A session ' +
        'that moves to a replica which lacks writes that it has seen gets ERR_DEP, and tries another.',
    ],
    charts: [
      chart('Stale reads', percent, ({ stale }) => stale),
      chart(
        'Staleness of reads, 99th percentile',
        (minutes) => `${minutes} min`,
        ({ p99Ms }) => p99Ms / MINUTE_MS,
      ),
      chart('Operations that needed another replica (ERR_DEP)', percent, ({ missing }) => missing),
      chart('Replication traffic per second', bytes, ({ bytesPerSecond }) => bytesPerSecond),
    ],
    table: {
      head: ['where', 'minute', 'reads', 'old', 'staleness, p99', 'ERR_DEP', 'traffic per second'],
      rows: results.flatMap(({ outage }, at) =>
        outage.windows
          .filter((_, i) => i % 5 === 4)
          .map((window) => [
            names[at] ?? '',
            String(Math.round(window.endMs / MINUTE_MS)),
            count(window.reads),
            percent(window.stale),
            duration(window.p99Ms),
            percent(window.missing),
            bytes(window.bytesPerSecond),
          ]),
      ),
    },
  };
}

function linkQualitySection(
  title: string,
  results: readonly LinkQualityResult[],
  x: string,
  xOf: (result: LinkQualityResult) => number,
  formatX: Chart['formatX'],
): Section {
  const xs = [...new Set(results.map(xOf))];
  const isLogX = xs.every((value) => value > 0);
  const chart = (
    title: string,
    formatY: Chart['formatY'],
    of: (result: LinkQualityResult) => number,
    isLogY = false,
  ): Chart => ({
    title,
    x,
    isLogX,
    isLogY,
    formatX,
    formatY,
    ...compared(xs, (name, at) => {
      const found = results.find((result) => result.topology === name && xOf(result) === at);
      return found === undefined ? null : of(found);
    }),
  });
  return {
    title,
    text: ['This costs only time: a lost message is sent again, and the next write repeats the update notice.'],
    charts: [
      chart('Time until a write is on every replica', duration, ({ propagation }) => propagation.allMs, true),
      chart('Stale reads', percent, ({ stale }) => stale),
      chart('Replication traffic per write', bytes, ({ bytesPerWrite }) => bytesPerWrite),
    ],
    table: {
      head: ['topology', x, 'everywhere after', 'stale reads', 'staleness, p99', 'ERR_DEP', 'traffic per write'],
      rows: results.map((result) => [
        TOPOLOGIES[result.topology].called,
        formatX(xOf(result)),
        duration(result.propagation.allMs),
        percent(result.stale),
        duration(result.p99Ms),
        percent(result.missing),
        bytes(result.bytesPerWrite),
      ]),
    },
  };
}

function growthSection(results: readonly GrowthResult[]): Section {
  const sizes = [...new Set(results.map(({ replicas }) => replicas))];
  const chart = (title: string, formatY: Chart['formatY'], of: (result: GrowthResult) => number): Chart => ({
    title,
    x: 'replicas',
    isLogX: true,
    isLogY: true,
    formatX: count,
    formatY,
    ...compared(sizes, (name, size) => {
      const found = results.find(({ topology, replicas }) => topology === name && replicas === size);
      return found === undefined ? null : of(found);
    }),
  });
  return {
    title: 'When there are more replicas',
    text: [
      'A single write in an idle cluster, on links of 1 to 5 ms. Every message carries a version vector with an entry for each replica that ' +
        'ever was a member: retire those that will not return.',
    ],
    charts: [
      chart('Time until a write is on every replica', duration, ({ allMs }) => allMs),
      chart('Messages per write', count, ({ messages }) => messages),
      chart('Traffic per write', bytes, ({ bytes: sent }) => sent),
    ],
    table: {
      head: [
        'topology',
        'replicas',
        'links',
        'half hold it after',
        'all hold it after',
        'messages',
        'sent',
        'sent per replica',
      ],
      rows: results.map((it) => [
        TOPOLOGIES[it.topology].called,
        count(it.replicas),
        count(it.links),
        duration(it.halfMs),
        duration(it.allMs),
        count(it.messages),
        bytes(it.bytes),
        bytes(it.bytes / it.replicas),
      ]),
    },
  };
}

/** Returns a series for each topology that the charts compare. */
function compared(
  xs: readonly number[],
  of: (name: TopologyName, x: number) => number | null,
): Pick<Chart, 'series' | 'columns'> {
  return {
    series: COMPARED.map((name) => TOPOLOGIES[name].called),
    columns: [xs, ...COMPARED.map((name) => xs.map((x) => finite(of(name, x))))],
  };
}

function finite(value: number | null): number | null {
  return value !== null && Number.isFinite(value) ? value : null;
}
