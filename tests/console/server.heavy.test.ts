import { readdirSync, readFileSync } from 'node:fs';
import { get } from 'node:http';
import { gzipSync } from 'node:zlib';
import { expect, onTestFinished, test } from 'vitest';
import { binary, connect } from '../../src/client/library.js';
import { replica, start } from '../cli/running.js';
import { freshFolder } from '../net/tls/certificates.js';
import { caller, embedded, post, running } from './running.js';

async function oneReplica() {
  const at = await replica();
  const client = await connect({ endpoints: [at] });
  onTestFinished(() => client.close());
  const { first, next } = await running(['console', '--at', at]);
  return { at, client, url: first.console, next };
}

test('only a browser with the one-time link can call, and only from the page itself', async () => {
  const { url, next } = await oneReplica();
  const signIn = (link, headers) => post(link, '/sign-in', { secret: new URL(link).hash.slice(1) }, headers);
  expect((await post(url, '/call/cluster', {})).status).toBe(401);
  expect((await post(url, '/sign-in', { secret: 'f00' })).status).toBe(401);
  expect((await signIn(url, { origin: 'http://127.0.0.1:1' })).status).toBe(403);
  const authorization = `Bearer ${(await signIn(url)).body}`;
  expect((await signIn(url)).status).toBe(401);
  expect((await signIn((await next()).console)).status).toBe(200);

  const statusWith = async (headers) => (await post(url, '/call/cluster', {}, { authorization, ...headers })).status;
  expect(await statusWith({ origin: new URL(url).origin })).toBe(200);
  for (const origin of ['https://other.example', 'http://localhost:3000', 'null'])
    expect(await statusWith({ origin })).toBe(403);
  expect(await statusWith({ 'x-forwarded-for': '192.0.2.1' })).toBe(403);
  const rebound = await new Promise((resolve) => get(url, { headers: { host: 'other.example' } }, resolve));
  expect(rebound.resume().statusCode).toBe(403);
  expect((await fetch(url)).headers.get('content-security-policy')).toMatch(/^default-src 'none'; script-src 'self';/);
  expect((await fetch(new URL('/main.cjs', url))).status).toBe(404);
});

test('bad calls fail with a code, and only barista cluster can be disrupted', async () => {
  const call = await caller((await oneReplica()).url);
  for (const [name, request, code] of [
    ['key', { at: 's', key: 7 }, 'ERR_OPTION'],
    ['key', { at: 't', key: 'k' }, 'ERR_OPTION'],
    ['key', { at: 's', key: '' }, 'ERR_INVALID_KEY'],
    ['put', { at: 's', key: 'k', text: 'x'.repeat(9_000_000), over: '' }, 'ERR_OPTION'],
    ['dismiss', { at: 's', key: 'k', stamp: 'yesterday' }, 'ERR_OPTION'],
    ['setRunning', { id: 's', isRunning: false }, 'ERR_OPTION'],
    ['setLinks', { id: 's', peers: [], isCut: true }, 'ERR_OPTION'],
    ['sites', { filter: '', offset: 0 }, 'ERR_OPTION'],
  ])
    await expect(call(name, request), name).rejects.toMatchObject({ code });
});

test('the command exits if its port is in use', async () => {
  const { at, url } = await oneReplica();
  const { exitCode, stderr } = await start(['console', '--at', at, '--port', new URL(url).port]);
  expect([exitCode, `${Buffer.from(stderr)}`]).toEqual([1, expect.stringContaining('ERR_START')]);
});

test('pages list each key or folder once, and values have their kind', async () => {
  const { client, url } = await oneReplica();
  const session = client.session({ codec: binary });
  const many = (prefix, length) => Array.from({ length }, (_, n) => `${prefix}${String(n).padStart(3, '0')}`);
  const keys = ['a', 'a/', ...many('a/', 120), 'a0', ...many('b', 70).map((key) => `${key}/x`), ...many('c', 60)];
  await Promise.all(keys.map((key) => session.put(key, Buffer.from('v'))));
  const call = await caller(url);
  const listed = async (prefix, folders, reverse = false) => {
    const all = [];
    for (let from = ''; from !== null;) {
      const listing = { at: 's', prefix, from, folders, reverse };
      const { rows, next } = await call('keys', listing);
      if (next !== null) {
        const before = await call('previousKeys', { ...listing, from: next });
        expect((await call('keys', { ...listing, from: before })).rows).toEqual(rows);
      }
      all.push(...rows.map(({ key }) => key));
      from = next;
    }
    return all;
  };
  expect(await listed('', false)).toEqual(keys);
  expect(await listed('', true)).toEqual(['a', 'a/', 'a0', ...many('b', 70).map((key) => `${key}/`), ...many('c', 60)]);
  expect(await listed('a/', true)).toEqual(['a/', ...many('a/', 120)]);
  for (const folders of [false, true])
    expect(await listed('', folders, true)).toEqual((await listed('', folders)).reverse());
  expect(await call('keys', { at: 's', prefix: 'c', from: 'a', folders: true, reverse: true })).toEqual({
    rows: [],
    next: null,
  });
  expect(await call('keyCount', { at: 's', prefix: 'a/', isFull: false })).toEqual({ count: 121, isCut: false });

  await session.put('json', Buffer.from('{"a":1}'));
  await session.put('text', Buffer.from('{é'));
  await session.put('bytes', Buffer.from([255]));
  await session.increment('counter', -3);
  await session.addToSet('set', 'x');
  await session.attachments('').put('attachment', Buffer.from('content'));
  for (const key of ['json', 'text', 'bytes', 'counter', 'set', 'attachment'])
    expect((await call('key', { at: 's', key })).stored.value.kind).toBe(key);
});

test('a put keeps a time to live with a logical clock', async () => {
  const { replica, at } = await embedded('s', { clock: 'logical' });
  const session = replica.session();
  await session.put('offer', 'tea', { ttlMs: 1_000 });
  const { expires } = await session.get('offer');
  const call = await caller((await running(['console', '--at', at])).first.console);
  const { stored } = await call('key', { at: 's', key: 'offer' });
  await call('put', { at: 's', key: 'offer', text: 'coffee', over: stored.stamp });
  const after = await session.get('offer');
  expect([stored.expires, after.value]).toEqual(['logical', 'coffee']);
  // The put itself is a tick of the clock.
  expect(Math.abs(after.expires - expires)).toBeLessThanOrEqual(1);
});

test('a stopped replica keeps its data, its ports and its cut links, and Ctrl-C removes the data', async () => {
  const temporary = freshFolder();
  const { first, child } = await running(['cluster', '2', '--console', '--web'], { TMPDIR: temporary });
  const call = await caller(first.console);
  const states = async () => {
    const { replicas, links } = await call('cluster');
    return [...replicas, ...links].map(({ state }) => state).join();
  };
  await expect.poll(states).toBe('up,up,up');
  await call('put', { at: '2', key: 'kept', text: 'v', over: '' });
  await call('setRunning', { id: '2', isRunning: false });
  await call('setLinks', { id: '1', peers: ['2'], isCut: true });
  await call('put', { at: '1', key: 'new', text: 'v', over: '' });
  await call('setRunning', { id: '2', isRunning: true });
  await expect.poll(states).toBe('up,up,cut');
  await expect.poll(async () => (await call('cluster')).replicas[1].facts.lagMs).toBeGreaterThan(1_000);
  const statusOf = async (key) => (await fetch(`${first.replicas[1].web}/keys/${key}`)).status;
  expect([await statusOf('kept'), await statusOf('new')]).toEqual([200, 404]);

  await call('setRunning', { id: '2', isRunning: false });
  await call('setLinks', { id: '1', peers: ['2'], isCut: false });
  await call('setRunning', { id: '2', isRunning: true });
  await expect.poll(() => statusOf('new')).toBe(200);
  expect(readdirSync(temporary)).toHaveLength(1);
  child.kill('SIGINT');
  expect([(await child).exitCode, readdirSync(temporary)]).toEqual([130, []]);
});

test('the page takes less than 150 kB gzipped', () => {
  const sizes = ['html', 'js', 'css', 'svg'].map(
    (type) => gzipSync(readFileSync(`dist/src/bin/console.${type}`)).length,
  );
  expect(sizes.reduce((a, b) => a + b)).toBeLessThan(150_000);
});

test('only the latest 64 browsers stay signed in', async () => {
  const { url, next } = await oneReplica();
  const tokens = [];
  for (let link = url; tokens.length < 65; link = (await next()).console)
    tokens.push((await post(link, '/sign-in', { secret: new URL(link).hash.slice(1) })).body);
  const statusOf = async (token) => (await post(url, '/call/cluster', {}, { authorization: `Bearer ${token}` })).status;
  expect([await statusOf(tokens[0]), await statusOf(tokens[1])]).toEqual([401, 200]);
});

test('a request to sign in has at most 1,024 bytes', async () => {
  const { url } = await oneReplica();
  const { body } = await post(url, '/sign-in', { secret: 'f'.repeat(1_024) });
  expect(body.message).toContain('larger than 1024 bytes');
});
