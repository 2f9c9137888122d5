import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { OriginPolicy } from '../../../src/server/web/origins.js';
import { call, deviceAt, dialWith, eventually, JWT, socketTo, tokenOf, webReplica } from './site.js';

const allows = (policy, headers, socket = {}) =>
  policy.refusalOf({
    headers: { host: 'localhost:7080', ...headers },
    socket: { remoteAddress: '127.0.0.1', localAddress: '127.0.0.1', ...socket },
  }) === null;

test.each([
  [true, {}],
  [true, { origin: 'http://localhost:5173' }],
  [true, { origin: 'http://[::1]:5173', host: '[::1]:7080' }],
  [true, { origin: 'tauri://localhost' }],
  [true, { origin: 'http://tauri.localhost' }],
  [false, { origin: 'null' }],
  [false, { origin: 'https://other.example' }],
  [false, { origin: 'http://localhost.other.example' }],
  [false, { origin: 'http://127.0.0.1.other.example' }],
  [false, { origin: 'http://other.example:7080', host: 'other.example:7080' }],
  [false, { host: 'other.example:7080' }],
  [false, { host: undefined }],
  [false, { 'sec-fetch-site': 'cross-site' }],
  [false, { 'x-forwarded-for': '192.0.2.1' }],
  [false, { 'x-forwarded-proto': 'https' }],
  [false, { 'cf-connecting-ip': '192.0.2.1' }],
  [false, { 'true-client-ip': '192.0.2.1' }],
  [false, {}, { remoteAddress: '192.0.2.1' }],
])('by default, allowed is %s for %j', (isAllowed, headers, socket = {}) => {
  expect(allows(new OriginPolicy([], [], true), headers, socket)).toBe(isAllowed);
});

test.each([
  [true, { origin: 'https://app.example' }],
  [true, { origin: 'https://pr-7.preview.example' }],
  [true, { origin: 'https://sync.example', host: 'SYNC.example' }],
  [true, { host: '192.0.2.7:7080' }],
  [false, { host: '192.0.2.8:7080' }],
  [false, { origin: 'http://app.example' }],
  [false, { origin: 'https://app.example:8443' }],
  [false, { origin: 'https://otherpreview.example' }],
  [false, { origin: 'http://localhost:5173' }],
])('with lists, allowed is %s for %j', (isAllowed, headers) => {
  const policy = new OriginPolicy(['https://App.example:443/', 'https://*.preview.example'], ['sync.example'], false);
  expect(allows(policy, headers, { remoteAddress: '192.0.2.1', localAddress: '::ffff:192.0.2.7' })).toBe(isAllowed);
});

test.each([
  { origins: ['app.example'] },
  { origins: ['https://app.example/pad'] },
  { hosts: ['https://a.example'] },
  { hosts: ['a.example:80'] },
])('%j is invalid', async (options) => {
  await expect(webReplica(options)).rejects.toMatchObject({ code: 'ERR_OPTION' });
});

test.each([{ origin: 'https://other.example' }, { host: 'other.example' }])(
  'every route refuses %j',
  async (headers) => {
    const replica = await webReplica();
    await expect(socketTo(replica.web, { headers })).rejects.toThrow('403');
    for (const [method, path] of [
      ['PUT', '/keys/k'],
      ['GET', '/keys'],
      ['OPTIONS', '/keys/k'],
      ['POST', '/device/open'],
    ]) {
      const reply = await call(replica.web, path, { method, headers });
      expect(reply).toMatchObject({ status: 403, error: { message: expect.stringContaining('--web-allow-') } });
      if (path !== '/device/open') expect(reply.headers['access-control-allow-origin']).toBeUndefined();
    }
    expect(await replica.stored('k')).toBeUndefined();
  },
);

test('an allowed origin passes the preflight, and can read errors', async () => {
  const replica = await webReplica({ origins: ['https://app.example'] });
  const headers = { origin: 'https://app.example', 'access-control-request-headers': 'authorization' };
  expect(await call(replica.web, '/keys/k', { method: 'OPTIONS', headers })).toMatchObject({
    status: 204,
    headers: { 'access-control-allow-origin': headers.origin, 'access-control-allow-headers': 'authorization' },
  });
  expect(await call(replica.web, '/keys/k', { headers })).toMatchObject({
    status: 404,
    headers: { 'access-control-allow-origin': headers.origin },
  });
});

test('a device in a foreign page learns why it is refused', async () => {
  const replica = await webReplica();
  const origin = 'https://other.example';
  class Socket extends WebSocket {
    constructor(url) {
      super(url, { origin });
    }
  }
  const dial = dialWith(Socket, (url, init) => fetch(url, { ...init, headers: { origin } }));
  const device = await deviceAt(replica.web, { dial });
  await eventually(() =>
    expect(device.status.error).toMatchObject({ code: 'ERR_DENIED', message: expect.stringContaining(origin) }),
  );
});

test('a port that other machines can reach needs an access rule', async () => {
  await expect(webReplica({ listen: '0.0.0.0:0' })).rejects.toMatchObject({
    code: 'ERR_OPTION',
    advice: expect.stringContaining('--web-open'),
  });
  const open = await webReplica({ open: true });
  expect(await open.status()).toMatchObject({ open: true, web: open.web, devices: 0 });
  expect(open.warnings).toEqual([expect.stringContaining('anyone')]);
});

test.each([
  ['origins', { origin: 'https://app.example' }],
  ['origins', { origin: 'http://192.0.2.7:5173' }],
  ['origins', { origin: 'https://App.example:443' }],
  ['origins', { origin: 'app://bundle' }],
  ['hosts', { host: 'sync.example:7080' }],
  ['hosts', { host: 'Sync.example.' }],
  ['hosts', { host: '10.0.2.2:7080', origin: 'http://10.0.2.2:7080' }],
  ['hosts', { host: 'sync.example', origin: 'https://sync.example:443' }],
  ['hosts', { host: '[2001:db8::1]:7080' }],
])('a request is served once the option %s lists what the refusal of %j names', async (option, headers) => {
  const { message } = (await call((await webReplica()).web, '/keys', { headers })).error;
  expect(message).toContain(`the option ${option}`);
  const advised = await webReplica({ [option]: [/"(.*)"/.exec(message)[1]] });
  expect((await call(advised.web, '/keys', { headers })).status).toBe(200);
});

test.each(['null', 'file://'])(
  'a page with the origin %s is told where to be served, not to list it',
  async (origin) => {
    const replica = await webReplica();
    const { message } = (await call(replica.web, '/keys', { headers: { origin } })).error;
    expect(message).not.toContain('list it');
    const headers = { origin: /serve the page from (\S+),/.exec(message)[1] };
    expect((await call(replica.web, '/keys', { headers })).status).toBe(200);
  },
);

test('a request through a proxy is served once there are tokens, and an image once it uses CORS', async () => {
  const [plain, headers] = [await webReplica({ origins: ['https://app.example'] }), { 'x-forwarded-for': '192.0.2.1' }];
  expect((await call(plain.web, '/keys', { headers })).error.message).toContain('the option jwt');
  const token = await tokenOf({ sub: 'ana' });
  expect((await call((await webReplica({ jwt: JWT })).web, '/keys?prefix=menu/', { headers, token })).status).toBe(200);

  const image = { 'sec-fetch-site': 'cross-site' };
  expect((await call(plain.web, '/keys', { headers: image })).error.message).toContain('crossorigin');
  expect((await call(plain.web, '/keys', { headers: { ...image, origin: 'https://app.example' } })).status).toBe(200);
});
