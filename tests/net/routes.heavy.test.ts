import dns from 'node:dns';
import { once } from 'node:events';
import { createServer as createHttpServer } from 'node:http';
import { connect as connectTcp, createServer } from 'node:net';
import { PassThrough } from 'node:stream';
import { createServer as createTlsServer } from 'node:tls';
import { inspect } from 'node:util';
import { execa } from 'execa';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { parseRemoteAddress } from '../../src/base/address.js';
import { connect } from '../../src/client/library.js';
import { isRejection } from '../../src/kv/driver/link/rejections.js';
import { HttpProxy } from '../../src/net/proxy.js';
import { secureDialer } from '../../src/net/secure-dialer.js';
import { CredentialFiles } from '../../src/net/tls/credential-files.js';
import { openReplica } from '../../src/server/library.js';
import { connectTo, errorOf, reply, startServer } from '../rpc/replica.js';
import { slowLink } from '../rpc/slow-link.js';
import { CLI } from '../support/barista.js';
import { freePort } from '../support/ports.js';
import { freshFolder, TestAuthority } from './tls/certificates.js';

/* Proxies, web addresses and strangers on the way, all on this machine. */

const authority = new TestAuthority('default');
const tlsOf = (id: string) => authority.options('replica', id);

afterEach(() => {
  vi.restoreAllMocks();
  vi.unstubAllEnvs();
});

async function replica(id: string, options = {}) {
  const opened = await openReplica({ id, listen: 0, tls: tlsOf(id), ...options });
  onTestFinished(() => opened.close());
  return opened;
}

async function listening(server): Promise<number> {
  const sockets = new Set();
  server.on('connection', (socket) => sockets.add(socket.on('error', () => undefined)));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return server.address().port;
}

/** A proxy that alone resolves names below .test, to this machine. `asked` has the target and the login of each request. */
async function proxy() {
  const { lookup } = dns;
  const unknown = Object.assign(new Error('unknown'), { code: 'ENOTFOUND' });
  vi.spyOn(dns, 'lookup').mockImplementation((host, options, done) =>
    host.endsWith('.test') ? process.nextTick(done, unknown) : lookup(host, options, done),
  );
  const asked: string[] = [];
  const server = createHttpServer().on('connect', ({ url, headers }, socket) => {
    asked.push(`${url.split(':')[0]} ${Buffer.from(headers['proxy-authorization']?.slice(6) ?? '', 'base64')}`.trim());
    const far = connectTcp(Number(url.split(':')[1]), '127.0.0.1', () => socket.write('HTTP/1.1 200 OK\r\n\r\n'));
    far.on('error', () => socket.destroy()).pipe(socket);
    socket.on('close', () => far.destroy()).pipe(far);
  });
  return { at: `127.0.0.1:${await listening(server)}`, asked };
}

async function expectSync(one, other) {
  await one.session().put('from/one', '1');
  await other.session().put('from/other', '2');
  await expect.poll(async () => (await other.session().get('from/one')).value).toBe('1');
  await expect.poll(async () => (await one.session().get('from/other')).value).toBe('2');
}

describe('a proxy', () => {
  test.each([
    ['with certificates', {}],
    ['without', { tls: undefined }],
  ])('carries a link %s, and is not asked for a local peer', async (_, tls) => {
    const { at, asked } = await proxy();
    const [depot, neighbour] = [await replica('depot', tls), await replica('neighbour', tls)];
    const peers = [`depot.test:${depot.address.port}`, `localhost:${neighbour.address.port}`];
    const till = await replica('till', { ...tls, peers, proxy: `http://till:p%40ss:w#rd@${at}` });
    await expectSync(till, depot);
    await expectSync(till, neighbour);
    expect(new Set(asked)).toEqual(new Set(['depot.test till:p@ss:w#rd']));
  });

  test('gets no password if its certificate is not trusted', async () => {
    let received = '';
    const impostor = createTlsServer(tlsOf('impostor'), (socket) =>
      socket.once('data', (data) => {
        received += data;
        socket.destroy();
      }),
    );
    const proxy = `https://till:secret@127.0.0.1:${await listening(impostor)}`;
    const failure = await connect({ endpoints: ['depot.test:7070'], tls: tlsOf('till'), proxy }).catch(
      (error) => error,
    );
    expect(received).toBe('');
    expect(failure.message).toContain('the TLS handshake failed');
  });

  test('comes from the environment only if the option says so', async () => {
    const { at, asked } = await proxy();
    const endpoints = [`depot.test:${(await replica('depot')).address.port}`];
    const options = { endpoints, tls: tlsOf('depot'), timeoutMs: 500 };
    for (const name of ['https_proxy', 'no_proxy', 'NO_PROXY']) vi.stubEnv(name, '');
    vi.stubEnv('HTTPS_PROXY', at);
    await expect(connect(options)).rejects.toThrow('unknown host');
    await (await connect({ ...options, proxy: 'env', timeoutMs: 60_000 })).close();
    vi.stubEnv('NO_PROXY', 'depot.test');
    await expect(connect({ ...options, proxy: 'env' })).rejects.toThrow('unknown host');
    expect(asked).toEqual(['depot.test']);
  });

  test.each(['socks5://u:hunter2@p:1080', 'http://u:hunter2@p:99999', 'http://u:hunter2@p/path', 'u:hunter2@'])(
    'that is invalid is refused without its password: %s',
    async (value) => {
      const words = [CLI, 'status', '--at', '127.0.0.1:1', '--proxy', value];
      const { exitCode, stderr } = await execa(process.execPath, words, { reject: false });
      expect([exitCode, stderr]).toEqual([2, expect.stringContaining('not the URL of an HTTP proxy')]);
      expect(stderr).not.toContain('hunter2');
    },
  );

  test.each([
    ['an interim reply', 'HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\n\r\n', null],
    ['bare line feeds', 'HTTP/1.0 200 OK\nVia: proxy\n\n', null],
    ['both length headers', 'HTTP/1.1 200 OK\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n', null],
    ['a refusal after an interim reply', 'HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 403 No\r\n\r\n', '403 Forbidden'],
    ['endless interim replies', 'HTTP/1.1 100 Continue\r\n\r\n'.repeat(1_000), 'exceeds'],
  ])('may answer CONNECT with %s', async (_, answer, failure) => {
    await proxy();
    const depot = await replica('depot');
    const tunnel = (socket) => {
      socket.write(answer);
      socket.pipe(connectTcp(depot.address.port, '127.0.0.1').on('error', () => undefined)).pipe(socket);
    };
    const port = await listening(createServer((socket) => socket.once('data', () => tunnel(socket))));
    const options = { endpoints: ['depot.test:443'], tls: tlsOf('depot'), proxy: `127.0.0.1:${port}` };
    const connected = connect({ ...options, timeoutMs: failure === null ? 60_000 : 3_000 });
    if (failure === null) await expect(connected.then((client) => client.close())).resolves.toBeUndefined();
    else await expect(connected).rejects.toThrow(failure);
  });

  test('carries the request for the keys of a login service', async () => {
    const { at, asked } = await proxy();
    const port = await listening(createServer((socket) => socket.end()));
    const jwt = { jwksUrl: `https://login.test:${port}/keys`, write: ['user/{sub}/'] };
    const { web } = await replica('shop', { tls: undefined, proxy: at, web: { listen: 0, jwt } });
    const token = `${Buffer.from('{"alg":"ES256"}').toString('base64url')}.e30.AA`;
    const { status } = await fetch(`${web}/keys/user/ana/x`, { headers: { authorization: `Bearer ${token}` } });
    expect([status, asked]).toEqual([503, ['login.test']]);
  });

  test('that refuses a command is named in its advice', async () => {
    const port = await listening(createServer((socket) => socket.end('HTTP/1.1 403 Forbidden\r\n\r\n')));
    const words = [CLI, 'put', 'k', 'v', '--at', 'depot.test:443', '--proxy', `127.0.0.1:${port}`, '--timeout', '2s'];
    const { stderr } = await execa(process.execPath, words, { reject: false });
    expect(stderr).toContain('Check the address of the proxy');
  });

  test('that the option names ignores NO_PROXY', async () => {
    for (const name of ['no_proxy', 'NO_PROXY']) vi.stubEnv(name, 'depot.test');
    expect(await HttpProxy.of('http://p:3128').isExempt({ host: 'depot.test', port: 443 })).toBe(false);
  });

  test('does not print its password', () => {
    const printed = inspect(HttpProxy.of('http://u:hunter2@p:3128'), { showHidden: true, getters: true });
    expect(printed).not.toMatch(new RegExp(`hunter2|${btoa('u:hunter2')}`));
  });
});

describe('a web address', () => {
  const withLinks = async (options = {}) => {
    const depot = await replica('depot', { web: { listen: 0, links: true }, ...options });
    return { depot, url: depot.web.replace('http', 'ws') };
  };

  test('is stored as a link, and works after a restart', async () => {
    const { depot, url } = await withLinks();
    const options = { dataDir: freshFolder(), advertise: `127.0.0.1:${await freePort()}` };
    const first = await replica('till', options);
    await first.link('depot', `${url}/`);
    await first.close();
    const till = await replica('till', options);
    await expectSync(till, depot);
    expect((await till.status()).links).toMatchObject([{ address: { host: url }, lastError: null }]);
  });

  test('carries large values, and authenticates its callers as the main port does', async () => {
    const { url } = await withLinks();
    const [owner, anonymous] = await Promise.all(
      [tlsOf('depot'), { ca: authority.ca }].map((tls) => connect({ endpoints: [url], tls }).catch((error) => error)),
    );
    onTestFinished(() => owner.close());
    const value = 'x'.repeat(1_000_000);
    await owner.session().put('k', value);
    expect((await owner.session().get('k')).value).toBe(value);
    expect(anonymous).toMatchObject({ code: 'ERR_DENIED' });

    const foreign = { ...new TestAuthority('default').options('replica', 'till'), ca: authority.ca };
    await expect(connect({ endpoints: [url], tls: foreign, timeoutMs: 2_000 })).rejects.toMatchObject({
      code: 'ERR_TLS',
    });
  });

  test('gets no call if its certificate is that of another replica', async () => {
    const { url } = await withLinks();
    const connection = connectTo(parseRemoteAddress(url), { secure: secureDialer(tlsOf('till')), expects: 'office' });
    expect(await errorOf((ms, done) => connection.status(ms, done))).toMatchObject({
      code: 'ERR_TLS',
      message: expect.stringMatching(/depot.*office/),
    });
  });

  test('is compressed, even if its ingress is on this machine', async () => {
    const { depot } = await withLinks();
    const ingress = await slowLink({ host: '127.0.0.1', port: Number(new URL(depot.web).port) }, { bytesPerMs: 1e9 });
    const till = await replica('till', { peers: [`ws://127.0.0.1:${ingress.address.port}`] });
    await expectSync(till, depot);
    await depot.session().put('k', 'x'.repeat(500_000));
    await expect.poll(async () => (await till.session().get('k')).value?.length).toBe(500_000);
    expect(ingress.carried.from).toBeLessThan(100_000);
  });

  test('shares the limit of connections with the main port', async () => {
    const listener = await startServer({ tls: new CredentialFiles(tlsOf('depot')), connectionsMax: 1 });
    const direct = connectTo(listener.address, { secure: secureDialer(tlsOf('depot')) });
    await reply((ms, done) => direct.status(ms, done));
    const stream = new PassThrough();
    listener.accept(stream);
    expect(stream.destroyed).toBe(true);
  });

  test('is off by default, and without certificates', async () => {
    const depot = await replica('depot', { web: { listen: 0, open: true } });
    const endpoints = [depot.web.replace('http', 'ws')];
    await expect(connect({ endpoints, tls: tlsOf('depot'), timeoutMs: 2_000 })).rejects.toMatchObject({
      message: expect.stringContaining('404'),
      advice: expect.stringContaining('--web-links'),
    });
    await expect(connect({ endpoints })).rejects.toMatchObject({ code: 'ERR_OPTION' });
    await expect(withLinks({ tls: undefined })).rejects.toMatchObject({ code: 'ERR_OPTION' });
  });

  test('opens neither the HTTP API, nor a route for pages, plain text or oversized messages', async () => {
    const { depot, url } = await withLinks();
    expect((await fetch(`${depot.web}/keys`)).status).toBe(404);
    const page = new WebSocket(`${url}/link`, 'barista-link.1', { origin: 'https://page.test' });
    await expect(once(page, 'open')).rejects.toThrow('404');
    for (const message of [Buffer.from('plain text'), Buffer.alloc(65 * 1024, 0x16)]) {
      const socket = new WebSocket(`${url}/link`, 'barista-link.1');
      await once(socket, 'open');
      const replies = [];
      socket.on('message', (reply) => replies.push(reply)).send(message);
      await once(socket, 'close');
      expect(replies).toEqual([]);
    }
  });

  test.each(['wss://u:p@depot.test', 'wss://depot.test/?a', 'wss://', 'https://depot.test', 'wss://depot.test:0'])(
    'that is invalid is refused: %s',
    async (address) => {
      await expect(replica('till', { peers: [address] })).rejects.toMatchObject({ code: 'ERR_OPTION' });
    },
  );
});

describe('a failure', () => {
  const foreign = new TestAuthority('hotel').options('replica', 'depot');
  const STRANGERS = {
    'a login page': ['tls', () => createServer((socket) => socket.end('HTTP/1.1 302 Found\r\n\r\n'))],
    'a filter that resets': [
      'tls',
      () => createServer((socket) => socket.once('data', () => socket.resetAndDestroy())),
    ],
    'a foreign certificate': ['tls', () => createTlsServer(foreign)],
    'another replica': ['tls', () => createTlsServer(tlsOf('other'))],
  };

  async function failureAt(port: number, tls = tlsOf('till')) {
    const connection = connectTo({ host: '127.0.0.1', port }, { secure: secureDialer(tls), expects: 'depot' });
    return errorOf((ms, done) => connection.status(ms, done));
  }

  test.each(Object.keys(STRANGERS))('at %s is no rejection, and the status names its step', async (name) => {
    const [step, create] = STRANGERS[name];
    const port = await listening(create());
    expect(isRejection(await failureAt(port))).toBe(false);
    const till = await replica('till');
    await till.link('depot', `127.0.0.1:${port}`);
    await expect
      .poll(async () => (await till.status()).links[0].failures)
      .toMatchObject([{ direction: 'receive', step }]);
  });

  test('after a slow lookup makes the next attempt ask again, since a login page may have answered', async () => {
    const port = await listening(STRANGERS['a login page'][1]());
    const answer = (_host, _options, done) => setTimeout(done, 1_100, null, [{ address: '127.0.0.1', family: 4 }]);
    const resolver = vi.spyOn(dns, 'lookup').mockImplementation(answer);
    const connection = connectTo({ host: 'hijacked.test', port }, { secure: secureDialer(tlsOf('till')) });
    for (const _ of [1, 2]) await errorOf((ms, done) => connection.status(ms, done));
    expect(resolver).toHaveBeenCalledTimes(2);
  });

  test('is a rejection if the peer refuses the certificate', async () => {
    const { address } = await replica('depot');
    expect(isRejection(await failureAt(address.port, authority.options('replica', 'till', Date.now() - 1_000)))).toBe(
      true,
    );
  });

  test('of a peer that is known only by its address is a notice', async () => {
    const till = await replica('till', { peers: [`127.0.0.1:${await freePort()}`] });
    await expect
      .poll(async () => (await till.status()).notices)
      .toContainEqual(expect.stringMatching(/connection step fails.*refused/));
    expect((await till.status()).noticeCodes).toContain('unreachable');
  });
});

test.each([
  ['a tunnel with a delay', { bytesPerMs: 100_000, delayMs: 10 }],
  ['a thin link without one', { bytesPerMs: 300 }],
])('a backlog is compressed over %s, although it starts on this machine', async (_, manner) => {
  const depot = await replica('depot');
  const [count, value] = [2_000, 'espresso '.repeat(200)];
  await Promise.all(Array.from({ length: count }, (_, i) => depot.session().put(`${i}`, `${i} ${value}`)));
  const link = await slowLink(depot.address, manner);
  const till = await replica('till', { peers: [`127.0.0.1:${link.address.port}`] });
  await expect.poll(async () => (await till.status()).writes).toBeGreaterThanOrEqual(count);
  expect(link.carried.from).toBeLessThan((count * value.length) / 2);
});
