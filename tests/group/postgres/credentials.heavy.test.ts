/** A member with certificates admits nobody to PostgreSQL who has neither a certificate nor a password. */
import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import tls from 'node:tls';
import { execa } from 'execa';
import pg from 'pg';
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { writeStartup } from '../../../src/group/postgres/proxy/messages.js';
import { findInstallation } from '../../../src/group/postgres/server/installation.js';
import { CLI } from '../../support/barista.js';
import { Servers } from '../host/servers.js';
import { MISSING } from './installed.js';

const VERSION = MISSING === null ? (await findInstallation(null)).version : 0;
const IDS = ['a', 'b'];
const members = new Servers('credentials', IDS);
const certs = join(members.folder, 'certs');
const own = (id) => ['--tls-cert', join(certs, `replica-${id}.crt`)];
const barista = (...words) => execa(process.execPath, [CLI, ...words]);
const fileOf = (id, name) => join(members.folder, id, 'postgres/data', name);

async function start(id, port = 0) {
  const host = ['cert', 'key'].flatMap((part) => [
    `--postgres-tls-${part}`,
    join(certs, `replica-host.${part === 'cert' ? 'crt' : part}`),
  ]);
  members.words = ['--cluster', 'shop', '--postgres', '--postgres-direct-port', '0', ...own(id), ...host];
  await members.run(id, port);
}

async function query(port, text, { ssl, ...options }) {
  const where = { host: '127.0.0.1', port, user: 'postgres', database: 'postgres' };
  const client = new pg.Client({ ...where, ...options, ssl: { ...ssl, rejectUnauthorized: false } });
  try {
    await client.on('error', () => undefined).connect();
    return (await client.query({ text, rowMode: 'array' })).rows;
  } finally {
    await client.end();
  }
}

/** Executes a statement with a replica's certificate, at the member's own server or else at the primary. */
function admin(id, text, options = '-c barista.read=here') {
  const [cert, key] = ['crt', 'key'].map((end) => readFileSync(join(certs, `replica-a.${end}`)));
  return query(members.running.get(id).postgresPort, text, { ssl: { cert, key }, options, password: 'beans' });
}

/** Resolves to `admitted`, or to the SQLSTATE of the refusal. */
function attempt(port, options = {}) {
  return query(port, 'select', { password: 'wrong', ...options }).then(
    () => 'admitted',
    (error) => error.code,
  );
}

const direct = (id, options) => attempt(members.running.get(id).postgresDirectPort, options);

function write(id, files) {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(fileOf(id, name)), { recursive: true });
    writeFileSync(fileOf(id, name), text, { mode: 0o644 });
  }
}

let marks = 0;

/** Installs rules and further files, and waits until they are in force: a first rule then asks a new name for a password. */
async function install(id, rules, files = {}) {
  const user = `mark${marks++}`;
  write(id, { ...files, 'pg_hba.conf': `host all ${user} all scram-sha-256\n${rules}\nlocal all all trust\n` });
  await admin(id, 'select pg_reload_conf()');
  await expect.poll(() => readFileSync(fileOf(id, 'barista-hba.conf'), 'latin1').split(user).length).toBe(3);
  await expect.poll(() => direct(id, { user })).toBe('28P01');
}

const status = async () =>
  (await barista('group', 'status', '--at', members.at, '--tls-cert', join(certs, 'user-ops.crt'))).stdout;

beforeAll(async () => {
  if (MISSING !== null) return;
  await barista('certs', 'init', certs, '--cluster', 'shop', '--replicas', 'a,b,host', '--users', 'ops');
  for (const id of IDS) await start(id);
  for (const at of members.at.split(','))
    await barista('user', 'add', 'ops', '--admin', '--authority', certs, '--at', at);
  await barista('group', 'init', '--at', members.at, '--tls-cert', join(certs, 'user-ops.crt'));
  await vi.waitFor(() => admin('a', 'select', ''), 120_000);
  await admin('a', "alter role postgres password 'beans'; create role ann login password 'tea'", '');
  for (const id of IDS) await vi.waitFor(() => admin(id, "select 'ann'::regrole"), 60_000);
});

afterAll(async () => {
  await members.end();
  // The supervisor stops PostgreSQL a moment after the replica exits.
  await pause(500);
});

beforeEach(({ skip }) => {
  if (MISSING !== null) skip(MISSING);
});

describe.each(IDS)('the proxy of member %s', (id) => {
  /** Logs in over TLS without a certificate. Resolves to the types of the messages up to a decision, and an error's code. */
  async function login(version, more) {
    const plain = connect(members.running.get(id).postgresPort, '127.0.0.1');
    plain.write(Buffer.from([0, 0, 0, 8, 4, 210, 22, 47]));
    await once(plain, 'data');
    const socket = tls.connect({ socket: plain, rejectUnauthorized: false });
    socket.write(writeStartup(version, new Map(Object.entries({ user: 'postgres', ...more }))));
    let [held, seen] = [Buffer.alloc(0), ''];
    for await (const chunk of socket) {
      held = Buffer.concat([held, chunk]);
      while (held.length >= 5 && held.length > held.readUInt32BE(1)) {
        const [type, content] = [held.toString('latin1', 0, 1), held.subarray(5, 1 + held.readUInt32BE(1))];
        held = held.subarray(5 + content.length);
        if (type === 'E') return `${seen}E${/\0C(\w+)/.exec(content.toString())[1]}`;
        if (type === 'R') return `${seen}R${content.readUInt32BE(0)}`;
        seen += type;
      }
    }
    return seen;
  }

  const STARTS = [
    ['protocol 3.0', 0x30000, {}, ''],
    ['protocol 3.2', 0x30002, {}, VERSION >= 18 ? '' : 'v'],
    ['protocol 3.9999', 0x30000 + 9_999, {}, 'v'],
    ['a protocol extension', 0x30000, { '_pq_.unknown': 'on' }, 'v'],
    ['a read at this member', 0x30000 + 9_999, { options: '-c barista.read=here' }, 'v'],
    ['replication', 0x30000 + 9_999, { replication: 'true' }, 'v'],
  ];

  test.each(STARTS)('refuses %s under a trust rule', async (_, version, more) => {
    expect(await login(version, more)).toBe('E28000');
  });

  test.each([0x20000, 0x40000])('refuses the major version of protocol %i', async (version) => {
    expect(await login(version, {})).toBe('E0A000');
  });

  test('applies no setting of a client that it refuses', async () => {
    await login(0x30000, { options: '-c session_preload_libraries=uninvited' });
    await login(0x30000, { session_preload_libraries: 'uninvited' });
    // An error that is logged after those would be.
    await admin(id, `select witness_${id}`, '').catch(() => undefined);
    const logs = () => IDS.map((one) => readFileSync(fileOf(one, '../postgresql.log'), 'utf8')).join();
    await expect.poll(logs).toContain(`witness_${id}`);
    expect(logs()).not.toContain('uninvited');
  });

  test('asks each kind of client for its password, and admits it with its settings', async () => {
    for (const one of IDS) await install(one, 'local all,replication all scram-sha-256');
    for (const [, version, more, before] of STARTS) expect(await login(version, more)).toBe(`${before}R10`);
    const { postgresPort } = members.running.get(id);
    const options = { user: 'ann', options: '-c work_mem=5MB' };
    expect(await query(postgresPort, 'show work_mem', { ...options, password: 'tea' })).toEqual([['5MB']]);
    expect(await attempt(postgresPort, options)).toBe('28P01');
    for (const one of IDS) await install(one, 'local replication all trust');
  });
});

describe.each(IDS)('the direct port of member %s', (id) => {
  /** The ways to write a rule, each as a function of its method. */
  const FORMS = [
    ['on one line', (method) => [`host all all 127.0.0.1/32 ${method}`]],
    ['continued', (method) => [`host all all \\\n  127.0.0.1/32 ${method}`]],
    ['continued within its method', (method) => [`host all all all ${method.slice(0, 2)}\\\r\n${method.slice(2)}\r`]],
    ['quoted', (method) => [`"hostssl" all all 127.0.0.1 255.255.255.255 "${method}"`]],
    ['with a quoted #', (method) => [`host all "#",postgres all ${method}# note`]],
    ['with names in a file', (method) => [`host all @admins all ${method}`, { admins: 'postgres\n' }]],
    ...(VERSION < 16
      ? []
      : [
          ['included', (method) => ['include office.conf', { 'office.conf': `host all all all ${method}` }]],
          [
            'in an included folder',
            (method) => [
              'include_dir "rules ü.d"\ninclude_if_exists absent.conf',
              { 'rules ü.d/1.conf': `\nhost all @staff all ${method}\n`, 'rules ü.d/staff': 'postgres' },
            ],
          ],
        ]),
  ];

  test.each(FORMS)('ignores a trust rule, and applies a password rule, %s', async (_, form) => {
    await install(id, ...form('trust'));
    expect(await direct(id)).toBe('28000');
    await install(id, ...form('scram-sha-256'));
    expect([await direct(id), await direct(id, { password: 'beans' })]).toEqual(['28P01', 'admitted']);
  });

  test('applies the rules after an ignored one, in their order', async () => {
    await install(id, 'host all all all ident\nhost all all all trust\nhost all ann all reject\nhost all all all md5');
    expect(await direct(id)).toBe('28P01');
    expect(await direct(id, { user: 'ann', password: 'tea' })).toBe('28000');
    expect(await direct(id, { password: 'beans' })).toBe('admitted');
  });

  test('reports a method that is in another file, and ignores the rules from there on', async () => {
    await install(id, 'host all all all @method', { method: 'trust' });
    expect(await direct(id)).toBe('28000');
    await install(id, 'host all ann all @method\nhost all all all md5', { method: 'reject' });
    expect(await direct(id, { user: 'ann', password: 'tea' })).toBe('28000');
    await expect.poll(status).toContain(`ignores line 2 of ${fileOf(id, 'pg_hba.conf')}`);
  });

  test('reports an invalid rule, and keeps the earlier ones', async () => {
    await install(id, 'host all @staff all md5', { staff: 'postgres' });
    write(id, { 'pg_hba.conf': 'local all all trust\nhost all all all trust\nhost all all all md6\n' });
    await admin(id, 'select pg_reload_conf()');
    await expect.poll(status).toContain(`line 3 of ${fileOf(id, 'pg_hba.conf')} is invalid`);
    expect(await direct(id)).toBe('28P01');
    // The copy of the earlier rule becomes invalid too.
    rmSync(fileOf(id, 'staff'));
    await install(id, '');
    expect(await direct(id)).toBe('28000');
    expect(await status()).not.toMatch(/pg_hba.conf(?! differs)/);
  });

  test('is never open while a password rule turns into a trust rule and back', async () => {
    const rule = (method) => `host all all all ${method}\n`;
    await install(id, VERSION < 16 ? rule('md5') : 'include office.conf', { 'office.conf': rule('md5') });
    const name = VERSION < 16 ? 'pg_hba.conf' : 'office.conf';
    const seen = new Set();
    for (let round = 0; round < 10; round++) {
      write(id, { [name]: `local all all trust\n${rule(round % 2 === 0 ? 'trust' : 'md5')}` });
      const reloaded = admin(id, 'select pg_reload_conf()');
      for (let count = 0; count < 4; count++) seen.add(await direct(id));
      await reloaded;
    }
    expect([...seen].filter((outcome) => !['28000', '28P01'].includes(outcome))).toEqual([]);
  });
});

test('a rule that is revoked while no connection is free does not outlast the reload', async () => {
  await install('a', 'host all all all md5');
  const where = { host: '127.0.0.1', port: members.running.get('a').postgresDirectPort, user: 'postgres' };
  const clients = [];
  try {
    // Barista's own trial login takes a connection for a moment, so one refusal does not show that clients have all.
    for (let refusals = 0; refusals < 20;) {
      const client = new pg.Client({ ...where, password: 'beans', ssl: { rejectUnauthorized: false } });
      const refusal = await client
        .on('error', () => undefined)
        .connect()
        .then(() => null, String);
      if (refusal === null) clients.push(client);
      refusals = refusal === null ? 0 : refusals + 1;
    }
    write('a', { 'pg_hba.conf': 'local all all trust\nhost all postgres all md5\n' });
    await clients[0].query('select pg_reload_conf()');
    await expect.poll(status).toContain('the direct port refuses new clients');
  } finally {
    await Promise.all(clients.map((client) => client.end()));
  }
  expect(await direct('a', { user: 'ann', password: 'tea' })).toMatch(/^(?:28000|53300)$/);
  await expect.poll(() => direct('a', { password: 'beans' })).toBe('admitted');
  expect(await status()).not.toMatch(/pg_hba.conf(?! differs)/);
});

test('a linked file that a rule names has a plain copy for backups and new members', async () => {
  writeFileSync(fileOf('a', '../staff'), 'ann\n', { mode: 0o644 });
  symlinkSync('../staff', fileOf('a', 'linked'));
  await install('a', 'host all @linked all md5');
  await expect.poll(() => readFileSync(fileOf('a', 'barista-linked/linked'), 'utf8')).toBe('ann\n');
});

test('the standby streams from the direct port, without reading files in the home folder', async () => {
  const addresses = () => admin('a', 'select host(client_addr) from pg_stat_replication', '');
  await expect.poll(addresses).toEqual([['127.0.0.1']]);
});

test('the rules apply again after a restart', async () => {
  await install('b', 'host all postgres all trust\nhost all ann all md5');
  members.kill('b');
  await members.running.get('b').child;
  await start('b', members.running.get('b').port);
  await expect.poll(() => direct('b', { user: 'ann', password: 'tea' })).toBe('admitted');
  expect(await direct('b')).toBe('28000');
});
