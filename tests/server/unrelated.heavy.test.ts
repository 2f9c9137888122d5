import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { describe, expect, onTestFinished, test } from 'vitest';
import { openReplica } from '../../src/server/library.js';
import { runHere } from '../cli/here.js';
import { memoryStorage } from '../device/memory-storage.js';
import { freshFolder } from '../net/tls/certificates.js';
import { deviceAt, eventually, webReplica } from './web/site.js';

/* A name or an address that stands for some data never admits unrelated data. */

const at = (replica) => `127.0.0.1:${replica.address.port}`;
const keysAt = async (store) =>
  (await (store.session?.() ?? store).collection('').scan().toArray()).map(({ key }) => key).join(' ');
const noticesAt = async (replica) => (await replica.status()).notices.join('\n');
const reach = (keys, ...stores) =>
  eventually(async () => expect(await Promise.all(stores.map(keysAt))).toEqual(stores.map(() => keys)));

function shops() {
  const folder = freshFolder();
  const open = async (shop, id, more) => {
    const replica = await openReplica({ id, dataDir: join(folder, shop, id), listen: 0, antiEntropyMs: 50, ...more });
    onTestFinished(() => replica.close());
    return replica;
  };
  /** Runs a depot and its tills, each of which writes the shop's name, and stops them. Returns the depot's address. */
  const run = async (shop, [depotId, ...tillIds]) => {
    const depot = await open(shop, depotId);
    const tills = await Promise.all(tillIds.map((id) => open(shop, id, { peers: [at(depot)] })));
    for (const one of [...tills, depot]) await (await one.session().put(shop, 'x')).replicated(1 + tills.length);
    const address = at(depot);
    for (const one of [...tills, depot]) await one.close();
    return address;
  };
  return { open, run, erase: (shop, id) => rmSync(join(folder, shop, id), { recursive: true }) };
}

describe("Oslo's till finds Bern's depot at the address of its own", () => {
  async function strayed(bern, { isBernOlder = false } = {}) {
    const { open, run } = shops();
    if (isBernOlder) await run('bern', bern);
    const address = await run('oslo', ['depot', 'till-1', 'till-2']);
    if (!isBernOlder) await run('bern', bern);
    const depot = await open('bern', bern[0], { listen: address });
    const till = await open('oslo', 'till-1', { peers: [address] });
    await eventually(async () => expect(await noticesAt(till)).toContain('unrelated data'));
    await pause(500);
    return { depot, till, open, address };
  }

  test.each([
    ['which has a till of its own', ['depot', 'till-bern'], {}],
    ['which has a till with the same ID', ['depot', 'till-1'], {}],
    ["which has a till with the ID of Oslo's other one", ['depot', 'till-2'], {}],
    ['which has another ID', ['store'], {}],
    ['which is alone, and older than the last write', ['depot'], { isBernOlder: true }],
  ])('%s: both keep their data, and the till returns home', async (_, bern, options) => {
    const { depot, till, open, address } = await strayed(bern, options);
    expect([await keysAt(till), await keysAt(depot)]).toEqual(['oslo', 'bern']);
    expect(await noticesAt(till)).toMatch(new RegExp(`till-1#\\d+ and ${bern[0]}#\\d+ .*barista link ${bern[0]}=`));

    await depot.close();
    await till.session().put('sale', 'x');
    await reach('oslo sale', await open('oslo', 'depot', { listen: address }));
    await eventually(async () => expect(await noticesAt(till)).not.toContain('unrelated'));
  });

  test.each(['till', 'depot'])('`barista link` at the %s merges them', async (end) => {
    const { depot, till } = await strayed(['depot', 'till-bern']);
    const [peer, own] = end === 'till' ? [`depot=${at(depot)}`, till] : [`till-1=${at(till)}`, depot];
    expect(await runHere(['link', peer, '--at', at(own)])).toMatchObject({ status: 0 });
    await reach('bern oslo', till, depot);
  });
});

describe('no command is needed', () => {
  test.each([
    ['an emptied depot that has sold', 'depot', 'new oslo'],
    ['an empty depot with another ID', 'depot-2', 'oslo'],
  ])('for %s', async (_, id, keys) => {
    const { open, run, erase } = shops();
    const address = await run('oslo', ['depot', 'till']);
    erase('oslo', 'depot');
    const depot = await open('oslo', id, { listen: address });
    if (keys.includes('new')) await depot.session().put('new', 'x');
    await reach(keys, depot, await open('oslo', 'till', { peers: [address] }));
  });

  test('for two clusters that meet for the first time', async () => {
    const { open, run } = shops();
    await run('office', ['office', 'van']);
    await run('oslo', ['depot', 'till']);
    const office = await open('office', 'office');
    await reach('office oslo', office, await open('oslo', 'depot', { peers: [at(office)] }));
  });

  test('for a new till that has sold while the old one with its ID still ran', async () => {
    const { open, run } = shops();
    await run('spare', ['till']);
    const address = await run('oslo', ['depot', 'till']);
    const depot = await open('oslo', 'depot', { listen: address });
    await reach('oslo spare', depot, await open('spare', 'till', { peers: [address] }));
  });
});

describe('a device that has synced with staging', () => {
  const portOf = (replica) => Number(new URL(replica.web).port);
  const server = (id, web = {}, more = { dataDir: freshFolder() }) => webReplica(web, { id, ...more });

  async function tested(staging) {
    const storage = memoryStorage();
    const pad = await deviceAt(staging.web, { storage });
    await pad.collection('').put('synced', 'x');
    await pad.synced();
    await staging.close();
    await pad.collection('').put('pending', 'x');
    await pad.close();
    return storage;
  }

  test.each([
    ['with another ID, at its address', { id: 'production', isThere: true }],
    ['that is older, at its address', { id: 'server', isOlder: true, isThere: true }],
    ['that is younger and has the same ID, at another address', { id: 'server' }],
    ['that is empty and has the same ID, at another address', { id: 'server', isEmpty: true }],
  ])('sends nothing to a server %s, until that rewinds', async (_, { id, isOlder, isThere, isEmpty }) => {
    const data = { dataDir: freshFolder() };
    const setUp = async () => {
      const production = await server(id, {}, data);
      if (!isEmpty) await production.session().put('own', 'x');
      await production.close();
    };
    if (isOlder) await setUp();
    const staging = await server('server');
    const web = isThere ? { listen: portOf(staging) } : {};
    const storage = await tested(staging);
    if (!isOlder) await setUp();

    const production = await server(id, web, data);
    const pad = await deviceAt(production.web, { storage });
    await eventually(() => expect(pad.status.error?.code).toBe('ERR_CLUSTER_MISMATCH'));
    expect(pad.status.error.message).toContain('--web-rewind');
    expect([await keysAt(production), await keysAt(pad)]).toEqual([isEmpty ? '' : 'own', 'pending synced']);

    await production.close();
    const rewinding = await server(id, { listen: portOf(production), rewind: true }, data);
    pad.reconnect();
    await reach(`${isEmpty ? '' : 'own '}pending synced`, rewinding, pad);
  });

  test('sends its writes again to a server in memory that has restarted on another port', async () => {
    const storage = await tested(await server('server', {}, {}));
    const again = await server('server', {}, {});
    await reach('pending synced', again, await deviceAt(again.web, { storage }));
  });
});
