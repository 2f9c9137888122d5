import { describe, expect, onTestFinished, test } from 'vitest';
import { pickOf, seededRandom } from '../../src/base/random.js';
import { json } from '../../src/client/session/json-codec.js';
import { createCluster } from '../../src/testing/library.js';

/* A form stays open while its writer receives the next record of its key. Its save must leave that record alone. */

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

const roomsOf = (store, codec = json()) => store.collection('room/', codec);

async function openHotel() {
  const cluster = createCluster();
  onTestFinished(() => cluster.close());
  const office = await cluster.openReplica({ id: 'office' });
  const shop = await cluster.openReplica({ id: 'shop' });
  const till = await cluster.openDevice({ user: 'till', servers: ['shop'], follow: [''] });
  const settle = async (ms = MINUTE) => {
    await cluster.converge();
    for (let round = 0; round < 3; round++) await cluster.advance(ms / 3);
    await cluster.converge();
  };
  const atOffice = roomsOf(office.session());
  return {
    cluster,
    office,
    shop,
    till,
    settle,
    atOffice,
    stores: { session: shop.session(), device: till },
    async checkIn(record, rooms = atOffice) {
      await rooms.delete('12');
      await rooms.put('12', record);
    },
    /** The record, and the number of its conflicts that lack a field. They are the same everywhere, also after compaction. */
    async agreed() {
      const read = async (replica) => {
        const rooms = roomsOf(replica.session());
        const losses = (await rooms.conflicts().toArray()).filter(({ fields }) => fields?.length !== 0);
        return [await rooms.get('12'), losses.length];
      };
      cluster.heal();
      await settle();
      const first = await read(office);
      await settle(3 * HOUR);
      expect([await read(office), await read(shop)]).toEqual([first, first]);
      expect(await roomsOf(till).get('12')).toEqual(first[0]);
      return first;
    },
  };
}

/** Each returns the function that reads the room, as a form would. */
const READS = {
  get: (rooms) => () => rooms.get('12'),
  getMany: (rooms) => async () => (await rooms.getMany(['12'])).get('12'),
  scan: (rooms) => async () => (await rooms.scan().toArray())[0]?.value,
  query: (rooms) => async () => (await rooms.query())[0]?.value,
  'a live key': (rooms) => {
    let shown = null;
    onTestFinished(rooms.live('12', (value) => (shown = value)));
    return () => shown;
  },
  'a live index': (rooms) => {
    let shown = null;
    rooms.index('guest', ({ guest }) => guest);
    onTestFinished(rooms.live({ index: 'guest' }, (rows) => (shown = rows[0]?.value)));
    return () => shown;
  },
};

/** What a framework, or a trip to a browser and back, makes of a value. */
const COPIES = {
  'a proxy': (value) => new Proxy(value, {}),
  'a clone': (value) => structuredClone(value),
  'the sorted JSON': (value) => JSON.parse(JSON.stringify(value, Object.keys(value).sort().reverse())),
};

const WRITERS = ['session', 'device'];

describe.each(WRITERS)('the form of a %s', (writer) => {
  /** Kim is the second guest of the room. */
  async function withKim({ by = 'get', codec = json() } = {}) {
    const hotel = await openHotel();
    const rooms = roomsOf(hotel.stores[writer], codec);
    const read = READS[by](rooms);
    await hotel.office.keepHistory('room/', 7 * DAY);
    await hotel.atOffice.put('12', { guest: 'Max' });
    await hotel.checkIn({ guest: 'Kim' });
    await hotel.settle();
    const save = (opened, fields) => rooms.save('12', opened, { ...opened, ...fields });
    return { ...hotel, rooms, read, save, opened: await read() };
  }

  describe.each(Object.keys(READS))('that has opened on %s', (by) => {
    test.each([MINUTE, 15 * DAY])('leaves the next guest alone after %i ms, and is listed', async (waitMs) => {
      const { opened, save, read, checkIn, settle, agreed, till } = await withKim({ by });
      await checkIn({ guest: 'Lou' });
      await settle(waitMs);
      await save(opened, { allergy: 'nuts' });
      expect(await agreed()).toEqual([{ guest: 'Lou' }, 1]);
      expect(till.problems).toHaveLength(writer === 'device' ? 1 : 0);

      await save(await read(), { nights: 2 });
      expect(await agreed()).toEqual([{ guest: 'Lou', nights: 2 }, 1]);
    });

    test('applies to a record that was only put and patched meanwhile', async () => {
      const { opened, save, atOffice, settle, agreed } = await withKim({ by });
      await atOffice.put('12', { guest: 'Kim', nights: 2 });
      await atOffice.merge('12', { paid: true });
      await settle(3 * HOUR);
      await save(opened, { allergy: 'nuts' });
      expect(await agreed()).toEqual([{ guest: 'Kim', nights: 2, paid: true, allergy: 'nuts' }, 0]);
    });

    test('applies to a successor with the same content, if it has opened on that', async () => {
      const { save, read, checkIn, settle, agreed } = await withKim({ by });
      await checkIn({ guest: 'Kim' });
      await settle();
      await save(await read(), { allergy: 'nuts' });
      expect(await agreed()).toEqual([{ guest: 'Kim', allergy: 'nuts' }, 0]);
    });
  });

  test('overwrites no field of the next guest, and reports none as overwritten', async () => {
    const { opened, save, checkIn, settle, agreed } = await withKim();
    await checkIn({ guest: 'Lou' });
    await settle();
    expect(await save(opened, { guest: 'Kim Lee' })).not.toHaveProperty('overwritten');
    expect(await agreed()).toEqual([{ guest: 'Lou' }, 1]);
  });

  test('fails with a schema that freezes its values', async () => {
    const codec = json({
      '~standard': { version: 1, vendor: 'test', validate: (it) => ({ value: Object.freeze(it) }) },
    });
    const { opened, save, checkIn, settle, agreed } = await withKim({ codec });
    await checkIn({ guest: 'Lou' });
    await settle();
    await save(opened, { allergy: 'nuts' });
    expect(await agreed()).toEqual([{ guest: 'Lou' }, 1]);
  });

  test('fails in a batch', async () => {
    const { opened, rooms, stores, checkIn, settle, agreed } = await withKim();
    await checkIn({ guest: 'Lou' });
    await settle();
    await stores[writer].batch([rooms.part.put('1', {}), rooms.part.save('12', opened, { ...opened, paid: true })]);
    expect(await agreed()).toEqual([{ guest: 'Lou' }, 1]);
  });

  test('fails if it has gone on from the value that it last saved', async () => {
    const { opened, rooms, save, checkIn, settle, agreed } = await withKim();
    const edited = { ...opened, nights: 2 };
    await rooms.save('12', opened, edited);
    await settle();
    await checkIn({ guest: 'Lou' });
    await settle();
    await save(edited, { allergy: 'nuts' });
    expect(await agreed()).toEqual([{ guest: 'Lou' }, 1]);
  });

  test.each([0, MINUTE])('fails if its own writer has checked the next guest in, %i ms before', async (waitMs) => {
    const { opened, rooms, save, checkIn, settle, agreed, cluster, till } = await withKim();
    if (waitMs === 0) cluster.partition(till);
    await checkIn({ guest: 'Lou' }, rooms);
    if (waitMs > 0) await settle(waitMs);
    await save(opened, { allergy: 'nuts' });
    expect(await agreed()).toEqual([{ guest: 'Lou' }, 1]);
  });

  test.each([MINUTE, 3 * HOUR])('fails if it shows a save that was made cut off, %i ms later', async (waitMs) => {
    const { opened, read, save, checkIn, settle, agreed, cluster, office } = await withKim();
    cluster.partition(office);
    await checkIn({ guest: 'Lou' });
    await settle();
    await save(opened, { nights: 2 });
    await settle();
    const reopened = await read();
    cluster.heal();
    await settle(waitMs);
    await save(reopened, { allergy: 'nuts' });
    expect(await agreed()).toEqual([{ guest: 'Lou' }, 2]);
  });

  test('fails again when its user tries again', async () => {
    const { opened, save, checkIn, settle, atOffice } = await withKim();
    await checkIn({ guest: 'Lou' });
    for (const allergy of ['nuts', 'peanuts']) {
      await settle();
      await save(opened, { allergy });
    }
    await settle(3 * HOUR);
    expect(await atOffice.get('12')).toEqual({ guest: 'Lou' });
    expect((await atOffice.conflicts().toArray()).at(-1).operation.value).toEqual({ allergy: 'peanuts' });
  });

  test('revives no record that its writer has deleted, unless it is saved as a new one', async () => {
    const { opened, rooms, save, agreed } = await withKim();
    await rooms.delete('12');
    await save(opened, { allergy: 'nuts' });
    expect(await agreed()).toEqual([undefined, 1]);

    await rooms.save('12', undefined, opened);
    expect((await agreed())[0]).toEqual({ guest: 'Kim' });
  });

  test('has plain values, which may be cloned, frozen or behind a proxy', async () => {
    const { opened, rooms, agreed } = await withKim();
    expect(Reflect.ownKeys(opened)).toEqual(['guest']);
    const refuse = () => expect.unreachable('the value was changed');
    const proxy = new Proxy({ ...opened, a: 1 }, { set: refuse, defineProperty: refuse });
    await rooms.save('12', opened, proxy);
    await rooms.save('12', Object.freeze(opened), Object.freeze({ ...opened, b: 2 }));
    await rooms.save('12', structuredClone(opened), { ...opened, c: 3 });
    expect(await agreed()).toEqual([{ guest: 'Kim', a: 1, b: 2, c: 3 }, 0]);
  });

  test('applies under another key, as a template', async () => {
    const { rooms, atOffice, checkIn, settle } = await withKim();
    await atOffice.put('1', { guest: 'Ann' });
    await settle();
    const template = await rooms.get('1');
    await checkIn({ guest: 'Lou' });
    await settle();
    await rooms.save('12', template, { ...template, nights: 2 });
    await settle();
    expect(await atOffice.get('12')).toEqual({ guest: 'Lou', nights: 2 });
  });

  describe.each(Object.keys(COPIES))('that keeps %s of its value', (how) => {
    test.each(Object.keys(READS))('leaves the next guest alone, after %s', async (by) => {
      const { opened, save, read, checkIn, settle, agreed } = await withKim({ by });
      await checkIn({ guest: 'Lou' });
      await settle(DAY);
      const ofLou = await read();
      await save(COPIES[how](opened), { allergy: 'nuts' });
      await save(COPIES[how](ofLou), { nights: 2 });
      expect(await agreed()).toEqual([{ guest: 'Lou', nights: 2 }, 1]);
    });

    test('applies at each keystroke, beside the changes of others', async () => {
      const { opened, save, atOffice, settle, agreed } = await withKim();
      const copy = COPIES[how](opened);
      await atOffice.merge('12', { paid: true });
      for (const allergy of ['n', 'nu', 'nuts']) {
        await settle();
        await save(copy, { allergy });
      }
      expect((await agreed())[0]).toEqual({ guest: 'Kim', paid: true, allergy: 'nuts' });
    });

    test('fails if it has gone on from the value that it last saved', async () => {
      const { opened, save, checkIn, settle, agreed } = await withKim();
      await save(COPIES[how](opened), { nights: 2 });
      await settle();
      await checkIn({ guest: 'Lou' });
      await settle();
      await save(COPIES[how]({ guest: 'Kim', nights: 2 }), { allergy: 'nuts' });
      expect(await agreed()).toEqual([{ guest: 'Lou' }, 1]);
    });
  });

  test('fails if it edits the value of the read, and keeps a copy with the defaults of a schema', async () => {
    const validate = (it) => ({ value: { nights: 1, ...it } });
    const codec = json({ '~standard': { version: 1, vendor: 'test', validate } });
    const { opened: edited, rooms, checkIn, settle, agreed } = await withKim({ codec });
    const opened = structuredClone(edited);
    edited.allergy = 'nuts';
    await checkIn({ guest: 'Lou' });
    await settle();
    await rooms.save('12', opened, edited);
    expect(await agreed()).toEqual([{ guest: 'Lou' }, 1]);
  });

  test.each([
    [19, { guest: 'Lou' }],
    [45, { guest: 'Lou', allergy: 'nuts' }],
  ])('recognizes its copy within the limit: after reads of %i times 100 kB, the room has %j', async (count, room) => {
    const { opened, save, rooms, atOffice, checkIn, settle, agreed } = await withKim();
    await checkIn({ guest: 'Lou' });
    for (let n = 0; n < count; n++) await atOffice.put(`plan/${n}`, { drawing: 'x'.repeat(100_000) });
    await settle();
    await rooms.scan().toArray();
    await save(structuredClone(opened), { allergy: 'nuts' });
    expect((await agreed())[0]).toEqual(room);
  });

  test('applies if it uses one object for the edits of each guest', async () => {
    const { opened, rooms, read, atOffice, checkIn, settle, agreed } = await withKim();
    const edited = { ...opened, nights: 1 };
    await rooms.save('12', opened, edited);
    await settle();
    await checkIn({ guest: 'Lou' });
    await settle();
    await rooms.save('12', await read(), Object.assign(edited, { guest: 'Lou', nights: 2 }));
    await atOffice.merge('12', { paid: true });
    await settle();
    await rooms.save('12', edited, { ...edited, allergy: 'nuts' });
    expect(await agreed()).toEqual([{ guest: 'Lou', nights: 2, paid: true, allergy: 'nuts' }, 0]);
  });

  test('applies to a successor with the same content, if another program has read that for it', async () => {
    const { save, checkIn, settle, agreed } = await withKim();
    await checkIn({ guest: 'Kim' });
    await settle();
    await save({ guest: 'Kim' }, { allergy: 'nuts' });
    expect(await agreed()).toEqual([{ guest: 'Kim', allergy: 'nuts' }, 0]);
  });

  describe.each(WRITERS)('that a %s elsewhere has opened, with its version', (reader) => {
    /** The form goes through a browser, and its writer has never read the room. */
    async function withForm() {
      const hotel = await openHotel();
      const { cluster, office, atOffice, checkIn, settle, stores } = hotel;
      const pad = await cluster.openDevice({ user: 'pad', servers: ['office'], follow: [''] });
      const theirs = roomsOf(reader === 'session' ? office.session() : pad);
      await atOffice.put('12', { guest: 'Max' });
      await checkIn({ guest: 'Kim' });
      await settle();
      const read = await theirs.get('12');
      const { opened, version } = JSON.parse(JSON.stringify({ opened: read, version: theirs.versionOf('12', read) }));
      const [store, edited] = [stores[writer], { ...opened, allergy: 'nuts' }];
      const rooms = roomsOf(store);
      const saves = {
        alone: () => rooms.save('12', opened, edited, { version }),
        'in a batch': () => store.batch([rooms.part.save('12', opened, edited, { version })]),
      };
      return { ...hotel, saves };
    }

    test.each([
      ['Lou', 'alone', MINUTE],
      ['Lou', 'in a batch', 15 * DAY],
      ['Kim', 'alone', MINUTE],
    ])('leaves the next guest %s alone, saved %s after %i ms', async (guest, how, waitMs) => {
      const { saves, checkIn, settle, agreed } = await withForm();
      await checkIn({ guest });
      await settle(waitMs);
      await saves[how]();
      expect(await agreed()).toEqual([{ guest }, 1]);
    });

    test('applies beside the changes of others', async () => {
      const { saves, atOffice, settle, agreed } = await withForm();
      await atOffice.put('12', { guest: 'Kim', nights: 2 });
      await atOffice.merge('12', { paid: true });
      await settle(15 * DAY);
      await saves.alone();
      expect(await agreed()).toEqual([{ guest: 'Kim', nights: 2, paid: true, allergy: 'nuts' }, 0]);
    });
  });

  test('gives a copy the version of its read, and refuses other values and versions', async () => {
    const { rooms, opened, agreed } = await withKim();
    expect(rooms.versionOf('12', new Proxy(opened, {}))).toBe(rooms.versionOf('12', opened));
    expect(() => rooms.versionOf('12', { guest: 'Ada' })).toThrow('not from a recent read of "room/12"');
    expect(() => rooms.versionOf('13', opened)).toThrow('not from a recent read of "room/13"');
    for (const version of ['', 'undefined', '-1', '1e3', '9'.repeat(20), 7, null]) {
      const saving = rooms.save('12', opened, { guest: 'Ada' }, { version });
      await expect(saving).rejects.toMatchObject({ code: 'ERR_OPTION' });
    }
    expect(await agreed()).toEqual([{ guest: 'Kim' }, 0]);
  });

  /** Makes the changes at the office, and undoes them. */
  async function undone({ cluster, office, settle }, change) {
    const since = new Date(cluster.now);
    await change();
    await settle();
    await office.undo({ prefix: 'room/', since });
    await settle();
  }

  test.each([0, 3 * HOUR])('applies %i ms after an undo of the delete, also of a second one', async (waitMs) => {
    const hotel = await withKim();
    const { opened, save, atOffice, settle, agreed } = hotel;
    for (const field of ['first', 'second']) {
      await undone(hotel, () => atOffice.delete('12'));
      await settle(waitMs);
      await save(opened, { [field]: true });
      await settle();
    }
    expect(await agreed()).toEqual([{ guest: 'Kim', first: true, second: true }, 0]);
  });

  test('applies after an undo of the delete, if the record is older than its history', async () => {
    const hotel = await withKim();
    const { opened, save, atOffice, settle, agreed } = hotel;
    await settle(15 * DAY);
    await undone(hotel, () => atOffice.delete('12'));
    await save(opened, { allergy: 'nuts' });
    expect(await agreed()).toEqual([{ guest: 'Kim', allergy: 'nuts' }, 0]);
  });

  test.each([MINUTE, 15 * DAY])('leaves the next guest alone, whose delete is undone after %i ms', async (waitMs) => {
    const hotel = await withKim();
    const { opened, save, checkIn, atOffice, settle, agreed } = hotel;
    await checkIn({ guest: 'Lou' });
    await settle(waitMs);
    await undone(hotel, () => atOffice.delete('12'));
    await save(opened, { allergy: 'nuts' });
    expect(await agreed()).toEqual([{ guest: 'Lou' }, 1]);
  });

  test.each([true, false])(
    'leaves the last guest alone, whom an undo has brought back (vacant: %s)',
    async (isVacant) => {
      const hotel = await withKim();
      const { read, save, checkIn, atOffice, settle, agreed } = hotel;
      let ofLou = null;
      await undone(hotel, async () => {
        await checkIn({ guest: 'Lou' });
        await settle();
        ofLou = await read();
        if (isVacant) await atOffice.delete('12');
      });
      await save(ofLou, { allergy: 'nuts' });
      expect(await agreed()).toEqual([{ guest: 'Kim' }, 1]);
    },
  );

  test('is listed if it has opened on an import that is then undone, and can be restored', async () => {
    const hotel = await withKim();
    const { read, save, checkIn, atOffice, settle, agreed } = hotel;
    let imported = null;
    await undone(hotel, async () => {
      await checkIn({ guest: 'Kim', source: 'import' });
      await settle();
      imported = await read();
    });
    await save(imported, { allergy: 'nuts' });
    expect(await agreed()).toEqual([{ guest: 'Kim' }, 1]);
    const [{ lost }] = await atOffice.conflicts().toArray();
    await atOffice.restore('12', lost.stamp);
    expect(await agreed()).toEqual([{ guest: 'Kim', allergy: 'nuts' }, 0]);
  });

  test('can be restored onto the next guest', async () => {
    const { opened, save, checkIn, atOffice, settle, agreed } = await withKim();
    await checkIn({ guest: 'Kim', nights: 2 });
    await settle();
    await save(opened, { allergy: 'nuts' });
    await settle();
    const [{ lost }] = await atOffice.conflicts().toArray();
    await atOffice.restore('12', lost.stamp);
    expect(await agreed()).toEqual([{ guest: 'Kim', nights: 2, allergy: 'nuts' }, 0]);
  });
});

describe.each(['get', 'a live key'])("a form that has opened by %s on a device's pending record", (by) => {
  async function withPendingKim() {
    const hotel = await openHotel();
    const { cluster, till, atOffice, settle, checkIn } = hotel;
    const rooms = roomsOf(till);
    const read = READS[by](rooms);
    await atOffice.put('12', { guest: 'Max' });
    await settle();
    cluster.partition(till);
    await checkIn({ guest: 'Kim' }, rooms);
    await cluster.advance(MINUTE);
    const opened = await read();
    return { ...hotel, rooms, save: () => rooms.save('12', opened, { ...opened, allergy: 'nuts' }) };
  }

  test.each([false, true])('applies to it (uploaded first: %s)', async (isUploaded) => {
    const { cluster, atOffice, settle, save, agreed } = await withPendingKim();
    if (isUploaded) {
      cluster.heal();
      await settle();
      await atOffice.merge('12', { nights: 2 });
      await settle();
    }
    await save();
    expect(await agreed()).toEqual([{ guest: 'Kim', allergy: 'nuts', ...(isUploaded && { nights: 2 }) }, 0]);
  });

  test("leaves the office's next guest alone", async () => {
    const { cluster, checkIn, settle, save, agreed } = await withPendingKim();
    cluster.heal();
    await settle();
    await checkIn({ guest: 'Lou' });
    await settle();
    await save();
    expect(await agreed()).toEqual([{ guest: 'Lou' }, 1]);
  });

  test("leaves the device's own next guest alone", async () => {
    const { rooms, checkIn, save, agreed } = await withPendingKim();
    await checkIn({ guest: 'Lou' }, rooms);
    await save();
    expect(await agreed()).toEqual([{ guest: 'Lou' }, 1]);
  });
});

test('a form that has opened on the value of a watch leaves the next guest alone', async () => {
  const { stores, atOffice, checkIn, settle, agreed } = await openHotel();
  const rooms = roomsOf(stores.session);
  await atOffice.put('12', { guest: 'Kim' });
  await settle();
  const watch = rooms.watch({ from: 'start' })[Symbol.asyncIterator]();
  const opened = (await watch.next()).value.value;
  await watch.return();
  await checkIn({ guest: 'Lou' });
  await settle();
  await rooms.save('12', opened, { ...opened, allergy: 'nuts' });
  expect(await agreed()).toEqual([{ guest: 'Lou' }, 1]);
});

const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

test.each(Array.from({ length: 30 }, (_, n) => FIRST_SEED + n))(
  'seed %i: the last guest has the notes of the forms that opened on its record, and no others',
  async (seed) => {
    const { cluster, office, till, stores, atOffice, checkIn, settle, agreed } = await openHotel();
    const random = seededRandom(seed);
    const pick = (from) => pickOf(from, random);
    const writers = [atOffice, roomsOf(stores.session), roomsOf(till)];
    const forms = [];
    let expected = { guest: 0 };
    await atOffice.put('12', expected);
    await settle();
    for (let step = 1; step <= 40; step++) {
      await cluster.advance(pick([1, 1_000, MINUTE, MINUTE, HOUR, DAY]));
      const action = pick(['cut', 'heal', 'heal', 'next', 'open', 'open', 'open', 'save', 'save', 'save']);
      if (action === 'cut') cluster.partition(pick([office, till]));
      else if (action === 'heal') cluster.heal();
      else if (action === 'next') {
        expected = { guest: step };
        await checkIn(expected);
      } else if (action === 'open') {
        const rooms = pick(writers);
        const opened = await rooms.get('12');
        if (opened !== undefined) forms.push({ rooms, opened: pick([opened, structuredClone(opened)]) });
      } else if (forms.length > 0) {
        const { rooms, opened } = pick(forms);
        await rooms.save('12', opened, { ...opened, [`note${step}`]: true });
        if (opened.guest === expected.guest) expected = { ...expected, [`note${step}`]: true };
      }
    }
    expect((await agreed())[0]).toEqual(expected);
  },
);
