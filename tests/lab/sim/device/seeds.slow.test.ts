import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { DEVICE_CHECKS } from '../../../../src/lab/check/report.js';
import { generatePlan } from '../../../../src/lab/sim/generate.js';
import { checkPlan } from '../../../../src/lab/sim/verdict.js';

test('devices keep their guarantees under all faults, and each check has cases', { timeout: 300_000 }, () => {
  const looked = new Set();
  for (const seed of [2, 5, 7, 10, 12, 15, 17, 20, 22, 25, 27, 30]) {
    const world = { replicas: 3, clients: 1, devices: 2 + (seed % 2), hours: 0.025, thinkMs: 2_000 };
    const plan = generatePlan(seed, { ...world, faults: 'all', limits: seed % 3 === 0 ? 'small' : 'usual' });
    const { violations, checked } = checkPlan(plan, { checksum: (bytes) => crc32(bytes) });
    expect(violations, `seed ${seed}`).toEqual([]);
    for (const check of DEVICE_CHECKS) if (checked[check] > 0) looked.add(check);
  }
  expect(DEVICE_CHECKS.filter((check) => !looked.has(check))).toEqual([]);
});
