import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { joinError } from '../../../src/group/host/joining.js';
import { openReplica } from '../../../src/server/library.js';
import { runHere } from '../../cli/here.js';
import { freePort } from '../../support/ports.js';

/* The `group` commands on members in this process. */

const POLL = { timeout: 30_000 };
const running = new Map();
let folder = '';

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-operations-'));
});

afterEach(async () => {
  await stop(...running.keys());
  rmSync(folder, { recursive: true, force: true });
});

const atOf = (id) => `127.0.0.1:${running.get(id).address.port}`;

async function start(id, options = {}) {
  running.set(
    id,
    await openReplica({ id, listen: await freePort(), group: 'g', dataDir: join(folder, id), ...options }),
  );
}

async function stop(...ids) {
  await Promise.all(ids.map((id) => running.get(id).close()));
  for (const id of ids) running.delete(id);
}

const group = (ids, ...words) => runHere(['group', ...words, '--at', ids.map(atOf).join()]);
const status = async (...ids) => JSON.parse((await group(ids, 'status', '--json')).out);

test('all group commands work after all members have moved', async () => {
  const ids = ['a', 'b', 'c'];
  for (const id of ids) await start(id);
  await group(ids, 'init');
  await running.get('a').group.keys.put('k', 'v');
  await stop(...ids);
  for (const id of ids) await start(id);

  // No member knows the address of another, and the status says which links to make.
  const links = (await status(...ids)).notices.flatMap((notice) => /barista (link .*)/.exec(notice)?.[1] ?? []);
  expect(links).toHaveLength(2);
  for (const link of links) expect((await runHere(link.split(' '))).status).toBe(0);
  const addresses = async (id) => (await status(id)).members.map(({ at }) => at);
  for (const id of ids) await expect.poll(() => addresses(id), POLL).toEqual(ids.map(atOf));

  expect((await group(['c'], 'move-leader', 'b')).status).toBe(0);
  await start('d');
  expect((await group(['c'], 'replace', 'a', '--by', atOf('d'))).status).toBe(0);
  await stop('a', 'b');
  expect(await running.get('d').group.keys.get('k')).toMatchObject({ value: 'v' });
});

test('the election policy is fixed at initialization, survives a restart, and is checked when a member joins', async () => {
  await start('a', { order: 'vr' });
  await start('b', { order: 'paxos' });
  await start('c');
  expect((await group(['a', 'b'], 'init')).error).toContain('ERR_GROUP');
  expect((await status('a')).id).toBeNull();
  expect((await group(['a'], 'init')).status).toBe(0);
  expect((await group(['a'], 'add', atOf('b'))).error).toContain('ERR_GROUP');
  expect((await group(['a'], 'add', atOf('c'))).status).toBe(0);

  await stop('c');
  await expect(start('c', { order: 'raft' })).rejects.toMatchObject({ code: 'ERR_GROUP' });
  await start('c');
  await running.get('c').group.keys.put('k', 'v');
  expect(await status('c')).toMatchObject({ order: 'vr', members: [{ id: 'a' }, { id: 'c' }] });
  expect((await group(['c'], 'status')).out).toContain('order vr');
  await expect(openReplica({ id: 'x', order: 'vr' })).rejects.toMatchObject({ code: 'ERR_OPTION' });
  await expect(start('x', { order: 'zab' })).rejects.toMatchObject({ code: 'ERR_OPTION' });
});

test('a replica of version 1 joins only a Raft group whose log it can read', () => {
  const released = { group: 'g', id: null };
  expect(joinError({ group: 'g', order: 'raft' }, released, 'a')).toBeNull();
  expect(joinError({ group: 'g', order: 'vr' }, released, 'a')).toMatchObject({ code: 'ERR_GROUP' });
  expect(joinError({ group: 'g', requiredVersion: 2 }, released, 'a')).toMatchObject({ code: 'ERR_GROUP' });
});
