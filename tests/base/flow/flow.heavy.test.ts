import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Flow, type Piece } from '../../../src/base/flow/flow.js';
import { seededRandom } from '../../../src/base/random.js';
import { type Model, transfer } from './model-link.js';

const OPTIONS = { piecesMax: 48, pieceBytesMax: 1024 * 1024 };

function steady(bytesPerMs: number, roundTripMs: number): Model {
  return { bytesPerMs: () => bytesPerMs, roundTripMs: () => roundTripMs };
}

function between(least: number, most: number): fc.Arbitrary<number> {
  return fc.integer({ min: 0, max: 1_000 }).map((step) => least * (most / least) ** (step / 1_000));
}

/** From 2 kB/s to 10 MB/s, with a round trip that holds at most 1 MB. */
const links = fc.tuple(between(2, 10_000), between(1, 4_000)).filter(([perMs, ms]) => perMs * ms <= 1_000_000);

describe('a flow', () => {
  test('may send again after its connection has broken with a piece in flight', () => {
    const flow = new Flow({ piecesMax: 48, pieceBytesMax: 65_536 });
    flow.sent(0);
    flow.broke();
    expect(flow.waitMs(1_000)).toBe(0);
  });

  test('fills any link, and keeps its queue short', async () => {
    const property = fc.property(links, fc.constantFrom(1, 200, 1_050), ([perMs, ms], valueBytes) => {
      const sizeOf = (bytes: number): number => Math.max(Math.floor(bytes / valueBytes), 1) * valueBytes;
      const untilMs = Math.max(150 * ms, 60_000);
      const { rates, delayMs } = transfer({ ...steady(perMs, ms), sizeOf }, OPTIONS, untilMs);
      expect((rates(0, untilMs)[0] as number) / perMs).toBeGreaterThan(0.75);
      expect(delayMs(0, untilMs)).toBeLessThan(200 + 4_500 / perMs + ms / 8);
    });
    await fc.assert(property, { numRuns: 60 });
  });

  test('never holds others up for 600 ms at 64 kbit/s, also if its pieces fall short', () => {
    const sizeOf = (bytes: number): number => Math.floor(bytes / 1_000) * 1_000;
    const { delayMs } = transfer({ ...steady(8, 1), sizeOf }, { ...OPTIONS, pieceBytesMin: 2_200 }, 60_000);
    const delays = Array.from({ length: 50 }, (_, i) => delayMs(10_000 + 1_000 * i, 11_000 + 1_000 * i));
    expect(Math.max(...delays)).toBeLessThan(600);
  });

  test('sends no faster than the link after a pause', () => {
    const [bytesPerMs, roundTripMs] = [1_000, 1_000];
    const [flow] = transfer(steady(bytesPerMs, roundTripMs), OPTIONS, 40_000).flows;
    let [now, bytes] = [41_000, 0];
    for (; now < 41_500; now += flow.waitMs(now)) bytes += flow.sent(now).bytes;
    expect(bytes / (now - 41_000) / bytesPerMs).toBeCloseTo(1, 1);
  });

  test('keeps its window through the first round trip after a pause', () => {
    const [bytesPerMs, roundTripMs] = [250, 4_000];
    const [flow] = transfer(steady(bytesPerMs, roundTripMs), OPTIONS, 150_000).flows;
    const pieces: Piece[] = [];
    for (let now = 160_000; now < 160_000 + roundTripMs; now += flow.waitMs(now)) pieces.push(flow.sent(now));
    for (const piece of pieces) {
      flow.arrived(piece, piece.sentAt + roundTripMs + piece.bytes / bytesPerMs, true);
      expect(flow.windowBytes).toBeGreaterThan(0.9 * bytesPerMs * roundTripMs);
    }
  });

  test('keeps its limits, and never waits with nothing in flight, whatever the link and the clock do', async () => {
    const events = fc.record({
      kind: fc.constantFrom('send', 'send', 'send', 'arrive', 'arrive', 'short', 'drop', 'break'),
      afterMs: fc.oneof(fc.nat(50), fc.integer({ min: -100_000, max: 100_000 })),
      bytes: fc.oneof(fc.nat(2), fc.nat(2_000_000)),
    });
    const options = fc.record({
      piecesMax: fc.integer({ min: 1, max: 48 }),
      pieceBytesMax: between(1, 1e6).map(Math.round),
    });
    const property = fc.property(options, fc.array(events, { maxLength: 200, size: 'max' }), (limits, story) => {
      const flow = new Flow(limits);
      const flight: Piece[] = [];
      let now = 0;
      for (const { kind, afterMs, bytes } of story) {
        now += afterMs;
        if (kind === 'send' && flow.waitMs(now) === 0) flight.push(flow.sent(now));
        if (kind === 'break') flow.broke();
        const ended = kind === 'send' ? [] : flight.splice(0, kind === 'break' ? flight.length : 1);
        for (const piece of ended) {
          if (kind === 'drop') flow.dropped(piece);
          else flow.arrived(piece, now, kind === 'arrive', bytes);
        }
        expect(flight.length).toBeLessThanOrEqual(limits.piecesMax);
        expect(Number.isInteger(flow.pieceBytes) && flow.pieceBytes >= 1).toBe(true);
        expect(flow.pieceBytes).toBeLessThanOrEqual(limits.pieceBytesMax);
        expect(flow.waitMs(now)).toBeLessThanOrEqual(flight.length === 0 ? 0 : Number.POSITIVE_INFINITY);
      }
    });
    await fc.assert(property, { numRuns: 100 });
  });

  test('shares a link with flows that start later, and their queues do not add up over time', () => {
    const { rates, delayMs } = transfer(steady(125, 50), OPTIONS, 300_000, [0, 7_000, 33_000]);
    expect(Math.min(...rates(240_000, 300_000))).toBeGreaterThan(125 / 6);
    expect(delayMs(240_000, 300_000)).toBeLessThan(250);
  });

  test("yields to another program's queue without stopping, and recovers when that is gone", () => {
    const roundTripMs = (now: number): number => (now > 10_000 && now < 35_000 ? 1_500 : 50);
    const { rates } = transfer({ bytesPerMs: () => 125, roundTripMs }, OPTIONS, 70_000);
    expect(rates(15_000, 35_000)[0]).toBeLessThan(125 / 10);
    expect(rates(15_000, 35_000)[0]).toBeGreaterThan(1);
    expect(rates(40_000, 70_000)[0]).toBeGreaterThan(110);
  });

  test.each([600, 900])('takes a delay of %i ms that lasts for a longer route', (laterMs) => {
    const roundTripMs = (now: number): number => (now > 10_000 ? laterMs : 20);
    const { rates } = transfer({ bytesPerMs: () => 250, roundTripMs }, OPTIONS, 150_000);
    expect(rates(90_000, 150_000)[0]).toBeGreaterThan(200);
  });

  test.each([5_000, 9_000, 14_000])('takes a steady delay from %i ms on for a longer path within seconds', (from) => {
    const roundTripMs = (now: number): number => (now > from ? 300 : 30);
    const { rates } = transfer({ bytesPerMs: () => 250, roundTripMs }, OPTIONS, 40_000);
    expect(rates(from + 12_000, from + 20_000)[0]).toBeGreaterThan(200);
  });

  test('keeps yielding to a short queue that grows and shrinks', () => {
    const roundTripMs = (now: number): number => (now > 5_000 ? 250 + (now % 8_000) / 20 : 30);
    const { rates } = transfer({ bytesPerMs: () => 250, roundTripMs }, OPTIONS, 30_000);
    expect(rates(12_000, 30_000)[0]).toBeLessThan(250 / 10);
  });

  test('follows a rate that falls and rises', () => {
    const bytesPerMs = (now: number): number => (now > 30_000 && now < 150_000 ? 8 : 1_000);
    const { rates, delayMs } = transfer({ bytesPerMs, roundTripMs: () => 600 }, OPTIONS, 200_000);
    expect(delayMs(130_000, 150_000)).toBeLessThan(600);
    expect(rates(170_000, 200_000)[0]).toBeGreaterThan(900);
  });

  test('does not take jitter for a queue', () => {
    const random = seededRandom(1);
    const roundTripMs = (now: number): number => (now < 50 ? 50 : 90 + random.below(150));
    const { rates } = transfer({ bytesPerMs: () => 1_000, roundTripMs }, OPTIONS, 30_000);
    expect(rates(0, 30_000)[0]).toBeGreaterThan(700);
  });

  test('does not take a busy peer on a fast network for a queue', () => {
    const { rates } = transfer({ ...steady(10_000, 1), stallMs: 200 }, OPTIONS, 30_000);
    expect(rates(5_000, 30_000)[0]).toBeGreaterThan(2_500);
  });

  test('with one piece in flight uses the share of the link that its target allows', () => {
    const alone = { ...OPTIONS, piecesMax: 1, targetRoundTrips: 5 };
    const { rates, mostInFlight } = transfer(steady(125, 600), alone, 90_000);
    expect(mostInFlight).toBe(1);
    expect(rates(0, 90_000)[0]).toBeGreaterThan(0.75 * 125);
  });
});
