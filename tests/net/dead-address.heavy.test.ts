import dns from 'node:dns';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import { Socket } from 'node:net';
import * as mongodb from 'mongodb';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { fetchThrough } from '../../src/device/node/dial.js';
import { MetadrClient } from '../../src/gateways/metadr/client.js';
import { MongoEngine } from '../../src/hub/engines/mongo.js';
import { PostgresPool } from '../../src/hub/engines/postgres-pool.js';
import { HubLink } from '../../src/hub/site/link.js';
import { dialedFetch } from '../../src/net/dial-http.js';
import { DialedWebSocket } from '../../src/net/dial-websocket.js';
import { DialedSocket } from '../../src/net/dialed-socket.js';
import { fetchKeySet } from '../../src/server/web/key-sets.js';
import { deviceAt, httpServer, webReplica } from '../server/web/site.js';
import { TestAuthority } from './tls/certificates.js';

/* Every client reaches a host whose live address needs longer for a TCP handshake than Node.js waits for it. */

const [LIVE, SILENT] = ['127.0.0.1', '127.0.0.2'];
const HANDSHAKE_MS = 600;

afterEach(() => void vi.restoreAllMocks());

/** From now on `localhost` has these addresses. A connection to the live one begins late, and to the other never. */
async function slowLink(addresses) {
  const { lookup } = dns;
  const all = addresses.map((address) => ({ address, family: 4 }));
  vi.spyOn(dns, 'lookup').mockImplementation((host, options, done) => {
    if (host !== 'localhost') return lookup(host, options, done);
    process.nextTick(() => (options.all ? done(null, all) : done(null, all[0].address, 4)));
  });
  const server = await httpServer();
  const probe = new Socket().connect(server.address().port, LIVE);
  await once(probe, 'connect');
  const handles = Object.getPrototypeOf(probe._handle);
  probe.destroy();
  const { connect } = handles;
  vi.spyOn(handles, 'connect').mockImplementation(function (request, address, port) {
    if (address === LIVE) setTimeout(() => connect.call(this, request, address, port), HANDSHAKE_MS);
    return 0;
  });
}

const named = (url) => url.replace(LIVE, 'localhost');
const signal = () => new AbortController().signal;

describe.each([
  ['last', [LIVE, SILENT]],
  ['first', [SILENT, LIVE]],
])('with the dead address %s', (_, addresses) => {
  test('each client connects', async () => {
    const replica = await webReplica();
    // It passes on requests, but no WebSocket.
    const filter = await httpServer(async (request, response) => {
      const [headers, body] = [
        { 'barista-channel': request.headers['barista-channel'] ?? '' },
        await request.toArray(),
      ];
      const init = { method: 'POST', headers, body: Buffer.concat(body) };
      const answer = await fetch(`${replica.web}${request.url}`, init).catch(() => Response.error());
      response.writeHead(answer.status || 502).end(await answer.text().catch(() => ''));
    });
    filter.on('upgrade', (_, socket) => socket.destroy());
    const issuer = await httpServer((_, response) => response.end('{"keys":[]}'));
    const [hub, postgres, mongo] = [await httpServer(), await httpServer(), await httpServer()];
    const { port } = issuer.address();
    await slowLink(addresses);

    const link = new HubLink('ship', { workers: [named(hub.url).replace('http', 'ws')], token: 'token' }, null);
    const pool = new PostgresPool(`postgres://hub@localhost:${postgres.address().port}/hub?sslmode=disable`);
    onTestFinished(() => link.close());
    link.call({ call: 'fetch', bytesMax: 1 }).catch(() => undefined);
    const queried = pool.call('select 1', []).catch(() => pool.close());
    const engine = new MongoEngine(mongodb, `mongodb://localhost:${mongo.address().port}/hub`);
    onTestFinished(() => engine.close());
    engine.version().catch(() => undefined);
    const writeAt = async (url, user) => {
      const device = await deviceAt(named(url), { user });
      await (await device.collection('').put(user, 'tea')).accepted();
    };
    const socket = new DialedWebSocket(`${named(replica.web).replace('http', 'ws')}/device`, [], {});
    await Promise.all([
      once(hub, 'upgrade'),
      // The first message to a database is not HTTP.
      once(mongo, 'clientError'),
      once(postgres, 'clientError').then(([, connection]) => connection.destroy()),
      queried,
      once(socket, 'open').then(() => socket.terminate()),
      writeAt(replica.web, 'ana'),
      writeAt(filter.url, 'bo'),
      expect(fetchKeySet(named(issuer.url), { signal: signal() }).then((it) => it.json())).resolves.toEqual({
        keys: [],
      }),
      MetadrClient.connect({ host: 'localhost', port }).then((client) => client.close()),
    ]);
  });
});

test('an attempt that gets no answer ends with its timeout, or when it is cancelled', async () => {
  await slowLink([SILENT, SILENT]);
  const timed = new DialedWebSocket('ws://localhost:1', [], { handshakeTimeout: 50 });
  expect((await once(timed, 'error'))[0].message).toContain('timed out');
  const cancelled = new DialedWebSocket('ws://localhost:1', [], {}).on('error', () => undefined);
  cancelled.terminate();
  await expect.poll(() => cancelled.readyState).toBe(WebSocket.CLOSED);
  const fetched = dialedFetch(new URL('http://localhost:2'), { signal: AbortSignal.timeout(50) });
  await expect(fetched).rejects.toSatisfy((error) => (error.cause ?? error).name === 'TimeoutError');
});

test('a server that does not answer the upgrade is timed out', async () => {
  const server = (await httpServer()).on('upgrade', () => undefined);
  const socket = new DialedWebSocket(server.url.replace('http', 'ws'), [], { handshakeTimeout: 50 });
  expect((await once(socket, 'error'))[0].message).toContain('timed out');
});

test('a host that refuses at every address fails with the error of the system', async () => {
  const server = createServer().listen(0, LIVE);
  await once(server, 'listening');
  const { port } = server.address();
  await once(server.close(), 'close');
  await slowLink([LIVE, LIVE]);
  expect((await once(DialedSocket.to({ host: 'localhost', port }), 'error'))[0].code).toBe('ECONNREFUSED');
});

test('the certificate and the name of a server are verified', async () => {
  const { cert, key, ca } = new TestAuthority().options('replica', 'hub');
  const server = createSecureServer({ cert, key }, (_, response) => response.end()).listen(0, LIVE);
  new WebSocketServer({ server });
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  await slowLink([LIVE, SILENT]);
  const at = `localhost:${server.address().port}`;
  const outcomeOf = (options) => {
    const socket = new DialedWebSocket(`wss://${at}`, [], options);
    return once(socket, 'open').then(
      () => socket.terminate(),
      ({ code }) => code,
    );
  };
  const outcomes = [{}, { ca }, { ca, checkServerIdentity: () => undefined }].map(outcomeOf);
  const fetched = dialedFetch(new URL(`https://${at}`), { signal: signal() }).catch(({ code }) => code);
  expect(await Promise.all([...outcomes, fetched])).toEqual([
    'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
    'ERR_TLS_CERT_ALTNAME_INVALID',
    undefined,
    'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  ]);
});

test("a device's aborted request closes its connection, so that a retry gets another", async () => {
  using global = vi.spyOn(globalThis, 'fetch');
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const cut = new AbortController();
  const sent = fetchThrough(undefined)(`http://127.0.0.1:${server.address().port}/x`, { signal: cut.signal }).catch(
    () => 'cut',
  );
  const [socket] = await once(server, 'connection');
  await once(socket, 'data');
  cut.abort();
  await once(socket, 'close');
  expect([await sent, global.mock.calls]).toEqual(['cut', []]);
});
