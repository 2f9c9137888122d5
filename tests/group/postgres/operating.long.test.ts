import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { execa } from 'execa';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { findInstallation } from '../../../src/group/postgres/server/installation.js';
import { CLI } from '../../support/barista.js';
import { hasTool } from '../../support/tools.js';
import { MISSING } from './installed.js';
import { Members } from './members.js';

const members = new Members(['a', 'b', 'c']);
members.words.push('--postgres-direct-port', '0', '--metrics-port', '0');
const psql = MISSING === null ? (await findInstallation(null)).program('psql') : null;
const SOON = { timeout: 60_000, interval: 200 };

beforeAll(async () => {
  if (MISSING !== null) return;
  await members.start();
  // The direct ports are on the members' own addresses, so there are no links between them to cut.
  const work = members.work();
  await work.initialize().finally(() => work.close());
  await members.untilAllServe();
  await members.query('a', 'create table orders (n int primary key)');
});

afterAll(() => members.end());

beforeEach(async ({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  await members.untilAllServe();
});

function barista(...words) {
  return execa(process.execPath, [CLI, ...words, '--at', members.at], { reject: false });
}

async function succeeds(...words) {
  const { exitCode, stdout, stderr } = await barista(...words);
  expect({ exitCode, stderr }).toEqual({ exitCode: 0, stderr: '' });
  return stdout;
}

async function fails(code, ...words) {
  const { exitCode, stderr } = await barista(...words);
  expect({ exitCode, stderr }).toEqual({ exitCode: 1, stderr: expect.stringContaining(code) });
}

async function roles() {
  await expect.poll(() => members.primary(), SOON).toBeDefined();
  const primary = await members.primary();
  return { primary, standbys: members.ids.filter((id) => id !== primary) };
}

async function stateOf(id) {
  return (await members.ask(members.connections[members.ids.indexOf(id)], 'groupState')).postgres;
}

function get(id, path) {
  return fetch(`http://127.0.0.1:${members.running.get(id).metricsPort}${path}`);
}

async function metric(id, name, labels = '') {
  const line = `${name}{group="shop"${labels}} `;
  const found = (await (await get(id, '/metrics')).text()).split('\n').find((each) => each.startsWith(line));
  return found === undefined ? null : Number(found.slice(line.length));
}

function direct(id, options = {}) {
  return members.connect(id, { port: members.running.get(id).postgresDirectPort, ...options });
}

async function here(id, text) {
  return (await members.query(id, text, { options: '-c barista.read=here' }))[0][0];
}

let lastOrder = 0;

/** Inserts rows with `insert` before, during and after `work`, and checks that no acknowledged one is lost. */
async function underWrites(insert, work) {
  const acknowledged = [];
  let isDone = false;
  const writer = (async () => {
    while (!isDone) {
      const n = ++lastOrder;
      await insert(`insert into orders values (${n})`).then(
        () => acknowledged.push(n),
        () => pause(50),
      );
    }
  })();
  const untilMore = (count = acknowledged.length) =>
    expect.poll(() => acknowledged.length, SOON).toBeGreaterThan(count + 3);
  try {
    await untilMore();
    await work();
    await untilMore();
  } finally {
    isDone = true;
    await writer;
  }
  const stored = new Set((await members.query((await roles()).primary, 'select n from orders')).flat());
  expect(acknowledged.filter((n) => !stored.has(n))).toEqual([]);
}

test('standbys stream directly from the primary', async () => {
  const sources = () => members.query('a', 'select host(client_addr) from pg_stat_replication');
  await expect.poll(sources, SOON).toEqual([['127.0.0.1'], ['127.0.0.1']]);
});

test('the health endpoints, the metrics and the status show the roles', async () => {
  const { primary, standbys } = await roles();
  const answers = (id) => Promise.all(['/primary', '/replica'].map(async (path) => (await get(id, path)).status));
  await expect
    .poll(() => Promise.all([primary, ...standbys].map(answers)), SOON)
    .toEqual([
      [200, 503],
      [503, 200],
      [503, 200],
    ]);
  expect(await metric(primary, 'barista_postgres_role', ',role="serves"')).toBe(1);
  expect(await metric(standbys[0], 'barista_postgres_role', ',role="serves"')).toBe(0);
  expect(await metric(primary, 'barista_postgres_lag_bytes')).toBeNull();
  await expect.poll(() => metric(standbys[0], 'barista_postgres_lag_bytes'), SOON).toBe(0);
  await expect.poll(() => metric(standbys[0], 'barista_postgres_lag_seconds'), SOON).toBe(0);
  const status = JSON.parse(await succeeds('group', 'status', '--json'));
  expect(status.members.find(({ id }) => id === primary).postgres).toMatchObject({
    role: 'serves',
    directAt: `127.0.0.1:${members.running.get(primary).postgresDirectPort}`,
    paused: false,
    pendingRestart: [],
    problem: null,
  });
});

test('a switchover under writes promotes the named member, and loses nothing', async () => {
  const { primary, standbys } = await roles();
  await underWrites(
    (text) => members.query(primary, text),
    async () => {
      for (const id of [...standbys.toReversed(), standbys[0]]) {
        await members.untilAllServe();
        await succeeds('postgres', 'switchover', id);
        expect((await roles()).primary).toBe(id);
      }
    },
  );
  await fails('ERR_GROUP', 'postgres', 'switchover', 'nobody');
});

test('while paused no other member takes over, and after resume one does', async () => {
  const { primary, standbys } = await roles();
  await succeeds('postgres', 'pause');
  expect(await metric(standbys[0], 'barista_postgres_paused')).toBe(1);
  expect(await succeeds('group', 'status')).toContain('barista postgres resume');
  await fails('ERR_GROUP', 'postgres', 'switchover', standbys[0]);

  const { epoch } = await stateOf(primary);
  members.killPostgres(primary);
  await expect.poll(async () => (await stateOf(primary)).epoch, SOON).toBeGreaterThan(epoch);
  await members.untilAllServe();
  expect((await roles()).primary).toBe(primary);

  members.kill(primary);
  // Longer than the controller waits for an unreachable primary, and for a preferred member.
  await pause(7_000);
  expect(await members.primary()).toBeUndefined();
  await succeeds('postgres', 'resume');
  expect(standbys).toContain((await roles()).primary);
  await members.restart(primary);
});

test.each([
  ['raises', 120, (primary, standbys) => [...standbys, primary]],
  ['lowers', 60, (primary, standbys) => [primary, ...standbys]],
])('restarting in place %s max_connections, and keeps the primary', async (_, value, order) => {
  const { primary, standbys } = await roles();
  const { epoch } = await stateOf(primary);
  await members.query(primary, `alter system set max_connections = ${value}`);
  await members.query(primary, 'select pg_reload_conf()');
  const pending = () => Promise.all(members.ids.map((id) => metric(id, 'barista_postgres_pending_restart')));
  await expect.poll(pending, SOON).toEqual([1, 1, 1]);
  expect(await succeeds('group', 'status')).toContain(`max_connections: barista postgres restart ${primary}`);
  for (const id of order(primary, standbys)) {
    await members.untilAllServe();
    await succeeds('postgres', 'restart', id);
    expect(await here(id, 'show max_connections')).toBe(`${value}`);
  }
  await expect.poll(pending, SOON).toEqual([0, 0, 0]);
  expect(await stateOf(primary)).toMatchObject({ role: 'serves', epoch });
});

test('the host rules of pg_hba.conf apply on the direct port, and not at the proxy', async () => {
  const { primary } = await roles();
  const path = join(members.folder, primary, 'postgres/data/pg_hba.conf');
  const rules = readFileSync(path, 'utf8');
  const attempt = (options) =>
    direct(primary, options).then(
      (client) => client.end().then(() => 'admitted'),
      (error) => error.code,
    );
  await expect.poll(attempt, SOON).toBe('admitted');
  expect(await attempt({ user: 'barista' })).toBe('28000');
  writeFileSync(path, `host all postgres all reject\n${rules}`);
  await members.query(primary, 'select pg_reload_conf()');
  await expect.poll(attempt, SOON).toBe('28000');
  expect(await members.query(primary, 'select 1')).toEqual([[1]]);
  writeFileSync(path, rules);
  await members.query(primary, 'select pg_reload_conf()');
  await expect.poll(attempt, SOON).toBe('admitted');
});

test.skipIf(!hasTool(psql !== null, 'psql'))(
  'libpq finds the primary among the direct ports through a failover',
  async () => {
    const { primary } = await roles();
    const hosts = members.ids.map(() => '127.0.0.1');
    const ports = members.ids.map((id) => members.running.get(id).postgresDirectPort);
    const target = `host=${hosts} port=${ports} user=postgres connect_timeout=5 target_session_attrs=read-write`;
    await underWrites(
      (text) => execa(psql, ['-X', target, '-c', text]),
      async () => {
        members.kill(primary);
        await members.running.get(primary).child;
        expect((await roles()).primary).not.toBe(primary);
      },
    );
    await members.restart(primary);
  },
);

test('sessions on the direct port end when the primary loses its lease', async () => {
  const { primary, standbys } = await roles();
  const client = await direct(primary);
  const ended = client.query('select pg_sleep(60)').catch((error) => error.code);
  for (const id of standbys) members.running.get(id).child.kill('SIGSTOP');
  try {
    expect(await ended).toBe('57P01');
    await expect(direct(primary)).rejects.toThrow();
    expect((await get(primary, '/primary')).status).toBe(503);
  } finally {
    for (const id of standbys) members.running.get(id).child.kill('SIGCONT');
    await client.end();
  }
});

test('a member that cannot start is reported, gets no switchover, and keeps the others from being removed', async () => {
  const {
    primary,
    standbys: [broken, other],
  } = await roles();
  const path = join(members.folder, broken, 'postgres/data/postgresql.conf');
  const settings = readFileSync(path, 'utf8');
  writeFileSync(path, `${settings}\nshared_preload_libraries = 'no_such_library'\n`);
  await fails('ERR_TIMEOUT', 'postgres', 'restart', broken, '--timeout', '3s');
  await expect
    .poll(() => succeeds('group', 'status'), SOON)
    .toMatch(new RegExp(`notice  ${broken}: .*no_such_library`));
  expect(await metric(broken, 'barista_postgres_problem')).toBe(1);
  expect((await get(broken, '/replica')).status).toBe(503);
  await fails('ERR_GROUP', 'postgres', 'switchover', broken);
  for (const id of [primary, other]) await fails('ERR_GROUP', 'group', 'remove', id, '--timeout', '2s');
  writeFileSync(path, settings);
});

test('adopt changes nothing without --yes, and with it the others set their data aside', async () => {
  const {
    primary,
    standbys: [adopter],
  } = await roles();
  const setAside = (id) =>
    readdirSync(join(members.folder, id, 'postgres')).filter((name) => name.startsWith('data-before-'));
  const before = members.ids.map((id) => setAside(id).length);
  const contents = await members.contents('orders');
  const { epoch } = await stateOf(primary);
  await succeeds('postgres', 'adopt', adopter);
  expect(await stateOf(primary)).toMatchObject({ role: 'serves', epoch });
  await succeeds('postgres', 'adopt', adopter, '--yes');
  await members.untilAllServe();
  expect((await roles()).primary).toBe(adopter);
  expect(await members.contents('orders')).toEqual(contents);
  expect(members.ids.map((id, at) => setAside(id).length - before[at])).toEqual(
    members.ids.map((id) => Number(id !== adopter)),
  );
});

test('a dead member is replaced, and successive removals keep the database', async () => {
  const {
    primary,
    standbys: [dead, other],
  } = await roles();
  const rows = await members.query(primary, 'select count(*) from orders');
  members.kill(dead);
  await succeeds('group', 'replace', dead, '--by', await members.run('d', 0));
  members.ids = [primary, other, 'd'];
  await members.untilAllServe();
  await succeeds('group', 'remove', primary);
  members.ids = [other, 'd'];
  await members.untilAllServe();
  // One of two voters is not a quorum, so the primary must hand over while it is still a member.
  await succeeds('postgres', 'switchover', other);
  await succeeds('group', 'remove', other);
  expect(await members.query('d', 'select count(*) from orders')).toEqual(rows);
});
