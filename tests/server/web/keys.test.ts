import { expect, test } from 'vitest';
import { call, deviceAt, eventually, JWT, tokenOf, webReplica } from './site.js';

const put = (replica, path, body, more) => call(replica.web, path, { method: 'PUT', body, ...more });

test('a key is put, read, listed and deleted, and devices see it', async () => {
  const replica = await webReplica();
  const device = await deviceAt(replica.web);
  expect((await put(replica, '/keys/menu/caf%C3%A9%3F/../x', '3 €')).status).toBe(204);
  expect(await replica.stored('menu/café?/../x')).toBe('3 €');
  await eventually(async () => expect(await device.collection('menu/').get('café?/../x')).toBe('3 €'));
  expect(await call(replica.web, '/keys/menu/caf%C3%A9%3F/../x')).toMatchObject({ status: 200, text: '3 €' });
  await put(replica, '/keys/menu/raw?ttlMs=3600000', Buffer.of(255, 0));
  expect(
    (await replica.session({ codec: { decode: () => 0, encode: () => new Uint8Array() } }).get('menu/raw')).expires,
  ).toBeDefined();
  expect((await call(replica.web, '/keys?prefix=menu/&limit=1')).json).toEqual({
    entries: [{ key: 'menu/café?/../x', value: '3 €' }],
    next: 'menu/raw',
  });
  expect((await call(replica.web, '/keys?prefix=menu/&from=menu/raw')).json).toEqual({
    entries: [{ key: 'menu/raw', base64: '/wA=' }],
    next: null,
  });
  expect((await call(replica.web, '/keys/menu/raw', { method: 'DELETE' })).status).toBe(204);
  expect(await call(replica.web, '/keys/menu/raw')).toMatchObject({ status: 404, error: { code: 'ERR_NOT_FOUND' } });
});

test('a listing of large values comes in pages', async () => {
  const replica = await webReplica();
  for (const key of 'abc') await put(replica, `/keys/${key}`, Buffer.alloc(600_000, 'x'));
  const { entries, next } = (await call(replica.web, '/keys')).json;
  expect([entries.length, next]).toEqual([2, 'c']);
});

test('a value is never served as a page or a script', async () => {
  const replica = await webReplica();
  await put(replica, '/keys/page.html', '<script>alert(1)</script>', { headers: { 'content-type': 'text/html' } });
  expect((await call(replica.web, '/keys/page.html')).headers).toMatchObject({
    'content-type': 'text/plain; charset=utf-8',
    'x-content-type-options': 'nosniff',
    'content-security-policy': "default-src 'none'; sandbox",
    'cache-control': 'no-store',
  });
});

test('bad requests are refused, and write nothing', async () => {
  const replica = await webReplica();
  const large = Buffer.alloc(1024 * 1024 + 1);
  const keepAlive = { connection: 'keep-alive' };
  for (const [status, path, options] of [
    [413, '/keys/k', { body: large, headers: keepAlive }],
    [413, '/keys/k', { body: large, headers: { ...keepAlive, 'transfer-encoding': 'chunked' } }],
    [400, '/keys/%ff'],
    [400, `/keys/${'k'.repeat(5_000)}`],
    [400, '/keys/k?ttlMs=soon'],
    [400, '/keys/k?ttl=5'],
    [400, '/keys/k', { headers: { 'if-none-match': 'unquoted' } }],
    [405, '/keys/k', { method: 'POST' }],
    [405, '/keys'],
    [400, '/keys?limit=0', { method: 'GET', body: undefined }],
    [404, '/k'],
  ]) {
    expect(await put(replica, path, 'v', options), path).toMatchObject({
      status,
      error: { message: expect.any(String) },
    });
  }
  expect((await call(replica.web, '/keys')).json.entries).toEqual([]);
});

test('a client that offers an upgrade to HTTP/2 is served', async () => {
  const replica = await webReplica();
  expect((await put(replica, '/keys/k', 'v', { headers: { connection: 'Upgrade', upgrade: 'h2c' } })).status).toBe(204);
  expect(await replica.stored('k')).toBe('v');
});

test('the hook sees decoded and current values, and refuses a batch as a whole', async () => {
  const seen = [];
  const validate = ({ user, claims, changes, get }) => {
    for (const { key, kind, value, by, current } of changes) {
      seen.push([user, claims.role, key, kind, value?.json ?? by, current?.json, get('limit')?.text]);
      value?.bytes.fill(0);
      if (value?.json.cups > 9) return 'too many cups';
    }
    return true;
  };
  const replica = await webReplica({ jwt: JWT, validate });
  await replica.session().put('limit', '9');
  const token = await tokenOf({ sub: 'ana', role: 'waiter' });
  const device = await deviceAt(replica.web, { token, follow: ['user/ana/'] });
  const [orders, counters] = [device.collection('user/ana/'), device.counters('user/ana/')];
  await orders.put('1', '{"cups":2}');
  const batch = await device.batch([counters.part.increment('n', 5), orders.part.put('1', '{"cups":10}')]);
  await expect(batch.accepted()).rejects.toMatchObject({ code: 'ERR_DENIED', message: 'too many cups' });
  expect(seen).toEqual([
    ['ana', 'waiter', 'user/ana/1', 'put', { cups: 2 }, undefined, '9'],
    ['ana', 'waiter', 'user/ana/n', 'increment', 5, undefined, '9'],
    ['ana', 'waiter', 'user/ana/1', 'put', { cups: 10 }, { cups: 2 }, '9'],
  ]);
  expect(device.problems).toMatchObject([{ kind: 'refused' }]);
  expect(await put(replica, '/keys/user/ana/1', '{"cups":11}', { token })).toMatchObject({
    status: 403,
    error: { message: 'too many cups' },
  });
  expect([await replica.stored('user/ana/1'), await replica.stored('user/ana/n')]).toEqual(['{"cups":2}', undefined]);
});

test('a hook that fails refuses or delays the write, and shows no internals', async () => {
  const hooks = {
    no: () => false,
    reason: () => Promise.reject(new Error('the shop is closed')),
    bug: () => undefined.password,
    outage: () => Promise.reject(Object.assign(new Error('password'), { retry: true })),
    hang: () => new Promise(() => {}),
  };
  const replica = await webReplica({ hookTimeoutMs: 20, validate: ({ changes }) => hooks[changes[0].key]() });
  const replies = await Promise.all(Object.keys(hooks).map((key) => put(replica, `/keys/${key}`, 'v')));
  expect(replies.map(({ status }) => status)).toEqual([403, 403, 403, 503, 503]);
  expect(replies[1].error.message).toBe('the shop is closed');
  expect(replies.filter(({ text }) => text.includes('password'))).toEqual([]);
  expect(replica.warnings).toHaveLength(3);

  const device = await deviceAt(replica.web);
  const write = await device.counters('').increment('hang');
  await eventually(() => expect(device.status.error?.code).toBe('ERR_TIMEOUT'));
  hooks.hang = async () => {};
  await write.accepted();
  expect((await call(replica.web, '/keys')).json.entries).toEqual([{ key: 'hang', value: '1' }]);
});

test('the hook sees the dismissal of a conflict as such, and not as a value', async () => {
  const kinds = [];
  const replica = await webReplica({
    validate: ({ changes: [{ kind, value }] }) => void kinds.push([kind, value?.text]),
  });
  const device = await deviceAt(replica.web);
  await replica.session().put('k', 'word');
  await device.counters('').increment('k');
  await eventually(() => expect(device.problems).toHaveLength(1));
  await device.problems[0].dismiss();
  await device.synced();
  expect(kinds).toEqual([
    ['increment', undefined],
    ['dismiss', undefined],
  ]);
});
