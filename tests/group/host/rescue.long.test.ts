import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterEach, expect, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { ORDER_NAMES } from '../../../src/group/raft/election-policy.js';
import { CLI } from '../../support/barista.js';
import { Servers } from './servers.js';

/* Two of three disks are lost. Each step is a command that an operator types. */

let servers = null;
const at = (id) => `127.0.0.1:${servers.running.get(id).port}`;

async function barista(...words) {
  const { all } = await execa(process.execPath, [CLI, ...words], { reject: false, all: true });
  return all;
}

/** Runs a statement on the SQL database of the group, by way of a member. */
async function sql(id, statement) {
  const client = await connect({ endpoints: [at(id)] });
  try {
    return await client.group.sql('shop').all(statement);
  } finally {
    await client.close();
  }
}

const statusAt = async (id) => JSON.parse(await barista('group', 'status', '--json', '--at', at(id)));

afterEach(() => servers.end());

test.each(ORDER_NAMES)('a %s group that has lost two of three disks is rescued from the third', async (order) => {
  servers = new Servers('rescue', ['a', 'b', 'c'], ['--sql', '--order', order]);
  await servers.start();
  await servers.found();
  await barista('tree', 'create', '/table-4', 'ana', '--at', at('a'));
  await sql('a', 'create table orders(what text)');
  await sql('a', "insert into orders values ('tea')");
  expect(await barista('group', 'rescue', '--at', at('c'))).toContain('group shop has a quorum');

  const before = await statusAt('c');
  await expect.poll(async () => (await statusAt('c')).members.every(({ behind }) => !behind)).toBe(true);
  servers.kill('a');
  servers.kill('b');
  await expect.poll(async () => (await statusAt('c')).leader, { timeout: 10_000 }).toBeNull();
  const stuck = await statusAt('c');
  expect(stuck.waitsFor).toEqual(['a', 'b']);
  expect(stuck.notices[0]).toContain(`barista group rescue --at ${at('c')}`);

  const plan = await barista('group', 'rescue', '--at', at('c'));
  expect(plan).toContain('lost: any writes that a and b committed without c');
  expect(plan).toContain('Nothing was changed');
  expect((await statusAt('c')).id).toBe(before.id);

  expect(await barista('group', 'rescue', '--yes', '--at', at('c'))).toContain(
    'c is now the only member of group shop',
  );
  expect(await barista('tree', 'get', '/table-4', '--at', at('c'))).toBe('ana');
  expect(await barista('tree', 'create', '/table-5', 'ben', '--at', at('c'))).toBe('');
  await sql('c', "insert into orders values ('cake')");

  // One has a new disk. The other was not lost after all: it learns of the rescue, and both rejoin.
  rmSync(join(servers.folder, 'a'), { recursive: true });
  await servers.restart('a');
  await servers.restart('b');
  await expect.poll(async () => (await statusAt('b')).id, { timeout: 10_000 }).toBeNull();
  for (const id of ['a', 'b']) {
    expect(await barista('group', 'add', at(id), '--at', at('c'))).toBe(`replica ${id} joined group shop`);
  }
  servers.kill('c');
  expect(await barista('tree', 'get', '/table-5', '--at', `${at('a')},${at('b')}`)).toBe('ben');
  for (const id of ['a', 'b'])
    expect(await sql(id, 'select what from orders')).toEqual([{ what: 'tea' }, { what: 'cake' }]);
  await servers.restart('c');
  const after = await statusAt('c');
  expect(after.id).not.toBe(before.id);
  expect(after.order).toBe(order);
  expect(after.members.map(({ id, part }) => `${id} ${part}`).sort()).toEqual(['a voter', 'b voter', 'c voter']);
});
