import { execFileSync, spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { addToFolder, initFolder } from '../../../src/net/tls/authority.js';
import { loadCredentials } from '../../../src/net/tls/credentials.js';
import { issue } from '../../../src/net/tls/issue.js';
import type { TlsOptions } from '../../../src/net/tls/options.js';
import { subjectOf } from '../../../src/net/tls/subject.js';
import { hasTool } from '../../support/tools.js';
import { freshFolder, keyText, TestAuthority } from './certificates.js';

const hasOpenssl = hasTool(spawnSync('openssl', ['version']).error === undefined, 'openssl: apt install openssl');
const authority = new TestAuthority();
const issued = authority.issue('replica', '1');
const cert = issued.certificate.toString();
const key = keyText(issued);
const { ca } = authority;
const until = Date.now() + 24 * 3_600_000;

/** Writes the files and reads them as options: `cert`, `key` and `ca`. */
function load(files: Readonly<Record<string, string | Uint8Array>>) {
  const folder = freshFolder();
  const paths = Object.entries(files).map(([name, content]) => {
    writeFileSync(join(folder, name), content);
    return [name, join(folder, name)];
  });
  return loadCredentials(Object.fromEntries(paths) as TlsOptions);
}

describe('certificates are read', () => {
  const indented = (pem: string): string => pem.replaceAll(/^/gm, '  ');
  const utf16 = (pem: string): Buffer => Buffer.concat([Buffer.from([0xff, 0xfe]), Buffer.from(pem, 'utf16le')]);
  test.each([
    ['as they are made', { cert, key, ca }],
    ['with line ends of Windows', { cert: cert.replaceAll('\n', '\r\n'), key: key.replaceAll('\n', '\r\n'), ca }],
    ['with a byte-order mark', { cert: `\ufeff${cert}`, key: `\ufeff${key}`, ca: `\ufeff${ca}` }],
    ['as UTF-16', { cert: utf16(cert), key: utf16(key), ca: utf16(ca) }],
    [
      'indented, with text around them',
      { cert: `Bag Attributes\n${indented(cert)}`, key: indented(key), ca: `${ca}\n# ours\n` },
    ],
    ['with the key in one file', { cert: key + cert, ca }],
    ['with the authority behind them', { cert: cert + ca, key, ca }],
    ['as DER', { cert: issued.certificate.raw, key: issued.key.export({ type: 'pkcs8', format: 'der' }), ca }],
    ['with an old kind of key', { cert, key: issued.key.export({ type: 'sec1', format: 'pem' }), ca }],
  ])('%s', (_, files) => {
    const { own } = load(files);
    expect(own && subjectOf(own)).toEqual({ cluster: 'shop', principal: { kind: 'replica', id: '1' } });
  });

  test('with their intermediate certificates, in any order', () => {
    const between = issue('shop', { kind: 'authority', name: 'ship' }, until, authority.issued);
    const own = issue('shop', { kind: 'replica', name: '1' }, until, between);
    const [first, second] = [own.certificate.toString(), between.certificate.toString()];
    for (const chain of [first + second, second + first]) {
      expect(load({ cert: chain, key: keyText(own), ca }).pem.cert).toBe(first + second);
    }
  });

  test('from the same directory if the options omit them', () => {
    const folder = freshFolder();
    authority.write(folder, 'replica', 'till');
    expect(loadCredentials({ cert: join(folder, 'till.crt') }).own).not.toBeNull();
  });
});

describe('a wrong file is named, with what it holds:', () => {
  const other = authority.issue('replica', '2');
  test.each([
    ['a key in place of a certificate', { cert: key, key, ca }, /cert contains a private key; expected a certificate/],
    ['no key', { cert, ca }, /cert contains a certificate but no private key/],
    [
      'a certificate in place of the key',
      { cert, key: cert, ca },
      /key contains a certificate; expected a private key/,
    ],
    [
      'the key of another',
      { cert, key: keyText(other), ca },
      /key in .+key does not match the certificate of replica 1 in .+cert/,
    ],
    [
      'no authority',
      { cert, key, ca: cert },
      /ca contains the certificate of replica 1, which is not a CA; .+ "O=shop, CN=shop authority"/,
    ],
    ['nothing', { cert: '', key, ca }, /cert contains nothing/],
    ['a part', { cert: cert.slice(0, 200), key, ca }, /cert contains truncated PEM/],
    [
      'damage',
      { cert: cert.replace(/\n.{20}/, `\n${'A'.repeat(20)}`), key, ca },
      /cert contains an unreadable certificate/,
    ],
    ['another text', { cert: 'hello', key, ca }, /cert contains no PEM/],
    [
      'another binary',
      { cert: Buffer.from([0x30, 0x82, 1, 2, 3]), key, ca },
      /cert is binary, and neither a certificate nor a key/,
    ],
    [
      'a key with a passphrase',
      { cert, key: issued.key.export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'x' }), ca },
      /encrypted with a passphrase/,
    ],
  ])('%s', (_, files, message) => {
    expect(() => load(files)).toThrow(
      expect.objectContaining({ code: 'ERR_OPTION', message: expect.stringMatching(message) }),
    );
  });

  test.runIf(hasOpenssl)('an RSA key of 1,024 bits, but not one of 2,048', () => {
    const withRsa = (bits: number) => {
      const request = `req -x509 -newkey rsa:${bits} -nodes -keyout - -subj /O=shop/OU=replica/CN=1`;
      return { cert: execFileSync('openssl', request.split(' '), { stdio: 'pipe' }), ca };
    };
    expect(() => load(withRsa(1024))).toThrow(
      expect.objectContaining({ code: 'ERR_OPTION', message: expect.stringMatching(/replica 1.+key too small/) }),
    );
    expect(load(withRsa(2048)).own).not.toBeNull();
  });

  test('a missing file, and options of a wrong type', () => {
    expect(() => loadCredentials({ ca: '/no/ca.crt' })).toThrow('cannot read /no/ca.crt: no such file or directory');
    expect(() => loadCredentials({ ca: 7 as never })).toThrow('ca must be a file path or a PEM string, not number');
    expect(() => loadCredentials({ cert, key })).toThrow('no CA certificate');
  });
});

describe('a folder of certificates', () => {
  test('has keys that only the owner may read, and is accepted by openssl', () => {
    const folder = join(freshFolder(), 'certs');
    initFolder(
      folder,
      'shop',
      [
        { kind: 'replica', name: '1' },
        { kind: 'user', name: 'a/b é' },
      ],
      30,
    );
    expect(addToFolder(folder, { kind: 'replica', name: 'till 2' }, 30)).toBe('shop');
    const files = readdirSync(folder).sort();
    const names = ['ca', 'replica-1', 'replica-till%202', 'user-a%2Fb%20%C3%A9'];
    expect(files).toEqual(names.flatMap((name) => [`${name}.crt`, `${name}.key`]));
    for (const file of files.filter((name) => name.endsWith('.key')))
      expect(statSync(join(folder, file)).mode & 0o777).toBe(0o600);
    const own = names.slice(1).map((name) => join(folder, `${name}.crt`));
    for (const path of own) expect(loadCredentials({ cert: path }).own).not.toBeNull();
    const { status, stderr } = spawnSync('openssl', [
      'verify',
      '-x509_strict',
      '-CAfile',
      join(folder, 'ca.crt'),
      ...own,
    ]);
    if (hasOpenssl) expect([status, stderr.toString()]).toEqual([0, '']);
  });

  test('is never overwritten', () => {
    const folder = freshFolder();
    initFolder(folder, 'shop', [{ kind: 'replica', name: '1' }], 30);
    const content = () => readdirSync(folder).map((name) => readFileSync(join(folder, name), 'latin1'));
    const before = content();
    expect(() => initFolder(folder, 'shop', [{ kind: 'replica', name: '2' }], 30)).toThrow('already contains a CA');
    expect(() => addToFolder(folder, { kind: 'replica', name: '1' }, 30)).toThrow('already exists');
    expect(content()).toEqual(before);
  });

  test.runIf(hasOpenssl)('works with an RSA CA', () => {
    const folder = freshFolder();
    spawnSync('openssl', [
      'req',
      '-x509',
      '-newkey',
      'rsa:2048',
      '-nodes',
      '-subj',
      '/O=shop/CN=ours',
      '-keyout',
      join(folder, 'ca.key'),
      '-out',
      join(folder, 'ca.crt'),
    ]);
    addToFolder(folder, { kind: 'replica', name: '1' }, 30);
    const verified = spawnSync('openssl', ['verify', '-CAfile', join(folder, 'ca.crt'), join(folder, 'replica-1.crt')]);
    expect([verified.status, verified.stderr.toString()]).toEqual([0, '']);
  });
});
