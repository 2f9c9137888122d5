import { expect, test } from 'vitest';
import { ClientNames } from '../../../src/group/host/client-names.js';
import { encodeCommand } from '../../../src/group/machine/group-codec.js';
import { GroupState } from '../../../src/group/machine/group-state.js';
import { decodeSqlCommit, encodeSqlCommit } from '../../../src/group/machine/sql-commit.js';

test.for([
  ['a new ID', {}, 'c'],
  ['an ID from before the upgrade', { c: '' }, 'c'],
  ["another user's ID", { c: 'ann' }, 'c~ben'],
  ['an ID whose first user was evicted', { 'c~ben': 'ben' }, 'c~ben'],
  ['an ID whose owners an old snapshot has dropped', { c: '', 'c~ben': '' }, 'c~ben'],
  ['an ID whose alias another user has chosen', { c: 'ann', 'c~ben': 'ann' }, 'c~ben~ben'],
])('the name for %s', ([, owners, name]) => {
  expect(new ClientNames((client) => owners[client]).claim('c', 'ben')).toBe(name);
});

test('a claim holds until the log says otherwise', () => {
  const owners = {};
  const names = new ClientNames((client) => owners[client]);
  const both = () => ['ann', 'ben'].map((user) => names.claim('c', user));
  expect(both()).toEqual(['c', 'c~ben']);
  owners.c = 'ben';
  expect(both()).toEqual(['c~ann', 'c']);
});

test('owners survive a snapshot, and change nothing that earlier releases read of it', () => {
  const snapshotWith = (user) => {
    const [state, name] = [new GroupState(), { client: 'c', clientTime: 1, answered: 0, user }];
    state.apply(1, encodeCommand({ action: { kind: 'open', timeoutMs: 1_000 }, ...name }));
    const outcomes = [
      { ...name, client: 'embedded', user: undefined, answer: null },
      { ...name, answer: null },
    ];
    const commit = { database: 'd', isFirst: true, isLast: true, outcomes, changes: Uint8Array.of(1) };
    state.sql.apply(2, decodeSqlCommit(encodeSqlCommit(commit)));
    return state.snapshot();
  };
  const [owned, plain, restored] = [snapshotWith('ann'), snapshotWith(undefined), new GroupState()];
  expect(owned.subarray(0, plain.length)).toEqual(plain);
  restored.restore(owned);
  expect([restored.ownerOf('c'), restored.sql.ownerOf('c'), restored.sql.ownerOf('embedded')]).toEqual([
    'ann',
    'ann',
    '',
  ]);
});
