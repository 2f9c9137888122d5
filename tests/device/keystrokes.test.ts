import { describe, expect, test } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { DAY, World } from './world.js';

/* A text field writes each keystroke. Of those that lose, only the last is a conflict. */

const TEXTS = [...'Oat drink'].map((_, at) => 'Oat drink'.slice(0, at + 1));
const itemsOf = (device) => device.collection('item/', json());
const WRITES = {
  patches: (device, name) => itemsOf(device).merge('1', { name }, { create: false }),
  puts: (device, name) => itemsOf(device).put('1', { name }),
};
const nameIn = (text) => JSON.parse(text).name;
const problemsOf = (device) => device.problems.map(({ writes }) => nameIn(writes[0].value));

async function shop() {
  const world = new World({ limits: { aloneWritesMax: 0 } });
  const [server] = await world.cluster('a');
  server.put('item/1', '{"name":"tea"}');
  const [ana, ben] = [await world.device([server]), await world.device([server], { user: 'ben' })];
  for (const device of [ana, ben]) {
    await device.sync();
    await device.offline();
  }
  world.jump(1_000);
  return { world, server, ana, ben };
}

describe.each(['patches', 'puts'])('nine keystrokes, written as %s,', (kind) => {
  describe.each([false, true])('with compaction: %s,', (compacts) => {
    test.each(['patches', 'puts'])('are one conflict with the last text if %s overwrite them', async (other) => {
      const { world, server, ana, ben } = await shop();
      for (const text of TEXTS) {
        await WRITES[kind](ana, text);
        await ana.sync();
      }
      if (compacts) await world.compact([server]);
      world.jump(DAY);
      await WRITES[other](ben, 'Soy drink');
      for (const device of [ben, ana]) await device.sync();
      expect(nameIn(server.get('item/1'))).toBe('Soy drink');
      const lost = ['Oat drink'];
      for (const pass of [() => undefined, () => world.compact([server])]) {
        await pass();
        expect([problemsOf(ana), server.losers().map(nameIn)]).toEqual([lost, lost]);
      }
    });

    test('are one conflict if the item was deleted before they arrive, even if they arrive one by one', async () => {
      const { world, server, ana, ben } = await shop();
      for (const text of TEXTS) await WRITES[kind](ana, text);
      world.jump(DAY);
      await itemsOf(ben).delete('1');
      await ben.sync();
      if (compacts) await world.compact([server]);
      await ana.sync();
      expect([problemsOf(ana), server.losers().map(nameIn)]).toEqual([['Oat drink'], ['Oat drink']]);
    });

    test('retract the conflict of the earlier ones, if the device made them before it saw the winner', async () => {
      const { world, server, ana, ben } = await shop();
      for (const text of TEXTS.slice(0, 3)) await WRITES[kind](ana, text);
      await ana.sync();
      await ana.offline();
      for (const text of TEXTS.slice(3)) await WRITES[kind](ana, text);
      world.jump(DAY);
      await WRITES[kind](ben, 'Soy drink');
      await ben.sync();
      expect(server.losers().map(nameIn)).toEqual(['Oat']);
      if (compacts) await world.compact([server]);
      for (const device of [ana, ben]) await device.sync();
      expect([problemsOf(ana), problemsOf(ben), server.losers().map(nameIn)]).toEqual([
        ['Oat drink'],
        [],
        ['Oat drink'],
      ]);
    });
  });

  test('stay a conflict when the device writes again after it has seen the winner', async () => {
    const { world, server, ana, ben } = await shop();
    for (const text of TEXTS) await WRITES[kind](ana, text);
    await ana.sync();
    world.jump(DAY);
    await WRITES[kind](ben, 'Soy drink');
    for (const device of [ben, ana]) await device.sync();
    await WRITES[kind](ana, 'Rice drink');
    await ana.sync();
    expect([problemsOf(ana), server.losers().map(nameIn)]).toEqual([['Oat drink'], ['Oat drink']]);
  });
});

test('a patch stays a conflict for the fields that its writer has not set again', async () => {
  const { server, ana, ben } = await shop();
  await itemsOf(ana).merge('1', { name: 'Oat', size: { ml: 200 } });
  await itemsOf(ana).merge('1', { name: 'Oat drink' });
  await ana.sync();
  await itemsOf(ben).merge('1', { name: 'Soy drink', size: { ml: 500 } });
  await ben.sync();
  expect(server.losers().map(nameIn)).toEqual(['Oat', 'Oat drink']);
});

test('a device lists the conflicts of a prefix', async () => {
  const { world, server, ana } = await shop();
  for (const key of ['item/1', 'item/20']) {
    server.put(key, '{"name":"tea"}');
    server.apply(key, { kind: 'putIfAbsent', value: new TextEncoder().encode('{}') });
  }
  await ana.sync();
  expect(await world.until(itemsOf(ana).conflicts({ prefix: '2' }))).toMatchObject([{ key: '20' }]);
});

test.each([false, true])(
  'puts from before a device was reopened are no conflicts (the first is synced: %s)',
  async (isSynced) => {
    const { world, server, ana: first, ben } = await shop();
    let ana = first;
    for (const text of TEXTS.slice(0, 3)) {
      await WRITES.puts(ana, text);
      if (isSynced && ana === first) await ana.sync();
      await ana.close();
      ana = await world.device([server], { storage: ana.storage, net: { up: false } });
    }
    world.jump(DAY);
    await WRITES.puts(ben, 'Soy drink');
    for (const device of [ben, ana]) await device.sync();
    expect([problemsOf(ana), server.losers().map(nameIn)]).toEqual([['Oat'], ['Oat']]);
  },
);
