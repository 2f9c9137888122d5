import { readFileSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { REJOINS_MAX } from '../../src/driver/settings.js';
import { runPlan } from '../../src/sim/run.js';
import { readPlan } from './plans.js';

test('two sides that refuse each other, with one replica between them, agree after few rejoins', () => {
  const script = readFileSync(new URL('seeds/seed-700111-rejoins-in-turn.txt', import.meta.url), 'utf8');
  const { faults, failures } = runPlan(readPlan(script.split('\n')), { checksum: (bytes) => crc32(bytes) });
  expect(failures).toEqual([]);
  expect(faults.get('rejoin')).toBeGreaterThan(2);
  expect(faults.get('rejoin')).toBeLessThan(REJOINS_MAX);
});
