import { randomBytes } from 'node:crypto';
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { describe, expect, onTestFinished, test } from 'vitest';
import { dropArchived } from '../../src/server/drop-archived.js';
import { openReplica } from '../../src/server/library.js';
import { MISSING } from '../group/postgres/installed.js';
import { pageOf } from '../support/as-printed.js';
import { CLI } from '../support/barista.js';
import { freePort } from '../support/ports.js';
import { Chain, untilHas, writeMany } from './chain.js';
import { serverForAll, sql } from './postgres-server.js';
import { until } from './until.js';

/* The recipe "Keep 90 days at a shop" of docs/operate/hub.md. Whenever it runs, each sale is at the shop or at the hub. */

const day = (ago: number): string => new Date(Date.now() - ago * 86_400_000).toISOString().slice(0, 10);
const old = (name: string | number): string => `sale/${day(200)}/${name}`;
const RANGE = { prefix: 'sale/', before: `sale/${day(90)}`, minAgeMs: 0 };

describe.skipIf(MISSING !== null)('a shop that drops old sales', { timeout: 300_000 }, () => {
  const server = serverForAll();

  async function newChain(changes = { archive: ['sale/'] }) {
    const chain = await Chain.start(await server().newDatabase());
    await chain.add('shop', changes);
    // One of the two workers in the recipe is down.
    chain.deadPort = await freePort();
    writeFileSync(join(chain.folder, 'shop-17.token'), chain.tokens.get('shop'));
    return chain;
  }

  /** Runs the manual's command at a replica, with a link of its own to the hub. The sales have only just reached the hub. */
  function drop(chain, till, more = '') {
    const [recipe] = /barista drop .*?(?=\n *```)/s.exec(pageOf('operate/hub.md'));
    const command = recipe
      .replace('barista', `${process.execPath} ${CLI}`)
      .replace('127.0.0.1:7070', `127.0.0.1:${till.listener.address.port}`);
    const uplink = `--hub ${chain.worker.at},127.0.0.1:${chain.deadPort} --hub-token-file shop-17.token`;
    return execa('bash', ['-c', `${command} ${uplink} --min-age 0s ${more}`], { cwd: chain.folder, reject: false });
  }

  const salesAtHub = async (chain) =>
    (await sql(chain.url, 'select key, value from hub.values union all select key, value from hub.archive'))
      .filter(({ key }) => key.startsWith('sale/'))
      .map(({ key, value }) => `${key} ${value}`)
      .sort();

  test('loses none when it is new, and its link carries the backlog only in parts', async () => {
    const chain = await newChain();
    const dataDir = join(chain.folder, 'till');
    const sales = Array.from({ length: 1_500 }, (_, i) => ({
      key: i < 1_400 ? old(i) : `sale/${day(5)}/${i}`,
      kind: 'put',
      value: randomBytes(150).toString('base64'),
    }));
    const alone = await chain.replica('shop', 'till', { dataDir, hub: null });
    await writeMany(alone.session, sales.length, (i) => sales[i]);
    expect(await drop(chain, alone)).toMatchObject({ exitCode: 1, stdout: 'dropped 0\nkept 1400' });
    await alone.stop();

    const link = Object.assign(await chain.link(), { bytesMax: 20_000 });
    const till = await chain.replica('shop', 'till', { dataDir, hub: link.hub });
    await until('a part has arrived', async () => (await salesAtHub(chain)).length > 0);
    link.cut();
    const partial = await drop(chain, till);
    const [dropped, kept] = partial.stdout.match(/\d+/g).map(Number);
    expect([partial.exitCode, dropped > 0, kept > 0, dropped + kept]).toEqual([1, true, true, 1_400]);

    Object.assign(link, { isDown: false, bytesMax: Number.POSITIVE_INFINITY });
    await chain.untilSent(till);
    expect((await drop(chain, till, '--dry-run')).stdout).toBe(`would drop ${kept}\nkept 0`);
    expect(await drop(chain, till)).toMatchObject({ exitCode: 0, stdout: `dropped ${kept}\nkept 0` });
    expect(Object.keys(await chain.untilSent(till))).toHaveLength(100);
    expect(await salesAtHub(chain)).toEqual(sales.map(({ key, value }) => `${key} ${value}`).sort());
  });

  test('keeps the late sales and corrections of a second till until the hub has them', async () => {
    const chain = await newChain();
    const link = await chain.link();
    const first = await chain.replica('shop', 'till-1', { hub: link.hub });
    for (const name of ['sent', 'corrected']) await first.session.put(old(name), '1');
    await chain.untilSent(first);
    await chain.untilCaughtUp('shop');
    link.cut();
    const second = await chain.replica('shop', 'till-2', { hub: null, peers: [first] });
    await untilHas(second, await first.content());
    for (const name of ['late', 'corrected']) await second.session.put(old(name), '2');
    await untilHas(first, await second.content());

    expect((await drop(chain, second)).stdout).toBe('dropped 1\nkept 2');
    await untilHas(first, await second.content());
    expect((await drop(chain, first)).stdout).toBe('dropped 0\nkept 2');
    link.isDown = false;
    await chain.untilSent(first);
    expect((await drop(chain, first)).exitCode).toBe(0);
    await chain.untilHubHas('shop', {});
    expect(await salesAtHub(chain)).toEqual([
      `${old('corrected')} 1`,
      `${old('corrected')} 2`,
      `${old('late')} 2`,
      `${old('sent')} 1`,
    ]);
  });

  test('keeps the sales that only its backup has, and those that a restore of the hub has lost', async () => {
    const chain = await newChain();
    const [lost, backup] = ['lost', 'backup'].map((name) => join(chain.folder, name));
    const link = await chain.link();
    const before = await chain.replica('shop', 'till', { dataDir: lost, hub: link.hub });
    await before.session.put(old(1), 'a');
    await chain.untilSent(before);
    const restoreHub = await chain.backUp();
    await before.session.put(old(2), 'b');
    await chain.untilSent(before);
    link.cut();
    await before.session.put(old(3), 'c');
    await before.stop();
    cpSync(lost, backup, { recursive: true });

    const till = await chain.replica('shop', 'till', { dataDir: backup, newIncarnation: true, hub: link.hub });
    expect((await drop(chain, till, '--dry-run')).stdout).toBe('would drop 2\nkept 1');
    await restoreHub();
    await sql(chain.url, 'delete from hub.archive');
    expect((await drop(chain, till)).stdout).toBe('dropped 1\nkept 2');
    link.isDown = false;
    await chain.untilSent(till);
    expect((await drop(chain, till)).exitCode).toBe(0);
    await chain.untilHubHas('shop', {});
    expect(await salesAtHub(chain)).toEqual([`${old(1)} a`, `${old(2)} b`, `${old(3)} c`]);
  });

  test('keeps what the hub does not archive, has set aside, or is not sent', async () => {
    const chain = await newChain({ prefixes: [old('in')] });
    await sql(chain.url, "alter table hub.values add check (value <> 'bad')");
    const till = await chain.replica('shop', 'till');
    for (const [name, value] of [
      ['in-1', 'good'],
      ['in-2', 'bad'],
      ['out', 'good'],
    ])
      await till.session.put(old(name), value);
    await chain.untilStatus('shop', { rejected: 1 });
    expect(await drop(chain, till)).toMatchObject({
      exitCode: 1,
      stdout: '',
      stderr: expect.stringContaining('--archive'),
    });
    await chain.add('shop', { archive: ['sale/'] });
    expect((await drop(chain, till)).stdout).toBe('dropped 1\nkept 2');

    chain.worker.close();
    expect((await drop(chain, till)).exitCode).toBe(1);
    expect(await till.content()).toEqual({ [old('in-2')]: 'bad', [old('out')]: 'good' });
  });

  test('keeps a sale that changes while the hub answers', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    await writeMany(till.session, 128, (i) => ({ key: old(i), kind: 'put', value: 'paid' }));
    await chain.untilSent(till);
    const link = till.openHubLink();
    onTestFinished(() => link.close());
    const slow = { call: (...words) => link.call(...words).finally(() => till.session.put(old(7), 'refunded')) };
    expect(await dropArchived({ session: till.openSession }, slow, RANGE)).toEqual({
      dropped: 127,
      kept: 1,
    });
    expect(await till.content()).toEqual({ [old(7)]: 'refunded' });
  });

  test('does not count a sale as kept that another drop has deleted meanwhile', async () => {
    const chain = await newChain();
    const till = await chain.replica('shop', 'till');
    await till.session.put(old(1), 'paid');
    await chain.untilSent(till);
    const link = till.openHubLink();
    onTestFinished(() => link.close());
    const overtaken = { call: (...words) => drop(chain, till).then(() => link.call(...words)) };
    expect(await dropArchived({ session: till.openSession }, overtaken, RANGE)).toEqual({ dropped: 0, kept: 0 });
  });

  test('does so from a program, also with values of the largest size', async () => {
    const chain = await newChain();
    await using till = await openReplica({
      id: 'till',
      cluster: 'shop',
      hub: [chain.worker.at],
      hubToken: chain.tokens.get('shop'),
    });
    for (const name of [1, 2, 3]) await till.session().put(old(name), 'x'.repeat(2 ** 20));
    for (const before of [day(90), undefined])
      await expect(till.dropArchived({ ...RANGE, before })).rejects.toMatchObject({ code: 'ERR_OPTION' });
    await expect(till.dropArchived({ ...RANGE, attachments: true })).rejects.toMatchObject({ code: 'ERR_OPTION' });
    await until('the hub has the sales', async () => (await till.dropArchived({ ...RANGE, dryRun: true })).kept === 0);
    expect(await till.dropArchived(RANGE)).toEqual({ dropped: 3, kept: 0 });
    await chain.untilHubHas('shop', {});
    expect(await salesAtHub(chain)).toHaveLength(3);

    await using alone = await openReplica({ id: 'alone' });
    await expect(alone.dropArchived(RANGE)).rejects.toMatchObject({ code: 'ERR_OPTION' });
  });
});
