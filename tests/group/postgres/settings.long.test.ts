import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { MISSING } from './installed.js';
import { Members } from './members.js';

const members = new Members(['a', 'b', 'c']);
const ENDED = /exited unexpectedly: .*no_such_library/;
const HERE = { options: '-c barista.read=here' };

beforeAll(async () => {
  if (MISSING === null) await members.begin();
});

afterAll(() => members.end());

beforeEach(({ skip }) => {
  if (MISSING !== null) skip(MISSING);
  members.said = [];
});

/** Stops a member with a signal, and starts it again. */
async function stopAndStart(id) {
  members.running.get(id).child.kill('SIGTERM');
  await members.restart(id);
  await members.untilAllServe();
}

/** Returns a setting as each member has it. */
function showEverywhere(name, options = {}) {
  return Promise.all(
    members.ids.map(async (id) => (await members.query(id, `show ${name}`, { ...HERE, ...options }))[0][0]),
  );
}

test('a setting made by `alter system` applies at every member, and survives a failover', async () => {
  const primary = await members.primary();
  await members.query(primary, "alter system set work_mem = '9MB'");
  await members.query(primary, 'select pg_reload_conf()');
  await expect.poll(() => showEverywhere('work_mem')).toEqual(['9MB', '9MB', '9MB']);
  await stopAndStart(primary);
  expect(await members.primary()).not.toBe(primary);
  expect(await showEverywhere('work_mem')).toEqual(['9MB', '9MB', '9MB']);
});

test('a primary that was stopped follows again without a copy of the database', async () => {
  await stopAndStart(await members.primary());
  expect(members.said.join('\n')).not.toContain('rewinding');
  expect(members.said.join('\n')).not.toContain('copied');
});

test('members follow a primary that has more connections than they were started with', async () => {
  const first = await members.primary();
  await members.query(first, 'alter system set max_connections = 150');
  const isEverywhere = () => members.ids.every((id) => settingsOf(id).includes("max_connections = '150'"));
  await expect.poll(isEverywhere).toBe(true);
  // One member after the other is restarted until one leads that has the new setting. Others still have the old one.
  await stopAndStart(first);
  while ((await showEverywhere('max_connections'))[members.ids.indexOf(await members.primary())] !== '150') {
    await stopAndStart(await members.primary());
  }
  await members.query('a', 'create table wide (n int)');
  await expect.poll(() => members.contents('wide'), { timeout: 20_000 }).toHaveLength(1);
  await members.untilAllServe();
  expect(await showEverywhere('max_connections')).toEqual(['150', '150', '150']);
});

test('a rolling restart lowers max_connections', async () => {
  await members.query('a', 'alter system set max_connections = 50');
  await expect.poll(() => members.ids.every((id) => settingsOf(id).includes("max_connections = '50'"))).toBe(true);
  for (const id of [...members.ids, ...members.ids]) await stopAndStart(id);
  expect(await members.query('a', 'show max_connections')).toEqual([['50']]);
});

test('a member whose PostgreSQL fails with a setting keeps its data, and returns once that is corrected', async () => {
  const primary = await members.primary();
  const id = members.ids.find((one) => one !== primary);
  await members.query(primary, "alter system set shared_preload_libraries = 'no_such_library'");
  members.running.get(id).child.kill('SIGTERM');
  await members.restart(id);
  const said = () => members.said.join('\n');
  await expect.poll(said, { timeout: 60_000 }).toMatch(ENDED);
  const state = () => members.ask(members.connections[members.ids.indexOf(id)], 'groupState').catch(() => null);
  await expect.poll(async () => (await state())?.postgres.problem, { timeout: 60_000 }).toContain('no_such_library');
  await members.query(primary, 'alter system reset shared_preload_libraries');
  await members.untilAllServe();
  await expect.poll(async () => (await state()).postgres.problem, { timeout: 60_000 }).toBe(undefined);
  expect(said()).not.toContain('copied');
});

test('a setting that keeps PostgreSQL from starting anywhere is repaired in the files of two members', async () => {
  await members.query('a', "alter system set shared_preload_libraries = 'no_such_library'");
  await expect.poll(() => settingsOf('a') === settingsOf('b') && settingsOf('b') === settingsOf('c')).toBe(true);
  for (const id of members.ids) members.kill(id);
  await Promise.all(members.ids.map((id) => members.restart(id)));
  const failed = () => members.ids.filter((id) => members.said.some((line) => line.startsWith(id) && ENDED.test(line)));
  await expect.poll(failed, { timeout: 60_000 }).toEqual(members.ids);
  for (const id of ['a', 'b']) {
    writeFileSync(fileOf(id, 'postgresql.auto.conf'), settingsOf(id).replace(/^shared_preload_libraries.*$/m, ''));
  }
  await members.untilAllServe();
  expect(settingsOf('c')).not.toContain('no_such_library');
});

test('members keep working when clients need a password', async () => {
  await members.query('a', "alter role postgres password 'beans'");
  for (const id of members.ids) {
    const rules = readFileSync(fileOf(id, 'pg_hba.conf'), 'utf8').replaceAll(/^(local|host)(.*)trust$/gm, '$1$2reject');
    writeFileSync(fileOf(id, 'pg_hba.conf'), `local all all scram-sha-256\n${rules}`);
  }
  for (const id of members.ids) members.kill(id);
  await Promise.all(members.ids.map((id) => members.restart(id)));
  await members.untilAllServe();
  await expect(members.query('a', 'select 1', { password: 'tea' })).rejects.toMatchObject({ code: '28P01' });
  expect(await members.query('a', 'select 1', { password: 'beans' })).toEqual([[1]]);
});

test('a member keeps its own settings when it copies the database', async () => {
  const password = 'beans';
  const primary = await members.primary();
  const id = members.ids.find((one) => one !== primary);
  members.kill(id);
  await members.running.get(id).child;
  appendFileSync(fileOf(id, 'postgresql.conf'), "work_mem = '5MB'\nmaintenance_work_mem = '11MB'\n");
  // Data whose rewind was interrupted is replaced by a copy.
  writeFileSync(join(members.folder, id, 'postgres/standing.json'), '{"followed":0,"counts":false}');
  await members.restart(id);
  await members.untilAllServe();
  expect(members.said.join('\n')).toContain('this member has copied the database');
  const [here] = await members.query(id, "select current_setting('maintenance_work_mem')", { ...HERE, password });
  expect(here).toEqual(['11MB']);
  expect(await showEverywhere('work_mem', { password })).toEqual(['9MB', '9MB', '9MB']);
});

function fileOf(id, name) {
  return join(members.folder, id, 'postgres/data', name);
}

function settingsOf(id) {
  return readFileSync(fileOf(id, 'postgresql.auto.conf'), 'utf8');
}
