import { expect, test } from 'vitest';
import { MARK_KEYS } from '../../src/base/device-id.js';
import { BaristaError } from '../../src/base/errors.js';
import { fail, succeed } from '../../src/base/outcome.js';
import { erasingReasons, hasReasons } from '../../src/device/service/reasons.js';
import { World } from './world.js';

const validate = ([{ key }], _grant, done) =>
  done(key === 'bad' ? fail(new BaristaError('ERR_DENIED', 'ana is registered')) : succeed(undefined));

const marksOf = ({ storage }) =>
  [...{ [Symbol.iterator]: () => storage.keys() }].filter((key) => key.startsWith(MARK_KEYS));

const holdsReasons = (server) =>
  marksOf(server).some((key) => [server.storage.base(key) ?? [], server.storage.history(key)].flat().some(hasReasons));

function eraseReasons(server) {
  for (const key of marksOf(server)) {
    const batch = erasingReasons(server.core.reader.claimed, key, Number.MAX_SAFE_INTEGER, server.clock.now());
    expect(batch && server.driver.accept(batch)).toBeNull();
  }
}

test('a device that has not heard of a refusal still does, without its reason', async () => {
  const world = new World({ validate });
  const [a] = await world.cluster('a');
  const device = await world.device([a]);
  await device.sync();
  device.net.drops = ({ type }) => type === 'state';
  await device.collection('').put('bad', 'x');
  await world.pass(1_000);
  await device.offline();
  expect([holdsReasons(a), device.problems]).toEqual([true, []]);

  eraseReasons(a);
  await world.compact([a]);
  device.net.drops = () => false;
  await device.sync();

  expect([holdsReasons(a), await device.values()]).toEqual([false, {}]);
  expect(device.problems).toMatchObject([{ kind: 'refused', error: { message: expect.stringContaining('erased') } }]);
});

test.each([
  ['at once', false],
  ['after it was retired', true],
])('a later write at another replica counts once, if that replica syncs %s', async (_, retires) => {
  const world = new World({ validate });
  const [a, b] = await world.cluster('a', 'b');
  const device = await world.device([a, b]);
  await device.collection('').put('bad', 'x');
  await device.sync();
  await world.exchange(a, b);
  await device.offline();
  a.isUp = false;
  await device.counters('').increment('sales');
  await device.sync();
  await device.offline();
  expect([a.get('sales'), b.get('sales'), holdsReasons(a)]).toEqual([undefined, '1', true]);

  await world.pass(1_000);
  eraseReasons(a);
  if (retires) {
    expect(a.core.retire('b')).toBeNull();
    await world.compact([a]);
    expect(holdsReasons(a)).toBe(false);
  }
  for (let round = 0; round < 3; round++) await world.compact([a, b]);
  [a.isUp, b.isUp] = [true, false];
  await device.sync();
  await world.compact([a, b]);

  expect([a.get('sales'), b.get('sales'), holdsReasons(a), holdsReasons(b)]).toEqual(['1', '1', false, false]);
  expect(device.problems).toHaveLength(1);
});
