import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { connect } from 'node:tls';
import { execa } from 'execa';
import pg from 'pg';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { singleAddress } from '../../../src/cli/option-values.js';
import { CLI } from '../../support/barista.js';
import { MISSING } from './installed.js';

const folder = mkdtempSync(join(tmpdir(), 'barista-certificates-'));
const certs = join(folder, 'certs');
let cluster = null;
let replicas = [];
let log = '';

function barista(...words) {
  return execa(process.execPath, [CLI, ...words]);
}

beforeAll(async () => {
  if (MISSING !== null) return;
  await barista('certs', 'init', certs, '--users', 'ann,ben');
  await barista('certs', 'add', certs, 'replica', 'till');
  const words = ['cluster', '3', '--group', '--postgres', '--tls-cert', certs, '--json'];
  cluster = execa(process.execPath, [CLI, ...words], { reject: false });
  cluster.stderr.on('data', (text) => {
    log += text;
  });
  const [line] = await once(createInterface({ input: cluster.stdout }), 'line');
  ({ replicas } = JSON.parse(line));
});

afterAll(async () => {
  cluster?.kill('SIGINT');
  await cluster;
  rmSync(folder, { recursive: true, force: true });
});

beforeEach(({ skip }) => {
  if (MISSING !== null) skip(MISSING);
});

function tlsOf(certificate) {
  const [ca, cert, key] = ['ca.crt', `${certificate}.crt`, `${certificate}.key`].map((name) =>
    readFileSync(join(certs, name)),
  );
  return { ca, cert, key, checkServerIdentity: () => undefined };
}

function clientOf(replica, certificate, user) {
  const options = { ...singleAddress(replica.postgres), user, database: 'postgres', ssl: tlsOf(certificate) };
  return new pg.Client(options).on('error', () => undefined);
}

/** Executes one statement at a replica, with a certificate of this name. */
async function run(replica, certificate, user, text) {
  const client = clientOf(replica, certificate, user);
  try {
    await client.connect();
    return (await client.query({ text, rowMode: 'array' })).rows;
  } finally {
    await client.end();
  }
}

test('a user with a certificate and permission gets the role of the same name, at each replica', async () => {
  const [first] = replicas;
  await run(first, 'replica-1', 'postgres', 'create role ann login');
  await barista('user', 'add', 'ann', '--read', '--authority', certs, '--at', first.at);
  for (const replica of replicas) {
    await expect.poll(() => run(replica, 'user-ann', 'ann', 'select current_user').catch(String)).toEqual([['ann']]);
  }
});

test('clients without a certificate or permission are refused with advice', async () => {
  const [first] = replicas;
  const { host, port } = singleAddress(first.postgres);
  const open = new pg.Client({ host, port, user: 'postgres' });
  open.on('error', () => undefined);
  await expect(open.connect()).rejects.toMatchObject({ code: '28000', hint: 'Add sslmode=verify-ca.' });
  await expect(run(first, 'user-ann', 'postgres', 'select 1')).rejects.toMatchObject({
    message: 'the certificate of ann is not for role "postgres"',
    hint: 'Connect as that user: user=ann.',
  });
  await expect(run(first, 'user-ben', 'ben', 'select 1')).rejects.toMatchObject({
    message: 'user ben has no permissions',
    hint: expect.stringContaining('barista user add ben --read'),
  });
  await expect.poll(() => log).toMatch(/postgres.*to user ben: user ben has no permissions/);
  expect(log).toMatch(/postgres.*to user ann: the certificate of ann is not for role/);
  expect(log).toMatch(/postgres.*to an anonymous caller: this server accepts only TLS/);
});

test('a handshake without SSLRequest negotiates the protocol that libpq requires', async () => {
  const socket = connect({
    ...singleAddress(replicas[0].postgres),
    ...tlsOf('user-ann'),
    ALPNProtocols: ['postgresql'],
  });
  await once(socket, 'secureConnect');
  expect(socket.alpnProtocol).toBe('postgresql');
  socket.destroy();
});

test("a member's certificate is any role at each replica, and that of another replica is none", async () => {
  for (const replica of replicas) {
    expect(await run(replica, 'replica-2', 'postgres', 'select current_user')).toEqual([['postgres']]);
    await expect(run(replica, 'replica-till', 'postgres', 'select 1')).rejects.toMatchObject({
      code: '28000',
      hint: expect.stringContaining('barista certs add'),
    });
  }
});

test('no network can be trusted beside certificates', async () => {
  const words = ['--group', 'shop', '--postgres-trust', '10.0.0.0/8', '--tls-cert', join(certs, 'replica-till.crt')];
  await expect(barista('server', '--id', 'till', '--data-dir', join(folder, 'till'), ...words)).rejects.toMatchObject({
    stderr: expect.stringContaining('Remove --postgres-trust'),
  });
});

test.for([
  ['a user is removed', 'user-ann', 'ann', ['user', 'remove', 'ann']],
  ['a member is limited', 'replica-3', 'postgres', ['limit', '3', '--to', 'till/']],
])('sessions end, and new ones are refused, when %s', async ([, certificate, role, command]) => {
  const clients = replicas.map((replica) => clientOf(replica, certificate, role));
  await Promise.all(clients.map((client) => client.connect()));
  const ended = Promise.all(clients.map((client) => new Promise((resolve) => client.once('end', resolve))));
  await barista(...command, '--authority', certs, '--at', replicas[0].at);
  await ended;
  for (const replica of replicas) {
    await expect(run(replica, certificate, role, 'select 1')).rejects.toMatchObject({ code: '28000' });
  }
});

test('a revoked member is refused', async () => {
  await barista('limit', '2', '--revoke', '--authority', certs, '--at', replicas[0].at);
  await expect(run(replicas[0], 'replica-2', 'postgres', 'select 1')).rejects.toMatchObject({ code: '28000' });
});
