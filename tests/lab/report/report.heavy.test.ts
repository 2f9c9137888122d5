import { describe, expect, test } from 'vitest';
import { drawn } from '../../../bench/report/chart.js';
import { conclusionOf } from '../../../bench/report/conclusion.js';
import type { ReportData } from '../../../bench/report/experiments.js';
import { sectionsOf } from '../../../bench/report/figures.js';
import type { FleetSpec } from '../../../bench/report/fleet.js';
import { outage } from '../../../bench/report/outage.js';
import { pageOf } from '../../../bench/report/page.js';
import { propagation } from '../../../bench/report/propagation.js';
import { TOPOLOGIES, TOPOLOGY_NAMES, type TopologyName } from '../../../bench/report/topology.js';
import { visit } from '../../../bench/report/visitors.js';
import { seededRandom } from '../../../src/base/random.js';

const QUALITY = { minMs: 10, maxMs: 20, loss: 0 };

function spec(topology: TopologyName, replicas: number, quality = QUALITY): FleetSpec {
  const links = TOPOLOGIES[topology].links(replicas, seededRandom(1));
  return { replicas, links, quality, antiEntropyMs: 10_000, seed: 1 };
}

describe('topologies', () => {
  test.each(TOPOLOGY_NAMES)('%s joins all replicas, and links none twice', (name) => {
    for (const n of [2, 3, 4, 5, 6, 9, 13, 50]) {
      const links = TOPOLOGIES[name].links(n, seededRandom(n));
      const groups = Array.from({ length: n }, (_, i) => i);
      for (const [a, b] of links) {
        const [from, to] = [groups[a] as number, groups[b] as number];
        groups.forEach((group, i) => {
          if (group === from) groups[i] = to;
        });
      }
      expect(new Set(groups).size, `${n}`).toBe(1);
      const names = links.map(([a, b]) => `${Math.min(a, b)} ${Math.max(a, b)}`);
      expect(new Set(names).size, `${n}`).toBe(names.length);
      expect(links.every(([a, b]) => a !== b && a >= 0 && b >= 0 && a < n && b < n)).toBe(true);
    }
  });
});

describe('how a write travels', () => {
  test('along a chain it takes as many steps as that has links', () => {
    const [short, long] = [5, 20].map((n) => propagation(spec('chain', n), 1, 60_000));
    // From the middle: an update notice, a pull and its reply for each link, 10 to 20 ms each.
    expect(short?.allMs).toBeGreaterThanOrEqual(2 * 3 * 10);
    expect(short?.allMs).toBeLessThanOrEqual(2 * 3 * 20 + 10);
    expect(long?.allMs).toBeGreaterThanOrEqual(10 * 3 * 10);
    expect(long?.late).toBe(0);
  });

  test('each replica pulls it once: messages grow with replicas in a tree, with links in a mesh', () => {
    const messages = (name: TopologyName, n: number): number => propagation(spec(name, n), 3, 60_000).messages;
    expect(messages('tree', 40) / messages('tree', 10)).toBeLessThan(6);
    expect(messages('full', 40) / messages('full', 10)).toBeGreaterThan(8);
  });

  test('says which writes were not everywhere in time', () => {
    expect(propagation(spec('chain', 10, { ...QUALITY, loss: 1 }), 2, 30_000)).toMatchObject({ late: 2 });
  });
});

const VISITORS = { clients: 20, thinkMs: 1_000, keys: 10, writes: 0.3, roams: 0.05 };

describe('what clients see', () => {
  test('an outage makes reads stale and sessions wait, and ends', () => {
    const minute = 60_000;
    const times = { beforeMs: 2 * minute, downMs: 4 * minute, afterMs: 2 * minute, windowMs: minute };
    const { windows, caughtUpMs } = outage({
      fleet: spec('chain', 4),
      visitors: VISITORS,
      cut: [[1, 2]],
      watched: null,
      ...times,
    });
    const [before, down, after] = [windows.slice(0, 2), windows.slice(3, 6), windows.slice(-1)].map((part) => ({
      stale: Math.max(...part.map(({ stale }) => stale)),
      missing: Math.max(...part.map(({ missing }) => missing)),
      p99Ms: Math.max(...part.map(({ p99Ms }) => p99Ms)),
    }));
    expect(windows.length).toBe(8);
    expect(before?.stale).toBeLessThan(0.1);
    expect(down?.stale).toBeGreaterThan(0.2);
    expect(down?.missing).toBeGreaterThan(before?.missing as number);
    expect(down?.p99Ms).toBeGreaterThan(10 * (before?.p99Ms as number));
    expect(after?.stale).toBeLessThan(0.1);
    expect(caughtUpMs).toBeLessThan(30_000);
  });

  test('loss costs time and nothing else', () => {
    const [good, bad] = [0, 0.3].map((loss) => visit(spec('ring', 6, { ...QUALITY, loss }), VISITORS, 120_000));
    expect(bad?.stale).toBeGreaterThan(good?.stale as number);
    expect(propagation(spec('ring', 6, { ...QUALITY, loss: 0.3 }), 3, 600_000).late).toBe(0);
  });
});

describe('the page', () => {
  const outage = {
    caughtUpMs: 2_000,
    windows: [-60_000, 60_000, 120_000].map((endMs) => ({
      endMs,
      reads: 100,
      writes: 10,
      stale: endMs > 0 ? 0.25 : 0,
      missing: 0,
      medianMs: 0,
      p99Ms: 5_000,
      bytesPerSecond: 1_000,
    })),
  };
  const grown = {
    halfMs: 1,
    allMs: 2,
    messages: 3,
    bytes: 4,
    late: 0,
    links: 2,
    topology: 'ring',
    replicas: 3,
  } as const;
  const data: ReportData = {
    options: { seed: 1, largest: 3 },
    outages: [{ topology: 'edge', replicas: 13, outage }],
    loss: [],
    delay: [],
    growth: [grown, { ...grown, replicas: 10, allMs: 20 }],
  };

  test('begins with a one-sentence summary', () => {
    const { lead } = conclusionOf(data);
    expect(lead).toMatch(/^Users keep working .* replicas converge 2 s after .* 25 % of their reads/);
    const page = pageOf(conclusionOf(data), sectionsOf(data), []);
    expect(page.indexOf(lead)).toBeLessThan(page.indexOf('<svg'));
  });

  test('is self-contained, has no script, and shows every line of every chart', () => {
    const page = pageOf({ title: 'a </title> & more', lead: '<b>', advice: [] }, sectionsOf(data), ['how']);
    expect(page).not.toMatch(/<script|(src|href)=/);
    expect(page).toContain('<title>a &lt;/title&gt; &amp; more</title>');
    const charts = sectionsOf(data).flatMap((section) => section.charts);
    expect(page.match(/<figure>/g)).toHaveLength(charts.length);
    expect(page.match(/<li><svg/g)).toHaveLength(charts.flatMap(({ series }) => series).length);
    expect(page).not.toMatch(/NaN|Infinity|undefined/);
  });

  test('draws each value where its axis says it is', () => {
    const chart = { title: 't', x: 'x', formatX: String, formatY: String, isLogX: false, isLogY: false };
    const svg = drawn({
      ...chart,
      series: ['a'],
      columns: [
        [0, 10],
        [0, 40],
      ],
    });
    // The axes end at the last value, which is a round one.
    expect(svg).toContain('d="M52 184L348 10"');
    expect([...svg.matchAll(/text-anchor="end">(\d+)</g)].map(([, tick]) => tick)).toEqual([
      '0',
      '10',
      '20',
      '30',
      '40',
    ]);
    const log = drawn({
      ...chart,
      isLogX: true,
      isLogY: true,
      series: ['a'],
      columns: [
        [1, 100],
        [10, null],
      ],
    });
    expect(log).toContain('d="M52 184"');
  });
});
