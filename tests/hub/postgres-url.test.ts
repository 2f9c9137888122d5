import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { serversOf } from '../../src/hub/engines/postgres-url.js';
import { openEngine } from '../../src/hub/open-engine.js';

/* The expected values are what psql 18 sends, except where a test names the driver. */

const folder = mkdtempSync(join(tmpdir(), 'barista-url-'));
afterAll(() => rmSync(folder, { recursive: true }));

function fileWith(name, text, mode = 0o600) {
  writeFileSync(join(folder, name), text, { mode });
  return join(folder, name);
}

const firstOf = (rest, env = {}) => serversOf(`postgres://${rest}`, { USER: 'me', ...env }).servers[0];

describe('the URL of an engine', () => {
  const placesOf = (url, env = {}) => serversOf(url, env).servers.map(({ config }) => `${config.host} ${config.port}`);

  test.each([
    ['postgres://u:p%40ss@one:1,two,[::1]:3/db', ['one 1', 'two 5432', '::1 3']],
    ['postgresql:///db?host=one,two&port=7', ['one 7', 'two 7']],
    ['postgres://%2Frun%2Fpostgresql/db', ['/run/postgresql 5432']],
    ['postgres://u:p@ss@one/db?application_name=a@b', ['one 5432']],
    ['postgres://', ['localhost 5432']],
    ['postgres://one:1?host=two&port=2&port=3', ['two 3']],
    ['postgres://one,two?hostaddr=,::1', ['one 5432', '::1 5432']],
  ])('%s names %j', (url, places) => expect(placesOf(url)).toEqual(places));

  test('may leave its host to the environment', () =>
    expect(placesOf('postgres:///db', { PGHOST: 'one,two', PGPORT: '1,2' })).toEqual(['one 1', 'two 2']));

  test.each([
    [
      'a+b:c+d@one/e+f?application_name=g+h',
      { user: 'a+b', password: 'c+d', database: 'e+f', application_name: 'g+h' },
    ],
    ['a%40b:c%2Fd%2541@one/e%3F%2F%26', { user: 'a@b', password: 'c/d%41', database: 'e?/&' }],
    ['u:a#b?c:d@one/e#f?application_name=g#h', { password: 'a#b?c:d', database: 'e#f', application_name: 'g#h' }],
    ['u:p@one/a/../b', { database: 'a/../b' }],
    ['u:p@one?application_name=a@b', { password: 'p', host: 'one', application_name: 'a@b' }],
    ['u:p@one/d?%75ser=v&password=a+b&dbname=e&dbname=f%23', { user: 'v', password: 'a+b', database: 'f#' }],
    ['u@one/d?dbname=', { database: 'u' }],
    ['one?options=-c%20a%3Db+c', { user: 'me', options: '-c a=b+c' }],
    ['one?keepalives=0&keepalives_idle=7', { keepAlive: false, keepAliveInitialDelayMillis: 7_000 }],
  ])('%s gives %j', (rest, config) => expect(firstOf(rest).config).toMatchObject(config));

  test.each([
    ['u:a@b% c@one/d', { password: 'a@b% c', host: 'one' }],
    ['one?options=-c+a=b', { options: '-c a=b' }],
    ['one?statement_timeout=5&query_timeout=6&uselibpqcompat=true', { statement_timeout: 5, query_timeout: 6 }],
  ])('%s gives %j, as in the driver', (rest, config) => expect(firstOf(rest).config).toMatchObject(config));

  test('overrides its service, which overrides the environment', () => {
    const PGSERVICEFILE = fileWith('services', '[a]\nport=1\n[b]\n# note\nhost=one\nuser=b\ndbname=b\n[c]\nport=2\n');
    const env = { PGSERVICEFILE, PGSERVICE: 'b', PGUSER: 'e', PGDATABASE: 'e', PGPASSWORD: 'e' };
    const expected = { host: 'one', port: 5432, user: 'b', database: 'own', password: 'e' };
    expect(firstOf('/own', env).config).toMatchObject(expected);
  });

  test('may name a password file, which must be private', () => {
    const lines = '#:*:*:*:no\none:1:*:*:first\nlocalhost:*:*:*:local\r\n*:*:a\\:b:u:c\\:\\\\d:more\n*:*:*:u:last';
    const passwordOf = (rest, file = fileWith('passwords', lines)) =>
      firstOf(`${rest}?passfile=${file}`).config.password();
    const found = ['u@one:1', 'u@%2Ftmp', 'u@one/a:b', 'u@one'].map((rest) => passwordOf(rest));
    expect(found).toEqual(['first', 'local', 'c:\\d', 'last']);
    expect(() => passwordOf('v@one')).toThrow('has none');
    expect(() => passwordOf('u@one', fileWith('open', lines, 0o644))).toThrow('chmod');
  });

  test.each([
    ['?sslmode=disable&ssl=true', {}],
    ['?ssl=true', { PGSSLMODE: 'disable' }],
    ['?requiressl=1', {}],
    ['', { PGREQUIRESSL: '1' }],
    ['?sslnegotiation=direct', {}],
  ])('%s with %j allows no plain text', (query, env) => expect(firstOf(`one${query}`, env).ssl).not.toContain(false));

  test('passes on its settings for TLS', () => {
    const list = '-----BEGIN X509 CRL-----\n-----END X509 CRL-----\n';
    const query = `sslmode=verify-full&hostaddr=::1&ssl_min_protocol_version=TLSv1.3&sslcrl=${fileWith('crl', list + list)}`;
    const [{ crl, ...rest }] = firstOf(`one?${query}`).ssl;
    expect(rest).toMatchObject({ servername: 'one', minVersion: 'TLSv1.3', rejectUnauthorized: true });
    expect(crl).toHaveLength(2);
  });

  test('may end with a line break', () => expect(firstOf('one/chain\r\n').config.database).toBe('chain'));

  test('lists the parameters that have no effect', () => {
    const url = 'postgres://u@one?schema=public&tcp_user_timeout=1&load_balance_hosts=random&client_encoding=utf8';
    expect(serversOf(url, {}).ignored).toEqual(['schema', 'tcp_user_timeout', 'load_balance_hosts']);
    expect(
      serversOf('postgres://hub@db/chain?currentSchema=a&pool=5&ApplicationName=b&keepalives=true', {}).ignored,
    ).toEqual(['currentSchema', 'pool', 'ApplicationName']);
  });

  test.each([
    ...['one:0/db', '%/db', '[::1/db', 'one/a%00b', 'one?hostaddr=two', '%2Ftmp?requirepeer=postgres'].map(
      (rest) => `u:secret@${rest}`,
    ),
    ...[
      'sslmode=yes',
      'sslmod=require',
      'chanel_binding=require',
      'sslaccept=strict',
      'sslmode',
      'host=a,b,c&port=1,2',
      'target_session_attrs=x',
      'require_auth=md5,!none',
      'channel_binding=yes',
      'gssencmode=require',
      'sslcertmode=require',
      'sslcrldir=/lists',
      'sslcrl=/list',
      'sslrootcert=system&sslmode=prefer',
      'sslnegotiation=direct&sslmode=prefer',
      'min_protocol_version=3.2',
      'oauth_client_secret=secret',
    ].map((query) => `u:secret@one/db?${query}`),
    'u:secret/a@one/db',
    'u:1/secret@one/db',
    'u:a@secret/b@one/db',
    'u:a@b?secret=c/d@one/db',
    'one/db?password=a&secret=b',
    'one?password=secret@b',
    'one:1?user=a@b&password=secret',
  ])('%s is rejected, and its password is not shown', (rest) =>
    expect(() => firstOf(rest)).toThrow(/^the URL of the engine is invalid: (?!.*(?<!client_)secret)/),
  );

  test('is rejected for a variable that cannot be honoured', () =>
    expect(() => firstOf('one', { PGGSSENCMODE: 'require' })).toThrow('PGGSSENCMODE'));
});

describe('the login at a server', () => {
  const asks = (code, text = '') => Buffer.from([0x52, 0, 0, 0, 8 + text.length, 0, 0, 0, code, ...Buffer.from(text)]);
  const ADMITS = Buffer.concat([asks(0), Buffer.from('Z\0\0\0\x05I')]);
  const SERVERS = {
    'asks for a password': asks(3),
    'asks for MD5': asks(5, 'salt'),
    'asks for SCRAM': asks(10, 'SCRAM-SHA-256\0\0'),
    'asks for nothing': ADMITS,
    'breaks off SCRAM': Buffer.concat([asks(10, 'SCRAM-SHA-256\0\0'), ADMITS]),
  };

  /** Returns the startup message, the next message if there is one, and the engine's failure. */
  async function loginAt(behaviour, rest) {
    const received = [];
    const server = createServer((socket) =>
      socket
        .on('error', () => undefined)
        .on('data', (data) =>
          received.push(String(data)) === 1 ? socket.write(SERVERS[behaviour]) : socket.destroy(),
        ),
    );
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const engine = await openEngine(`postgres://hub:p@127.0.0.1:${server.address().port}/${rest}&sslmode=disable`);
    const { message } = await engine.version().catch((error) => error);
    await engine.close();
    await once(server.close(), 'close');
    return { startup: received[0], next: received[1], message };
  }

  test('sends the values of the URL, and warns of those without effect', async () => {
    const warn = vi.spyOn(process, 'emitWarning').mockReturnValue();
    onTestFinished(() => warn.mockRestore());
    const { startup, next } = await loginAt('asks for a password', 'shop%231?password=a+b&schema=public');
    expect([startup, next]).toEqual([expect.stringContaining('\0database\0shop#1\0'), 'p\0\0\0\x08a+b\0']);
    expect(warn).toHaveBeenCalledWith(expect.stringContaining('schema'), 'BaristaWarning');
  });

  test.each([
    ['asks for a password', 'require_auth=scram-sha-256'],
    ['asks for MD5', 'require_auth=!md5'],
    ['asks for SCRAM', 'require_auth=none'],
    ['asks for nothing', 'require_auth=!none'],
    ['asks for a password', 'channel_binding=require'],
    ['asks for SCRAM', 'channel_binding=require'],
    ['asks for nothing', 'channel_binding=require'],
  ])('sends nothing to one that %s, with %s', async (behaviour, query) => {
    const { next, message } = await loginAt(behaviour, `db?${query}`);
    expect([next, message]).toEqual([undefined, expect.stringContaining(query.split('=')[0])]);
  });

  test('fails at one that admits the client without the final proof of SCRAM', async () =>
    expect((await loginAt('breaks off SCRAM', 'db?require_auth=scram-sha-256')).message).toContain('require_auth'));

  test.each([
    ['asks for a password', 'require_auth=md5,password'],
    ['asks for nothing', 'require_auth=!password'],
  ])('continues with one that %s, with %s', async (behaviour, query) =>
    expect((await loginAt(behaviour, `db?${query}`)).next).toBeDefined(),
  );
});
