import { describe, expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { json } from '../../src/client/session/json-codec.js';
import { dateOf } from '../../src/client/session/stamp.js';
import { createCluster } from '../../src/testing/library.js';

/* The write that was made later wins. Each rule has its story, and the story of someone who wanted the opposite. */

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const DAY = 24 * HOUR;

/** An office, a shop, and two devices that the shop serves. */
async function openChain(options = {}) {
  const cluster = createCluster();
  onTestFinished(() => cluster.close());
  const office = await cluster.openReplica({ id: 'office', ...options });
  const shop = await cluster.openReplica({ id: 'shop', ...options });
  const till = await cluster.openDevice({ user: 'till', servers: ['shop'], follow: [''] });
  const pad = await cluster.openDevice({ user: 'pad', servers: ['shop'], follow: [''] });
  const session = office.session();
  const settle = async (ms = 0) => {
    await cluster.converge();
    for (let round = 0; ms > 0 && round < 3; round++) await cluster.advance(ms);
    await cluster.converge();
  };
  return {
    cluster,
    office,
    shop,
    till,
    pad,
    session,
    settle,
    /** Runs the steps a minute apart while the devices are offline. They then sync, before the office's writes if `isLagging`. */
    async offline(steps, { isLagging = false, waitMs = MINUTE } = {}) {
      await settle();
      cluster.partition(till, pad, ...(isLagging ? [office] : []));
      for (const step of steps) {
        await cluster.advance(MINUTE);
        await step();
      }
      await settle(waitMs);
      if (isLagging) {
        cluster.partition(office);
        await settle(waitMs);
      }
      cluster.heal();
      await settle();
    },
    /** The value of a key, which is the same everywhere, also after compaction. */
    async agreed(key, waitMs = HOUR) {
      const all = () => Promise.all([office.session(), shop.session(), till, pad].map((it) => valuesOf(it).get(key)));
      const [value, ...others] = await all();
      await settle(waitMs);
      for (const other of [...others, ...(await all())]) expect(other).toEqual(value);
      return value;
    },
    listed: async (replica = office) => (await replica.conflicts().toArray()).map(({ rule }) => rule),
  };
}

const valuesOf = (store, schema?) => store.collection('', json(schema));
const countersOf = (store) => store.counters('');

const SETTINGS = [false, true].flatMap((isLagging) => [MINUTE, HOUR].map((waitMs) => ({ isLagging, waitMs })));

describe.each([...SETTINGS, { isLagging: true, waitMs: 15 * DAY }])(
  'a server that lags: $isLagging, waits of $waitMs ms',
  (setting) => {
    test('each kind of operation loses to a later put or delete, and applies after an earlier one', async () => {
      const chain = await openChain();
      const { till, session } = chain;
      // The first value, the operation, the value of the put, and the result of the operation on that.
      const kinds = {
        increment: [100, (key) => countersOf(till).increment(key, -10), 90, 80],
        append: [1, (key) => till.batch([{ kind: 'append', key, value: '5' }]), 2, 25],
        add: [['a'], (key) => till.sets('').addToSet(key, 'b'), [], ['b']],
        remove: [['a'], (key) => till.sets('').removeFromSet(key, 'a'), ['a', 'c'], ['c']],
        push: [[1], (key) => valuesOf(till).merge(key, 2, 'add-to-list@1'), [7], [7, 2]],
        patch: [{ a: 0, b: 0 }, (key) => valuesOf(till).merge(key, { a: 1 }), { a: 2, b: 0 }, { a: 1, b: 0 }],
      };
      const each = (step) => () => Promise.all(Object.entries(kinds).map(([name, it]) => step(name, it)));
      const roles = ['put', 'deleted', 'after'];
      await each((name, [first]) => Promise.all(roles.map((it) => valuesOf(session).put(`${name}/${it}`, first))))();

      await chain.offline(
        [
          each((name, [, run]) => Promise.all([run(`${name}/put`), run(`${name}/deleted`)])),
          each((name, [, , value]) =>
            Promise.all(['put', 'after'].map((it) => valuesOf(session).put(`${name}/${it}`, value))),
          ),
          each((name) => valuesOf(session).delete(`${name}/deleted`)),
          each((name, [, run]) => run(`${name}/after`)),
        ],
        setting,
      );

      const lost = till.problems.map(({ writes }) => writes[0].key);
      const listed = (await chain.office.conflicts().toArray()).map(({ key }) => key);
      for (const [name, [, , value, applied]] of Object.entries(kinds)) {
        expect(await chain.agreed(`${name}/put`), name).toEqual(value);
        expect(await chain.agreed(`${name}/deleted`, 0), name).toBeUndefined();
        expect(await chain.agreed(`${name}/after`, 0), name).toEqual(applied);
        expect(lost).toContain(`${name}/put`);
        expect(listed).toContain(`${name}/put`);
        expect(lost).not.toContain(`${name}/after`);
      }
    });

    test('a card stays blocked, unless it was unblocked later', async () => {
      const chain = await openChain();
      const [cards, handheld] = [chain.session.sets(''), chain.till.sets('')];
      await cards.put('blocked', ['found', 'stolen']);
      await chain.offline(
        [
          () => handheld.removeFromSet('blocked', 'stolen'),
          () => cards.addToSet('blocked', 'stolen'),
          () => cards.addToSet('blocked', 'found'),
          () => handheld.removeFromSet('blocked', 'found'),
        ],
        setting,
      );
      expect(chain.till.problems.map(({ writes }) => writes[0].member)).toEqual(['stolen']);
      expect(await chain.listed()).toEqual(['overwritten']);
      expect(await chain.agreed('blocked')).toEqual(['stolen']);
    });

    test('a payment does not land on the next guest, but on a bill that was only put again', async () => {
      const chain = await openChain();
      const [bills, pad] = [valuesOf(chain.session), valuesOf(chain.pad)];
      const opened = { guest: 'Eva', paid: false };
      for (const key of ['next', 'same']) await bills.put(key, opened);
      await chain.offline(
        [
          () => Promise.all(['next', 'same'].map((key) => pad.save(key, opened, { ...opened, paid: true }))),
          () => bills.delete('next'),
          () => bills.put('next', { guest: 'Bo', paid: false }),
          () => bills.put('next', { guest: 'Bob', paid: false }),
          () => bills.put('same', { guest: 'Eve', paid: false }),
        ],
        setting,
      );
      expect(chain.pad.problems.map(({ writes }) => writes[0].key)).toContain('next');
      expect(await chain.agreed('next')).toEqual({ guest: 'Bob', paid: false });
      // A server that lacks the put cannot compare the two, and the patch loses like a replica's.
      expect(await chain.agreed('same')).toEqual({ guest: 'Eve', paid: !setting.isLagging });
    });

    test('a removed item returns whole with a save, and stays removed after a merge', async () => {
      const chain = await openChain();
      const [office, pad] = [valuesOf(chain.session), valuesOf(chain.pad)];
      const item = (text, done = false) => ({ text, done });
      const report = { title: 'Ramp', items: { a: item('isolate'), b: item('seal') } };
      const ticked = { ...report, items: { ...report.items, b: item('seal', true) } };
      const keys = ['saved', 'merged', 'added', 'session'];
      for (const key of keys) await office.put(key, report);
      await chain.offline(
        [
          () => Promise.all(keys.map((key) => office.merge(key, { items: { b: null, c: item('dry') } }))),
          () => pad.save('saved', report, ticked),
          () => pad.merge('merged', { items: { b: { done: true } } }),
          () => pad.merge('added', { items: { d: item('paint') } }),
          () => valuesOf(chain.shop.session()).save('session', report, ticked),
        ],
        setting,
      );
      const left = { a: item('isolate'), c: item('dry') };
      expect(chain.pad.problems.map(({ writes }) => writes[0].key)).toEqual(['merged']);
      for (const key of ['saved', 'session'])
        expect((await chain.agreed(key)).items).toEqual({ ...left, b: item('seal', true) });
      expect((await chain.agreed('merged')).items).toEqual(left);
      expect((await chain.agreed('added')).items).toEqual({ ...left, d: item('paint') });
    });

    test("a device's patch leaves a deleted record deleted, and its upserts create one", async () => {
      const chain = await openChain();
      const [office, pad] = [valuesOf(chain.session), valuesOf(chain.pad)];
      const keys = ['part', 'all', 'asked'];
      for (const key of keys) await office.put(key, { name: 'Eva', phone: '1' });
      await chain.offline(
        [
          () => Promise.all(keys.map((key) => office.delete(key))),
          () => pad.merge('part', { phone: '2' }),
          () => pad.merge('all', { name: 'Eva', phone: '2' }),
          () => pad.merge('asked', { phone: '2' }, { create: true }),
          () => pad.merge('new', { phone: '2' }),
        ],
        setting,
      );
      expect(chain.pad.problems.map(({ writes }) => writes[0].key)).toEqual(['part']);
      expect(await chain.agreed('part')).toBeUndefined();
      expect(await chain.agreed('all')).toEqual({ name: 'Eva', phone: '2' });
      for (const key of ['asked', 'new']) expect(await chain.agreed(key)).toEqual({ phone: '2' });
    });
  },
);

describe.each([MINUTE, HOUR])('waits of %i ms', (waitMs) => {
  test('later changes apply on top of an offline put, and earlier ones do not', async () => {
    const chain = await openChain();
    const [tank, gauge] = [countersOf(chain.session), countersOf(chain.till)];
    await tank.put('diesel', 900);
    await chain.offline(
      [
        () => tank.increment('diesel', -7),
        () => gauge.put('diesel', 400),
        () => gauge.putIfAbsent('oil', 50),
        () => tank.increment('diesel', -30),
        () => tank.increment('oil', -5),
        () => gauge.increment('diesel', -1),
      ],
      { waitMs },
    );
    expect([await chain.agreed('diesel'), await chain.agreed('oil')]).toEqual([369, 45]);
    expect(chain.till.problems).toEqual([]);
    expect((await chain.shop.conflicts().toArray()).map(({ operation }) => operation.by)).toEqual([-7]);
  });

  test('a put that loses a field to a later patch keeps its others, and its device is told', async () => {
    const chain = await openChain();
    await valuesOf(chain.session).put('job', { state: 'new', note: '' });
    await chain.offline(
      [
        () => valuesOf(chain.pad).put('job', { state: 'done', note: 'tap' }),
        () => valuesOf(chain.session).merge('job', { state: 'off' }),
      ],
      { waitMs },
    );
    expect(await chain.agreed('job')).toEqual({ state: 'off', note: 'tap' });
    expect(chain.pad.problems.map(({ fields }) => fields)).toEqual([['/state']]);
    await chain.pad.problems[0].retry();
    await chain.settle();
    expect(await chain.agreed('job')).toEqual({ state: 'done', note: 'tap' });
  });

  test('a patch that was made after an unseen new record leaves it alone, unless the device has made that record', async () => {
    const chain = await openChain();
    const [bills, pad] = [valuesOf(chain.session), valuesOf(chain.pad)];
    for (const key of ['theirs', 'own']) await bills.put(key, { guest: 'Eva', paid: false });
    await chain.offline(
      [
        () => bills.merge('own', { guest: 'Eve' }),
        () => Promise.all([bills.delete('theirs'), pad.delete('own')]),
        () =>
          Promise.all([
            bills.put('theirs', { guest: 'Bo', paid: false }),
            pad.put('own', { guest: 'Bo', paid: false }),
          ]),
        () => Promise.all(['theirs', 'own'].map((key) => pad.merge(key, { paid: true }))),
      ],
      { waitMs },
    );
    expect([(await chain.agreed('theirs')).paid, (await chain.agreed('own')).paid]).toEqual([false, true]);

    await pad.merge('theirs', { paid: true });
    await chain.settle();
    expect((await chain.agreed('theirs')).paid).toBe(true);
  });

  test('an operation expires with its value, also if the key has been started again', async () => {
    const chain = await openChain();
    const [office, till] = [countersOf(chain.session), countersOf(chain.till)];
    await office.put('today', 10, { ttlMs: 2.5 * MINUTE });
    const steps = [
      () => till.increment('today', 3),
      () => undefined,
      () => office.increment('today', 1),
      () => till.increment('today', 20),
    ];
    await chain.offline(steps, { waitMs });
    expect(await chain.agreed('today')).toBe(21);
  });
});

test('sales that were made after an offline count apply, however long after it they arrive', async () => {
  const { cluster, till, pad, session, settle, agreed } = await openChain();
  await settle();
  cluster.partition(till, pad);
  await cluster.advance(MINUTE);
  await countersOf(till).increment('beans', -5);
  await cluster.advance(MINUTE);
  await countersOf(pad).put('beans', 1_000);
  await cluster.advance(MINUTE);
  await countersOf(till).increment('beans', -1);
  await cluster.advance(MINUTE);
  cluster.partition(till);
  await settle();
  for (let sale = 0; sale < 300; sale++) await countersOf(session).increment('beans', -1);
  await settle(HOUR);
  cluster.heal();
  await settle();
  expect(await agreed('beans')).toBe(699);
});

test.each([
  [20_000, false],
  [2_000, true],
])(
  '%i sales that lose are one problem, and one retry applies them once. The server lags: %s',
  async (sales, isLagging) => {
    const chain = await openChain();
    const [office, till] = [countersOf(chain.session), countersOf(chain.till)];
    await office.put('beans', 50_000);
    const sell = () => Promise.all(Array.from({ length: sales }, () => till.increment('beans', -1)));
    await chain.offline([sell, () => office.put('beans', 60_000)], { isLagging });
    expect(chain.till.problems.map(({ writes }) => writes)).toEqual([
      [{ key: 'beans', kind: 'increment', by: -sales }],
    ]);

    await till.increment('beans', -1);
    await chain.settle();
    expect(await office.get('beans')).toBe(59_999);

    const [problem] = chain.till.problems;
    await Promise.all([problem.retry(), problem.retry()]);
    await chain.settle(MINUTE);
    expect(await office.get('beans')).toBe(59_999 - sales);
    expect([chain.till.problems, await chain.listed()]).toEqual([[], []]);
  },
);

test('a merge writes every field that it names, and a save only those that differ', async () => {
  const chain = await openChain();
  const [office, pad] = [valuesOf(chain.session), valuesOf(chain.pad)];
  for (const key of ['office', 'merged', 'saved'])
    await office.put(key, key === 'office' ? { locked: true } : { locked: true, by: 'a' });
  await chain.offline([
    () => pad.merge('office', { locked: false }),
    () => office.merge('office', { locked: true }),
    () => Promise.all(['merged', 'saved'].map((key) => office.merge(key, { locked: false }))),
    () => pad.merge('merged', { locked: true, by: 'b' }),
    () => pad.save('saved', { locked: true, by: 'a' }, { locked: true, by: 'b' }),
  ]);
  expect(await chain.agreed('office')).toEqual({ locked: true });
  expect(await chain.agreed('merged')).toEqual({ locked: true, by: 'b' });
  expect(await chain.agreed('saved')).toEqual({ locked: false, by: 'b' });
});

describe('a save', () => {
  const opened = { table: 4, note: '' };

  test.each(['save', 'batch'])('reports the note of one at the same moment, and no other field: %s', async (how) => {
    const { office } = await openChain();
    const save = async (key, changes) => {
      const session = office.session();
      const orders = valuesOf(session);
      if (how === 'save') return (await orders.save(key, opened, { ...opened, ...changes })).overwritten;
      return (await session.batch([orders.part.save(key, opened, { ...opened, ...changes })])).overwritten?.[key];
    };
    for (const key of ['1', '2']) await valuesOf(office.session()).put(key, opened);

    expect(await Promise.all([save('1', { note: 'nuts' }), save('1', { note: 'cake' })])).toEqual([
      undefined,
      { note: 'nuts' },
    ]);
    expect(await Promise.all([save('2', { note: 'nuts' }), save('2', { table: 5 })])).toEqual([undefined, undefined]);
    expect(await valuesOf(office.session()).get('2')).toEqual({ table: 5, note: 'nuts' });
  });

  test("takes a schema's default for no edit, but reports a value that someone has set", async () => {
    const { till, pad, session, settle, listed } = await openChain();
    const schema = z.looseObject({ priority: z.string().default('normal') });
    for (const key of ['1', '2', '3']) await valuesOf(till).put(key, { text: 'leak' });
    await settle();
    const form = await valuesOf(pad, schema).get('1');
    const urgent = { ...form, priority: 'urgent' };

    await valuesOf(pad, schema).save('1', form, { ...form, text: 'drip' });
    await settle();
    await valuesOf(pad, schema).save('1', form, urgent);
    expect((await valuesOf(session, schema).save('2', form, urgent)).overwritten).toBeUndefined();
    await settle();
    expect([await listed(), till.problems, pad.problems]).toEqual([[], [], []]);

    await valuesOf(session).merge('3', { priority: 'low' });
    expect((await valuesOf(session, schema).save('3', form, urgent)).overwritten).toEqual({ priority: 'low' });
  });
});

test("a session's merge is listed if it revives a record unawares, and not if it follows the delete", async () => {
  const chain = await openChain();
  const [office, shop] = [valuesOf(chain.session), valuesOf(chain.shop.session())];
  for (const key of ['unseen', 'seen']) await office.put(key, { name: 'Eva', phone: '1' });
  await office.delete('seen');
  const merge = () => Promise.all(['unseen', 'seen'].map((key) => shop.merge(key, { phone: '2' })));
  await chain.offline([() => office.delete('unseen'), merge], { isLagging: true });
  for (const replica of [chain.office, chain.shop])
    expect((await replica.conflicts().toArray()).map(({ key, rule }) => `${key} ${rule}`)).toEqual(['unseen late']);
});

test.each([MINUTE, HOUR])('a write is dated when its device made it, after waits of %i ms', async (waitMs) => {
  const chain = await openChain();
  const [office, pad] = [valuesOf(chain.session), valuesOf(chain.pad)];
  for (const key of ['patch', 'put']) await office.put(key, { state: 'open' });
  let made = 0;
  const edit = async () => {
    made = chain.cluster.now;
    await Promise.all([pad.merge('patch', { state: 'fixed' }), pad.put('put', { state: 'fixed' })]);
  };
  await chain.offline([edit, () => Promise.all(['patch', 'put'].map((key) => office.put(key, { state: 'off' })))], {
    waitMs,
  });
  await chain.settle(waitMs);

  const conflicts = await office.conflicts().toArray();
  expect(conflicts).toHaveLength(2);
  for (const { lost } of conflicts) expect(Math.abs(dateOf(lost) - made)).toBeLessThan(1_000);
});

test('a time to live counts from when a device makes its write', async () => {
  const { cluster, pad, session, settle } = await openChain();
  await settle();
  cluster.partition(pad);
  await valuesOf(pad).put('short', 'waiting', { ttlMs: 10 * MINUTE });
  await valuesOf(pad).put('long', 'away', { ttlMs: 7 * HOUR });
  await countersOf(pad).put('count', 5, { ttlMs: 10 * MINUTE });
  await countersOf(pad).increment('count', 2);
  await cluster.advance(6 * HOUR);
  await countersOf(pad).increment('count', 1);
  const shown = (store) => Promise.all(['short', 'long', 'count'].map((key) => valuesOf(store).get(key)));
  expect(await shown(pad)).toEqual([undefined, 'away', 1]);

  cluster.heal();
  await settle();
  expect(await shown(session)).toEqual([undefined, 'away', 1]);
  await cluster.advance(HOUR + MINUTE);
  expect(await shown(session)).toEqual([undefined, undefined, 1]);
});

describe('two replicas, of which one restarts', () => {
  async function topUp({ errorMs, isLinked, waitMs = HOUR }) {
    const cluster = createCluster();
    onTestFinished(() => cluster.close());
    const office = await cluster.openReplica({ id: 'office' });
    let kiosk = await cluster.openReplica({ id: 'kiosk' });
    await countersOf(office.session()).put('credits', 50, { ttlMs: 30 * DAY });
    await cluster.converge();
    if (!isLinked) cluster.partition(kiosk);
    await cluster.advance(waitMs);

    cluster.setClock(kiosk, cluster.now + errorMs);
    kiosk = await cluster.restart(kiosk);
    await cluster.converge();
    await cluster.advance(MINUTE);
    await countersOf(kiosk.session()).increment('credits', 5);
    cluster.heal();
    await cluster.converge();
    const lost = (await countersOf(office.session()).conflicts().toArray()).map(({ operation }) => operation.value);
    return [await countersOf(office.session()).get('credits'), lost];
  }

  test('in contact, its fast clock ends no value', async () => {
    expect(await topUp({ errorMs: 40 * DAY, isLinked: true })).toEqual([55, []]);
  });

  test('after isolation, the value that its fast clock has ended is listed', async () => {
    expect(await topUp({ errorMs: 40 * DAY, isLinked: false })).toEqual([5, [50]]);
  });

  test('a value that has really expired is started again, and not listed', async () => {
    expect(await topUp({ errorMs: 0, isLinked: false, waitMs: 40 * DAY })).toEqual([5, []]);
  });
});

describe('a lost sale is restored once', () => {
  async function withLostSales() {
    const chain = await openChain();
    const [office, till] = [countersOf(chain.session), countersOf(chain.till)];
    await office.put('beans', 100);
    await chain.offline([
      () => till.increment('beans', -10),
      () => till.increment('beans', -10),
      () => office.put('beans', 200),
    ]);
    const stamps = (await office.conflicts().toArray()).map(({ lost }) => lost.stamp);
    return {
      ...chain,
      stamps,
      restore: (replica, at = 0) => countersOf(replica.session()).restore('beans', stamps[at]),
    };
  }

  test('by two sessions at the same moment', async () => {
    const { office, restore, settle, agreed } = await withLostSales();
    await Promise.all([restore(office), restore(office)]);
    await settle();
    expect(await agreed('beans')).toBe(190);
  });

  test.each([MINUTE, DAY])(
    'by two replicas and the device, which are cut off for three times %i ms',
    async (waitMs) => {
      const { office, shop, till, restore, offline, agreed } = await withLostSales();
      await offline([() => restore(office), () => till.problems[0].retry(), () => restore(shop)], {
        isLagging: true,
        waitMs,
      });
      expect(await agreed('beans')).toBe(180);
    },
  );

  test('and an equal sale too', async () => {
    const { office, restore, settle, agreed } = await withLostSales();
    await Promise.all([restore(office, 0), restore(office, 1)]);
    await settle();
    expect(await agreed('beans')).toBe(180);
  });
});
