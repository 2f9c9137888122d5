import { afterEach, expect, test, vi } from 'vitest';
import { connect } from '../../../src/client/library.js';
import type { TlsOptions } from '../../../src/net/tls/options.js';
import { openReplica } from '../../../src/server/library.js';
import { TestAuthority } from './certificates.js';

const authority = new TestAuthority();
const alice = authority.options('user', 'alice');
const opened: { close(): Promise<void> }[] = [];

afterEach(async () => {
  for (const one of opened.splice(0)) await one.close();
});

async function replica(id: string, tls: TlsOptions = authority.options('replica', id), peer?: string) {
  const logged: string[] = [];
  const log = { info: () => undefined, warn: (_: unknown, message: string) => void logged.push(message) };
  const peers = peer === undefined ? {} : { peers: [peer], antiEntropyMs: 50 };
  const started = await openReplica({ id, cluster: 'shop', listen: 0, tls, log, ...peers });
  opened.push(started);
  return { at: `127.0.0.1:${started.address?.port}`, started, logged };
}

test('replicas and a client exchange writes over TLS', async () => {
  const a = await replica('a');
  const b = await replica('b', undefined, a.at);
  // The certificate of a replica may do everything there.
  const client = await connect({ endpoints: [a.at], tls: authority.options('replica', 'a') });
  opened.push(client);
  await client.session().put('k', 'two espressos');
  const session = b.started.session<string>();
  await vi.waitFor(async () => expect(await session.get('k')).toMatchObject({ kind: 'found' }), 20_000);
  expect((await b.started.status()).certificatesEnd).toBeGreaterThan(Date.now());
});

test('a replica without certificates gets nothing, and both sides say why', async () => {
  const a = await replica('a');
  const plain = await openReplica({ id: 'p', cluster: 'shop', listen: 0, peers: [a.at], antiEntropyMs: 50 });
  opened.push(plain);
  await vi.waitFor(() => expect(a.logged).toContainEqual(expect.stringContaining('requires TLS')), 20_000);
  expect((await plain.status()).unmet).toEqual([a.at]);
});

test('a replica does not start with the certificate of another, of another cluster, or of a user', async () => {
  await expect(openReplica({ id: 'a', tls: authority.options('replica', 'a') })).rejects.toThrow(
    'replica a is configured for cluster default, but its certificate is for cluster shop',
  );
  await expect(replica('b', authority.options('replica', 'a'))).rejects.toThrow(
    'was given the certificate of replica a',
  );
  await expect(replica('b', alice)).rejects.toThrow('replica b was given the certificate of user alice');
  await expect(replica('b', { ca: authority.ca })).rejects.toThrow('replica b needs its own certificate');
  await expect(replica('b', { ca: authority.ca, crt: 'x' } as never)).rejects.toThrow('did you mean "cert"?');
});
