import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { onlyLong } from '../../support/length.js';
import { MISSING } from './installed.js';
import { OperatedMembers, SOON } from './operator.js';
import { idOf, tookEffect } from './outcomes.js';
import { powerOff, processesOf, signal } from './processes.js';

/* A client learns its transaction's ID before any other member does. No later transaction may get that ID. */

const subtransactions = (count) => `do $$ begin for i in 1..${count} loop
  begin insert into history values (i); exception when unique_violation then null; end; end loop; end $$`;

async function shop(ids = ['a', 'b', 'c'], prepare = async (_members) => undefined) {
  const members = new OperatedMembers(ids);
  await prepare(members);
  await members.begin();
  await members.query('a', 'create table payments (euros int); create table history (id int)');
  return [members, ...(await members.roles())];
}

/** Keeps the WAL of open transactions in the primary's memory. */
const suspendWal = (members, id) => signal(processesOf(members, id, /walwriter|background writer/), 'SIGSTOP');

/** Opens payments that never commit, and returns their IDs. */
async function openPayments(members, id, count = 6) {
  const ids = [];
  for (let i = 0; i < count; i++) {
    const till = await members.connect(id);
    await till.query('begin');
    ids.push(await idOf(till));
    await till.query('insert into payments values (100)');
  }
  return ids;
}

async function expectLost(members, ids) {
  expect(await Promise.all(ids.map((id) => tookEffect(members, id)))).toEqual(ids.map(() => false));
  const id = await members.primary();
  const [[next, payments]] = await members.query(id, 'select txid_current(), count(*)::int from payments');
  expect(payments).toBe(0);
  expect(Number(next)).toBeGreaterThan(Math.max(...ids));
}

describe.skipIf(MISSING !== null)('payments that were lost are not called committed', { timeout: 600_000 }, () => {
  test('after a failover', async () => {
    const [members, primary, standby] = await shop();
    suspendWal(members, primary);
    const ids = await openPayments(members, standby);
    powerOff(members, primary);
    await expectLost(members, ids);
  });

  onlyLong('after a restart in place whose shutdown times out', async () => {
    const [members, primary] = await shop();
    suspendWal(members, primary);
    const ids = await openPayments(members, primary);
    // An aborting session would write to the WAL.
    signal(processesOf(members, primary, /idle in transaction/), 'SIGSTOP');
    await members.must('postgres', 'restart', primary);
    await expectLost(members, ids);
    expect(await members.primary()).toBe(primary);
  });

  onlyLong('after two power cuts of the only member, whose database was adopted', async () => {
    const [members] = await shop(['a'], (members) => members.initdb('a'));
    const ids = [];
    for (let cuts = 0; cuts < 2; cuts++) {
      suspendWal(members, 'a');
      ids.push(...(await openPayments(members, 'a')));
      powerOff(members, 'a');
      await members.restart('a');
      await expectLost(members, ids);
    }
  });

  onlyLong('beside an open import that has used many IDs which no standby knows of', async () => {
    const [members, primary] = await shop();
    const importer = await members.connect(primary);
    signal(processesOf(members, primary, /walsender/), 'SIGSTOP');
    await importer.query(`begin; ${subtransactions(60_000)}`);
    await pause(1_000);
    const ids = await openPayments(members, primary);
    powerOff(members, primary);
    await expectLost(members, ids);
  });

  onlyLong('and one whose commit still waits for the standbys is in progress', async () => {
    const [members, primary] = await shop();
    const till = await members.connect(primary);
    await till.query('begin; insert into payments values (100)');
    const id = await idOf(till);
    const senders = processesOf(members, primary, /walsender/);
    signal(senders, 'SIGSTOP');
    till.query('commit').catch(() => undefined);
    await expect.poll(() => processesOf(members, primary, /COMMIT waiting/), SOON).toHaveLength(1);
    till.connection.stream.destroy();
    expect(await members.query(primary, `select txid_status(${id})`)).toEqual([['in progress']]);
    signal(senders, 'SIGCONT');
    expect(await tookEffect(members, id)).toBe(true);
    expect(await members.query(primary, 'table payments')).toEqual([[100]]);
  });
});
