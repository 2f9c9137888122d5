import { createHash, generateKeyPairSync } from 'node:crypto';
import { EventEmitter } from 'node:events';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { SILENT_LOG } from '../../../src/base/log.js';
import { promised } from '../../../src/base/outcome.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { MemoryFiles } from '../../../src/server/attachments/files.js';
import { attachmentsRoute } from '../../../src/server/web/attachments.js';
import { Connection, Connections } from '../../../src/server/web/connections.js';
import { tokenVerifier } from '../../../src/server/web/jwt.js';
import { fetchKeySet } from '../../../src/server/web/key-sets.js';
import { keysRoute } from '../../../src/server/web/keys.js';
import { RecentGrants } from '../../../src/server/web/recent-grants.js';
import { expandTemplates, parseTemplate } from '../../../src/server/web/templates.js';
import { validatorOf } from '../../../src/server/web/validation.js';
import { codeOf } from '../access/shop.js';
import { call, httpServer, webReplica } from './site.js';

/* Single checks and limits of the web port. Each test has the permitted case too. */

const MIB = 2 ** 20;
const RECORD = '\u0000access/user/ann';
const AS_ANA = { authorize: () => ({ user: 'ana', read: ['menu/'], write: ['note/'] }) };
const EVERYTHING = { user: 'ana', read: [''], write: [''] };
const never = () => new Promise(() => {});
const turn = () => new Promise((resolve) => setImmediate(resolve));

/** Calls a route without a socket. `body` is undefined for one that never arrives. */
function direct(route, method, path, { user = 'ana', query = '', headers = {}, body = undefined } = {}) {
  const request = Object.assign(new EventEmitter(), { method, headers, resume() {} });
  const { promise: reply, resolve } = Promise.withResolvers();
  const response = Object.assign(new EventEmitter(), { req: request, end: resolve });
  for (const name of ['setHeader', 'writeHead']) response[name] = () => response;
  const grant = async () => ({ ...EVERYTHING, user });
  const served = route({ request, response, path, query: new URLSearchParams(query), grant });
  if (body !== undefined) turn().then(() => request.emit('data', Buffer.from(body)) && request.emit('end'));
  return served.then(() => reply);
}

const stateOf = (call) => Promise.race([codeOf(call), turn().then(() => 'waits')]);

describe('attachments', () => {
  const asking = (hub, names) =>
    call(hub.web, '/attachments?check', { method: 'PATCH', token: 't', body: JSON.stringify(names) });

  test('a user learns of content only under a readable key that refers to it', async () => {
    const hub = await webReplica(AS_ANA);
    const files = hub.session().attachments('');
    const stored = async (key, text) => {
      await files.put(key, Buffer.from(text));
      return { ...(await files.references.get(key)), key };
    };
    const names = [await stored('menu/card', 'old'), await stored('menu/card', 'new'), await stored('pay/ben', '900')];
    expect((await asking(hub, names)).json).toEqual({ held: [false, true, false] });
  });

  const name = { key: 'menu/card', hash: createHash('sha256').digest('hex'), size: 1 };
  const holding = { holder: 'hub', isReferenced: () => true, store: { has: () => true } };
  const routeOf = () => attachmentsRoute({ attachments: holding, route: { ask: never } });

  test('and never under a reserved key', async () => {
    const body = JSON.stringify([name, { ...name, key: RECORD }]);
    expect(JSON.parse(await direct(routeOf(), 'PATCH', '', { query: 'check', body }))).toEqual({ held: [true, false] });
  });

  test('a question names at most 200', async () => {
    const hub = await webReplica(AS_ANA);
    const replies = await Promise.all([200, 201].map((count) => asking(hub, Array(count).fill(name))));
    expect(replies.map(({ status }) => status)).toEqual([200, 400]);
  });

  test.each([
    ['64 of a user', 64, () => 'ana'],
    ['256 in all', 256, (at) => `user ${at}`],
  ])('the transfers in flight are limited to %s', async (_, max, userAt) => {
    const route = routeOf();
    const calls = Array.from({ length: max + 1 }, (_, at) =>
      direct(route, 'PATCH', '', { query: 'check', user: userAt(at) }),
    );
    expect(await Promise.all(calls.slice(-2).map(stateOf))).toEqual(['waits', 'ERR_OVERLOADED']);
  });

  test('an upload of more than 1 GiB is refused before its body', async () => {
    const upload = direct(routeOf(), 'PUT', '/note/film', { headers: { 'content-length': 2 ** 30 + 1 } });
    await expect(upload).rejects.toMatchObject({ status: 413 });
  });

  test('a replica reads no content by a name that is not a hash', async () => {
    const { address } = await webReplica(null, { listen: 0 });
    using connection = new ReplicaConnection({ address });
    const reading = (hash) => {
      const request = { name: { ...name, hash }, offset: 0, bytesMax: 1, replicates: true };
      return codeOf(promised((done) => connection.call('readAttachment', request, 60_000, done)));
    };
    expect([await reading(name.hash), await reading('menu/'.padEnd(64, 'x'))]).toEqual(['done', 'ERR_PROTOCOL']);
  });

  test('a replica in memory holds at most 2 GiB', async () => {
    const codes = [2 ** 31, 2 ** 31 + 1].map((bytes) => codeOf(new MemoryFiles().checkRoom(bytes)));
    expect(await Promise.all(codes)).toEqual(['done', 'ERR_NO_ROOM']);
  });

  test('a user who may only read a key cannot upload to it', async () => {
    const hub = await webReplica(AS_ANA);
    const putting = async (key) => (await call(hub.web, `/attachments/${key}`, { method: 'PUT', body: 'x' })).status;
    expect([await putting('note/1'), await putting('menu/card')]).toEqual([200, 403]);
  });

  test('a device cannot transfer under the name of another user', async () => {
    const hub = await webReplica(AS_ANA);
    const as = (user) => call(hub.web, '/attachments/menu/card', { token: 't', headers: { 'barista-user': user } });
    expect([(await as('ana')).status, (await as('ben')).status]).toEqual([404, 401]);
  });
});

describe("the authentication that a device's pieces share", () => {
  function sharing(expiresAt = null) {
    const clock = { time: 0, now: () => clock.time };
    const recent = new RecentGrants(clock);
    /** True if the piece was authenticated again. */
    const asksAt = async (time, token = 't') => {
      let isAsked = false;
      clock.time = time;
      await recent.grantOf({ 'barista-user': 'ana', authorization: token }, async () => {
        isAsked = true;
        return { ...EVERYTHING, expiresAt };
      });
      return isAsked;
    };
    return Object.assign(asksAt, { recent });
  }

  test.each([
    ['for a minute', null, 60_000],
    ['until the token expires', 5_000, 5_000],
  ])('lasts %s', async (_, expiresAt, end) => {
    const asksAt = sharing(expiresAt);
    expect([await asksAt(0), await asksAt(end - 1), await asksAt(end)]).toEqual([true, false, true]);
  });

  test('ends when its user is disconnected', async () => {
    const asksAt = sharing();
    await asksAt(0);
    asksAt.recent.revoke('ben');
    expect(await asksAt(0)).toBe(false);
    asksAt.recent.revoke('ana');
    expect(await asksAt(0)).toBe(true);
  });

  test('is remembered for at most 20,000 tokens', async () => {
    const asksAt = sharing();
    for (let token = 0; token <= 20_000; token++) await asksAt(0, token);
    expect([await asksAt(0, 1), await asksAt(0, 0)]).toEqual([false, true]);
  });
});

test('at most 1,024 requests for keys are in flight', async () => {
  const route = keysRoute({ ask: never });
  const calls = Array.from({ length: 1_025 }, () => direct(route, 'PUT', '/note/1'));
  expect(await Promise.all(calls.slice(-2).map(stateOf))).toEqual(['waits', 'ERR_OVERLOADED']);
});

test('at most 1,024 requests wait for their authentication', async () => {
  const hub = await webReplica(null);
  const server = await httpServer();
  const { promise: verdict, resolve } = Promise.withResolvers();
  await hub.serveDevices(server, { authorize: () => verdict });
  const statuses = [];
  for (let count = 0; count < 1_025; count++) {
    const request = Object.assign(new EventEmitter(), { method: 'GET', url: '/keys/k', complete: true });
    Object.assign(request, { headers: { host: 'localhost' }, socket: {} });
    const response = { req: request, setHeader() {}, end() {}, writeHead: (it) => statuses.push(it) && response };
    server.emit('request', request, response);
  }
  await turn();
  expect(statuses).toEqual([503]);
  resolve(null);
});

test('a value that announces more than 1 MiB is refused before its body', async () => {
  const route = keysRoute({ ask: never });
  const putting = (length) => stateOf(direct(route, 'PUT', '/note/1', { headers: { 'content-length': length } }));
  expect([await putting(MIB), await putting(MIB + 1)]).toEqual(['waits', 'ERR_FRAME_TOO_LARGE']);
});

test('a listing has at most 1,000 entries', async () => {
  const hub = await webReplica();
  const replies = await Promise.all([1_000, 1_001].map((limit) => call(hub.web, `/keys?limit=${limit}`)));
  expect(replies.map(({ status }) => status)).toEqual([200, 400]);
});

test('only an origin that is listed by name may send cookies', async () => {
  const hub = await webReplica({ ...AS_ANA, origins: ['*', 'https://app.example'] });
  const from = async (origin) =>
    (await call(hub.web, '/keys/menu/tea', { headers: { origin } })).headers['access-control-allow-credentials'];
  expect([await from('https://app.example'), await from('https://other.example')]).toEqual(['true', undefined]);
});

test('a validation hook reads no reserved key', () => {
  const claimed = { isReadable: true, entryOf: () => null, read: () => ({ value: Buffer.from('2') }) };
  const parts = { feeds: { core: { reader: { claimed } } }, clock: Date, log: SILENT_LOG };
  const texts = [];
  const hook = ({ get }) => void texts.push(get('menu/tea')?.text, get(RECORD)?.text);
  validatorOf(hook, 1_000, parts)([], EVERYTHING, () => {});
  expect(texts).toEqual(['2', undefined]);
});

describe('connections of devices', () => {
  const service = { counts: { rejected: 0 }, connect: () => ({ heldLength: 0, close() {} }) };
  const opened = () => new Connections(service, never, 10, () => 'at-once');

  test('at most 1,024 wait for their hello', () => {
    // The oldest would make room after two seconds.
    vi.useFakeTimers({ toFake: ['performance'] });
    onTestFinished(() => vi.useRealTimers());
    const all = opened();
    for (let count = 0; count < 1_024; count++) {
      all.makeRoom();
      new Connection(all, { destroy() {} }, null);
    }
    expect(() => all.makeRoom()).toThrow('the server is busy');
  });

  test('one with more than 32 MiB of unsent messages is closed', async () => {
    const authorizing = { ...service, connect: (_, authorize) => authorize('ana', 't', () => {}) ?? service.connect() };
    const all = new Connections(
      authorizing,
      async () => EVERYTHING,
      10,
      () => 'at-once',
    );
    const transport = { isOpen: true, destroy: () => (transport.isOpen = false) };
    const connection = new Connection(all, transport, null);
    await turn();
    const isOpenWith = (bytes) => connection.holds(0, bytes) ?? transport.isOpen;
    expect([32 * MIB, 32 * MIB + 1].map(isOpenWith)).toEqual([true, false]);
  });
});

test('a token grants at most 1,024 prefixes', () => {
  const granting = (length) => () =>
    expandTemplates([parseTemplate('team/{teams}/')], { teams: Array(length).fill('a') });
  expect(granting(1_024)).not.toThrow();
  expect(granting(1_025)).toThrow('more than 1024 prefixes');
});

describe('the keys for tokens', () => {
  const verifying = (source) => () => tokenVerifier({ read: ['menu/'], ...source }, SILENT_LOG);

  test('are not an RSA key of fewer than 2,048 bits', () => {
    const { publicKey } = generateKeyPairSync('rsa', { modulusLength: 1_024 });
    expect(verifying({ publicKey: publicKey.export({ type: 'spki', format: 'pem' }) })).toThrow('at least 2048 bits');
  });

  test('do not come from another machine without HTTPS', () => {
    expect(verifying({ jwksUrl: 'https://issuer.invalid/keys' })).not.toThrow();
    expect(verifying({ jwksUrl: 'http://issuer.invalid/keys' })).toThrow('must begin with https://');
  });

  test('take at most 1 MiB', async () => {
    const { url } = await httpServer(({ url }, response) => response.end('{"keys":[]}'.padEnd(Number(url.slice(1)))));
    const fetching = (bytes) =>
      fetchKeySet(`${url}/${bytes}`, { headers: new Headers(), signal: new AbortController().signal });
    await fetching(MIB);
    await expect(fetching(MIB + 1)).rejects.toThrow('exceeds');
  });
});
