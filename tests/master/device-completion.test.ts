import { expect, test } from 'vitest';
import { complete } from '../../master/completion.js';

const IDS = { servers: ['s'], clients: ['c'], devices: ['d'] };

test.each([
  ['put ', ['c ', 'd ']],
  ['printStore ', ['s ', 'd ']],
  ['printProblems ', ['d ']],
  ['breakConnection ', ['s ', 'c ', 'd ']],
  ['joinDevice phone ', ['s ']],
])('completes "%s" with devices where they fit', (line, expected) => {
  expect(complete(line, IDS)[0]).toEqual(expected);
});
