import { closeSync, cpSync, existsSync, openSync, readFileSync, rmSync, truncateSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { connect, Lock } from '../../../src/client/library.js';
import { runHere } from '../../cli/here.js';
import { onlyLong } from '../../support/length.js';
import { Servers } from '../host/servers.js';

/* SQL databases with damaged files, blocked checkpoints and lost members, and what the status says meanwhile. */

const PATIENT = { timeoutMs: 90_000 };
const SOON = { timeout: 90_000, interval: 250 };
const SLOW = { timeout: 300_000 };
const photos = (count) =>
  `with recursive n(i) as (select 1 union all select i + 1 from n where i < ${count}) insert into photos select zeroblob(100000) from n`;

/** A group with one order, which member `a` leads. */
class Shop extends Servers {
  static async open(ids = ['a', 'b', 'c']) {
    const shop = new Shop('progress', ids, ['--sql', '--metrics-port', '0']);
    onTestFinished(() => shop.end());
    await shop.start();
    await shop.found();
    shop.db = (await shop.clientOf(ids)).group.sql('shop');
    await shop.db.exec(
      "create table orders(what); insert into orders values ('pay 1000'); create table photos(bytes)",
      PATIENT,
    );
    await shop.lead('a');
    return shop;
  }

  addressOf(id) {
    return `127.0.0.1:${this.running.get(id).port}`;
  }

  async clientOf(ids) {
    const client = await connect({ endpoints: ids.map((id) => this.addressOf(id)) });
    onTestFinished(() => client.close());
    return client;
  }

  barista(...words) {
    return runHere([...words, '--at', this.at]);
  }

  lead(id) {
    return expect.poll(async () => (await this.barista('group', 'move-leader', id)).status, SOON).toBe(0);
  }

  fileOf(id) {
    return join(this.folder, id, 'group/sql/shop/data.db');
  }

  /** Gets the order into the database files. A vacuum that frees many pages makes a checkpoint due. */
  async checkpoint() {
    await this.db.run(photos(100), [], PATIENT);
    // A follower must see the database at its largest.
    await this.ordersAt(this.ids);
    await this.db.run('delete from photos', [], PATIENT);
    await this.db.run('vacuum', [], PATIENT);
    const isFlushed = (id) =>
      existsSync(`${this.fileOf(id)}-note`) && JSON.parse(readFileSync(`${this.fileOf(id)}-note`)).flushed > 0;
    await expect.poll(() => this.ids.every(isFlushed), SOON).toBe(true);
  }

  /** Changes a member's file while it is stopped, so that no cache hides that. */
  async damage(id, change) {
    this.kill(id);
    await this.running.get(id).child;
    change(this.fileOf(id));
    await this.restart(id);
  }

  async ordersAt(ids) {
    const read = async (id) => {
      const rows = await (await this.clientOf([id])).group.sql('shop').all('select what from orders', [], PATIENT);
      return rows.map(({ what }) => what);
    };
    return Promise.all(ids.map(read));
  }

  get setAside() {
    return this.ids.filter((id) => existsSync(join(this.folder, id, 'group/sql-before')));
  }

  async expectRepaired(id, orders) {
    await expect.poll(() => this.setAside, SOON).toEqual([id]);
    await expect.poll(() => this.ordersAt(this.ids), SOON).toEqual(this.ids.map(() => orders));
    expect(await this.db.check(PATIENT)).toEqual([]);
    expect(this.setAside).toEqual([id]);
  }

  async expectSymptom(id, kind, words) {
    await expect.poll(async () => (await this.barista('group', 'status')).out, SOON).toMatch(words);
    expect((await this.barista('group', 'status')).status).toBe(1);
    expect(await this.statusOf(id, '/ready')).toBe(503);
    expect((await this.page(id, '/metrics')).text).toMatch(new RegExp(`symptom="${kind}"[^ ]* [1-9]`));
  }

  untilHealthy() {
    return expect.poll(async () => (await this.barista('group', 'status')).status, SOON).toBe(0);
  }
}

function overwrite(path, text, at) {
  const file = openSync(path, 'r+');
  writeSync(file, text, at);
  closeSync(file);
}

const changeAmount = (path) => overwrite(path, '9999', readFileSync(path, 'latin1').indexOf('pay 1000') + 4);
/** A file of an earlier release has no checksums, and gets them from its damaged pages. */
const changeUnnoticed = (path) => {
  changeAmount(path);
  truncateSync(`${path}-sums`);
};

describe('two healthy copies outvote', () => {
  test('a damaged leader, whose change to the damaged row is never replicated', SLOW, async () => {
    const shop = await Shop.open();
    await shop.checkpoint();
    await shop.damage('a', changeAmount);
    await shop.lead('a');
    await shop.db.run("update orders set what = what || ' euros'", [], PATIENT);
    await shop.expectRepaired('a', ['pay 1000 euros']);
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

onlyLong('a single member keeps serving its damaged file', SLOW, async () => {
  const shop = await Shop.open(['a']);
  await shop.checkpoint();
  await shop.damage('a', changeAmount);
  await shop.db.run("insert into orders values ('tea')", [], PATIENT);
  expect([await shop.ordersAt(['a']), shop.setAside]).toEqual([[['pay 9999', 'tea']], []]);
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
