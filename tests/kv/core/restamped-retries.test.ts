import { expect, test } from 'vitest';
import { buildBase } from '../../../src/kv/core/bases/bases.js';
import { foldHistory } from '../../../src/kv/core/keys/key-history.js';
import { stampOrder } from '../../../src/kv/core/model/write.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { append, DAY } from './sites.js';

test('a read does not apply the retry of a compacted, restamped operation that kept a wrong stamp', () => {
  const rules = { machine: kvMachine, order: stampOrder('higher'), retryWindow: 100, mayJump: true };
  const copy = { client: 'ana', clientTime: 1, key: 'notes', operation: append('once;') };
  const restamped = { ...copy, origin: 'till~0#7', acceptTime: 1_000 };
  const retry = { ...copy, origin: 'office#1', acceptTime: 365 * DAY * 2_048 };
  const base = buildBase({ floor: null, writes: [restamped], repeats: [], settled: 0 }, rules);
  expect(new TextDecoder().decode(foldHistory(base, [retry], rules).value)).toBe('once;');
});
