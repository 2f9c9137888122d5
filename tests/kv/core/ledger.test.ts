import { expect, test } from 'vitest';
import { stampOrder } from '../../../src/kv/core/model/write.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { logOver } from './replicas.js';

test('two lost values that end with the same write are both listed, each once', () => {
  const rules = { machine: kvMachine, order: stampOrder('higher'), retryWindow: 0 };
  const { ledger } = logOver(rules);
  const totalOf = (origin, acceptTime, text) => {
    const operation = kvMachine.total(new TextEncoder().encode(text), null);
    return { origin, acceptTime, client: origin, clientTime: 1, key: 'k', operation };
  };
  for (const text of ['ac', 'bc', 'ac', 'bc'])
    ledger.lost(totalOf('a#1', 10, text), totalOf('b#1', 20, 'd'), 'overwritten');
  expect(ledger.all.map(({ operation }) => new TextDecoder().decode(operation.value)).sort()).toEqual(['ac', 'bc']);
});
