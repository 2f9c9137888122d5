import type { Chart } from './chart.js';
import {
  COMPARED,
  type GrowthResult,
  OUTAGE,
  type OutageResult,
  type ReportData,
  type WeatherResult,
} from './experiments.js';
import { TOPOLOGIES, type TopologyName } from './topology.js';
import { bytes, count, duration, percent } from './units.js';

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
    weatherSection('When links lose messages', data.loss, 'messages lost', ({ quality }) => quality.loss, percent),
    weatherSection(
      'When links are slow',
      data.delay,
      'time of a message, one way',
      ({ quality }) => quality.minMs,
      duration,
    ),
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
      'Every replica goes on taking reads and writes. A read is old if another write was accepted somewhere that it does not show. A session ' +
        'that moves to a replica without what it has seen is told so (ERR_DEP), and tries another.',
    ],
    charts: [
      chart('Reads that show an old value', percent, ({ stale }) => stale),
      chart(
        'Age of the oldest 1 % of the reads',
        (minutes) => `${minutes} min`,
        ({ p99Ms }) => p99Ms / MINUTE_MS,
      ),
      chart('Operations that had to go elsewhere (ERR_DEP)', percent, ({ missing }) => missing),
      chart('Sent between replicas in a second', bytes, ({ bytesPerSecond }) => bytesPerSecond),
    ],
    table: {
      head: ['where', 'minute', 'reads', 'old', 'age of the oldest 1 %', 'ERR_DEP', 'sent in a second'],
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

function weatherSection(
  title: string,
  results: readonly WeatherResult[],
  x: string,
  xOf: (result: WeatherResult) => number,
  formatX: Chart['formatX'],
): Section {
  const xs = [...new Set(results.map(xOf))];
  const isLogX = xs.every((value) => value > 0);
  const chart = (
    title: string,
    formatY: Chart['formatY'],
    of: (result: WeatherResult) => number,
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
    text: [
      'It costs time and nothing else: a message that is lost is sent again, and news is told again with the next write.',
    ],
    charts: [
      chart('Until a write is on every replica', duration, ({ propagation }) => propagation.allMs, true),
      chart('Reads that show an old value', percent, ({ stale }) => stale),
      chart('Sent between replicas for a write', bytes, ({ bytesPerWrite }) => bytesPerWrite),
    ],
    table: {
      head: ['linked as', x, 'everywhere after', 'old reads', 'age of the oldest 1 %', 'ERR_DEP', 'sent for a write'],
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
      'One write, while nothing else happens, on links of 1 to 5 ms. Every message says what its sender holds, an entry for each replica that ' +
        'ever was a member: retire those that will not return.',
    ],
    charts: [
      chart('Until a write is on every replica', duration, ({ allMs }) => allMs),
      chart('Messages for a write', count, ({ messages }) => messages),
      chart('Sent for a write', bytes, ({ bytes: sent }) => sent),
    ],
    table: {
      head: [
        'linked as',
        'replicas',
        'links',
        'half hold it after',
        'all hold it after',
        'messages',
        'sent',
        'sent by a replica',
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
