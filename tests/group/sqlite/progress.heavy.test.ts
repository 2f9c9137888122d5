import { cpSync, readFileSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { Lock } from '../../../src/client/library.js';
import { onlyLong } from '../../support/length.js';
import { changeSilently, changeUnnoticed, overwrite, PATIENT, photos, Shop, SLOW, SOON } from './shop.js';

/* SQL databases with damaged files, blocked checkpoints and lost members, and what the status says meanwhile. */

describe('two healthy copies outvote', () => {
  test('a damaged leader, whose change to the damaged row is never replicated', SLOW, async () => {
    const shop = await Shop.open();
    await shop.checkpoint();
    await shop.damage('a', changeSilently);
    await shop.lead('a');
    await shop.db.run("insert into orders select what || ' euros' from orders", [], PATIENT);
    await shop.expectRepaired('a', ['pay 1000', 'pay 1000 euros']);
  });

  onlyLong('a damaged leader, also if the next change overwrites the damage', SLOW, async () => {
    const shop = await Shop.open();
    await shop.checkpoint();
    await shop.damage('a', changeSilently);
    await shop.lead('a');
    await shop.db.run("update orders set what = what || ' euros'", [], PATIENT);
    await expect.poll(() => shop.ordersAt(shop.ids), SOON).toEqual(shop.ids.map(() => ['pay 1000 euros']));
    expect(await shop.db.check(PATIENT)).toEqual([]);
    expect(shop.setAside.filter((id) => id !== 'a')).toEqual([]);
  });

  for (const id of ['a', 'b']) {
    (id === 'a' ? test : onlyLong)(`member ${id}, which does not know of its damage`, SLOW, async () => {
      const shop = await Shop.open();
      await shop.checkpoint();
      await shop.damage(id, changeUnnoticed);
      await shop.lead('a');
      await shop.db.run("insert into orders values ('tea')", [], PATIENT);
      await shop.expectRepaired(id, ['pay 1000', 'tea']);
    });
  }

  for (const [name, change] of [
    ['has no header', (path) => overwrite(path, 'not a database at all', 0)],
    ['is truncated', (path) => truncateSync(path, 4096)],
    ['has a page that SQLite rejects', (path) => overwrite(path, 'garbage', 4096)],
  ]) {
    onlyLong(`a file that ${name}, without any write`, SLOW, async () => {
      const shop = await Shop.open();
      await shop.checkpoint();
      await shop.damage('a', change);
      const here = (await shop.clientOf(['a'])).group.sql('shop');
      await here.all('select * from orders', [], { read: 'here', timeoutMs: 3_000 }).catch(() => undefined);
      await shop.expectRepaired('a', ['pay 1000']);
    });
  }
});

onlyLong('without a majority nothing is replaced, also after a restart, and the status says so', SLOW, async () => {
  const shop = await Shop.open();
  await shop.checkpoint();
  await shop.damage('a', changeUnnoticed);
  await shop.lead('a');
  shop.kill('c');
  await shop.db.run("insert into orders values ('tea')", [], PATIENT);
  await shop.expectSymptom('b', 'disputed', /b has found no majority .* database shop/);
  expect(await shop.db.check(PATIENT)).toHaveLength(2);
  await shop.damage('b', () => undefined);
  await shop.expectSymptom('b', 'disputed', /b has found no majority/);
  expect(shop.setAside).toEqual([]);

  await shop.restart('c');
  await shop.expectRepaired('a', ['pay 1000', 'tea']);
  await shop.untilHealthy();
});

test('a checkpoint that a query has blocked runs without another request, and writes continue', SLOW, async () => {
  const shop = await Shop.open(['a']);
  const ending = new AbortController();
  const endless =
    'with recursive n(i) as (select count(*) from orders union all select i + 1 from n) select count(*) from n';
  const report = shop.db.get(endless, [], { ...PATIENT, signal: ending.signal }).catch(() => undefined);
  await pause(2_000);
  for (let i = 0; i < 9; i++) await shop.db.run(photos(80), [], PATIENT);
  ending.abort();
  await report;
  await expect.poll(() => JSON.parse(readFileSync(`${shop.fileOf('a')}-note`)).flushed, SOON).toBeGreaterThan(0);
  await shop.db.run("insert into orders values ('tea')", [], PATIENT);
});

onlyLong('writes that wait for a long transaction are reported, and cause no failover', SLOW, async () => {
  const shop = await Shop.open();
  const other = (await shop.clientOf(shop.ids)).group.sql('shop');
  let written = null;
  await shop.db.transaction(
    async (tx) => {
      const busy = setInterval(() => void tx.get('select 1').catch(() => undefined), 1_000);
      await pause(17_000);
      expect((await shop.barista('group', 'status')).status).toBe(0);
      written = other.run("insert into orders values ('tea')", [], PATIENT);
      await shop.expectSymptom('a', 'writes-wait', /a has waiting writes, .* database shop/);
      clearInterval(busy);
    },
    { timeoutMs: 200_000 },
  );
  await written;
  await shop.untilHealthy();
  expect(await shop.leader()).toBe('a');
});

test('a rescue keeps the SQL commits of its log, and its fencing tokens exceed the lost ones', SLOW, async () => {
  const shop = await Shop.open();
  await shop.ordersAt(['c']);
  const tokenFrom = async (ids) => new Lock((await shop.clientOf(ids)).group, '/printer').run(({ token }) => token);
  shop.kill('c');
  let highest = 0;
  for (let i = 0; i < 5; i++) highest = await tokenFrom(['a', 'b']);
  for (const id of ['a', 'b']) shop.kill(id);
  await shop.restart('c');
  await expect.poll(async () => (await shop.barista('group', 'rescue', '--yes')).status, SOON).toBe(0);
  expect(await tokenFrom(['c'])).toBeGreaterThan(highest);
  await shop.damage('c', () => undefined);
  expect(await shop.ordersAt(['c'])).toEqual([['pay 1000']]);
});

onlyLong('fencing tokens grow each time that the same disk snapshots are restored', SLOW, async () => {
  const shop = await Shop.open();
  await shop.ordersAt(shop.ids);
  const token = async () => new Lock((await shop.clientOf(shop.ids)).group, '/printer').run(({ token }) => token);
  const withoutServers = async (work) => {
    for (const id of shop.ids) shop.kill(id);
    for (const id of shop.ids) await shop.running.get(id).child;
    for (const id of shop.ids) work(join(shop.folder, id));
    await Promise.all(shop.ids.map((id) => shop.restart(id)));
  };
  await withoutServers((data) => cpSync(data, `${data}-snapshot`, { recursive: true }));
  shop.words.push('--new-incarnation');
  for (let restores = 0; restores < 2; restores++) {
    const tokens = [await token(), await token(), await token()];
    await withoutServers((data) => {
      rmSync(data, { recursive: true });
      cpSync(`${data}-snapshot`, data, { recursive: true });
    });
    expect(await shop.barista('group', 'init')).toMatchObject({ status: 0 });
    expect(await token()).toBeGreaterThan(tokens.at(-1));
    expect(await shop.ordersAt(shop.ids)).toEqual(shop.ids.map(() => ['pay 1000']));
  }
});
