import { expect, test } from 'vitest';
import { connect } from '../../src/client/library.js';
import { openReplica } from '../../src/server/library.js';
import { runHere } from './here.js';

test.each([
  ['repair-clock'],
  ['set-add', 'k', 'm'],
  ['put-if-absent', 'k', 'v'],
  ['group', 'found'],
  ['put', 'k', 'v', '--stable', '--patience', '1s'],
  ['tree', 'create', '/n', '--numbered'],
])('a removed name is a usage error: %s %s', async (...words) => {
  const { status, error } = await runHere([...words, '--at', '127.0.0.1:1']);
  expect([status, error]).toEqual([2, expect.stringMatching(/unknown command|has no option|Expected init/)]);
});

test('a recursive watch of all keys of a group works, and a removed option is refused', async () => {
  await using replica = await openReplica({ id: 'a', listen: '127.0.0.1:0', group: 'g' });
  await using client = await connect({ endpoints: [`127.0.0.1:${replica.address.port}`] });
  await client.initGroup();
  const { keys, tree } = replica.group;
  await using watch = keys.watch('', { recursive: true });
  await watch.begun();
  await keys.put('door', 'open');
  expect((await watch[Symbol.asyncIterator]().next()).value).toMatchObject({ path: 'door' });

  expect(() => keys.watch('door', { deep: true })).toThrow(expect.objectContaining({ code: 'ERR_OPTION' }));
  await expect(tree.create('/n', '', { numbered: true })).rejects.toMatchObject({ code: 'ERR_OPTION' });
  await expect(keys.get('door', { at: 'here' })).rejects.toMatchObject({ code: 'ERR_OPTION' });
  await expect(replica.group.session({ silenceMs: 5_000 })).rejects.toMatchObject({ code: 'ERR_OPTION' });
});
