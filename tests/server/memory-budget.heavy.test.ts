import { execa } from 'execa';
import { expect, test } from 'vitest';
import { STORAGE_LIMITS } from '../../src/disk/limits.js';
import { budgetOf, storageTuningOf } from '../../src/server/memory-budget.js';

const MIB = 2 ** 20;
/** The young generation exceeds its capacity for as long as incremental marking takes, as sizing.md says. */
const WITHOUT_OVERSHOOT = ['--no-incremental-marking'];

test('the budget is the configured one, or else the limit of the cgroup', () => {
  expect(budgetOf(300e6, 256e6)).toBe(300e6);
  expect(budgetOf(undefined, 256e6)).toBe(256e6);
  expect(budgetOf(undefined, 64e6)).toBe(128e6);
});

test.each([undefined, 0, 2 ** 63 - 4096, 2 ** 64])('a cgroup that reports %s has no limit', (reported) => {
  expect(budgetOf(undefined, reported)).toBeUndefined();
});

test('a budget shrinks the buffers of the store, and never enlarges them', () => {
  expect(storageTuningOf(256 * MIB)).toMatchObject({
    limits: { layerKeysMax: 16_384, checkpointLogBytes: 4 * MIB },
    noReadAhead: true,
  });
  for (const ample of [undefined, 64_000 * MIB])
    expect({ limits: STORAGE_LIMITS, noReadAhead: false }).toMatchObject(storageTuningOf(ample));
});

/** The peak size of the young generation, in MiB, while many objects survive in it. */
async function youngMib(budget) {
  const engine = new URL('../../dist/src/server/engine.js', import.meta.url);
  const program = `
    import { getHeapSpaceStatistics } from 'node:v8';
    import { setImmediate } from 'node:timers/promises';
    import { tuneEngine } from ${JSON.stringify(engine.href)};
    tuneEngine(false, ${budget});
    const kept = [];
    let peak = 0;
    for (let i = 0; i < 300_000; i++) {
      kept.push({ i, list: [i] });
      if (i % 2_000 > 0) continue;
      await setImmediate();
      peak = Math.max(peak, getHeapSpaceStatistics().find((space) => space.space_name === 'new_space').space_size);
    }
    console.log(peak);`;
  // The first flag makes the result independent of the machine's memory.
  const flags = ['--max-semi-space-size=16', ...WITHOUT_OVERSHOOT, '--input-type=module'];
  return Number((await execa(process.execPath, [...flags, '-e', program])).stdout) / MIB;
}

test('a budget stops the growth of the young generation', async () => {
  const [limited, free] = await Promise.all([youngMib(256e6), youngMib(undefined)]);
  expect(limited).toBeLessThanOrEqual(8);
  expect(free).toBeGreaterThan(8);
});

/** The largest capacity of both halves, in MiB, after a long synchronous step in which everything survives. */
async function capacityAfter(steps) {
  const young = new URL('../../dist/src/server/young-generation.js', import.meta.url);
  const program = `
    import { getHeapSpaceStatistics } from 'node:v8';
    import { setImmediate } from 'node:timers/promises';
    import { limitYoungGeneration, withoutYoungGrowth } from ${JSON.stringify(young.href)};
    let peak = 0;
    function burst() {
      const kept = [];
      for (let i = 0; i < 2_500; i++) kept.push(new Array(4_096));
      const space = getHeapSpaceStatistics().find((it) => it.space_name === 'new_space');
      peak = Math.max(peak, 2 * (space.space_used_size + space.space_available_size));
    }
    ${steps};
    console.log(peak);`;
  const flags = [...WITHOUT_OVERSHOOT, '--input-type=module'];
  return Number((await execa(process.execPath, [...flags, '-e', program], { env: { NODE_OPTIONS: '' } })).stdout) / MIB;
}

test.each([
  [undefined, 32],
  [2e9, 32],
  [512 * MIB, 16],
  [256 * MIB, 8],
])('with a budget of %s bytes, the young generation grows to at most %i MiB in long steps', async (budget, mibMax) => {
  const mib = await capacityAfter(`
    limitYoungGeneration(${budget});
    for (let i = 0; i < 3; i++) await setImmediate(burst()).then(() => setImmediate())`);
  expect(mib).toBeLessThanOrEqual(mibMax);
  expect(mib).toBeGreaterThanOrEqual(mibMax / 2);
});

test('the young generation does not grow while a server replays its log', async () => {
  expect(await capacityAfter(`await withoutYoungGrowth(${256 * MIB}, async () => burst())`)).toBeLessThanOrEqual(8);
});
