import { expect, test } from 'vitest';
import { renaming } from '../../../src/kv/core/forks/rewrite.js';
import { NO_WRITES } from '../../../src/kv/core/keys/summary.js';
import { branchOf } from '../../../src/kv/core/log/timelines.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';

// A bundle, or a peer of an earlier release, may deliver a base without the starts of its unclaimed writes.
test('a share that begins with a write of the other branch is divided at the fork', () => {
  const origin = 'a#1';
  const fork = { origin, after: 2, first: 10, id: 7 };
  const share = { origin, first: 5, acceptTime: 12, sum: 5, restarts: [{ last: 5, next: 10, sum: 1 }] };
  const operation = kvMachine.total(new TextEncoder().encode('5'), null);
  const summary = { ...NO_WRITES, kind: 'sum', shares: [share] };
  const base = { origin, acceptTime: 12, client: 'app', clientTime: 2, key: 'k', operation, summary };
  expect(renaming(origin, fork)(base).summary.shares).toEqual([
    { origin, first: 5, acceptTime: 5, sum: 1 },
    { origin: branchOf(fork), first: 10, acceptTime: 12, sum: 4 },
  ]);
});
