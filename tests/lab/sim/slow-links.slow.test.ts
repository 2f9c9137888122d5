import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import type { Plan, PlannedAction } from '../../../src/lab/sim/plan.js';
import { runPlan } from '../../../src/lab/sim/run.js';
import { isLong } from '../../support/length.js';
import { QUIET } from './plans.js';

const WRITES = 300;
const BYTES = 1_500;
const BEGUN_MS = 30_000;

/** The seconds that a new replica takes to get 450 kB over a link of the given bytes per second. */
function secondsFor(bytesPerSecond: number, delayMs = 20): number | null {
  const client = 'c1';
  const actions: PlannedAction[] = [
    { at: 0, action: { kind: 'roam', client, replica: '1' } },
    ...Array.from({ length: WRITES }, (_, i): PlannedAction => {
      return { at: 100 * i, action: { kind: 'put', client, key: `k${i}`, value: `${i}`.padEnd(BYTES, 'x') } };
    }),
    ...(['1', '2'] as const).map((from): PlannedAction => {
      const to = from === '1' ? '2' : '1';
      return { at: BEGUN_MS, action: { kind: 'pace', from, to, bytesPerSecond, delayMs } };
    }),
    { at: BEGUN_MS, action: { kind: 'join', replica: '2' } },
  ];
  const plan: Plan = { ...QUIET, replicas: ['1'], antiEntropyMs: 1_000, durationMs: BEGUN_MS, actions };
  const { failures, rounds } = runPlan(plan, { checksum: (bytes) => crc32(bytes) });
  expect(failures).toEqual([]);
  return rounds;
}

const RATES = isLong ? [5_000, 50_000] : [50_000];

test.each(RATES)('a new replica catches up as fast as %i bytes a second allow', (bytesPerSecond) => {
  const needed = (WRITES * BYTES) / bytesPerSecond;
  const took = secondsFor(bytesPerSecond);
  expect(took).toBeGreaterThanOrEqual(Math.floor(needed));
  expect(took).toBeLessThanOrEqual(1.5 * needed + 5);
});

test('a new replica catches up over the slowest supported link: 2 kB/s, with 2 seconds of delay', () => {
  expect(secondsFor(2_000, 2_000)).toBeGreaterThanOrEqual((WRITES * BYTES) / 2_000);
});
