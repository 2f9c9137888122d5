import { request } from 'node:http';
import { connect } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { PING_MS, PING_SLOT_MS } from '../../../src/device/protocol/limits.js';
import { POLL_HOLD_MS } from '../../../src/server/web/limits.js';
import { call, deviceAt, dialWith, eventually, hello, httpServer, webReplica } from './site.js';

/** A reverse proxy that buffers whole responses. `mode` says what it does to WebSockets, and `spoil` may alter a response. */
async function proxyTo(target, mode) {
  const { hostname: host, port } = new URL(target);
  const proxy = await httpServer(async (incoming, response) => {
    const { method, url, headers } = incoming;
    proxy.requests.push(url);
    const onward = request(target, { method, path: url, headers }, async (reply) => {
      const body = await reply.toArray().then(Buffer.concat, () => null);
      const passed = body && proxy.spoil(url, `${body}`);
      if (passed === null) response.destroy();
      else response.writeHead(reply.statusCode).end(passed);
    });
    response.on('close', () => onward.destroy());
    incoming.pipe(onward.on('error', () => response.destroy()));
  });
  proxy.on('upgrade', ({ url, rawHeaders }, socket) => {
    proxy.requests.push('upgrade');
    if (proxy.mode === 'blocks') return socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
    if (proxy.mode === 'hangs') return undefined;
    const onward = connect({ host, port }).on('error', () => socket.destroy());
    onward.write(
      `GET ${url} HTTP/1.1\r\n${rawHeaders.map((word, at) => word + (at % 2 ? '\r\n' : ': ')).join('')}\r\n`,
    );
    socket.pipe(onward);
    if (proxy.mode === 'buffers') return onward.once('data', (handshake) => socket.write(handshake));
    return onward.pipe(socket);
  });
  return Object.assign(proxy, { mode, requests: [], spoil: (_, body) => body });
}

test.each(['blocks', 'hangs', 'buffers'])('a device syncs through a proxy that %s WebSocket', async (mode) => {
  const replica = await webReplica();
  const proxy = await proxyTo(replica.web, mode);
  const device = await deviceAt(proxy.url, { follow: ['a/'] });
  const large = 'line\n€'.repeat(100_000);
  await device.collection('a/').put('large', large);
  for (let n = 0; n < 20; n++) await device.counters('a/').increment('n');
  await device.synced();
  await replica.session().put('a/back', large);
  await eventually(async () => expect((await device.collection('a/').get('back')) === large).toBe(true));
  expect([await replica.stored('a/n'), (await replica.stored('a/large')) === large]).toEqual(['20', true]);
  // Following another prefix reconnects.
  await device.follow('b/');
  await device.synced();
  expect(proxy.requests.filter((it) => it === 'upgrade')).toHaveLength(1);
  await device.close();
  await eventually(async () => expect((await replica.status()).devices).toBe(0));
});

test('each write counts once when responses are lost or cut off', async () => {
  const replica = await webReplica();
  const proxy = await proxyTo(replica.web, 'blocks');
  const faults = [() => null, (body) => body.slice(0, -5), () => ''];
  const device = await deviceAt(proxy.url);
  let count = 0;
  for (await device.synced(); faults.length > 0; count++) {
    // The next response with messages has the reply to the push.
    const left = faults.length;
    proxy.spoil = (url, body) => (url.endsWith('/poll') && faults.length === left ? faults.pop()(body) : body);
    await device.counters('').increment('n');
    await device.synced();
  }
  expect([await replica.stored('n'), await device.counters('').get('n')]).toEqual([`${count}`, count]);
});

test('a repeated or reordered request ends its channel', async () => {
  const replica = await webReplica();
  const post = (path, channel, body) =>
    call(replica.web, `/device/${path}`, { method: 'POST', body, headers: { 'barista-channel': channel } });
  for (const [path, count] of [
    ['send', 0],
    ['send', 2],
    ['poll', 0],
    ['poll', 2],
  ]) {
    const { channel } = (await post('open', '')).json;
    await post('send', `${channel} 0`, JSON.stringify(hello()));
    expect(JSON.parse((await post('poll', `${channel} 0`)).text).type).toBe('welcome');
    expect((await post(path, `${channel} ${count}`, '{"type":"ping"}')).status).toBe(410);
    expect((await post('poll', `${channel} 1`)).status).toBe(410);
  }
});

test('a device that leaves between two polls ends its channel', async () => {
  const replica = await webReplica();
  const post = (path, channel, body) =>
    call(replica.web, `/device/${path}`, { method: 'POST', body, headers: { 'barista-channel': channel } });
  const { channel } = (await post('open', '')).json;
  await post('send', `${channel} 0`, JSON.stringify(hello()));
  await post('poll', `${channel} 0`);
  expect((await replica.status()).devices).toBe(1);
  for (let i = 0; i < 2; i++) expect((await post('close', channel)).status).toBe(204);
  expect((await replica.status()).devices).toBe(0);
});

test('a polling device gets the reason of a refusal', async () => {
  const replica = await webReplica({ authorize: () => null });
  const device = await deviceAt((await proxyTo(replica.web, 'blocks')).url);
  await eventually(() => expect(device.status.error?.code).toBe('ERR_DENIED'));
});

test('a login page in place of the server is an error', async () => {
  const portal = await httpServer((_, response) => response.end('<html>Log in</html>'));
  const device = await deviceAt(portal.url, { dial: dialWith(WebSocket, fetch) });
  await eventually(() => expect(device.status.error?.message).toContain('not the web port'));
});

/** A network on fake timers. A WebSocket echoes its probe after `echoMs`, and requests wait while `blocksRequests`. */
function fakeNetwork(options) {
  vi.useFakeTimers();
  onTestFinished(() => vi.useRealTimers());
  const net = { sockets: 0, carried: [], closed: [], ...options };
  class Socket extends EventTarget {
    constructor() {
      super();
      net.sockets += 1;
      setTimeout(() => this.dispatchEvent(new Event('open')));
    }
    send(text) {
      if (text !== '') net.carried.push(`socket ${text}`);
      else if (net.echoMs)
        setTimeout(() => this.dispatchEvent(Object.assign(new Event('message'), { data: '' })), net.echoMs);
    }
    close() {
      net.sockets -= 1;
    }
  }
  const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
  const dial = dialWith(Socket, async (url, { body }) => {
    while (net.hasOneConnection && net.sockets > 0) await sleep(10);
    await sleep(url.endsWith('poll') ? 25_000 : (net.requestMs ?? 50));
    if (url.endsWith('send')) net.carried.push(`polling ${body}`);
    return { status: 200, text: async () => (url.endsWith('open') ? '{"channel":"c"}' : '') };
  });
  net.connect = async (ms) => {
    const channel = dial('http://hub', { message: () => {}, closed: ({ message }) => net.closed.push(message) });
    channel.send('hello');
    await vi.advanceTimersByTimeAsync(ms);
    return channel;
  };
  return net;
}

test('polling begins within 5 seconds, even if a filter allows only one connection', async () => {
  const net = fakeNetwork({ hasOneConnection: true });
  await net.connect(5_000);
  expect(net.carried).toEqual(['polling hello']);
});

test('a slow link keeps its WebSocket', async () => {
  const net = fakeNetwork({ echoMs: 3_000, requestMs: 1_500 });
  await net.connect(600_000);
  expect([net.carried, net.closed, net.sockets]).toEqual([['socket hello'], [], 1]);
});

test('a polling device returns to WebSocket once that works', async () => {
  const net = fakeNetwork({});
  await net.connect(400_000);
  expect([net.closed, net.sockets]).toEqual([[], 0]);
  net.echoMs = 50;
  await vi.advanceTimersByTimeAsync(300_000);
  expect(net.closed).toHaveLength(1);
  (await net.connect(100)).close();
  expect([net.carried, net.sockets]).toEqual([['polling hello', 'socket hello'], 0]);
});

test.each(['passes', 'blocks'])(
  'an idle device is never silent for 60 seconds behind a proxy that %s WebSocket',
  async (mode) => {
    const replica = await webReplica();
    const proxy = await proxyTo(replica.web, mode);
    const sockets = [];
    proxy.on('connection', (socket) => sockets.push(socket));
    const relayed = () => sockets.reduce((sum, { bytesWritten }) => sum + bytesWritten, 0);
    const realTimeout = setTimeout;
    // Only the long timers of the device and of the polls are shortened.
    const spy = vi
      .spyOn(globalThis, 'setTimeout')
      .mockImplementation((run, ms, ...rest) =>
        realTimeout(
          run,
          ms === POLL_HOLD_MS || (ms > PING_MS - PING_SLOT_MS && ms <= PING_MS) ? ms / 500 : ms,
          ...rest,
        ),
      );
    onTestFinished(() => spy.mockRestore());
    const device = await deviceAt(proxy.url);
    await device.synced();
    const opened = proxy.requests.filter((it) => /upgrade|open/.test(it)).length;
    for (let round = 0; round < 4; round++) {
      const before = relayed();
      await eventually(() => expect(relayed()).toBeGreaterThan(before));
    }
    expect(Math.max(PING_MS, POLL_HOLD_MS)).toBeLessThan(60_000);
    expect([device.status.link, proxy.requests.filter((it) => /upgrade|open/.test(it)).length]).toEqual([
      'online',
      opened,
    ]);
  },
);
