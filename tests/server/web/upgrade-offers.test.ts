import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import * as http from 'node:http';
import * as https from 'node:https';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket, WebSocketServer } from 'ws';
import { TestAuthority } from '../../net/tls/certificates.js';
import { scratch, socketTo, webReplica } from './site.js';

/* `curl --http2` and Java's HTTP client offer an upgrade to HTTP/2 with ordinary requests. */

const OFFER = { connection: 'Upgrade, HTTP2-Settings', upgrade: 'h2c', 'http2-settings': '' };
const LARGE = 'tea'.repeat(100_000);
const TRUSTING = { rejectUnauthorized: false };

/** Ways to send a body: further headers, and the writes. */
const BODIES = {
  'with the headers': [{}, (sent, body) => sent.end(body)],
  'in chunks': [{}, (sent, body) => sent.write(body.slice(0, 1), () => sent.end(body.slice(1)))],
  'after 100 Continue': [{ expect: '100-continue' }, (sent, body) => sent.once('continue', () => sent.end(body))],
};

const echo = async (request, response) => response.end(await text(request));

describe.each([
  ['http', http],
  ['https', https],
])('over %s', (scheme, { Agent, createServer, request }) => {
  const { cert, key } = new TestAuthority().options('replica', 'a');

  /** Returns a function that sends requests with an offer, all on one connection. */
  function clientOf(url) {
    const agent = new Agent({ keepAlive: true, maxSockets: 1, ...TRUSTING });
    onTestFinished(() => agent.destroy());
    const sockets = new Set();
    return async (method, path, body = '', [headers, write] = BODIES['with the headers']) => {
      const sent = request(`${url}${path}`, { method, agent, headers: { ...OFFER, ...headers } });
      write(sent, body);
      const [response] = await once(sent, 'response');
      expect(sockets.add(response.socket).size).toBe(1);
      return [response.statusCode, await text(response)];
    };
  }

  async function expectStores(send, path) {
    for (const [name, way] of Object.entries(BODIES)) {
      for (const value of [name, `${name} ${LARGE}`]) {
        expect(await send('PUT', path, value, way), name).toEqual([204, '']);
        expect(await send('GET', path), name).toEqual([200, value]);
      }
    }
  }

  async function application() {
    const server = scheme === 'http' ? createServer(echo) : createServer({ cert, key }, echo);
    await once(server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => void server.close());
    return Object.assign(server, { url: `${scheme}://127.0.0.1:${server.address().port}` });
  }

  test('the web port serves a request that offers an upgrade', async () => {
    const folder = scratch();
    const tls = { cert: join(folder, 'cert'), key: join(folder, 'key') };
    writeFileSync(tls.cert, cert);
    writeFileSync(tls.key, key);
    const replica = await webReplica(scheme === 'http' ? {} : { tls });
    await expectStores(clientOf(replica.web), '/keys/k');
  });

  test('a program and its mounted endpoints serve a request that offers an upgrade', async () => {
    const [replica, server] = [await webReplica(null), await application()];
    const first = await replica.serveDevices(server, { path: '/first' });
    await replica.serveDevices(server, { path: '/second' });
    const send = clientOf(server.url);
    for (const path of ['/first', '/second']) {
      await expectStores(send, `${path}/keys/k`);
      await socketTo(`${server.url}${path}`, TRUSTING);
    }
    for (const way of Object.values(BODIES)) expect(await send('POST', '/echo', LARGE, way)).toEqual([200, LARGE]);
    await first.close();
    expect(await send('PUT', '/first/keys/k', 'milk')).toEqual([200, 'milk']);
    await socketTo(`${server.url}/second`, TRUSTING);
  });

  test("a program's listeners get its own upgrades and expectations, and none of an endpoint", async () => {
    const [replica, server] = [await webReplica(null), await application()];
    await replica.serveDevices(server, { path: '/sync' });
    new WebSocketServer({ server, path: '/reload' }).on('connection', (socket) => socket.close(1000, 'own'));
    server.on('checkContinue', (_, response) => response.writeHead(417).end());
    await expectStores(clientOf(server.url), '/sync/keys/k');
    const own = new WebSocket(`${server.url.replace('http', 'ws')}/reload`, TRUSTING);
    expect(`${(await once(own, 'close'))[1]}`).toBe('own');
  });
});
