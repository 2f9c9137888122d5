import { spawnSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { promised } from '../../../src/base/outcome.js';
import { secureDialer } from '../../../src/net/secure-dialer.js';
import { loadCredentials } from '../../../src/net/tls/credentials.js';
import { issue } from '../../../src/net/tls/issue.js';
import { readPem } from '../../../src/net/tls/pem.js';
import { signerProblem } from '../../../src/net/tls/signer.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { runHere } from '../../cli/here.js';
import { addressOf, codeOf, eventually, Shop } from '../../server/access/shop.js';
import { hasTool } from '../../support/tools.js';
import { freshFolder, keyText, TestAuthority } from './certificates.js';

const HOUR_MS = 3_600_000;
const hasOpenssl = hasTool(spawnSync('openssl', ['version']).error === undefined, 'openssl: apt install openssl');

function shell(cwd, script) {
  const { status, stderr } = spawnSync('sh', ['-ec', script], { cwd });
  expect(status, `${stderr}`).toBe(0);
}

function statusOf(replica, tls) {
  const connection = new ReplicaConnection({ address: replica.address, secure: secureDialer(tls) });
  onTestFinished(() => connection.close());
  return () => promised((done) => connection.status(5_000, done));
}

test.each([
  ['pkcs8', 'pem'],
  ['sec1', 'pem'],
  ['pkcs8', 'der'],
])('an encrypted key as %s in %s is named as the cause', (type, format) => {
  const { key } = new TestAuthority().issued;
  const bytes = Buffer.from(key.export({ type, format, cipher: 'aes-256-cbc', passphrase: 'espresso' }));
  expect(() => readPem(bytes, 'a.key')).toThrow(
    expect.objectContaining({ code: 'ERR_OPTION', advice: expect.stringContaining('openssl pkey -in a.key') }),
  );
});

test.each(['client', 'server'])('an open connection is closed when the certificate of its %s expires', async (side) => {
  const authority = new TestAuthority();
  const until = (one) => Date.now() + (one === side ? HOUR_MS : 5 * HOUR_MS);
  const hub = await new Shop().open('hub', [], { tls: authority.options('replica', 'hub', until('server')) });
  const status = statusOf(hub, authority.options('replica', 'till', until('client')));
  await status();
  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 2 * HOUR_MS, shouldAdvanceTime: true });
  onTestFinished(() => vi.useRealTimers());
  expect(
    await eventually(
      () => codeOf(status()),
      (code) => code === 'ERR_TLS',
    ),
  ).toBe('ERR_TLS');
});

test('a replica whose certificate has expired recovers when the files are replaced', async () => {
  const [authority, folder] = [new TestAuthority(), freshFolder()];
  const { cert, key, ca } = authority.options('replica', 'hub', Date.now() - HOUR_MS);
  for (const [name, text] of Object.entries({ 'hub.crt': cert, 'hub.key': key, 'ca.crt': ca }))
    writeFileSync(join(folder, name), text);
  const hub = await new Shop().open('hub', [], { tls: { cert: join(folder, 'hub.crt') } });
  const status = () => codeOf(statusOf(hub, authority.options('replica', 'till'))());
  expect(await status()).toBe('ERR_TLS');
  authority.write(folder, 'replica', 'hub');
  expect(await status()).toBe('done');
});

test('an expired CA issues nothing, and is named as the cause', async () => {
  const cwd = freshFolder();
  const expired = issue('shop', { kind: 'authority', name: 'old' }, Date.now() - HOUR_MS, null);
  writeFileSync(join(cwd, 'ca.crt'), `${expired.certificate}`);
  writeFileSync(join(cwd, 'ca.key'), keyText(expired));
  expect((await runHere(['certs', 'add', cwd, 'user', 'ann'])).error).toMatch(/ERR_OPTION.*expired/);
});

describe.skipIf(!hasOpenssl)('with certificates of OpenSSL', () => {
  test.each(['ended.crt ca.crt', 'ca.crt ended.crt'])(
    'an expired CA beside its renewal is ignored: %s',
    async (order) => {
      const cwd = freshFolder();
      await runHere(['certs', 'init', 'c', '--cluster', 'shop', '--replicas', 'hub'], { cwd });
      shell(
        join(cwd, 'c'),
        `openssl x509 -in ca.crt -signkey ca.key -days 0 -out ended.crt; cat ${order} > both; mv both ca.crt`,
      );
      const ended = Date.parse(new X509Certificate(readFileSync(join(cwd, 'c/ended.crt'))).validTo);
      await eventually(
        async () => Date.now(),
        (now) => now > ended + 1_000,
      );
      const tls = { cert: join(cwd, 'c/replica-hub.crt') };
      const hub = await new Shop().open('hub', [], { tls });
      expect((await statusOf(hub, tls)()).certificatesEnd).toBeGreaterThan(Date.now());
      expect(
        (await runHere(['user', 'add', 'ann', '--read', '--authority', 'c', '--at', addressOf(hub)], { cwd })).status,
      ).toBe(0);
      const credentials = loadCredentials(tls);
      expect(signerProblem([credentials.own], 'shop', credentials, Date.now())).toBeNull();
    },
  );

  test('an intermediate CA issues certificates and permissions, and a broken chain is named', async () => {
    const cwd = freshFolder();
    shell(
      cwd,
      `key() { openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out $1; }
      key root.key; openssl req -x509 -new -key root.key -subj /O=Acme/CN=Root -days 9 -out root.crt
      echo basicConstraints=critical,CA:TRUE > ca.ext
      for name in issuing other; do
        mkdir $name; key $name/ca.key
        openssl req -new -key $name/ca.key -subj /O=shop/CN=$name |
          openssl x509 -req -CA root.crt -CAkey root.key -CAcreateserial -days 8 -extfile ca.ext -out $name.crt
        cat root.crt $name.crt > $name/ca.crt
      done`,
    );
    for (const words of ['replica hub', 'user ann'])
      await runHere(['certs', 'add', 'issuing', ...words.split(' ')], { cwd });
    const path = (name) => join(cwd, name);
    const hub = await new Shop().open('hub', [], {
      tls: { cert: path('issuing/replica-hub.crt'), ca: path('root.crt') },
    });
    const barista = (words) => runHere([...words.split(' '), '--at', addressOf(hub)], { cwd });
    expect((await barista('user add ann --read --admin --authority issuing')).status).toBe(0);
    const asAnn = '--tls-cert issuing/user-ann.crt --tls-ca';
    expect((await barista(`user list ${asAnn} root.crt`)).out).toBe('user ann: read all, admin\n');
    writeFileSync(path('leaf.crt'), `${new X509Certificate(readFileSync(path('issuing/user-ann.crt')))}`);
    for (const [words, code] of [
      ['user add ben --read --authority other', 'ERR_DENIED'],
      [`status ${asAnn} issuing.crt`, 'ERR_TLS'],
      ['status --tls-cert leaf.crt --tls-key issuing/user-ann.key --tls-ca other.crt', 'ERR_TLS'],
    ]) {
      expect((await barista(words)).error).toMatch(new RegExp(`${code}.*intermediate CA`));
    }
  });
});
