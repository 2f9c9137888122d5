import { closeSync, openSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { CLI } from '../../support/barista.js';
import { Servers } from '../host/servers.js';

/* Members that lack part of an SQL database copy it from one that keeps serving. */

const servers = new Servers('copies', ['a', 'b', 'c'], ['--sql']);
let client = null;
let db = null;

beforeAll(async () => {
  await servers.start();
  await servers.found();
  client = await connect({ endpoints: servers.at.split(',') });
  db = client.group.sql('Shop');
});

afterAll(async () => {
  await client?.close();
  await servers.end();
});

const PATIENT = { timeoutMs: 60_000 };
const SUMS = 'select count(*) as rows, sum(length(data)) as bytes, sum(unicode(hex(data))) as some from pictures';

async function at(address, ask) {
  const one = await connect({ endpoints: [address] });
  try {
    return await ask(one.group.sql('Shop'));
  } finally {
    await one.close();
  }
}

test('a new member gets data that is no longer in the log', async () => {
  await db.exec(`create table pictures(id integer primary key, data);
    create table notes(id integer primary key, note); insert into notes values (1, 'first')`);
  // The log is compacted after 64 MiB.
  for (let i = 0; i < 36; i++) await db.run('insert into pictures(data) values (randomblob(2000000))', [], PATIENT);
  const added = await servers.run('d', 0);
  const words = ['group', 'replace', 'a', '--by', added, '--at', servers.at];
  await execa(process.execPath, [CLI, ...words]);
  await db.run("insert into pictures(data) values ('after')");
  const sums = await db.get(SUMS);
  expect(sums?.rows).toBe(37);
  expect(await at(added, (there) => there.get(SUMS, [], PATIENT))).toEqual(sums);
  expect(await at(added, (there) => there.all('pragma integrity_check', [], PATIENT))).toEqual([
    { integrity_check: 'ok' },
  ]);
}, 300_000);

test('a member detects a corrupt file at the next change to it, and repairs itself', async () => {
  const leader = await servers.leader();
  const id = ['b', 'c'].find((other) => other !== leader);
  const { root } = await db.get("select rootpage as root from sqlite_schema where name = 'notes'");
  servers.kill(id);
  await servers.running.get(id).child;
  const file = openSync(join(servers.folder, id, 'group/sql/=shop/data.db'), 'r+');
  writeSync(file, 'damaged', (root - 1) * 4096 + 4000);
  closeSync(file);
  await servers.restart(id);
  await db.run("insert into notes values (2, 'second')", [], PATIENT);
  const { port } = servers.running.get(id);
  const notes = await at(`127.0.0.1:${port}`, (there) => there.all('select * from notes', [], PATIENT));
  expect(notes).toEqual([
    { id: 1, note: 'first' },
    { id: 2, note: 'second' },
  ]);
}, 300_000);
