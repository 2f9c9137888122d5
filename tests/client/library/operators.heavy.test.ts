import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { nameStamp } from '../../../src/kv/core/model/write.js';
import {
  type Collection,
  type EmbeddedReplica,
  json,
  type OpenOptions,
  openReplica,
} from '../../../src/server/library.js';
import { runHere } from '../../cli/here.js';
import { errorOf } from './world.js';

/* Replicas that are absent, retired, restored and linked. The short retry window stands for the weeks that pass. */

const PATIENCE = { timeout: 20_000, interval: 20 };
const DAY_MS = 86_400_000;

let folder: string;
const running = new Map<string, EmbeddedReplica>();
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-operators-'));
});
afterEach(async () => {
  vi.restoreAllMocks();
  await stop(...running.keys());
  rmSync(folder, { recursive: true, force: true });
});

const replica = (id: string): EmbeddedReplica => running.get(id) as EmbeddedReplica;
const at = (id: string): string => `127.0.0.1:${replica(id).address?.port}`;
const keys = (id: string): Collection<string> => replica(id).session().collection('');
const sell = (id: string, by: number): Promise<unknown> => replica(id).session().increment('sold', by);

/** Starts a replica on a free port, linked with the running `peers`. */
async function start(id: string, peers: readonly string[] = [], options: Partial<OpenOptions> = {}): Promise<void> {
  const fixed = { id, dataDir: join(folder, id), listen: 0, retryWindowMs: 20, antiEntropyMs: 50 };
  running.set(id, await openReplica({ ...fixed, peers: peers.map(at), ...options }));
}

async function stop(...ids: string[]): Promise<void> {
  for (const id of ids) {
    await replica(id).close();
    running.delete(id);
  }
}

async function barista(id: string, ...words: string[]): Promise<string> {
  const { status, out, error } = await runHere([...words, '--at', at(id)]);
  expect(status, error).toBe(0);
  return out;
}

async function compact(...ids: string[]): Promise<void> {
  const writesLeft = async (): Promise<number> => {
    let writes = 0;
    for (const id of ids) {
      await runHere(['compact', '--at', at(id), '--timeout', '1s']);
      writes += (await replica(id).status()).writes;
    }
    return writes;
  };
  await expect.poll(writesLeft, PATIENCE).toBe(0);
}

/** Waits until every running replica has exactly these entries. */
async function expectEverywhere(entries: Readonly<Record<string, string>>): Promise<void> {
  for (const id of running.keys()) {
    const store = async (): Promise<object> =>
      Object.fromEntries((await keys(id).scan().toArray()).map(({ key, value }) => [key, value]));
    await expect.poll(store, PATIENCE).toEqual(entries);
  }
}

async function conflictsAt(id: string): Promise<string[]> {
  const conflicts = await keys(id).conflicts().toArray();
  return conflicts
    .map(({ key, rule, operation }) => `${key} ${rule} ${'value' in operation ? operation.value : ''}`)
    .sort();
}

/** Starts a hub and a till that have compacted a price. */
async function startShop(hub: Partial<OpenOptions> = {}): Promise<void> {
  await start('hub', [], hub);
  await start('till', ['hub']);
  await (await keys('hub').put('price', '2.00')).replicated(2);
  await compact('hub', 'till');
}

/** Lets the till write alone and stops it, then starts the hub. */
async function tillWritesAlone(write: (keys: Collection<string>) => Promise<unknown>): Promise<void> {
  await stop('hub');
  await write(keys('till'));
  await stop('till');
  await delay(2);
  await start('hub');
}

describe('the later write wins, and every increment counts', () => {
  test('when a retired replica returns', async () => {
    await startShop();
    await tillWritesAlone(async (till) => {
      for (const key of ['price', 'customer', 'stock']) await till.put(key, '3');
    });
    await barista('hub', 'retire', 'till');
    const hub = replica('hub').session();
    await hub.put('price', '3.10');
    await hub.delete('customer');
    await hub.put('stock', '100');
    await hub.increment('stock', -4);
    await compact('hub');
    await start('till', ['hub']);
    const lost = ['customer overwritten 3', 'price overwritten 3', 'stock overwritten 3'];
    await expect.poll(() => conflictsAt('hub'), PATIENCE).toEqual(lost);
    await expectEverywhere({ price: '3.10', stock: '96' });
    // Tombstones and conflicts are stored under reserved keys.
    expect(await barista('hub', 'store')).toBe('price:3.10\nstock:96\n');
  });

  test('when two separately initialized clusters are linked', async () => {
    for (const shop of ['north', 'south']) {
      await start(shop);
      await start(`${shop}2`, [shop]);
    }
    await keys('south').put('a', 'older');
    await keys('north').put('b', 'older');
    await delay(2);
    await keys('north').put('a', 'later');
    await keys('south').put('b', 'later');
    await sell('north', 10);
    await sell('south', 7);
    await compact(...running.keys());
    await barista('north', 'link', `south=${at('south')}`);
    await expectEverywhere({ a: 'later', b: 'later', sold: '17' });
  });

  test('when a backup is restored while another replica is absent', async () => {
    await startShop();
    await sell('hub', 10);
    await keys('hub').put('offer', 'spring');
    await compact('hub', 'till');
    const backup = join(folder, 'week.backup');
    await barista('hub', 'backup', backup);
    // A replica that has served a backup pauses compaction for a minute.
    await stop('hub');
    await start('hub', ['till']);
    await sell('till', 5);
    await sell('hub', 7);
    await keys('hub').delete('offer');
    await keys('hub').put('price', '3.10');
    await compact('hub', 'till');
    await stop('hub', 'till');
    rmSync(join(folder, 'hub'), { recursive: true });
    expect(await runHere(['restore', backup, '--data-dir', join(folder, 'hub')])).toMatchObject({ status: 0 });
    await start('hub');
    await barista('hub', 'retire', 'till');
    await sell('hub', 3);
    await compact('hub');
    await start('till', ['hub']);
    await expectEverywhere({ price: '3.10', sold: '25' });
  });

  test('when a clock that was years ahead is corrected', async () => {
    await startShop();
    await sell('hub', 10);
    await (await keys('hub').put('offer', 'spring')).replicated(2);
    await stop('hub', 'till');
    const { now } = Date;
    const ahead = vi.spyOn(Date, 'now').mockImplementation(() => now() + 3 * 365 * DAY_MS);
    await start('till');
    await sell('till', 5);
    await stop('till');
    ahead.mockRestore();
    await start('till');
    await sell('till', 2);
    await keys('till').put('price', '2.50');
    await keys('till').delete('offer');
    await start('hub', ['till']);
    await sell('hub', 7);
    await expectEverywhere({ price: '2.50', sold: '24' });
  });
});

describe('the horizon', () => {
  const horizonAt = async (id: string): Promise<unknown> => (await replica(id).status()).horizon?.ms;

  test('is 30 days until it is set; the last setting is stored and replicated', async () => {
    await start('hub');
    expect(await barista('hub', 'status')).toContain('\nhorizon 30d\n');
    await start('till', ['hub'], { horizonMs: null });
    await expect.poll(() => horizonAt('hub'), PATIENCE).toBeNull();
    expect(await barista('hub', 'status')).toContain('\nhorizon never\n');
    await stop('hub', 'till');
    await start('hub', [], { horizonMs: 90_000 });
    await stop('hub');
    await start('hub');
    expect(JSON.parse(await barista('hub', 'status', '--json'))).toMatchObject({ horizonMs: 90_000 });
    await start('till', ['hub']);
    await expect.poll(() => horizonAt('till'), PATIENCE).toBe(90_000);
  });

  test('ends the wait for an absent replica, whose increments count when it returns', async () => {
    await startShop({ horizonMs: 200 });
    await stop('till');
    await sell('hub', 7);
    await compact('hub');
    await stop('hub');
    await start('till');
    await sell('till', 5);
    await stop('till');
    await start('hub');
    await start('till', ['hub']);
    await expectEverywhere({ price: '2.00', sold: '12' });
  });
});

describe('a conflict', () => {
  /** The till's price loses to the hub's. Returns the losing stamp as text. */
  async function losePrice(change = (hub: Collection<string>) => hub.put('price', '2.70')): Promise<string> {
    await startShop();
    await tillWritesAlone((till) => till.put('price', '2.50'));
    await change(keys('hub'));
    await start('till', ['hub']);
    for (const id of running.keys())
      await expect.poll(() => conflictsAt(id), PATIENCE).toEqual(['price overwritten 2.50']);
    return (await keys('hub').conflicts().toArray()).map(({ lost }) => nameStamp(lost.stamp)).join();
  }

  async function expectNoConflicts(): Promise<void> {
    for (const id of running.keys()) await expect.poll(() => conflictsAt(id), PATIENCE).toEqual([]);
    await compact(...running.keys());
    for (const id of running.keys()) expect(await conflictsAt(id)).toEqual([]);
  }

  test('outlasts compaction and a restart, and can be restored and dismissed', async () => {
    const lost = await losePrice();
    await compact('hub', 'till');
    await stop('hub');
    await start('hub', ['till']);
    expect(await conflictsAt('hub')).toEqual(['price overwritten 2.50']);
    await barista('hub', 'restore', 'price', lost);
    await barista('hub', 'dismiss', 'price', lost);
    await expectNoConflicts();
    await expectEverywhere({ price: '2.50' });
    const again = await runHere(['dismiss', 'price', lost, '--at', at('hub')]);
    expect(again.error).toContain('ERR_GONE');
  });

  test('with a delete is dismissed without recreating the key', async () => {
    const lost = await losePrice((hub) => hub.delete('price'));
    await stop('till');
    await barista('hub', 'dismiss', 'price', lost);
    expect(await barista('hub', 'history', 'price')).toContain(` dismiss price:${lost}; `);
    expect(await barista('hub', 'log')).toContain(` dismiss price:${lost}\n`);
    await start('till', ['hub']);
    await expectNoConflicts();
    await expectEverywhere({});
  });

  test('stays dismissed when the same session overwrites the key', async () => {
    await losePrice();
    await compact('hub', 'till');
    const hub = keys('hub');
    for (const { key, lost } of await hub.conflicts().toArray()) await hub.dismiss(key, lost.stamp);
    await hub.put('price', '2.90');
    await expectNoConflicts();
  });

  test('of two patches is restored by applying the lost patch again', async () => {
    const orders = (id: string) => replica(id).session().collection('order/', json<Record<string, unknown>>());
    await startShop();
    await tillWritesAlone(() => orders('till').merge('1', { drink: 'tea' }));
    await orders('hub').merge('1', { drink: 'mocha', table: 4 });
    await start('till', ['hub']);
    await expect.poll(() => conflictsAt('hub'), PATIENCE).toEqual(['order/1 overwritten {"drink":"tea"}']);
    await compact('hub', 'till');
    const hub = orders('hub');
    for (const { key, lost } of await hub.conflicts().toArray()) await hub.restore(key, lost.stamp);
    expect(await hub.get('1')).toEqual({ drink: 'tea', table: 4 });
  });

  test('of a late write cannot be restored, since the write counts', async () => {
    await startShop();
    await tillWritesAlone((till) => till.merge('list', '1', 'add-to-list@1'));
    await barista('hub', 'retire', 'till');
    await keys('hub').merge('list', '2', 'add-to-list@1');
    await compact('hub');
    await start('till', ['hub']);
    await expect.poll(() => conflictsAt('hub'), PATIENCE).toEqual(['list late 1']);
    expect(await barista('hub', 'conflicts')).toContain('; late, applied after ');
    const hub = keys('hub');
    for (const { key, lost } of await hub.conflicts().toArray()) {
      expect(await errorOf(hub.restore(key, lost.stamp))).toMatchObject({ code: 'ERR_OPTION' });
    }
    await expectEverywhere({ list: '[2,1]', price: '2.00' });
  });

  test('of two compacted values lists the total that lost', async () => {
    for (const shop of ['north', 'south']) {
      await start(shop);
      await start(`${shop}2`, [shop]);
      for (const text of [shop, '!']) await replica(shop).session().append('note', text);
    }
    await compact(...running.keys());
    await barista('north', 'link', `south=${at('south')}`);
    await expectEverywhere({ note: 'south!' });
    const lost = [{ key: 'note', isTotal: true, operation: { kind: 'put', value: 'north!' } }];
    await expect.poll(() => keys('north').conflicts().toArray(), PATIENCE).toMatchObject(lost);
    expect(await barista('north', 'conflicts')).toContain(' total note:north!; ');
  });
});
