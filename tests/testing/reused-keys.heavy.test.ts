import { describe, expect, onTestFinished, test } from 'vitest';
import { pickOf, seededRandom } from '../../src/base/random.js';
import { json } from '../../src/client/session/json-codec.js';
import { createCluster } from '../../src/testing/library.js';

/* A record that was deleted and created again is a new record, also for a replica that has heard of neither. */

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

const roomsOf = (store) => store.collection('room/', json());

async function openHotel() {
  const cluster = createCluster();
  onTestFinished(() => cluster.close());
  const office = await cluster.openReplica({ id: 'office' });
  const shop = await cluster.openReplica({ id: 'shop' });
  const till = await cluster.openDevice({ user: 'till', servers: ['shop'], follow: [''] });
  const settle = async (ms) => {
    await cluster.converge();
    for (let round = 0; round < 3; round++) await cluster.advance(ms / 3);
    await cluster.converge();
  };
  return {
    cluster,
    office,
    shop,
    till,
    settle,
    atOffice: roomsOf(office.session()),
    atShop: roomsOf(shop.session()),
    /** The record and the rules of its conflicts. They are the same everywhere, also after compaction. */
    async agreed(key = '12') {
      const read = async (replica) => [
        await roomsOf(replica.session()).get(key),
        (await roomsOf(replica.session()).conflicts().toArray()).filter((it) => it.key === key).map(({ rule }) => rule),
      ];
      cluster.heal();
      await cluster.converge();
      const first = await read(office);
      expect(await read(shop)).toEqual(first);
      await settle(3 * HOUR);
      expect([await read(office), await read(shop)]).toEqual([first, first]);
      expect(await roomsOf(till).get(key)).toEqual(first[0]);
      return first;
    },
  };
}

const CREATIONS = {
  put: (rooms, record, key = '12') => rooms.put(key, record),
  save: (rooms, record, key = '12') => rooms.save(key, undefined, record),
  merge: (rooms, record, key = '12') => rooms.merge(key, record),
  putIfAbsent: (rooms, record, key = '12') => rooms.putIfAbsent(key, record),
};

async function edit(rooms, fields, key = '12') {
  const opened = await rooms.get(key);
  await rooms.save(key, opened, { ...opened, ...fields });
}

const SETTINGS = Object.keys(CREATIONS).flatMap((by) => [MINUTE, HOUR, 15 * DAY].map((waitMs) => ({ by, waitMs })));

describe.each(SETTINGS)('records that are created by $by, and waits of $waitMs ms', ({ by, waitMs }) => {
  const create = CREATIONS[by];

  /** Kim is the second guest of the room. The shop is then cut off. */
  async function withKim() {
    const hotel = await openHotel();
    const { cluster, atOffice, office, settle } = hotel;
    await create(atOffice, { guest: 'Max' });
    await atOffice.delete('12');
    await create(atOffice, { guest: 'Kim' });
    await settle(waitMs);
    cluster.partition(office);
    await cluster.advance(MINUTE);
    return hotel;
  }

  test("saves of Kim's form leave the next guest's record alone, and are listed", async () => {
    const { atOffice, atShop, settle, agreed } = await withKim();
    await atOffice.delete('12');
    await settle(waitMs);
    await create(atOffice, { guest: 'Lou' });
    await edit(atOffice, { nights: 2 });
    await settle(waitMs);
    await edit(atShop, { allergy: 'nuts' });
    await settle(MINUTE);
    await edit(atShop, { paid: true });
    expect(await agreed()).toEqual([{ guest: 'Lou', nights: 2 }, ['inapplicable', 'inapplicable']]);

    await edit(atShop, { paid: false });
    expect((await agreed())[0]).toEqual({ guest: 'Lou', nights: 2, paid: false });
  });

  test("a save at the shop's device also fails, and appears in its problems", async () => {
    const { atOffice, till, settle, agreed } = await withKim();
    await atOffice.delete('12');
    await create(atOffice, { guest: 'Lou' });
    await settle(waitMs);
    await edit(roomsOf(till), { allergy: 'nuts' });
    await settle(MINUTE);
    expect(await agreed()).toEqual([{ guest: 'Lou' }, ['inapplicable']]);
    expect(till.problems).toHaveLength(1);
  });

  test("they apply if the office has only put Kim's record again", async () => {
    const { atOffice, atShop, settle, agreed } = await withKim();
    await atOffice.put('12', { guest: 'Kim', nights: 2 });
    await settle(waitMs);
    await edit(atShop, { allergy: 'nuts' });
    expect(await agreed()).toEqual([{ guest: 'Kim', nights: 2, allergy: 'nuts' }, []]);
  });

  test('and if both sides have created the record after one delete', async () => {
    const { cluster, office, atOffice, atShop, settle, agreed } = await withKim();
    await atOffice.delete('12');
    cluster.heal();
    await settle(waitMs);
    cluster.partition(office);
    await create(atShop, { guest: 'Lou' });
    await settle(MINUTE);
    await create(atOffice, { guest: 'Lou' });
    await settle(waitMs);
    await edit(atShop, { allergy: 'nuts' });
    expect((await agreed())[0]).toEqual({ guest: 'Lou', allergy: 'nuts' });
  });
});

describe('the office has put the next guest', () => {
  async function withLou() {
    const hotel = await openHotel();
    const { cluster, atOffice, office, settle } = hotel;
    await office.keepHistory('room/', 7 * DAY);
    await atOffice.put('12', { guest: 'Kim' });
    await settle(HOUR);
    cluster.partition(office);
    await atOffice.delete('12');
    await atOffice.put('12', { guest: 'Lou' });
    await settle(HOUR);
    return hotel;
  }

  test('a merge, which would also create the record, changes it and is listed', async () => {
    const { atShop, agreed } = await withLou();
    await atShop.merge('12', { cleaned: true });
    expect(await agreed()).toEqual([{ guest: 'Lou', cleaned: true }, ['late']]);
  });

  test('a save that was meant for the room can be restored', async () => {
    const { atOffice, atShop, agreed } = await withLou();
    await edit(atShop, { cleaned: true });
    await agreed();
    const [{ lost }] = await atOffice.conflicts().toArray();
    await atOffice.restore('12', lost.stamp);
    expect((await agreed())[0]).toEqual({ guest: 'Lou', cleaned: true });
  });

  test('the past values lack the save too', async () => {
    const { cluster, atOffice, atShop, agreed } = await withLou();
    await edit(atShop, { allergy: 'nuts' });
    await cluster.advance(MINUTE);
    const asOf = new Date(cluster.now);
    await agreed();
    await atOffice.put('12', { guest: 'Max' });
    expect(await atOffice.get('12', { asOf })).toEqual({ guest: 'Lou' });
  });
});

const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

test.each(Array.from({ length: 30 }, (_, n) => FIRST_SEED + n))(
  'seed %i: the last guest has the notes that were made on its record, and no others',
  async (seed) => {
    const { cluster, office, atOffice, atShop, settle, agreed } = await openHotel();
    const random = seededRandom(seed);
    const pick = (from) => pickOf(from, random);
    const checkIn = (guest) => pick(Object.values(CREATIONS))(atOffice, { guest });
    let expected = { guest: 0 };
    await checkIn(0);
    await settle(MINUTE);
    for (let step = 1; step <= 25; step++) {
      await cluster.advance(pick([1, MINUTE, MINUTE, HOUR, 2 * DAY]));
      const action = pick(['cut', 'cut', 'heal', 'next', atShop, atShop, atShop, atOffice]);
      if (action === 'cut') cluster.partition(office);
      else if (action === 'heal') cluster.heal();
      else if (action === 'next') {
        await atOffice.delete('12');
        await cluster.advance(pick([1, HOUR]));
        await checkIn(step);
        expected = { guest: step };
      } else {
        const opened = await action.get('12');
        if (opened === undefined) continue;
        await action.save('12', opened, { ...opened, [`note${step}`]: true });
        if (opened.guest === expected.guest) expected[`note${step}`] = true;
      }
    }
    expect((await agreed())[0]).toEqual(expected);
  },
);
