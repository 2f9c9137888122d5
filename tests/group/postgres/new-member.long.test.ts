import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { execa } from 'execa';
import { describe, expect, onTestFinished, test } from 'vitest';
import { hasTool } from '../../support/tools.js';
import { mountSmallDisk } from '../../system/chaos/disks.js';
import { MISSING } from './installed.js';
import { HERE, OperatedMembers, SOON } from './operator.js';
import { powerOff } from './processes.js';

/* Member c needs a new copy while the application writes more WAL than the settings keep. Its disk is slow. */

class Shop extends OperatedMembers {
  static async open(prepare = (_shop) => undefined) {
    const shop = new Shop(['a', 'b', 'c']);
    prepare(shop);
    await shop.begin();
    if ((await shop.primary()) !== 'a') await shop.must('postgres', 'switchover', 'a');
    await shop.query('a', 'create table orders (what text)');
    for (const setting of ["wal_keep_size = '0'", "max_wal_size = '32MB'", "min_wal_size = '32MB'"])
      await shop.query('a', `alter system set ${setting}`);
    await shop.query('a', 'select pg_reload_conf()');
    await shop.untilAllServe();
    await shop.stop('c');
    rmSync(join(shop.folder, 'c/postgres'), { recursive: true });

    // The flush of a copy lasts until the test ends it.
    mkdirSync(shop.slow, { mode: 0o755 });
    const script = `touch ${shop.marks}/flushing; until [ -e ${shop.slow}/done ] || [ ! -d ${shop.slow} ]; do sleep 0.1; done`;
    writeFileSync(join(shop.slow, 'sync'), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    return shop;
  }

  slow = join(this.folder, 'slow');
  marks = this.newFolder();
  copies = 0;

  launcherOf(id) {
    return id === 'c' && existsSync(this.slow) ? ['env', `PATH=${this.slow}:${process.env.PATH}`] : [];
  }

  /** Starts c, and waits until it has received its copy. */
  async startCopy() {
    await this.restart('c');
    this.running.get('c').child.stderr.on('data', (text) => {
      this.copies += `${text}`.split('has copied the database').length - 1;
    });
    await expect.poll(() => existsSync(join(this.marks, 'flushing')), SOON).toBe(true);
  }

  endFlush() {
    writeFileSync(join(this.slow, 'done'), '');
  }

  /** Writes WAL segments of 16 MiB, with the checkpoints that would remove them. */
  async write(segments) {
    for (let i = 0; i < segments; i++) {
      await this.query('a', "insert into orders values ('tea')");
      await this.query('a', 'select pg_switch_wal(); checkpoint');
      await pause(700);
    }
  }

  get segments() {
    return readdirSync(join(this.dataOf('a'), 'pg_wal')).filter((name) => /^\w{24}$/.test(name)).length;
  }

  async writeUntilStreaming() {
    const role = async () => {
      await this.write(1);
      return (await this.stateOf('c').catch(() => null))?.role;
    };
    await expect.poll(role, SOON).toBe('follows');
    const orders = await this.query('a', 'select count(*) from orders');
    await expect.poll(() => this.query('c', 'select count(*) from orders', HERE), SOON).toEqual(orders);
  }

  expectWalReleased() {
    const segments = async () => {
      await this.write(1);
      return this.segments;
    };
    return expect.poll(segments, SOON).toBeLessThan(8);
  }
}

describe.skipIf(MISSING !== null)('a new member under a lasting write load', { timeout: 600_000 }, () => {
  test('needs one copy, and the primary then releases the WAL', async () => {
    const shop = await Shop.open();
    await shop.startCopy();
    await shop.write(12);
    shop.endFlush();
    await shop.writeUntilStreaming();
    expect(shop.copies).toBe(1);
    await shop.expectWalReleased();
  });

  test('needs no second copy if it is restarted before it streams', async () => {
    const shop = await Shop.open();
    await shop.startCopy();
    await shop.write(8);
    shop.endFlush();
    await expect.poll(() => shop.copies, { ...SOON, interval: 2 }).toBe(1);
    powerOff(shop, 'c');
    await shop.write(3);
    await shop.startCopy();
    await shop.writeUntilStreaming();
    expect(shop.copies).toBe(1);
  });

  test.for(['SIGKILL', 'SIGSTOP'])('keeps no WAL once it is absent (%s)', async (name) => {
    const shop = await Shop.open();
    await shop.startCopy();
    await shop.write(10);
    expect(shop.segments).toBeGreaterThanOrEqual(10);
    shop.running.get('c').child.kill(name);
    await shop.expectWalReleased();
  });

  test("does not fill the primary's disk if its copy hangs, and the status says so", async ({ skip }) => {
    let disk = null;
    const shop = await Shop.open(({ folder }) => {
      disk = mountSmallDisk(join(folder, 'a', 'postgres'), 384);
      if (!hasTool(typeof disk !== 'string', `${disk}`)) skip(disk);
      onTestFinished(() => execa('umount', ['-l', disk.path]));
    });
    await shop.startCopy();
    // The WAL stream of a copy that hangs earlier has a temporary slot.
    const [, , , port, host] = readFileSync(join(shop.dataOf('a'), 'postmaster.pid'), 'utf8').split('\n');
    const login = { host, port, user: 'barista', replication: 'true', application_name: 'pg_basebackup' };
    await (await shop.connect('a', login)).query('CREATE_REPLICATION_SLOT hung TEMPORARY PHYSICAL RESERVE_WAL');
    for (let segments = 0; segments < 26; segments++) {
      await shop.write(1);
      const { bavail, bsize } = statfsSync(disk.path);
      expect(bavail * bsize).toBeGreaterThan(32 * 2 ** 20);
    }
    expect(await shop.notices()).toMatch(/cannot keep the WAL that a member needs .* free disk space/);

    shop.endFlush();
    await shop.untilAllServe();
    await expect.poll(() => shop.notices(), SOON).toBe('');
  });
});
