import { expect, test } from 'vitest';
import { FAULTS } from './faults.js';
import { RULES } from './rules.js';

test('faults.ts has a fault for each shipped alert', () => {
  const shown = new Set(FAULTS.flatMap(({ alerts }) => Object.keys(alerts)));
  expect([...shown].sort()).toEqual(RULES.map(({ alert }) => alert).sort());
});
