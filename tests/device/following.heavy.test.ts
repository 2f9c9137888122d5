import { describe, expect, test } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { memoryStorage } from './memory-storage.js';
import { World } from './world.js';

const OFFLINE = { net: { up: false } };
const textOf = ({ data }) => JSON.stringify([...data.pages, ...data.journal]);

describe('the followed prefixes', () => {
  test('of earlier days make room for the option, and those that a call has added stay', async () => {
    const world = new World();
    const { data } = memoryStorage();
    let device = null;
    for (let day = 1; day <= 300; day++) {
      device = await world.device([], { storage: memoryStorage(data), follow: ['staff/', `day/${day}/`] });
      if (day === 1) await device.follow('menu/');
      await device.close();
    }
    const { followed } = device.status;
    expect(followed).toHaveLength(256);
    expect(['menu/', 'staff/', 'day/300/', 'day/47/', 'day/46/'].map((it) => followed.includes(it))).toEqual([
      true,
      true,
      true,
      true,
      false,
    ]);
  });

  test('can be replaced, which deletes the other keys and keeps the pending writes', async () => {
    const world = new World();
    const [a] = await world.cluster('a');
    for (const key of ['a/1', 'b/1', 'c/1']) a.put(key, `value of ${key}`);
    const device = await world.device([a], { follow: ['a/', 'b/'] });
    await device.sync();
    await device.offline();
    await device.collection('a/').put('2', 'pending');
    await device.followOnly(['b/', 'c/']);
    await world.pass(0);
    expect([device.status.followed, ['a/', 'b/', 'c/'].map((it) => device.isLoaded(it))]).toEqual([
      ['b/', 'c/'],
      [false, true, false],
    ]);
    expect(textOf(device.storage)).not.toContain('value of a/1');
    await device.sync();
    expect([a.get('a/2'), await device.values('c/')]).toEqual(['pending', { 1: 'value of c/1' }]);
    const tooMany = Array.from({ length: 257 }, (_, i) => `${i}/`);
    for (const wrong of [tooMany, 'b/'])
      await expect(device.followOnly(wrong)).rejects.toMatchObject({ code: 'ERR_OPTION' });
    expect(device.status.followed).toEqual(['b/', 'c/']);
  });
});

test('a partial read returns the writes of the device before the first download', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  a.put('check/pump', 'done');
  const device = await world.device([a], OFFLINE);
  const checks = device.collection('check/');
  await checks.put('valve', 'open');
  await device.counters('n/').increment('checks');
  const partial = { partial: true };
  const read = async () => [
    device.isLoaded('check/'),
    (await checks.scan(partial).toArray()).map(({ key }) => key),
    [...(await checks.getMany(['pump', 'valve'], partial)).keys()],
    await device.counters('n/').get('checks', partial),
  ];
  expect(await read()).toEqual([false, ['valve'], ['valve'], 1]);
  await device.sync();
  expect(await read()).toEqual([true, ['pump', 'valve'], ['pump', 'valve'], 1]);
});

describe('a first download', () => {
  const KEYS = 30_000;

  /** Opens the storage, and kills the device after so many characters of states. */
  async function interrupted(world, a, data, length, options) {
    let left = length;
    const drops = (message) => {
      if (message.type === 'state') left -= JSON.stringify(message).length;
      return left < 0;
    };
    const device = await world.device([a], { storage: memoryStorage(data), net: { drops }, ...options });
    await world.pass(3_000);
    const { status } = device;
    device.core.close();
    return status;
  }

  async function filled() {
    const world = new World();
    const [a] = await world.cluster('a');
    for (let i = 0; i < KEYS; i++) a.put(`item/${100_000 + i}`, `${i}`.padEnd(100, '.'));
    return { world, a, data: memoryStorage().data };
  }

  test('continues after each restart, reports its progress, and follows the changes meanwhile', async () => {
    const { world, a, data } = await filled();
    const first = await interrupted(world, a, data, 1_600_000);
    expect(first).toMatchObject({ caughtUp: false, download: { totalKeys: KEYS } });
    a.put('item/100000', null);
    a.put('item/100001', 'changed');
    const second = await interrupted(world, a, data, 1_600_000);
    expect(second.download.keys).toBeGreaterThan(1.5 * first.download.keys);
    world.traffic = 0;
    const device = await world.device([a], { storage: memoryStorage(data) });
    await device.sync();
    const values = await device.values('item/');
    expect([Object.keys(values).length, values[100_000], values[100_001]]).toEqual([KEYS - 1, undefined, 'changed']);
    expect([device.status.download, world.traffic < 2_200_000]).toEqual([null, true]);
    expect([...data.pages.values()].filter((text) => text.includes('item/100002'))).toHaveLength(1);
  });

  test.each(['unfollowed', 'denied'])('leaves no key behind when its prefix is %s', async (how) => {
    const { world, a, data } = await filled();
    await interrupted(world, a, data, 1_600_000, { follow: ['item/'] });
    expect(textOf({ data })).toContain('item/100002');
    if (how === 'denied') a.grant.read = [];
    const device = await world.device([a], { storage: memoryStorage(data), follow: [], ...OFFLINE });
    await (how === 'denied' ? device.sync() : device.unfollow('item/'));
    await world.pass(0);
    expect(textOf({ data })).not.toContain('item/100002');
  });

  test('ends on a storage that has room for only one copy of the keys', async () => {
    const { world, a, data } = await filled();
    const storage = memoryStorage(data);
    const { commit } = storage;
    storage.commit = async (change) => {
      const kept = [...data.pages].filter(([id]) => !change.dropPages.includes(id));
      const length = [...kept, ...change.pages].reduce((sum, [, text]) => sum + text.length, 0);
      if (length > 5_000_000) throw new BaristaError('ERR_STORAGE', 'the storage is full');
      return commit(change);
    };
    const device = await world.device([a], { storage });
    await device.sync();
    expect(Object.keys(await device.values('item/'))).toHaveLength(KEYS);
  });
});
