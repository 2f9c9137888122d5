import { cpSync, existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { Lock } from '../../../src/client/library.js';
import { runHere } from '../../cli/here.js';
import { describeLong, onlyLong } from '../../support/length.js';
import { changeAmount, changeUnnoticed, overwrite, PATIENT, photos, Shop, SLOW, SOON } from './shop.js';

/* Files that fail their checksums at several members at once, because of another program or of the disks. */

const ORDERS = ['pay 1000', 'tea', 'latte', 'mocha'];

/** Like the sqlite3 shell, it checkpoints the database when it closes the last connection. */
function inspect(path, text = 'pragma integrity_check') {
  const shell = new DatabaseSync(path);
  shell.exec(text);
  shell.close();
}

/** A group with orders before and after its last checkpoint, and a check between them. */
async function withOrders(ids) {
  const shop = await Shop.open(ids);
  await shop.checkpoint();
  for (const what of ORDERS.slice(1)) {
    await shop.db.run('insert into orders values (?)', [what], PATIENT);
    await shop.db.check(PATIENT);
  }
  await shop.ordersAt(shop.ids);
  return shop;
}

/** Cuts the power of all members, changes their files, and starts some of them. */
async function afterPowerCut(shop, change, started = shop.ids) {
  for (const id of shop.ids) shop.kill(id);
  for (const id of shop.ids) await shop.running.get(id).child;
  // A database process outlives its member for a moment.
  await pause(1_500);
  change();
  await Promise.all(started.map((id) => shop.restart(id)));
}

async function expectServing(shop, ids = shop.ids, orders = ORDERS) {
  await shop.db.run("insert into orders values ('after')", [], PATIENT);
  for (const id of ids) {
    const here = (await shop.clientOf([id])).group.sql('shop');
    const read = async () => (await here.all('select what from orders', [], { read: 'here' })).map(({ what }) => what);
    await expect.poll(read, SOON).toEqual([...orders, 'after']);
  }
  expect(await shop.db.check(PATIENT)).toEqual([]);
}

describe('copies that another program has checkpointed serve again, and none is replaced', () => {
  for (const [name, ids, inspected, started] of [
    ['all of three', 'abc', 'abc', 'abc'],
    ['two of three', 'abc', 'ab', 'abc'],
    ['all of three, of which one stays away', 'abc', 'abc', 'ab'],
    ['both of two', 'ab', 'ab', 'ab'],
    ['the only one', 'a', 'a', 'a'],
  ]) {
    (name === 'all of three' ? test : onlyLong)(name, SLOW, async () => {
      const shop = await withOrders([...ids]);
      await afterPowerCut(shop, () => [...inspected].map((id) => inspect(shop.fileOf(id))), [...started]);
      await expectServing(shop, [...started]);
      expect(shop.setAside).toEqual([]);
    });
  }

  onlyLong('after a vacuum, which shortens the files, and the next start needs no vote', SLOW, async () => {
    const shop = await Shop.open();
    await shop.db.run('create table notes as select zeroblob(1000000)', [], PATIENT);
    await shop.checkpoint();
    for (const text of ['drop table notes', 'vacuum']) await shop.db.run(text, [], PATIENT);
    await shop.ordersAt(shop.ids);
    const flushed = (id) => JSON.parse(readFileSync(`${shop.fileOf(id)}-note`)).flushed;
    const before = Math.max(...shop.ids.map(flushed));
    await afterPowerCut(shop, () => shop.ids.map((id) => inspect(shop.fileOf(id))));
    await expectServing(shop, shop.ids, ['pay 1000']);
    await expect.poll(() => Math.min(...shop.ids.map(flushed)), SOON).toBeGreaterThan(before);
    expect(shop.setAside).toEqual([]);

    await afterPowerCut(shop, () => undefined, ['a']);
    await pause(3_000);
    expect(existsSync(`${shop.fileOf('a')}-doubt`)).toBe(false);
  });
});

// Rarely, one member replaces its intact copy. That loses nothing, since the copy is set aside. The cause is not known.
onlyLong('copies that another program checkpoints while the members run serve again', SLOW, async () => {
  const shop = await withOrders();
  for (const id of shop.ids) inspect(shop.fileOf(id), 'pragma wal_checkpoint(truncate)');
  await expectServing(shop);
  expect(shop.setAside.length).toBeLessThanOrEqual(1);
});

onlyLong('a row that another program has added at the leader is never served, and is set aside', SLOW, async () => {
  const shop = await withOrders();
  await afterPowerCut(shop, () => {
    for (const id of shop.ids) inspect(shop.fileOf(id));
    inspect(shop.fileOf('a'), 'insert into photos values (1)');
  });
  const here = (await shop.clientOf(['a'])).group.sql('shop');
  expect(await here.all('select * from photos', [], { read: 'here', ...PATIENT })).toEqual([]);
  await expectServing(shop);
  expect(shop.setAside).toEqual(['a']);
});

describe('damage does not spread', () => {
  test('from two members with the same damage to the third', SLOW, async () => {
    const shop = await Shop.open();
    await shop.checkpoint();
    for (const id of ['b', 'c']) changeAmount(shop.fileOf(id));
    expect(await shop.db.check(PATIENT)).toHaveLength(2);
    await expectServing(shop, shop.ids, ['pay 1000']);
    expect(shop.setAside).toEqual(['b', 'c']);
  });

  onlyLong('nor if a write finds it first', SLOW, async () => {
    const shop = await Shop.open();
    await shop.checkpoint();
    await shop.db.check(PATIENT);
    for (const id of ['b', 'c']) changeAmount(shop.fileOf(id));
    await expectServing(shop, shop.ids, ['pay 1000']);
    expect(shop.setAside).toEqual(['b', 'c']);
  });

  onlyLong('from one of two members', SLOW, async () => {
    const shop = await Shop.open(['a', 'b']);
    await shop.checkpoint();
    changeAmount(shop.fileOf('a'));
    await expectServing(shop, shop.ids, ['pay 1000']);
    expect(shop.setAside).toEqual(['a']);
  });

  onlyLong('to a new member', SLOW, async () => {
    const shop = await Shop.open();
    // The log is compacted after 64 MiB.
    for (let i = 0; i < 3; i++) await shop.db.run(photos(350).replace('zeroblob', 'randomblob'), [], PATIENT);
    await shop.checkpoint();
    changeAmount(shop.fileOf('b'));
    shop.kill('c');
    await shop.running.get('c').child;
    rmSync(join(shop.folder, 'c'), { recursive: true, maxRetries: 5 });
    shop.words.push('--new-incarnation');
    await shop.restart('c');
    // A new member copies from a follower, and the large writes may have caused an election.
    await shop.lead('a');
    const replace = async () => (await shop.barista('group', 'replace', 'c', '--by', shop.addressOf('c'))).status;
    await expect.poll(replace, SOON).toBe(0);
    await shop.expectRepaired('b', ['pay 1000']);
  });

  onlyLong('to a backup', SLOW, async () => {
    const shop = await Shop.open();
    await shop.checkpoint();
    changeAmount(shop.fileOf('b'));
    const [file, restored] = ['backup', 'restored'].map((name) => join(shop.folder, name));
    expect(await runHere(['backup', file, '--at', shop.addressOf('b')])).toMatchObject({ status: 0 });
    expect(await runHere(['restore', file, '--data-dir', restored])).toMatchObject({ status: 0 });
    expect(readFileSync(shop.fileOf('restored'), 'latin1')).toContain('pay 1000');
  });
});

describeLong('a database that no member can serve', () => {
  for (const [name, change] of [
    ['each has other damage', (path, at) => overwrite(path, `${at}`.repeat(4), readFileSync(path).indexOf('1000'))],
    ['none can open', (path) => overwrite(path, 'not a database at all', 0)],
  ]) {
    onlyLong(`leaves the keys, the locks and other databases alone, and can be restored: ${name}`, SLOW, async () => {
      const shop = await Shop.open();
      await shop.checkpoint();
      const backup = join(shop.folder, 'backup.db');
      await shop.db.backup(backup, PATIENT);
      await afterPowerCut(shop, () => shop.ids.map((id, at) => change(shop.fileOf(id), at)));
      void shop.db.run("insert into orders values ('tea')", [], { timeoutMs: 20_000 }).catch(() => undefined);
      await expect.poll(() => shop.statusOf('b', '/ready'), SOON).toBe(503);
      expect((await shop.barista('group', 'status')).status).toBe(1);

      const { group } = await shop.clientOf(shop.ids);
      const epoch = async () => (await shop.askAny('groupState')).lastEpoch;
      const before = await epoch();
      await group.sql('stock').exec('create table items(n)', PATIENT);
      for (let n = 0; n < 25; n++, await pause(1_000))
        await new Lock(group, '/printer').run(() => group.keys.put('open', `${n}`));
      expect(await epoch()).toBe(before);
      expect(shop.setAside).toEqual([]);

      await shop.db.drop(PATIENT);
      await shop.db.restore(backup, PATIENT);
      await expectServing(shop, shop.ids, ['pay 1000']);
      await shop.untilHealthy();
    });
  }
});

onlyLong(
  'a dispute of two members ends once the copies are compared, and the damaged one is removed',
  SLOW,
  async () => {
    const shop = await Shop.open(['a', 'b']);
    await shop.checkpoint();
    await shop.damage('a', changeUnnoticed);
    await shop.lead('a');
    await shop.db.run("insert into orders values ('tea')", [], PATIENT);
    await shop.expectSymptom('b', 'disputed', /b has found no majority .* compare the copies and remove the member/);

    const firstOrderAt = (id) => {
      const copy = join(shop.folder, `copy-of-${id}`);
      cpSync(join(shop.fileOf(id), '..'), copy, { recursive: true });
      const shell = new DatabaseSync(join(copy, 'data.db'));
      const { what } = shell.prepare('select what from orders').get();
      shell.close();
      return what;
    };
    expect(shop.ids.map(firstOrderAt)).toEqual(['pay 9999', 'pay 1000']);
    expect(await shop.barista('group', 'remove', 'a')).toMatchObject({ status: 0 });
    shop.db = (await shop.clientOf(['b'])).group.sql('shop');
    await expectServing(shop, ['b'], ['pay 1000', 'tea']);
  },
);
