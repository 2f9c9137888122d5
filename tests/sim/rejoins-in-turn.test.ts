import { readFileSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { REJOINS_MAX } from '../../src/driver/settings.js';
import { runPlan } from '../../src/sim/run.js';
import { PlanScript } from '../../src/sim/script.js';

test('a replica between two sides that refuse each other pauses, so that they agree after few rejoins', () => {
  const script = new PlanScript();
  for (const line of readFileSync(new URL('seeds/seed-700111-rejoins-in-turn.txt', import.meta.url), 'utf8').split(
    '\n',
  )) {
    const [command, ...words] = line.replaceAll('"', '').split(' ');
    if (command === 'simulate') script.set(words);
    if (command === 'at') script.add(words[0], words.slice(1));
  }
  const { faults, failures } = runPlan(script.plan(), { checksum: (bytes) => crc32(bytes) });
  expect(failures).toEqual([]);
  expect(faults.get('rejoin')).toBeGreaterThan(2);
  expect(faults.get('rejoin')).toBeLessThan(REJOINS_MAX);
});
