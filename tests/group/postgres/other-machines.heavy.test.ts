import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { execa } from 'execa';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Program } from '../../gateways/barista-sql/servers.js';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { powerOff } from './processes.js';

/* Without certificates, under the `trust` rules that a new database has. The proxy takes these addresses for other machines. */

const [OFFICE, STRANGER] = ['127.0.8.1', '127.0.9.1'];

/** Returns a port whose clients reach `port` from the address `source`. */
async function from(source, port) {
  const server = createServer((client) => {
    pipeline(client, connect({ host: '127.0.0.1', port, localAddress: source }), client, () => undefined);
  });
  onTestFinished(() => void server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server.address().port;
}

async function shop(ids, words = []) {
  const members = new OperatedMembers(ids, ['--insecure', ...words]);
  await members.begin();
  const portOf = (id, source = STRANGER) => from(source, members.running.get(id).postgresPort);
  /** Resolves to the role of the session, or to the SQLSTATE of the refusal. */
  const login = async (id, options = {}, source = STRANGER) =>
    members.query(id, 'select current_user', { port: await portOf(id, source), password: 'guess', ...options }).then(
      ([[role]]) => role,
      ({ code, message }) => code ?? message,
    );
  const setRules = (id, text, options = {}) => {
    writeFileSync(join(members.dataOf(id), 'pg_hba.conf'), text);
    return members.query(id, 'select pg_reload_conf()', { ...HERE, ...options });
  };
  return { members, portOf, login, setRules };
}

describe.skipIf(MISSING !== null)('another machine', { timeout: 600_000 }, () => {
  test('needs a password at each member, also for replication and after a failover to laxer rules', async () => {
    const { members, portOf, login, setRules } = await shop(['a', 'b', 'c']);
    const [primary, ...standbys] = await members.roles();
    const remote = async (id, name, words, env) =>
      members.client(id, name, ['-p', `${await portOf(id)}`, ...words], env);
    const copy = ['-D', 'copy', '-c', 'fast', '--no-sync'];
    for (const id of members.ids) {
      expect([await login(id), await login(id, HERE)]).toEqual(['28000', '28000']);
      expect((await remote(id, 'pg_basebackup', copy)).all).toContain('run \\password postgres');
      expect((await members.client(id, 'psql', ['-XAtc', 'select 1'])).all).toBe('1');
    }

    await members.query(primary, "alter role postgres password 'beans'");
    for (const id of members.ids) {
      expect([await login(id), await login(id, { password: 'beans' })]).toEqual(['28P01', 'postgres']);
      await expect.poll(() => login(id, { ...HERE, password: 'beans' }), SOON).toBe('postgres');
      expect(await login(id, HERE)).toBe('28P01');
      expect((await remote(id, 'pg_basebackup', copy)).all).toContain('no password supplied');
      expect((await remote(id, 'psql', ['-XAtc', 'select 1'], { PGPASSWORD: 'beans' })).all).toBe('1');
      expect((await members.client(id, 'psql', ['-XAtc', 'select 1'])).all).toBe('1');
    }
    expect(await remote(standbys[0], 'pg_basebackup', copy, { PGPASSWORD: 'beans' })).toMatchObject({ exitCode: 0 });

    await setRules(primary, 'local all,replication all scram-sha-256\n');
    await expect.poll(() => login(primary, {}, '127.0.0.1'), SOON).toBe('28P01');
    const settings = { password: 'beans', options: '-c work_mem=8MB' };
    expect([await login(standbys[0]), await login(standbys[0], settings)]).toEqual(['28P01', 'postgres']);
    powerOff(members, primary);
    for (const id of standbys) expect([await login(id), await login(id, settings)]).toEqual(['28P01', 'postgres']);
  });

  test("is admitted only with its own role's current password, and as pg_hba.conf allows", async () => {
    const { members, portOf, login, setRules } = await shop(['a']);
    const run = (text) => members.query('a', text);
    await run(`create role ann login connection limit 1 password 'café au lait'`);
    await run(`create role "zoë's" login password 'tea'`);
    await run("create role old login password 'tea' valid until '2001-01-01'");
    const ann = { user: 'ann', password: 'café au lait' };
    expect(await login('a', ann)).toBe('ann');
    expect(await login('a', { user: "zoë's", password: 'tea' })).toBe("zoë's");
    expect(await login('a', { ...ann, user: "zoë's" })).toBe('28P01');
    for (const user of ['postgres', 'old', 'nobody', 'barista'])
      expect(await login('a', { user, password: 'tea' })).toBe('28000');

    await run("alter role ann password 'mocha'");
    expect([await login('a', ann), await login('a', { ...ann, password: 'mocha' })]).toEqual(['28P01', 'ann']);

    // A superuser's settings can load a library, so they apply only after the password.
    await run("alter role postgres password 'beans'");
    const library = { options: '-c session_preload_libraries=absent' };
    const log = () => readFileSync(join(members.dataOf('a'), '../postgresql.log'), 'utf8');
    expect(await login('a', library)).toBe('28P01');
    expect(log()).not.toContain('absent');
    expect(await login('a', { ...library, password: 'beans' })).toBe('58P01');
    await expect.poll(log, SOON).toContain('absent');

    await members.query('a', 'drop database postgres with (force)', { database: 'template1' });
    const psql = ['-p', `${await portOf('a')}`, '-d', 'template1', '-XAtc', 'select 1'];
    expect((await members.client('a', 'psql', psql, { PGPASSWORD: 'beans' })).all).toBe('1');
    await setRules('a', 'local all ann reject\nlocal all all trust\n', { database: 'template1' });
    await expect.poll(() => login('a', { ...ann, password: 'mocha', database: 'template1' }), SOON).toBe('28000');
  });

  test('needs a password over TLS with a host certificate', async () => {
    const members = new OperatedMembers(['a']);
    const [cert, key] = ['host.crt', 'host.key'].map((name) => join(members.folder, name));
    const files = ['-subj', '/CN=localhost', '-out', cert, '-keyout', key];
    await execa('openssl', ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', ...files]);
    members.words.push('--postgres-tls-cert', cert, '--postgres-tls-key', key);
    await members.begin();
    expect(await members.client('a', 'psql', ['-Xc', "alter role postgres password 'beans'"])).toMatchObject({
      exitCode: 0,
    });
    const psql = ['-p', `${await from(STRANGER, members.running.get('a').postgresPort)}`, '-XAtc', 'select 1'];
    const answer = async (PGPASSWORD) =>
      (await members.client('a', 'psql', psql, { PGPASSWORD, PGSSLMODE: 'require' })).all;
    expect(await answer('guess')).toContain('password authentication failed');
    expect(await answer('beans')).toBe('1');
  });

  test('needs none in a network of --postgres-trust, unless pg_hba.conf asks, also through Barista SQL', async () => {
    const { members, login, setRules } = await shop(['a'], ['--postgres-trust', '127.0.8.0/24', '--barista-sql', '0']);
    expect([await login('a', {}, OFFICE), await login('a')]).toEqual(['postgres', '28000']);

    const program = async (source, password) => {
      const one = new Program('till', [await from(source, members.running.get('a').baristaSqlPort)], { password });
      onTestFinished(() => one.close());
      return one;
    };
    const office = await program(OFFICE, 'guess');
    await office.open();
    expect((await office.sql('select 1')).rows).toEqual([['1']]);
    const stranger = await program(STRANGER, 'guess');
    await expect(stranger.open()).rejects.toThrow('need a password');
    await expect(stranger.sql('select 1', { seq: 9 })).rejects.toThrow('asks for a password');
    await members.query('a', "alter role postgres password 'beans'");
    await expect(stranger.open()).rejects.toThrow('password authentication failed');
    const known = await program(STRANGER, 'beans');
    await known.open();
    expect((await known.sql('select 2')).rows).toEqual([['2']]);

    await setRules('a', 'local all all scram-sha-256\n');
    await expect.poll(() => login('a', {}, OFFICE), SOON).toBe('28P01');
  });
});
