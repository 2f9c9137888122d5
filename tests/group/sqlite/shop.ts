import { closeSync, existsSync, openSync, readFileSync, truncateSync, utimesSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { runHere } from '../../cli/here.js';
import { Servers } from '../host/servers.js';

export const PATIENT = { timeoutMs: 90_000 };
export const SOON = { timeout: 90_000, interval: 250 };
export const SLOW = { timeout: 300_000 };
export const photos = (count) =>
  `with recursive n(i) as (select 1 union all select i + 1 from n where i < ${count}) insert into photos select zeroblob(100000) from n`;

/** A group with one order, which member `a` leads. */
export class Shop extends Servers {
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
    await change(this.fileOf(id));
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
    expect(await this.statusOf(id, '/ready')).toBe(kind === 'writes-wait' ? 200 : 503);
    expect(await this.statusOf(id, '/quorum')).toBe(503);
    // Damage is reported at once, so it may have lasted for less than a second.
    const [, seconds] = (await this.page(id, '/metrics')).text.match(new RegExp(`symptom="${kind}"[^ ]* (.+)`));
    expect(Number(seconds)).toBeGreaterThan(0);
  }

  untilHealthy() {
    return expect.poll(async () => (await this.barista('group', 'status')).status, SOON).toBe(0);
  }
}

export function overwrite(path, text, at) {
  const file = openSync(path, 'r+');
  writeSync(file, text, at);
  closeSync(file);
}

export const changeAmount = (path) => overwrite(path, '9999', readFileSync(path, 'latin1').indexOf('pay 1000') + 4);
/** A disk changes no modification time, so the member finds nothing when it starts. */
export const changeSilently = (path) => {
  changeAmount(path);
  utimesSync(path, 1_000, 1_000);
};
/** A file of an earlier release has no checksums, and gets them from its damaged pages. */
export const changeUnnoticed = (path) => {
  changeAmount(path);
  truncateSync(`${path}-sums`);
};
