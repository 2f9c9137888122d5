import { mkdtempSync, rmSync } from 'node:fs';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { GROUP_LIMITS } from '../../../src/group/host/limits.js';
import { openReplica } from '../../../src/server/library.js';

/* Transactions that stay open for seconds. An election would roll them back, so the members are slow to start one. */

const PATIENT = { timeoutMs: 60_000 };
const { electionMs } = GROUP_LIMITS;
const folder = mkdtempSync(join(tmpdir(), 'barista-transactions-'));
let replicas = [];
let client = null;
let db = null;

beforeAll(async () => {
  const open = (id) => openReplica({ id, listen: 0, group: 'shop', sql: true, dataDir: join(folder, id) });
  replicas = await Promise.all(['a', 'b', 'c'].map(open));
  client = await connect({ endpoints: replicas.map(({ address }) => `127.0.0.1:${address.port}`) });
  await client.initGroup(PATIENT);
  db = client.group.sql('shop');
  await db.exec('create table orders(id integer primary key, what text unique)', PATIENT);
  Object.assign(GROUP_LIMITS, { electionMs: 10_000 });
});

afterAll(async () => {
  Object.assign(GROUP_LIMITS, { electionMs });
  await client?.close();
  for (const replica of replicas) await replica.close();
  rmSync(folder, { recursive: true, force: true });
});

const count = async () => (await db.get('select count(*) as n from orders', [], PATIENT)).n;

test('a waiting statement does not block the thousand after it', async () => {
  // Reader processes start slowly on a busy machine, and a transaction whose client is idle for long is rolled back.
  for (const { group } of replicas) await group.sql('shop').all('select 1', [], PATIENT);
  const transaction = await db.begin(PATIENT);
  onTestFinished(() => transaction.rollback().catch(() => undefined));
  await transaction.run("insert into orders(what) values ('water')");
  const waiting = db.run('delete from orders where what = ?', ['water'], PATIENT);
  for (let round = 0; round < 52; round++) {
    await Promise.all(Array.from({ length: 20 }, () => db.get('select 1', [], { ...PATIENT, read: 'here' })));
    await transaction.get('select 1');
  }
  await transaction.commit();
  expect((await waiting).changes).toBe(1);
});

test('a transaction is atomic, and others wait for it', async () => {
  const before = await count();
  const transaction = await db.begin(PATIENT);
  onTestFinished(() => transaction.rollback().catch(() => undefined));
  await transaction.run("insert into orders(what) values ('one')");
  const waiting = db.run("insert into orders(what) values ('two')", [], PATIENT);
  await expect(db.run("insert into orders(what) values ('three')", [], { timeoutMs: 2_500 })).rejects.toMatchObject({
    code: 'ERR_SQL_BUSY',
    message: expect.stringContaining(`process ${process.pid} on ${hostname()} has had a transaction open for`),
  });
  expect(await count()).toBe(before);
  expect((await transaction.get('select count(*) as n from orders'))?.n).toBe(before + 1);
  await transaction.commit();
  await waiting;
  expect(await count()).toBe(before + 2);
  const stopped = db.transaction(async (tx) => {
    await tx.run('delete from orders');
    throw new Error('stop');
  });
  await expect(stopped).rejects.toThrow('stop');
  expect(await count()).toBe(before + 2);
});
