import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { expect, onTestFinished } from 'vitest';
import { connect } from '../../src/client/library.js';
import { addSite } from '../../src/hub/admin.js';
import { sendToFeed } from '../../src/hub/lists.js';
import { openEngine } from '../../src/hub/open-engine.js';
import { freePort } from '../support/ports.js';
import { allRows } from './engine-conformance.js';
import { Daemon } from './processes.js';
import { until } from './until.js';

const SITES = ['shop-1', 'shop-2', 'shop-3', 'shop-4'];
const WAIT = { timeoutMs: 180_000, everyMs: 250 };

/**
 * Kills workers, replicas and parts of the engine while sites sell and head office changes prices. Then it checks that no
 * change was lost, that none was stored twice, and that every price is right.
 *
 * - `urls`: the engine's URL for each of two workers. The first must survive the faults.
 * - `sites`: how many sites there are. The first has two replicas.
 * - `audit()`: starts recording. Returns a function that lists every version of a row that was stored.
 * - `faults`: by name, functions that kill a part of the engine.
 */
export async function runKills({ urls, sites: siteCount, audit, faults }) {
  const folder = mkdtempSync(join(tmpdir(), 'barista-kills-'));
  const engine = await openEngine(urls[0]);
  let isRunning = true;
  onTestFinished(async () => {
    isRunning = false;
    await engine.close();
    rmSync(folder, { recursive: true, force: true });
  });
  await until('the hub is initialized', () => engine.init(), WAIT);
  const versions = await audit();
  const workers = [];
  for (const url of urls) workers.push(new Daemon(['hub', 'serve', '--engine', url, '--port', `${await freePort()}`]));
  await Promise.all(workers.map((worker) => worker.start()));
  const sites = [];
  for (const [i, name] of SITES.slice(0, siteCount).entries()) {
    sites.push(await startSite(name, i === 0 ? ['a', 'b'] : ['a'], { engine, folder, workers }));
  }

  const prices = {};
  const changePrices = async () => {
    for (let i = 0; isRunning; i++, await pause(200)) {
      const [key, value] = [`price/${i % 7}`, i % 5 === 4 ? null : `${i}`];
      const entry = { key, value: value === null ? null : Buffer.from(value) };
      await until('a price is sent', () => sendToFeed(engine, 'all', [entry]), WAIT);
      if (value === null) delete prices[key];
      else prices[key] = value;
    }
  };
  const load = Promise.all([
    changePrices(),
    ...sites.flatMap((site) => site.replicas.map((replica) => sell(site, replica, () => isRunning))),
  ]);
  load.catch(() => undefined);

  /** Waits until a sale from now on has reached the hub from every site, so that each fault meets traffic. */
  const flows = async (when) => {
    for (const [site, count] of sites.map((one) => [one, one.sales.length])) {
      const hasArrived = async () =>
        site.sales.length > count && (await engine.get(site.name, site.sales[count])) !== null;
      await until(`${site.name} sends ${when}`, hasArrived, WAIT);
    }
  };
  await flows('at first');
  for (const worker of workers) {
    await worker.kill();
    await flows('without one worker');
    await worker.start();
  }
  const replicas = sites.flatMap((site) => site.replicas);
  await Promise.all([...workers, ...replicas].map((daemon) => daemon.kill()));
  await Promise.all([...workers, ...replicas].map((daemon) => daemon.start()));
  await flows('after all workers and replicas were killed');
  for (const [name, fault] of Object.entries(faults)) {
    await fault();
    await flows(`after ${name} was killed`);
  }
  isRunning = false;
  await load;

  for (const { name, replicas: own, sales } of sites) {
    const settled = async () => {
      const atHub = Object.fromEntries((await allRows(engine, name)).map(({ key, value }) => [key, `${value}`]));
      for (const { client } of own) {
        const entries = await client.session().collection('').scan().toArray();
        expect(Object.fromEntries(entries.map(({ key, value }) => [key, value]))).toEqual(atHub);
      }
      expect(Object.fromEntries(Object.entries(atHub).filter(([key]) => key.startsWith('price/')))).toEqual(prices);
      return atHub;
    };
    const atHub = await until(`the hub equals ${name}, whose prices are right`, settled, WAIT);
    expect(sales.filter((key) => atHub[key] === undefined)).toEqual([]);
    expect(Number(atHub.sold)).toBe(Object.keys(atHub).filter((key) => key.startsWith('sale/')).length);
    expect((await engine.site(name)).position.copy).toBe(1);
  }
  const stored = await versions();
  expect(stored.length).toBeGreaterThanOrEqual(sites.flatMap(({ sales }) => sales).length);
  expect(stored.length - new Set(stored).size).toBe(0);
}

async function startSite(name, ids, { engine, folder, workers }) {
  const tokenFile = join(folder, `${name}.token`);
  writeFileSync(tokenFile, await addSite(engine, name));
  const replicas = [];
  for (const id of ids) {
    const replica = new Daemon([
      ...['server', '--id', id, '--cluster', name, '--port', `${await freePort()}`, '--lifeline'],
      ...[
        '--data-dir',
        join(folder, `${name}-${id}`),
        '--hub',
        workers.map(({ at }) => at).join(),
        '--hub-token-file',
        tokenFile,
      ],
      ...replicas.flatMap((peer) => ['--peer', `${peer.id}=${peer.at}`]),
    ]);
    await replica.start();
    const client = await connect({ endpoints: [replica.at] });
    onTestFinished(() => client.close());
    replicas.push(Object.assign(replica, { id, client }));
  }
  return { name, replicas, sales: [] };
}

/** Records sales at one replica. `site.sales` gets the keys of those that were acknowledged. */
async function sell(site, { id, client }, isRunning) {
  const session = client.session();
  for (let i = 0; isRunning(); i++, await pause(100)) {
    const key = `sale/${id}/${i}`;
    const sale = [
      { kind: 'put', key, value: `{"total":${i}}` },
      { kind: 'increment', key: 'sold', by: 1 },
      i % 3 === 0 ? { kind: 'delete', key: `table/${i % 4}` } : { kind: 'put', key: `table/${i % 4}`, value: key },
    ];
    // A sale without an acknowledgement may or may not count.
    await session.batch(sale).then(
      () => site.sales.push(key),
      () => undefined,
    );
  }
}
