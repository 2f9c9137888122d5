import { expect, test } from 'vitest';
import { HUB_KEYS } from '../../src/base/reserved-keys.js';
import { DAY, World } from './world.js';

test('a first download names no reserved key, even if they fill a page', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  for (let i = 0; i < 4_200; i++) a.put(`${HUB_KEYS}secret/${i}`, 'x');
  a.put('menu', 'tea');
  const received = [];
  const device = await world.device([a], { net: { drops: (message) => void received.push(message) } });
  await device.sync();
  expect(await device.values()).toEqual({ menu: 'tea' });
  expect(JSON.stringify(received)).not.toContain('secret');
});

test('a download is whole although the storage has lost the part that had arrived', async () => {
  const world = new World();
  const [a] = await world.cluster('a');
  const device = await world.device([a]);
  await device.sync();
  await device.offline();
  // The digest of a state omits values that expire, so it cannot reveal the loss.
  for (let i = 0; i < 200; i++) a.put(`offer/${i}`, 'x'.repeat(2_000), { ttlMs: DAY });
  let arrived = 0;
  device.net.drops = ({ changes = [] }) => {
    if (arrived >= 20) return true;
    arrived += changes.length;
    return false;
  };
  device.net.up = true;
  device.core.wake();
  await world.pass(100);
  await device.offline();
  const { partial } = device.core.meta;
  expect(partial).not.toEqual([]);
  await device.close();
  for (const id of partial) device.storage.data.pages.delete(id);

  const again = await world.device([a], { storage: device.storage });
  await again.sync();
  expect(Object.keys(await again.values())).toHaveLength(200);
});
