import { once } from 'node:events';
import { createConnection } from 'node:net';
import { createInterface } from 'node:readline';
import { text } from 'node:stream/consumers';
import { execa } from 'execa';
import pg from 'pg';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { promised } from '../../../src/base/outcome.js';
import { singleAddress } from '../../../src/cli/option-values.js';
import { connect as connectClient } from '../../../src/client/library.js';
import { RECORD_KEY } from '../../../src/group/postgres/failover/record.js';
import { writeMemberRequest } from '../../../src/group/postgres/proxy/messages.js';
import { ReplicaConnection } from '../../../src/rpc/client.js';
import { CLI } from '../../support/barista.js';
import { onlyLong } from '../../support/length.js';
import { hasTool } from '../../support/tools.js';
import { cancel } from './cancel.js';
import { MISSING } from './installed.js';

let cluster = null;
let replicas = [];
/** The addresses that answer PostgreSQL's clients. */
let doors = [];

beforeAll(async () => {
  if (MISSING !== null) return;
  const words = ['cluster', '3', '--group', '--postgres', '--json'];
  cluster = execa(process.execPath, [CLI, ...words], { reject: false });
  const [line] = await once(createInterface({ input: cluster.stdout }), 'line');
  ({ replicas } = JSON.parse(line));
  doors = replicas.map(({ postgres }) => postgres);
});

afterAll(async () => {
  cluster?.kill('SIGINT');
  await cluster;
});

beforeEach(({ skip }) => {
  if (MISSING !== null) skip(MISSING);
});

async function connect(at, options = {}) {
  const { host, port } = singleAddress(at);
  const client = new pg.Client({ host, port, user: 'postgres', database: 'postgres', ...options });
  client.on('error', () => undefined);
  await client.connect();
  return client;
}

/** Executes one statement at an address, as a new client. */
async function run(at, sql, options) {
  const client = await connect(at, options);
  try {
    return (await client.query({ text: sql, rowMode: 'array' })).rows;
  } finally {
    await client.end();
  }
}

/** Runs one of PostgreSQL's own programs, or one that uses its library, against an address. */
function tool(at, file, words, options = {}) {
  const { host, port } = singleAddress(at);
  const env = { PGHOST: host, PGPORT: `${port}`, PGUSER: 'postgres', PGDATABASE: 'postgres' };
  return execa(file, words, { env, reject: false, ...options });
}

test('rows are written and read through any replica', async () => {
  await run(doors[0], 'create table orders (id serial primary key, what text)');
  await run(doors[1], "insert into orders (what) values ('tea')");
  for (const door of doors) expect(await run(door, 'select * from orders')).toEqual([[1, 'tea']]);
});

test('a driver has prepared statements, transactions, notices and errors with their codes', async () => {
  const client = await connect(doors[1]);
  const told = once(client, 'notification');
  await client.query('listen kitchen');
  await run(doors[2], "notify kitchen, 'ready'");
  expect((await told)[0].payload).toBe('ready');
  for (const n of [1, 2]) {
    const { rows } = await client.query({ name: 'twice', text: 'select $1::int * 2 as n', values: [n] });
    expect(rows).toEqual([{ n: 2 * n }]);
  }
  await client.query('begin');
  await client.query('create table gone (n int)');
  await expect(client.query('select 1/0')).rejects.toMatchObject({ code: '22012' });
  await client.query('rollback');
  await expect(client.query('select * from gone')).rejects.toMatchObject({ code: '42P01' });
  await client.end();
});

test('psql copies a table in and out, and a query is cancelled', async () => {
  const script = '\\set ON_ERROR_STOP 1\ncreate table copied (n int, t text);\n\\copy copied from stdin csv\n';
  const rows = Array.from({ length: 20_000 }, (_, n) => `${n},number ${n}`).join('\n');
  const input = `${script}${rows}\n\\.\n\\copy (select * from copied order by n) to stdout csv\n`;
  const { stdout, stderr } = await tool(doors[2], 'psql', ['-X', '-q'], { input });
  expect(stderr).toBe('');
  expect(stdout).toBe(rows);
  const client = await connect(doors[0]);
  const asleep = client.query('select pg_sleep(60)');
  // PostgreSQL ignores a cancel request that arrives before the query.
  const sleepers = "select pid from pg_stat_activity where wait_event = 'PgSleep'";
  await expect.poll(() => run(doors[0], sleepers), { timeout: 30_000 }).toEqual([[client.processID]]);
  // The client is connected to the first replica, and sends the cancel request to another.
  cancel(singleAddress(doors[1]).port, client);
  await expect(asleep).rejects.toMatchObject({ code: '57014' });
  await client.end();
});

test('pgbench works as with any PostgreSQL', async () => {
  const begun = await tool(doors[1], 'pgbench', ['-i', '-q', '-I', 'dtGp']);
  expect(begun.stderr).toContain('done');
  const { stdout } = await tool(doors[1], 'pgbench', ['-c', '4', '-t', '20', '-M', 'prepared']);
  expect(stdout).toContain('actually processed: 80/80');
});

onlyLong('psycopg works as with any PostgreSQL', async ({ skip }) => {
  const program = `
import psycopg2
connection = psycopg2.connect('')
cursor = connection.cursor()
cursor.execute('create table from_python (n int)')
cursor.executemany('insert into from_python values (%s)', [(1,), (2,)])
connection.commit()
cursor.execute('select sum(n) from from_python')
print(cursor.fetchone()[0])`;
  const python = await tool(doors[2], '/usr/bin/python3', ['-c', program]);
  const isMissing = python.stderr?.includes('No module named') || python.code === 'ENOENT';
  if (!hasTool(!isMissing, 'psycopg2: apt install python3-psycopg2')) skip();
  expect(python).toMatchObject({ stdout: '3', stderr: '' });
});

test('invalid input gets an error, and no client can use the role of Barista', async () => {
  await expect(run(doors[0], 'select 1', { user: 'barista' })).rejects.toMatchObject({ code: '28000' });
  await expect(run(doors[0], 'select 1', { database: 'nowhere' })).rejects.toMatchObject({ code: '3D000' });
  // Else it would read elsewhere than its author thinks.
  await expect(run(doors[0], 'select 1', { options: '-c barista.read=hier' })).rejects.toMatchObject({ code: '22023' });
  const { host, port } = singleAddress(doors[0]);
  const stranger = createConnection(port, host);
  stranger.write('GET / HTTP/1.1\r\n\r\n');
  expect(await text(stranger)).toContain('invalid PostgreSQL startup message');
});

test('a request in the name of a member is refused without the secret', async () => {
  for (const door of doors) {
    const { host, port } = singleAddress(door);
    for (const extra of [{}, { member: 1, nonce: 'guessed' }]) {
      const socket = createConnection(port, host).on('error', () => undefined);
      socket.write(Buffer.concat([writeMemberRequest({ wants: 'wal', epoch: 1, ...extra }), Buffer.alloc(32)]));
      expect(await text(socket)).toMatch(/N$/);
    }
  }
});

test('clients can neither see nor change the primary record', async () => {
  const client = await connectClient({ endpoints: replicas.map(({ at }) => at) });
  const { keys } = client.group;
  await keys.put('own', 'value');
  expect(await keys.list('')).toEqual(['own']);
  await expect(keys.delete(RECORD_KEY)).rejects.toMatchObject({ code: 'ERR_INVALID_KEY' });
  await expect(keys.put(RECORD_KEY, '{}')).rejects.toMatchObject({ code: 'ERR_INVALID_KEY' });
  await client.close();
});

test('a connection that reads at its member cannot make itself writable', async () => {
  for (const door of doors) {
    const attempt = run(door, "begin read write; insert into orders (what) values ('hidden'); commit", {
      options: '-c barista.read=here',
    });
    await expect(attempt).rejects.toMatchObject({ code: expect.stringMatching(/^(25006|0A000)$/) });
  }
});

test('rows survive the loss of the primary, and its clients are notified', async () => {
  const here = { options: '-c barista.read=here' };
  const standbys = await Promise.all(doors.map((door) => run(door, 'select pg_is_in_recovery()', here)));
  expect(standbys.flat(2).sort()).toEqual([false, true, true]);
  const leads = replicas[standbys.findIndex(([[isStandby]]) => !isStandby)];
  const [left, other] = doors.filter((door) => door !== leads.postgres);
  for (const door of doors) {
    await expect(run(door, 'delete from orders', here)).rejects.toMatchObject({ code: '25006' });
  }

  const client = await connect(left);
  await client.query('begin');
  await client.query("insert into orders (what) values ('lost')");
  const heard = Promise.all([client, await connect(leads.postgres)].map((one) => once(one, 'error')));
  const connection = new ReplicaConnection({ address: singleAddress(leads.at) });
  await promised((done) => connection.call('shutdown', undefined, 10_000, done));
  connection.close();
  const [[toFollower], [toPrimary]] = await heard;
  expect(toFollower).toMatchObject({ code: '57P01', message: expect.stringContaining('rolled back') });
  expect(toPrimary).toMatchObject({ code: '57P01', message: expect.stringContaining('no transaction was open') });
  await run(left, "insert into orders (what) values ('coffee')");
  expect(await run(other, 'select what from orders order by id')).toEqual([['tea'], ['coffee']]);
});
