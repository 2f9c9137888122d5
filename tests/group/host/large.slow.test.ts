import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { listNames } from '../../../src/client/group/list-pages.js';
import { connect } from '../../../src/client/library.js';
import { readNodes } from '../../../src/group/host/node-reads.js';
import { Nodes } from '../../../src/group/machine/nodes.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { binary, openReplica } from '../../../src/server/library.js';
import { runHere } from '../../cli/here.js';

/* Large and paged results, and expiring keys, through the library and the command line. */

const SLOW = { timeoutMs: 60_000 };
let replica = null;
let client = null;
let at = '';

beforeAll(async () => {
  replica = await openReplica({ id: 'a', listen: 0, group: 'g' });
  at = `127.0.0.1:${replica.address.port}`;
  client = await connect({ endpoints: [at] });
  await client.initGroup();
});

afterAll(async () => {
  await client.close();
  await replica.close();
});

async function inBatches(space, count, partOf) {
  const batches = Array.from({ length: count / 125 }, (_, i) =>
    Array.from({ length: 125 }, (_, j) => partOf(125 * i + j)),
  );
  for (let i = 0; i < batches.length; i += 64)
    await Promise.all(batches.slice(i, i + 64).map((parts) => space.batch(parts, SLOW)));
}

test('a session with 128,000 nodes is closed, and watches get their part of that entry', async () => {
  const session = await replica.group.session({ ttlMs: 600_000 });
  for (const path of ['/few', '/many']) await client.group.tree.create(path);
  await inBatches(session.tree, 128_000, (i) => ({
    kind: 'create',
    path: `/${i < 2_500 ? 'few' : 'many'}/${i}`,
    ephemeral: true,
  }));
  const watch = client.group.tree.watch('/few', { recursive: true });
  const idle = client.group.keys.watch('idle');
  await Promise.all([watch.begun(), idle.begun()]);
  await session.close();
  expect(await client.group.tree.list('/many', SLOW)).toEqual([]);
  const removed = new Set();
  for await (const { path, version } of watch) if (version === 0 && removed.add(path).size === 2_500) break;

  // The history turns over while nobody iterates the idle watch.
  await inBatches(replica.group.keys, 100_000, (i) => ({ kind: 'put', key: `busy/${i % 125}`, value: '' }));
  await client.group.keys.put('idle', 'no more');
  expect((await idle[Symbol.asyncIterator]().next()).value).toMatchObject({ value: 'no more' });
  idle.close();
}, 120_000);

test('a watch does not poll again right away, since its loop may close after one event', async () => {
  const { keys } = client.group;
  const call = vi.spyOn(ReplicaConnection.prototype, 'call');
  const { index } = await keys.put('once', 'v');
  for await (const _ of keys.watch('once', { from: index - 1 })) break;
  const names = call.mock.calls.map(([name]) => name).filter((name) => name === 'watchNodes' || name === 'readNode');
  expect(names.slice(0, 2)).toEqual(['watchNodes', 'readNode']);
  call.mockRestore();
});

test('lists are paginated, with or without values', async () => {
  const { keys, tree } = client.group;
  await keys.batch(['p/1', 'p/2', 'p/3', 'p0', 'o'].map((key) => ({ kind: 'put', key, value: `of ${key}` })));
  expect(await keys.list('p/', { after: 'a', limit: 2 })).toEqual(['p/1', 'p/2']);
  const first = await keys.list('p/', { values: true, limit: 2 });
  expect(first).toMatchObject({
    entries: [{ path: 'p/1', value: 'of p/1', version: 1 }, { path: 'p/2' }],
    next: 'p/2',
  });
  const last = await keys.list('p/', { values: true, limit: 1, after: first.next });
  expect(last).toMatchObject({ entries: [{ path: 'p/3', value: 'of p/3' }], next: undefined });
  await tree.batch(['/t', '/t/a', '/t/a/x', '/t/a!', '/t!'].map((path) => ({ kind: 'create', path, value: path })));
  expect((await tree.list('/t', { values: true })).entries.map(({ value }) => value)).toEqual(['/t/a', '/t/a!']);
  await expect(keys.list('p/', { limit: 0 })).rejects.toMatchObject({ code: 'ERR_OPTION' });
});

test('a page of large values ends at its size limit, and a batch that fits no frame is refused', async () => {
  const part = (_, i) => ({ kind: 'put', key: `large/${i}`, value: new Uint8Array(1024 * 1024) });
  const local = replica.group.keys.withCodec(binary);
  await expect(local.batch(Array.from({ length: 20 }, part))).rejects.toMatchObject({ code: 'ERR_FRAME_TOO_LARGE' });
  await local.batch(Array.from({ length: 6 }, part));
  expect(await client.group.keys.withCodec(binary).list('large/', { values: true })).toMatchObject({ next: 'large/2' });
  const numbered = client.group.tree.create(`/${'n'.repeat(4_090)}`, '', { sequential: true });
  await expect(numbered).rejects.toMatchObject({ code: 'ERR_INVALID_KEY' });
});

test('names that fit no reply are paged for a current client, and an error for a released one', async () => {
  const nodes = new Nodes(false);
  const paths = Array.from({ length: 5_000 }, (_, i) => `${i}`.padEnd(4_000, '-'));
  nodes.change(
    paths.map((path) => ({ kind: 'put', path, value: new Uint8Array(), version: null })),
    null,
    1,
  );
  const read = (page) => readNodes(nodes, { space: 'keys', path: '', ...page }, 1, 0);
  expect(read({})).toMatchObject({ error: { code: 'ERR_FRAME_TOO_LARGE' } });
  expect(await listNames(async (page) => read(page).value)).toHaveLength(5_000);
  expect(await listNames(async () => ({ children: ['a', 'b', 'c', 'd'] }), 'a', 2)).toEqual(['b', 'c']);
});

test('listing a prefix does not look at other keys', () => {
  const nodes = new Nodes(false);
  const paths = [...Array.from({ length: 20_000 }, (_, i) => `${i % 2 === 0 ? 'a' : 'z'}${i}`), 'one/a'];
  nodes.change(
    paths.map((path) => ({ kind: 'put', path, value: new Uint8Array(), version: null })),
    null,
    1,
  );
  // The prefix counts how often it is compared with a key.
  const prefix = { toString: vi.fn(() => 'one/') };
  expect(nodes.list(prefix)).toEqual(['one/a']);
  expect(prefix.toString.mock.calls.length).toBeLessThan(100);
});

test('keys expire through the library and the command line', async () => {
  const { keys, tree } = client.group;
  const barista = (...words) => runHere(['group-keys', ...words, '--at', at]);
  expect((await barista('put', 'ttl/long', 'Ana', '--ttl', '1h', '--if-version', '0')).status).toBe(0);
  expect((await barista('put', 'ttl/long', 'Ben', '--if-version', '0')).error).toContain('ERR_NODE');
  expect(JSON.parse((await barista('get', 'ttl/long', '--json')).out).ttlMs).toBeGreaterThan(3_000_000);
  await keys.compareAndSet('ttl/a', 0, 'v', { ttlMs: 50 });
  await keys.batch([{ kind: 'put', key: 'ttl/b', value: 'v', ttlMs: 50 }]);
  await expect
    .poll(async () => (await barista('list', 'ttl/', '--values')).out, { timeout: 30_000 })
    .toBe('ttl/long\tAna\n');
  await barista('delete', 'ttl/long');
  expect((await barista('list', 'ttl/')).out).toBe('');
  for (const ttlMs of [0, -1, 1.5, '5', 2 ** 53 - 1]) {
    await expect(keys.put('k', 'v', { ttlMs })).rejects.toMatchObject({ code: 'ERR_OPTION' });
  }
  await expect(tree.batch([{ kind: 'put', path: '/k', value: 'v', ttlMs: 5 }])).rejects.toMatchObject({
    code: 'ERR_OPTION',
  });
});
