import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect, createServer as createTcpServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { expect, onTestFinished } from 'vitest';
import { openReplica } from '../../../src/server/library.js';

/** A name that the test browsers resolve to loopback. Unlike localhost, it is not a secure context. */
export const PLAIN_HOST = 'pad.test';

async function listening(server) {
  const sockets = new Set();
  server.on('connection', (socket) => sockets.add(socket.on('close', () => sockets.delete(socket))));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const cut = () => {
    for (const socket of sockets) socket.destroy();
  };
  onTestFinished(() => {
    server.close();
    cut();
  });
  return { port: server.address().port, cut };
}

const PAGE = '<!doctype html><link rel="icon" href="data:,"><script type="module" src="/page.js"></script>';
const AWAY = '<!doctype html><script type="module" src="/away.js"></script>';
/** The browser refuses every other destination, and reports the attempt. */
const POLICY = "default-src 'self' data: http://127.0.0.1:* ws://127.0.0.1:*; report-uri /violation";

let files = null;

async function bundled(path) {
  const entryPoints = [fileURLToPath(new URL(path, import.meta.url))];
  return (await build({ entryPoints, bundle: true, format: 'esm', write: false })).outputFiles[0].text;
}

/** Serves the test page on a new origin, which therefore has no storage. The test fails if a page asks another host. */
export async function startSite() {
  files ??= {
    '/page.js': await bundled('./page.mjs'),
    '/storage.js': await bundled('../../../src/device/browser/indexeddb-storage.ts'),
    '/away.js': "await fetch('/hold'); history.back();",
  };
  const site = { origin: '', port: 0, violations: [], held: [], reported: [], release: () => undefined };
  const server = createServer(async (request, response) => {
    const { url } = request;
    const body = await text(request).catch(() => null);
    if (body === null) return;
    if (url === '/hold') return void site.held.push(response);
    if (url === '/violation') site.violations.push(JSON.parse(body)['csp-report']['blocked-uri']);
    if (url === '/report') site.reported.push(body);
    if (url === '/evict') response.setHeader('clear-site-data', '"storage"');
    response.setHeader('content-security-policy', POLICY);
    response.setHeader('content-type', url in files ? 'text/javascript' : 'text/html');
    response.end(files[url] ?? (url === '/away' ? AWAY : PAGE));
  });
  site.port = (await listening(server)).port;
  site.origin = `http://127.0.0.1:${site.port}`;
  site.release = () => {
    for (const response of site.held.splice(0)) response.end();
  };
  onTestFinished(() => expect(site.violations, 'requests to other hosts').toEqual([]));
  return site;
}

/**
 * A replica behind a proxy. A token is the name of its user. `link` is `up`, `down`, `mute` (replies are lost),
 * `blocks WebSocket` or `buffers WebSocket`.
 */
export async function startServer(options = {}) {
  const server = {
    url: '',
    link: 'up',
    allowed: [''],
    validate: () => undefined,
    /** The writes that reached `validate`, as "user key". */
    received: [],
    /** The request line of each connection. */
    requests: [],
    replica: null,
    devices: null,
    port: 0,
    /** Changes the link, and cuts its connections unless it becomes mute. */
    set(link) {
      server.link = link;
      if (link !== 'mute') proxy.cut();
    },
    async start(replicaOptions, access = {}) {
      const replica = await openReplica({ id: 'a', antiEntropyMs: 50, ...replicaOptions });
      onTestFinished(() => replica.close());
      const http = createServer();
      server.port = (await listening(http)).port;
      server.replica = replica;
      server.devices = await replica.serveDevices(http, {
        origins: ['*'],
        authorize: ({ token }) => (token === 'expired' ? null : { user: token, write: server.allowed }),
        validate: (write) => {
          server.received.push(...write.changes.map(({ key }) => `${write.user} ${key}`));
          return server.validate(write);
        },
        ...access,
      });
    },
    put: (key, value) => server.replica.session().put(key, value),
    get: (key) => server.replica.session().collection('').get(key),
    count: (key) => server.replica.session().counters('count/').get(key),
  };
  const forward = (client, first) => {
    const isUpgrade = /^upgrade: websocket/im.test(first);
    server.requests.push(isUpgrade ? 'WebSocket' : String(first).split(' ')[0]);
    if (server.link === 'down') return client.destroy();
    if (isUpgrade && server.link === 'blocks WebSocket') return client.end('HTTP/1.1 403 Forbidden\r\n\r\n');
    const upstream = connect(server.port, '127.0.0.1').setNoDelay();
    let chunks = 0;
    upstream.on('data', (data) => {
      // A buffering proxy lets the handshake through, and then waits for the end of the response.
      if (isUpgrade && server.link === 'buffers WebSocket' && chunks++ > 0) return;
      if (server.link !== 'mute') client.write(data);
    });
    upstream.on('error', () => client.destroy()).on('end', () => client.end());
    upstream.write(first);
    client.on('close', () => upstream.destroy()).pipe(upstream);
  };
  const proxy = await listening(
    createTcpServer({ noDelay: true }, (client) =>
      client.on('error', () => undefined).once('data', (first) => forward(client, first)),
    ),
  );
  server.url = `http://127.0.0.1:${proxy.port}`;
  await server.start(options);
  return server;
}
