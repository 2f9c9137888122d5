import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from 'node:tls';
import { execa } from 'execa';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { findInstallation } from '../../../src/group/postgres/server/installation.js';
import { CLI } from '../../support/barista.js';
import { MISSING } from './installed.js';
import { Members } from './members.js';

const members = new Members(['a', 'b']);
const [cert, key] = ['host.crt', 'host.key'].map((name) => join(members.folder, name));
const SOON = { timeout: 60_000 };

function issue() {
  const subject = ['-subj', '/CN=localhost', '-addext', 'subjectAltName=DNS:localhost'];
  return execa('openssl', ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', ...subject, '-out', cert, '-keyout', key]);
}

const ssl = () => ({ ca: readFileSync(cert), servername: 'localhost' });

async function psql(id, options) {
  const target = `host=localhost hostaddr=127.0.0.1 port=${members.running.get(id).postgresPort} user=postgres`;
  const program = (await findInstallation(null)).program('psql');
  const words = ['-XAtw', '-c', 'select 1', `${target} sslrootcert=${cert} ${options}`];
  return (await execa(program, words, { reject: false, all: true })).all;
}

beforeAll(async () => {
  if (MISSING !== null) return;
  await issue();
  members.words.push('--postgres-tls-cert', cert, '--postgres-tls-key', key);
  await members.begin();
  await members.query('a', "alter role postgres password 'beans'", { ssl: ssl() });
  for (const id of members.ids) {
    writeFileSync(join(members.folder, id, 'postgres/data/pg_hba.conf'), 'local all all scram-sha-256\n');
    // The rules take effect at a reload, and not before.
    await members.query(id, 'select pg_reload_conf()', { ssl: ssl(), options: '-c barista.read=here' });
  }
});

afterAll(() => members.end());

beforeEach(({ skip }) => {
  if (MISSING !== null) skip(MISSING);
});

test('libpq logs in with a password and verify-full at every member', async () => {
  for (const id of members.ids) {
    await expect.poll(() => psql(id, 'sslmode=verify-full password=tea'), SOON).toContain('authentication failed');
    expect(await psql(id, 'sslmode=verify-full password=beans')).toBe('1');
    expect(await psql(id, 'sslmode=disable password=beans')).toContain('only TLS connections');
  }
});

test('libpq 17 and later negotiates TLS directly', async ({ skip }) => {
  if ((await findInstallation(null)).version < 17) skip('sslnegotiation needs PostgreSQL 17');
  for (const id of members.ids)
    expect(await psql(id, 'sslmode=verify-full sslnegotiation=direct password=beans')).toBe('1');
});

test('a renewed certificate is used without a restart', async () => {
  await issue();
  expect(await members.query('b', 'select 1', { ssl: ssl(), password: 'beans' })).toEqual([[1]]);
});

test('repeated failures of a handshake are logged once', async () => {
  members.said = [];
  for (let n = 0; n < 20; n++) {
    await once(
      connect({ host: '127.0.0.1', port: members.running.get('a').postgresPort, maxVersion: 'TLSv1.2' }),
      'error',
    );
  }
  await expect.poll(() => members.said.filter((line) => line.includes('rejected a client'))).toHaveLength(1);
});

test.for([
  ['a key that does not match', ['--postgres-tls-cert', cert, '--postgres-tls-key', cert], {}, /cannot be used/],
  ['no folder for temporary files', ['--postgres'], { TMPDIR: join(members.folder, 'missing') }, /TMPDIR/],
])('a server with %s says why it does not start', async ([, words, env, reason]) => {
  const common = [
    'server',
    '--id',
    'c',
    '--port',
    '0',
    '--group',
    'g',
    '--data-dir',
    join(members.folder, 'c'),
    '--json',
  ];
  const { stdout, stderr } = await execa(process.execPath, [CLI, ...common, ...words], {
    env,
    reject: false,
    timeout: 30_000,
  });
  expect(JSON.parse(stdout)).toMatchObject({ event: 'failed' });
  expect(stdout + stderr).toMatch(reason);
  expect(stderr).not.toMatch(/\n\s+at /);
});
