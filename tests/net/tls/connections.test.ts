import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { connect as connectSecurely, createServer as createSecureServer } from 'node:tls';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { succeed } from '../../../src/base/outcome.js';
import { secureDialer } from '../../../src/net/secure-dialer.js';
import { CredentialFiles } from '../../../src/net/tls/credential-files.js';
import type { TlsOptions } from '../../../src/net/tls/options.js';
import { memoryService } from '../../rpc/memory-service.js';
import { connectTo, errorOf, get, startServer } from '../../rpc/replica.js';
import { slowLink } from '../../rpc/slow-link.js';
import { freshFolder, TestAuthority } from './certificates.js';

const authority = new TestAuthority();
const server = authority.options('replica', '1');
const alice = authority.options('user', 'alice');
const DAY_MS = 24 * 3_600_000;

/** A server with these certificates that remembers who read, and what it logged. */
async function secureServer(tls: TlsOptions = server) {
  const principals: unknown[] = [];
  const logged: string[] = [];
  const log = {
    info: (_fields: unknown, message: string) => void logged.push(message),
    warn: (_fields: unknown, message: string) => void logged.push(message),
  };
  const service = memoryService({
    read: (_request, done, principal) => {
      principals.push(principal);
      done(succeed({ kind: 'absent' }));
    },
  });
  const { address } = await startServer({ service, tls: new CredentialFiles(tls, log), log });
  return { address, principals, logged };
}

const readError = (replica: ReturnType<typeof connectTo>, timeoutMs = 10_000) =>
  errorOf((ms, done) => replica.read({ key: 'k', needs: null }, ms, done), timeoutMs);

afterEach(() => void vi.useRealTimers());

describe('a server with certificates', () => {
  test('identifies replicas, users, and anonymous callers', async () => {
    const { address, principals } = await secureServer();
    for (const tls of [alice, authority.options('replica', '2'), { ca: authority.ca }]) {
      await get(connectTo(address, { secure: secureDialer(tls) }), 'k');
    }
    expect(principals).toEqual([{ kind: 'user', name: 'alice' }, { kind: 'replica', id: '2' }, { kind: 'nobody' }]);
  });

  test('resumes a session, and still identifies the caller', async () => {
    const { address, principals } = await secureServer();
    const link = await slowLink(address, { bytesPerMs: 10_000 });
    const secure = secureDialer(alice);
    const carried: number[] = [];
    for (let round = 0; round < 2; round++) {
      const before = link.carried.from + link.carried.to;
      const replica = connectTo(link.address, { secure });
      await get(replica, 'k');
      replica.close();
      carried.push(link.carried.from + link.carried.to - before);
    }
    expect(principals).toEqual([
      { kind: 'user', name: 'alice' },
      { kind: 'user', name: 'alice' },
    ]);
    // The second time neither side sends its certificate.
    expect(carried[1]).toBeLessThan((carried[0] as number) - 700);
  });

  test('tells a client that speaks plain text what to do, and logs that once', async () => {
    const { address, principals, logged } = await secureServer();
    for (let again = 0; again < 3; again++) {
      expect(await readError(connectTo(address))).toMatchObject({
        code: 'ERR_TLS',
        message: expect.stringContaining(`127.0.0.1:${address.port} requires TLS: specify --tls-ca`),
      });
    }
    expect(principals).toEqual([]);
    expect(logged).toEqual([expect.stringContaining('requires TLS')]);
  });

  test('takes no TLS older than 1.3', async () => {
    const { address, logged } = await secureServer();
    const socket = connectSecurely({
      ...address,
      maxVersion: 'TLSv1.2',
      ca: authority.ca,
      checkServerIdentity: () => undefined,
    });
    const [error] = await once(socket, 'error');
    expect(error.message).toMatch(/protocol version/i);
    await expect.poll(() => logged).toEqual([expect.stringContaining('does not support TLS 1.3')]);
  });

  test('aborts a handshake that stalls', async () => {
    const { address } = await startServer({ tls: new CredentialFiles(server), stallMsMax: 100 });
    for (const beginning of [Buffer.alloc(0), Buffer.from([0x16, 3, 1, 2, 0, 1])]) {
      const socket = (await import('node:net')).connect(address);
      socket.write(beginning);
      await once(socket, 'close');
    }
  });

  test.each([
    [
      'of another authority',
      () => new TestAuthority('shop', 'another').options('user', 'alice'),
      /was issued by "O=shop, CN=another", but replica 1 trusts "O=shop, CN=shop authority"/,
    ],
    [
      'that has ended',
      () => authority.options('user', 'alice', Date.now() - 60_000),
      /certificate of user alice expired on .+ UTC, and the clock of replica 1 says .+ UTC/,
    ],
    [
      'of nobody in particular',
      () => authority.options('other' as 'user', 'alice'),
      /names neither a replica nor a user/,
    ],
  ])('refuses a certificate %s, and says why', async (_, options, message) => {
    const { address, principals, logged } = await secureServer();
    const secure = secureDialer({ ...options(), ca: authority.ca });
    expect(await readError(connectTo(address, { secure }))).toMatchObject({
      code: 'ERR_TLS',
      message: expect.stringMatching(message),
    });
    expect(principals).toEqual([]);
    expect(logged).toEqual([expect.stringMatching(message)]);
  });

  test('refuses a certificate that is not yet valid by its clock', async () => {
    const { address } = await secureServer();
    const secure = secureDialer(alice);
    const replica = connectTo(address, { secure });
    vi.useFakeTimers({ toFake: ['Date'], now: Date.now() - 3 * DAY_MS });
    expect(await readError(replica)).toMatchObject({
      code: 'ERR_TLS',
      message: expect.stringMatching(/not valid before .+ UTC, and the clock of .+ says .+ UTC. Correct that clock/),
    });
  });

  test('uses new certificates when the files change, and the old ones while a file is half written', async () => {
    const folder = freshFolder();
    authority.write(folder, 'replica', '1');
    const cert = join(folder, '1.crt');
    const { address, logged } = await secureServer({ cert });
    const read = (ca = authority.ca) => get(connectTo(address, { secure: secureDialer({ ca }) }), 'k');
    await read();
    const whole = readFileSync(cert);
    writeFileSync(cert, whole.subarray(0, 200));
    await read();
    expect(logged).toEqual([expect.stringMatching(/the previous ones stay in use: .+1.crt contains truncated PEM/)]);
    const next = new TestAuthority('shop', 'next authority');
    next.write(folder, 'replica', '1');
    await read(next.ca);
    expect(logged.at(-1)).toContain('new connections use them');
    await expect(read()).rejects.toMatchObject({ code: 'ERR_TLS' });
  });
});

describe('a client', () => {
  test.each([
    [
      'of another authority',
      () => new TestAuthority('shop', 'another').options('replica', '1'),
      /certificate of replica 1 was issued by "O=shop, CN=another", but user alice trusts "O=shop, CN=shop authority"/,
    ],
    [
      'that has ended',
      () => authority.options('replica', '1', Date.now() - 60_000),
      /certificate of replica 1 expired on .+ UTC, and the clock of user alice says/,
    ],
    ['of a user', () => authority.options('user', 'ben'), /certificate of user ben, not that of a replica/],
    [
      'of another cluster',
      () => authority.options('replica', '1', undefined, 'bar'),
      /certificate of replica 1 is for cluster bar, but that of user alice is for shop/,
    ],
    ['of another replica', () => authority.options('replica', '3'), /certificate of replica 3, not of replica 1/],
  ])('refuses a server with a certificate %s', async (_, options, message) => {
    const { address, principals } = await secureServer(options());
    const error = await readError(connectTo(address, { secure: secureDialer(alice), expects: '1' }));
    expect(error).toMatchObject({ code: 'ERR_TLS', message: expect.stringMatching(message) });
    expect(error.message).toContain(`cannot connect to 127.0.0.1:${address.port}`);
    expect(principals).toEqual([]);
  });

  test('accepts a replica that continues under another number', async () => {
    const { address } = await secureServer();
    await get(connectTo(address, { secure: secureDialer(alice), expects: '1~2' }), 'k');
  });

  test('detects immediately that a server does not use TLS', async () => {
    const { address } = await startServer();
    expect(await readError(connectTo(address, { secure: secureDialer(alice) }))).toMatchObject({
      code: 'ERR_TLS',
      message: `127.0.0.1:${address.port} does not use TLS`,
    });
  });

  test('refuses an older TLS', async () => {
    const old = createSecureServer({ ...server, maxVersion: 'TLSv1.2' }).listen(0, '127.0.0.1');
    await once(old, 'listening');
    const { port } = old.address() as AddressInfo;
    const error = await readError(connectTo({ host: '127.0.0.1', port }, { secure: secureDialer(alice) }));
    old.close();
    expect(error).toMatchObject({ code: 'ERR_TLS', message: `127.0.0.1:${port} does not support TLS 1.3` });
  });

  test('abandons a server that stalls in the handshake', async () => {
    const silent = createServer((socket) => void socket.on('error', () => undefined).resume()).listen(0, '127.0.0.1');
    await once(silent, 'listening');
    const { port } = silent.address() as AddressInfo;
    const replica = connectTo({ host: '127.0.0.1', port }, { secure: secureDialer(alice) });
    expect(await readError(replica, 200)).toMatchObject({ code: 'ERR_TIMEOUT' });
    silent.close();
  });
});
