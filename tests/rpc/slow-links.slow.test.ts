import { beforeEach, describe, expect, test } from 'vitest';
import { succeed } from '../../src/base/outcome.js';
import { secureDialer } from '../../src/net/secure-dialer.js';
import { CredentialFiles } from '../../src/net/tls/credential-files.js';
import { TestAuthority } from '../net/tls/certificates.js';
import { ignoreStalls } from '../support/stalls.js';
import { memoryService } from './memory-service.js';
import { connectTo, errorOf, get, putRequest, reply, startServer } from './replica.js';
import { slowLink } from './slow-link.js';

/* The timeouts are those of calls, so a longer transfer works only if progress extends them. */

const TIMEOUT_MS = 300;

const MANNERS = [
  ['in small pieces', { bytesPerMs: 60 }],
  ['64 KiB at a time', { bytesPerMs: 60, pieceBytes: 65_536 }],
  ['with a delay', { bytesPerMs: 120, delayMs: 200 }],
] as const;

const authority = new TestAuthority();
const PROTOCOLS = [
  ['plain text', {}, {}],
  [
    'TLS',
    { tls: new CredentialFiles(authority.options('replica', '1')) },
    { secure: secureDialer(authority.options('user', 'alice')) },
  ],
] as const;

beforeEach(ignoreStalls);

describe.each(MANNERS)('over a link that carries %s', (_, manner) => {
  const value = new Uint8Array(140_000).fill(7);

  test.each(PROTOCOLS)('a large value goes up and comes down, once, as %s', async (name, served, dialed) => {
    const { address } = await startServer(served);
    const link = await slowLink(address, manner);
    const replica = connectTo(link.address, dialed);
    // A handshake reports no progress, and a busy machine may need longer for it.
    await get(replica, 'k');
    // From Node.js 24, a post-quantum key exchange adds a kilobyte to the handshake in each direction.
    const before = { ...link.carried };
    await reply((timeoutMs, done) => replica.write(putRequest('k', value), timeoutMs, done), TIMEOUT_MS);
    // What is behind it waits with it.
    const replies = await Promise.all([get(replica, 'k', TIMEOUT_MS), get(replica, 'other', TIMEOUT_MS)]);
    expect(replies.map(({ kind }) => kind)).toEqual(['found', 'absent']);
    expect(Buffer.compare(value, (replies[0] as { readonly value: Uint8Array }).value)).toBe(0);
    expect(link.connections).toBe(1);
    const most = (name === 'TLS' ? 1.009 : 1.02) * value.length;
    const handshake = name === 'TLS' ? before : { to: 0, from: 0 };
    expect(link.carried.to - handshake.to).toBeLessThan(most);
    expect(link.carried.from - handshake.from).toBeLessThan(most);
  });
});

describe('a connection that went silent', () => {
  test('is replaced by the first call that times out, even while the replica holds another call open', async () => {
    const { address } = await startServer({ service: memoryService({ watch: () => undefined }) });
    const link = await slowLink(address, { bytesPerMs: 10_000 });
    const replica = connectTo(link.address);
    await get(replica, 'k');
    const watch = { prefix: '', from: { kind: 'now' }, needs: null, changesMax: 1, budgetMs: 30_000, name: null };
    const held = errorOf((timeoutMs, done) => replica.watch(watch as never, timeoutMs, done), 32_000);
    link.silence();
    expect(
      await errorOf((timeoutMs, done) => replica.read({ key: 'k', needs: null }, timeoutMs, done), 1_000),
    ).toMatchObject({ code: 'ERR_TIMEOUT' });
    expect(await held).toMatchObject({ code: 'ERR_CONN', message: expect.stringContaining('no data received') });
    expect(await get(replica, 'k', 1_000)).toEqual({ kind: 'absent' });
    expect(link.connections).toBe(2);
  });

  test('is not confused with one whose replica is slow with one call but serves others', async () => {
    const service = memoryService({
      read: ({ key }, done) => {
        if (key !== 'stuck') done(succeed({ kind: 'absent' }));
      },
    });
    const { address } = await startServer({ service });
    const link = await slowLink(address, { bytesPerMs: 10_000 });
    const replica = connectTo(link.address);
    await get(replica, 'k');
    const stuck = errorOf((timeoutMs, done) => replica.read({ key: 'stuck', needs: null }, timeoutMs, done), 1_200);
    const end = performance.now() + 1_100;
    while (performance.now() < end) await get(replica, 'k');
    expect(await stuck).toMatchObject({ code: 'ERR_TIMEOUT' });
    await get(replica, 'k');
    expect(link.connections).toBe(1);
  });
});
