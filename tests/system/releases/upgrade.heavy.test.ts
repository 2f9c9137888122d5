import { setTimeout as pause } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { MISSING } from '../../group/postgres/installed.js';
import { openMixed } from './opened.js';
import { startPostgres } from './stories/engines.mjs';
import { hubOf } from './stories/hub.mjs';

/* The last release is upgraded one process at a time. In between, each kind of link carries writes in both directions. */

const IDS = ['a', 'b', 'c'];
const TERMS = '--retry-window 1s';
const SLOW = { timeoutMs: 60_000 };

/** Starts three replicas of the last release. `upgrade` replaces one of them in `replicas`. */
async function cluster(options = '') {
  const { old, now } = openMixed();
  const replicas = {};
  for (const id of IDS) {
    const peers = Object.values(replicas).map(({ peer }) => peer);
    replicas[id] = await old.start(id, `${options} ${peers.join(' ')}`);
  }
  const upgrade = async (id, meanwhile) => {
    await replicas[id].stop();
    await meanwhile?.();
    replicas[id] = await now.start(id, options);
  };
  const endpoints = IDS.map((id) => replicas[id].at);
  return { old, now, replicas, upgrade, endpoints };
}

test('a cluster loses nothing, and the clients of both releases do not notice', async () => {
  const { old, now, replicas, upgrade, endpoints } = await cluster();
  const written = {};
  let isOver = false;
  const writers = Object.entries({ old, now }).map(async ([name, shop]) => {
    const client = shop.closing(await (await shop.library('./client')).connect({ endpoints, ...SLOW }));
    const session = client.session();
    for (let i = 1; !isOver; i++) {
      await session.put(`${name}/${i}`, 'sold');
      await session.increment(`count/${name}`, 1);
      Object.assign(written, { [`${name}/${i}`]: 'sold', [`count/${name}`]: `${i}` });
      await pause(20);
    }
  });

  for (const id of IDS) {
    await upgrade(id);
    for (const { id: writer, session } of Object.values(replicas)) {
      await (await session.put(`after-${id}/${writer}`, 'x')).replicated(3, SLOW);
      written[`after-${id}/${writer}`] = 'x';
    }
  }
  isOver = true;
  await Promise.all(writers);
  for (const id of IDS) await replicas[id].shows(written);
  await replicas.a.verify();
});

test('in the middle of an upgrade, an old replica restarts, and an upgraded one goes back', async () => {
  const { old, replicas, upgrade } = await cluster();
  const sell = async (id) => (await replicas[id].session.increment('sold', 1)).replicated(3, SLOW);
  await upgrade('a');
  await sell('a');
  for (const id of ['b', 'a']) {
    await replicas[id].stop();
    replicas[id] = await old.start(id);
    await sell(id);
  }
  for (const id of IDS) await replicas[id].shows({ sold: '3' });
  await replicas.a.verify();
});

test.each([
  ['old', 'now'],
  ['now', 'old'],
])('a server that is %s serves a device, a new replica and commands that are %s', async (...names) => {
  const shops = openMixed();
  const [first, second] = names.map((name) => shops[name]);
  const web = await first.portOf('web');
  const office = await first.start('office', `${TERMS} --web ${web}`);
  // Without an old member, a device's writes would take forms that keep an old replica from joining.
  const van = await second.start('van', `${TERMS} ${office.peer}`);
  await (await van.session.put('van', 'here')).replicated(2, SLOW);
  const open = async (shop) => {
    const { openDevice, withAttachments } = await shop.library('./device');
    const options = { name: 'pad', dataDir: shop.path('pad'), servers: [`http://127.0.0.1:${web}`], follow: [''] };
    return shop.closing(await openDevice({ ...options, attachments: withAttachments() }));
  };
  let device = await open(second);
  const sales = Array.from({ length: 300 }, (_, i) => [`sale/${i}`, crypto.randomUUID().repeat(30)]);
  await Promise.all(sales.map(([key, value]) => device.collection('').put(key, value)));
  await (await device.attachments('').put('photo', new Blob(['a roof']))).uploaded();
  await device.synced();
  await (await office.session.put('office', 'open')).replicated(2, SLOW);
  await office.compact();

  // The till begins with a snapshot, and goes on with the log.
  const till = await second.start('till', `${TERMS} ${office.peer}`);
  await expect.poll(async () => (await till.client.session().get('sale/299')).value).toBe(sales[299][1]);
  await second.run(`increment sold 1 --replicated 2 --at ${office.at} --timeout 60s`);
  await first.run(`increment sold 2 --replicated 2 --at ${till.at} --timeout 60s`);
  await expect.poll(() => device.counters('').get('sold')).toBe(3);
  await expect.poll(async () => (await till.attempt('attachment get photo -')).stdout).toBe('a roof');

  // The device is upgraded, or restarted, with a pending write.
  device.pause();
  await device.counters('').increment('sold', 4);
  await device.close();
  device = await open(shops.now);
  await device.synced();
  const photo = (await office.session.get('photo')).value;
  for (const replica of [office, till])
    await replica.shows({ ...Object.fromEntries(sales), photo, sold: '7', van: 'here', office: 'open' });
  for (const replica of [office, till]) await replica.verify();
});

test('saves and offline writes work beside an old member, and take their new forms after its upgrade', async () => {
  const { old, now } = openMixed();
  const web = await now.portOf('web');
  const shop = await now.start('shop', `${TERMS} --web ${web}`);
  let office = await old.start('office', `${TERMS} ${shop.peer}`);
  const { json } = await now.library('./client');
  const { openDevice } = await now.library('./device');
  const options = { name: 'pad', dataDir: now.path('pad'), servers: [`http://127.0.0.1:${web}`], follow: [''] };
  const pad = now.closing(await openDevice(options));
  const [atShop, atPad] = [shop.session, pad].map((it) => it.collection('', json()));
  const report = { title: 'Ramp', items: { a: { text: 'seal', done: false } } };
  const ticked = { ...report, items: { a: { text: 'seal', done: true } } };
  const values = {};

  const play = async (round) => {
    const [stock, tank, bill, form] = ['stock', 'tank', 'bill', 'form'].map((it) => `${round}/${it}`);
    for (const [key, value] of [
      [stock, 100],
      [tank, 900],
      [bill, { guest: 'Eva', paid: false }],
      [form, report],
    ])
      await (await atShop.put(key, value)).replicated(2, SLOW);
    await expect.poll(() => atPad.get(form)).toEqual(report);
    pad.pause();
    await pad.counters('').increment(stock, -10);
    await atPad.put(tank, 400);
    await atPad.merge(bill, { paid: true });
    await pause(1_500);

    await office.session.put(stock, '90');
    await office.session.increment(tank, -30);
    await office.session.delete(bill);
    await (await office.session.put(bill, '{"guest":"Bo","paid":false}')).replicated(2, SLOW);
    await atShop.save(form, report, ticked);
    pad.resume();
    await pad.synced();

    // An old member prunes the delete without a trace.
    const paid = round === 'mixed';
    Object.assign(values, {
      [stock]: '90',
      [tank]: '370',
      [bill]: `{"guest":"Bo","paid":${paid}}`,
      [form]: JSON.stringify(ticked),
    });
    for (const replica of [shop, office]) await replica.shows(values);
    for (const replica of [shop, office]) await replica.compact();
    await shop.verify();
  };
  await play('mixed');
  await office.stop();
  office = await now.start('office', TERMS);
  await play('upgraded');

  await office.stop('SIGKILL');
  office = await now.start('office', TERMS);
  await office.shows(values);
  await office.verify();
});

test('open forms are saved at an old server, and leave the next record alone after its upgrade and a kill', async () => {
  const { old, now } = openMixed();
  const web = await now.portOf('web');
  const flags = `${TERMS} --web ${web}`;
  let office = await old.start('office', flags);
  const { connect, json } = await now.library('./client');
  const { openDevice } = await now.library('./device');
  const options = { name: 'pad', dataDir: now.path('pad'), servers: [`http://127.0.0.1:${web}`], follow: [''] };
  const pad = now.closing(await openDevice(options));
  const client = now.closing(await connect({ endpoints: [office.at], ...SLOW }));
  const [atDesk, atPad] = [client.session(), pad].map((it) => it.collection('', json()));
  const shows = (bill) => expect.poll(() => atPad.get('bill')).toEqual(bill);
  const save = async (ofDesk, ofPad) => {
    await atDesk.save('bill', ofDesk, { ...ofDesk, paid: true });
    await (await atPad.save('bill', ofPad, { ...ofPad, tip: 2 })).accepted(SLOW);
  };

  await atDesk.put('bill', { guest: 'Eva' });
  await shows({ guest: 'Eva' });
  const opened = [await atDesk.get('bill'), await atPad.get('bill')];
  await atDesk.merge('bill', { table: 4 });
  await shows({ guest: 'Eva', table: 4 });
  await save(...opened);
  await shows({ guest: 'Eva', table: 4, paid: true, tip: 2 });

  await office.stop();
  office = await now.start('office', flags);
  await atDesk.delete('bill');
  await atDesk.put('bill', { guest: 'Bo' });
  await shows({ guest: 'Bo' });
  await office.compact();
  await office.stop('SIGKILL');
  office = await now.start('office', flags);
  await save(...opened);
  await office.shows({ bill: '{"guest":"Bo"}' });
  await shows({ guest: 'Bo' });
  expect(await atDesk.conflicts().toArray()).toMatchObject([{ rule: 'inapplicable' }, { rule: 'inapplicable' }]);
});

test("a whole form in an old device's outbox writes only its differences, as it would have", async () => {
  const { old, now } = openMixed();
  const web = await now.portOf('web');
  const office = await now.start('office', `--web ${web}`);
  const options = { name: 'pad', dataDir: now.path('pad'), servers: [`http://127.0.0.1:${web}`], follow: [''] };
  await office.session.put('job', '{"state":"new","note":""}');
  const { openDevice, json } = await old.library('./device');
  const before = old.closing(await openDevice(options));
  await before.synced();
  before.pause();
  await office.session.put('job', '{"state":"done","note":""}');
  await before.collection('', json()).merge('job', { state: 'new', note: 'tap' });
  await before.close();

  const pad = now.closing(await (await now.library('./device')).openDevice(options));
  await pad.synced();
  await office.shows({ job: '{"state":"done","note":"tap"}' });
  expect(pad.problems).toEqual([]);
});

test('a group keeps its keys, nodes and rows, and takes more under a leader of either release', async () => {
  const { old, replicas, upgrade, endpoints } = await cluster('--group shop --sql');
  const run = (line) => old.run(`${line} --at ${endpoints.join()} --timeout 60s`);
  const written = [];
  const write = async (name, { client: { group } }) => {
    await group.keys.put(name, name, SLOW);
    await group.tree.put(`/${name}`, name, SLOW);
    await group
      .sql('shop')
      .exec(`create table if not exists orders(name); insert into orders values ('${name}')`, SLOW);
    written.push(name);
  };
  await run('group init');
  await write('before', replicas.a);

  for (const [i, id] of IDS.entries()) {
    await upgrade(id, () => write(`without-${id}`, replicas[IDS[(i + 1) % 3]]));
    for (const leader of ['c', 'a']) {
      await run(`group move-leader ${leader}`);
      for (const through of ['a', 'c']) await write(`${id}-${leader}-${through}`, replicas[through]);
    }
    const outdated = async () => {
      const { stdout, stderr } = await replicas.a.attempt('group status');
      return `${stdout}${stderr}`.match(/\w+(?= runs an earlier release)/g) ?? [];
    };
    await expect.poll(outdated).toEqual(IDS.slice(i + 1));
  }

  for (const id of IDS) {
    // Reads are linearizable, so the leader's own state answers them.
    await run(`group move-leader ${id}`);
    const { group } = replicas[id].client;
    expect(await group.sql('shop').all('select name from orders', [], SLOW)).toEqual(written.map((name) => ({ name })));
    for (const name of written) {
      expect(await group.keys.get(name, SLOW)).toMatchObject({ value: name, version: 1 });
      expect(await group.tree.get(`/${name}`, SLOW)).toMatchObject({ value: name });
    }
  }
});

test.runIf(MISSING === null).each([
  ['worker', 'a', 'b'],
  ['a', 'b', 'worker'],
])('a hub loses and repeats nothing, if it is upgraded in the order %s, %s, %s', async (...order) => {
  const { old, now } = openMixed();
  const engine = await startPostgres(old);
  const [oldHub, hub] = [hubOf(old, engine), hubOf(now, engine)];
  await oldHub.run('init');
  await oldHub.add('shop --archive sale/');
  await oldHub.run('put stock 100');
  const running = { worker: await oldHub.serve() };
  const site = `--cluster shop ${hub.uplink()}`;
  running.a = await old.start('a', site);
  await hub.has({ stock: '100' });
  running.b = await old.start('b', `${site} ${running.a.peer}`);
  // The old worker keeps running on the new schema.
  await hub.run('init');

  const [values, archived] = [{ stock: '100' }, {}];
  for (const name of order) {
    await running[name].stop();
    running[name] = await (name === 'worker' ? hub.serve() : now.start(name, site));
    await (name === 'a' ? oldHub : hub).run(`put price ${name}`);
    for (const id of ['a', 'b']) await running[id].session.increment('stock', -1);
    await running.a.session.put(`sale/${name}`, 'tea');
    await hub.has({ ...Object.assign(values, { price: name, stock: `${values.stock - 2}` }), [`sale/${name}`]: 'tea' });
    await running.a.session.delete(`sale/${name}`);
    await hub.has(Object.assign(archived, { [`sale/${name}`]: 'tea' }), 'archive');
    for (const id of ['a', 'b']) await running[id].shows(values);
  }
  await hub.has(values);
  await expect.poll(() => hub.run('status --behind 1m').then(() => 'caught up')).toBe('caught up');
});

test.each([
  ['till', 'old', 'now'],
  ['depot', 'now', 'old'],
])('two shops with the same IDs do not mix if the %s runs the last release', async (_, ofTill, ofDepot) => {
  const shops = openMixed();
  const { old } = shops;
  const port = await old.portOf('depot');
  const start = async (release, shop, id) => {
    const where = id === 'depot' ? `--port ${port}` : `--port 0 --peer depot=127.0.0.1:${port}`;
    const server = await release.serve(`server --id ${id} --data-dir ${shop}-${id} --anti-entropy 300ms ${where}`);
    return { ...server, run: (line) => release.run(`${line} --at ${server.at} --timeout 60s`) };
  };
  for (const shop of ['bern', 'oslo']) {
    const [depot, till] = [await start(old, shop, 'depot'), await start(old, shop, 'till')];
    await till.run(`put ${shop} x`);
    await expect.poll(() => depot.run('keys'), { timeout: 60_000 }).toContain(shop);
    for (const one of [till, depot]) await one.stop();
  }

  const [depot, till] = [await start(shops[ofDepot], 'bern', 'depot'), await start(shops[ofTill], 'oslo', 'till')];
  const upgraded = ofTill === 'now' ? till : depot;
  await expect.poll(() => upgraded.run('status'), { timeout: 60_000 }).toContain('unrelated data');
  await pause(8_000);
  expect([(await till.run('keys')).trim(), (await depot.run('keys')).trim()]).toEqual(['oslo', 'bern']);
});

test('history is kept only once every member is upgraded, and an old replica cannot join afterwards', async () => {
  const { old, now } = openMixed();
  const shop = await now.start('shop', TERMS);
  let office = await old.start('office', `${TERMS} ${shop.peer}`);
  await (await office.session.put('k/1', 'x')).replicated(2, SLOW);
  const keep = () => shop.attempt('history --prefix k/ --keep 1d');
  expect(await keep()).toMatchObject({ exitCode: 1, stderr: expect.stringContaining('replica office can read it') });

  await office.stop();
  office = await now.start('office', TERMS);
  await expect.poll(async () => (await keep()).exitCode, { timeout: 60_000 }).toBe(0);
  await (await shop.session.put('k/1', 'y')).replicated(2, SLOW);
  expect((await office.session.history('k/1')).writes).toMatchObject([{ value: 'y' }]);

  const van = await old.start('van', `${TERMS} ${shop.peer}`);
  await expect.poll(async () => (await shop.attempt('status')).stdout, { timeout: 60_000 }).toMatch(/van cannot read/);
  expect((await van.attempt('keys')).stdout).toBe('');
});
