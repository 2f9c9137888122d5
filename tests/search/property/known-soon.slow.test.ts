import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { Outcome } from '../../../src/base/outcome.js';
import type { UpdateNotice } from '../../../src/kv/core/messages/messages.js';
import type { WriteState, WriteStateRequest } from '../../../src/kv/core/messages/read.js';
import type { DriverSettings } from '../../../src/kv/driver/settings.js';
import { type Node, World } from '../../kv/driver/world.js';
import { cases } from '../../support/length.js';

/** How long a message takes, one way: long enough that little else counts. */
const DELAY_MS = 20;
const HOUR = 3_600_000;

interface Graph {
  readonly size: number;
  readonly edges: readonly (readonly [number, number])[];
}

/** Connected: a random tree, and some more links. */
const graph: fc.Arbitrary<Graph> = fc
  .record({
    parents: fc.array(fc.nat({ max: 1_000 }), { minLength: 2, maxLength: 13 }),
    more: fc.array(fc.tuple(fc.nat({ max: 1_000 }), fc.nat({ max: 1_000 })), { maxLength: 8 }),
  })
  .map(({ parents, more }) => {
    const size = parents.length + 1;
    const pairs = [
      ...parents.map((parent, i) => [i + 1, parent % (i + 1)] as const),
      ...more.map(([a, b]) => [Math.max(a % size, b % size), Math.min(a % size, b % size)] as const),
    ];
    const edges = new Map(pairs.filter(([a, b]) => a !== b).map((pair) => [pair.join(' '), pair]));
    return { size, edges: [...edges.values()] };
  });

const sum = (numbers: readonly number[]): number => numbers.reduce((a, b) => a + b, 0);

const ring = (size: number): Graph => ({
  size,
  edges: Array.from({ length: size }, (_, i) => [i, (i + 1) % size] as const),
});
const star = (size: number): Graph => ({
  size,
  edges: Array.from({ length: size - 1 }, (_, i) => [i + 1, 0] as const),
});
const mesh = (size: number): Graph => ({
  size,
  edges: Array.from({ length: size }, (_, i) => Array.from({ length: i }, (_, j) => [i, j] as const)).flat(),
});

/** How many links each is away from the first. */
function depths({ size, edges }: Graph): number[] {
  const depth = Array<number>(size).fill(Number.POSITIVE_INFINITY);
  depth[0] = 0;
  for (let round = 0; round < size; round++) {
    for (const [a, b] of edges) {
      depth[a] = Math.min(depth[a] as number, (depth[b] as number) + 1);
      depth[b] = Math.min(depth[b] as number, (depth[a] as number) + 1);
    }
  }
  return depth;
}

/** In how many message delays it is known: a write needs three for each link, the answer one, or three while the link is busy. */
const delaysMax = (depth: number): number => 5 * depth + 4;

/**
 * The calls that this takes: update notices and pulls of the write, the survey over each link, and each reply over each
 * link on its path.
 */
function callsMax(graph: Graph): number {
  return 4 * graph.edges.length + 3 * graph.size + sum(depths(graph));
}

class Fleet {
  readonly world = new World(1, [DELAY_MS, DELAY_MS]);
  readonly nodes: readonly Node[];
  #writes = 0;

  constructor({ size, edges }: Graph, settings: Partial<DriverSettings> = { antiEntropyMs: HOUR }) {
    this.nodes = Array.from({ length: size }, (_, i) => this.world.start(`r${i}`, settings));
    for (const [a, b] of edges) this.world.link(this.nodes[a] as Node, this.nodes[b] as Node);
    this.world.sleep(10_000);
  }

  put(node: Node): WriteStateRequest['stamp'] {
    this.world.put(node, `k${++this.#writes}`);
    const { origin, seen } = this.world.status(node);
    return { origin, acceptTime: seen.get(origin) };
  }

  /** The first writes, and waits. Returns how many message delays that takes, and how many calls. */
  wait(wanted: { readonly holders: number; readonly stable: boolean }) {
    const [first] = this.nodes as [Node];
    const { world } = this;
    const request = { stamp: this.put(first), budgetMs: 30_000, ...wanted };
    const [begun, calls] = [world.scheduler.now, this.calls];
    const outcome: Outcome<WriteState> = world.answer((done) => first.line.writeState(request, 60_000, done));
    if (!outcome.ok) throw outcome.error;
    const delays = (world.scheduler.now - begun) / DELAY_MS;
    world.sleep(5_000);
    return { state: outcome.value, delays, calls: this.calls - calls };
  }

  get calls(): number {
    return this.world.calls('news') + this.world.calls('pull');
  }
}

/** Makes a replica act as one that does not support surveys. */
function forgetSurveys({ driver }: Node): void {
  const news = driver.news.bind(driver);
  driver.news = ({ surveys: _, ...known }: UpdateNotice, done) => news(known, done);
}

function checkSoon(graph: Graph): void {
  const fleet = new Fleet(graph);
  const depth = Math.max(...depths(graph));
  for (const wanted of [
    { holders: graph.size, stable: false },
    { holders: 0, stable: true },
    { holders: Math.ceil(graph.size / 2), stable: false },
  ]) {
    const { state, delays, calls } = fleet.wait(wanted);
    expect(state.holders.length).toBeGreaterThanOrEqual(wanted.holders);
    expect(state.stable || !wanted.stable).toBe(true);
    expect(delays).toBeLessThanOrEqual(delaysMax(depth));
    expect(calls).toBeLessThanOrEqual(callsMax(graph));
  }
  const { calls } = fleet;
  fleet.world.sleep(60_000);
  expect(fleet.calls).toBe(calls);
}

describe('the replication state of a write', () => {
  test.each([
    ['a ring of 15', ring(15)],
    ['a ring of 30', ring(30)],
    ['a star of 30', star(30)],
    ['a mesh of 12', mesh(12)],
  ])('is known about as soon as it is true, in %s', (_, graph) => checkSoon(graph));

  test('is known about as soon as it is true, however replicas are linked, and costs nothing afterwards', async () => {
    await fc.assert(fc.property(graph, checkSoon), cases(60));
  });

  test('is known with one member absent, and counts the remaining holders', () => {
    const fleet = new Fleet(ring(10));
    fleet.nodes[5]?.host.end();
    const { state, delays } = fleet.wait({ holders: 9, stable: false });
    expect(state.waitsFor).toEqual([expect.stringContaining('r5#')]);
    expect(delays).toBeLessThanOrEqual(delaysMax(5));
  });

  test('is known later for replicas of an earlier version, from what they show their neighbours', () => {
    const fleet = new Fleet(ring(10), { antiEntropyMs: 1_000, compactMs: 10_000 });
    forgetSurveys(fleet.nodes[4] as Node);
    expect(fleet.wait({ holders: 9, stable: false }).delays).toBeLessThanOrEqual(delaysMax(5));
    expect(fleet.wait({ holders: 0, stable: true })).toMatchObject({ state: { stable: true } });
    // Others are out of reach of a survey behind two of them.
    for (const at of [2, 7]) forgetSurveys(fleet.nodes[at] as Node);
    expect(fleet.wait({ holders: 10, stable: true })).toMatchObject({ state: { stable: true } });
  });

  test('is not stable until every member holds all writes that precede it, whoever writes meanwhile', async () => {
    const step = fc.record({ writer: fc.nat({ max: 1_000 }), pauseMs: fc.nat({ max: 3 * DELAY_MS }) });
    const check = (graph: Graph, steps: readonly (typeof step extends fc.Arbitrary<infer T> ? T : never)[]): void => {
      const fleet = new Fleet(graph);
      const { world, nodes } = fleet;
      const written: WriteStateRequest['stamp'][] = [];
      let answered = 0;
      for (const { writer, pauseMs } of steps) {
        const node = nodes[writer % nodes.length] as Node;
        const stamp = fleet.put(node);
        written.push(stamp);
        const request = { stamp, holders: 0, stable: true, budgetMs: 30_000 };
        node.driver.writeState(request, (outcome) => {
          expect(outcome).toMatchObject({ ok: true, value: { stable: true } });
          answered += 1;
          const before = written.filter(({ acceptTime }) => acceptTime <= stamp.acceptTime);
          for (const { driver } of nodes) {
            driver.status((status) => {
              if (!status.ok) throw status.error;
              for (const { origin, acceptTime } of before)
                expect(status.value.seen.covers(origin, acceptTime)).toBe(true);
              expect(status.value.seen.highestTime()).toBeGreaterThanOrEqual(stamp.acceptTime);
            });
          }
        });
        world.sleep(pauseMs);
      }
      world.sleep(25_000);
      expect(answered).toBe(steps.length);
    };
    await fc.assert(fc.property(graph, fc.array(step, { minLength: 1, maxLength: 12 }), check), cases(60));
  });
});
