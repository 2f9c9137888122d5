import { expect, test } from 'vitest';
import { MISSING } from '../../group/postgres/installed.js';
import { openMixed } from './opened.js';
import { startPostgres } from './stories/engines.mjs';
import { hubOf } from './stories/hub.mjs';

/* The steps of the changelog and docs/operate/upgrade.md, in their order, on one site that uses every part. */

const IDS = ['a', 'b', 'c'];
const SLOW = { timeoutMs: 60_000 };

test.runIf(MISSING === null)('a site with a group, a hub and a device sells throughout its upgrade', async () => {
  const { old, now } = openMixed();
  const engine = await startPostgres(old);
  const [oldHub, hub] = [hubOf(old, engine), hubOf(now, engine)];
  await oldHub.run('init');
  await oldHub.add('shop');
  const worker = await oldHub.serve();
  const web = await old.portOf('web');
  const optionsOf = (id) => `--cluster shop --group shop --sql ${hub.uplink()} ${id === 'b' ? `--web ${web}` : ''}`;
  const replicas = {};
  for (const id of IDS) {
    const peers = Object.values(replicas).map(({ peer }) => peer);
    replicas[id] = await old.start(id, `${optionsOf(id)} ${peers.join(' ')}`);
  }
  await old.run(`group init --at ${IDS.map((id) => replicas[id].at).join()} --timeout 60s`);
  const orders = (id) => replicas[id].client.group.sql('shop');
  await orders('a').exec('create table orders(step)', SLOW);
  const openTill = async (shop) => {
    const { openDevice } = await shop.library('./device');
    const servers = [`http://127.0.0.1:${web}`];
    return shop.closing(await openDevice({ name: 'till', dataDir: shop.path('till'), servers, follow: [''] }));
  };
  let till = await openTill(old);

  const soldAtHub = async () => (await engine.rows('values')).find(({ key }) => key === 'sold')?.value;
  const notices = async () => JSON.parse(await replicas.a.run('status --json')).noticeCodes ?? [];
  const steps = [];
  const sell = async (step) => {
    steps.push({ step });
    await orders('c').run('insert into orders values (?)', [step], SLOW);
    await till.counters('').increment('sold', 1);
    await expect.poll(soldAtHub).toBe(`${steps.length}`);
  };
  await sell('before');
  await replicas.a.run('backup before.backup');

  await hub.run('init');
  await worker.stop();
  await hub.serve();
  await sell('hub');
  for (const id of IDS) {
    await replicas[id].stop();
    replicas[id] = await now.start(id, optionsOf(id));
    await sell(id);
    if (id === 'a') await expect.poll(notices).toContain('outdated');
  }
  await expect.poll(notices).not.toContain('outdated');

  till.pause();
  await till.counters('').increment('sold', 100);
  await till.close();
  till = await openTill(now);
  await expect.poll(soldAtHub).toBe('105');
  expect(till.problems).toEqual([]);
  for (const id of IDS) await replicas[id].shows({ sold: '105' });
  expect(await orders('a').all('select step from orders', [], SLOW)).toEqual(steps);

  await replicas.a.verify();
  await replicas.a.run('backup after.backup');
  for (const name of ['before', 'after']) await now.run(`backup --verify ${name}.backup`);
});
