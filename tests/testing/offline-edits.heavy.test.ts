import { describe, expect, onTestFinished, test } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { createCluster } from '../../src/testing/library.js';

const HOUR_MS = 3_600_000;

const docs = (store) => store.collection('', json());
const writesOf = (device) => device.problems.flatMap(({ writes }) => writes);

describe.each([2_000, HOUR_MS])('with waits of %i ms,', (waitMs) => {
  /** Two servers with these values, an offline till, and an online kiosk. */
  async function shop(values, options = {}) {
    const cluster = createCluster();
    onTestFinished(() => cluster.close());
    const server = await cluster.openReplica({ id: 'office' });
    const depot = await cluster.openReplica({ id: 'depot' });
    const open = (user) => cluster.openDevice({ user, servers: ['office'], follow: [''] });
    const [office, till, kiosk] = [server.session(), await open('till'), await open('kiosk')];
    for (const [key, value] of Object.entries(values)) await docs(office).put(key, value, options);
    await cluster.converge();
    cluster.partition(till);
    await cluster.advance(1_000);
    const wait = async () => {
      for (let round = 0; round < 2; round++) await cluster.advance(waitMs);
    };
    const sync = async () => {
      await wait();
      cluster.heal();
      await cluster.converge();
    };
    const listed = (at = server) => at.conflicts().toArray();
    return { cluster, server, depot, office, till, kiosk, wait, sync, listed };
  }

  test('an old unblocking does not free a card that was blocked again, until it is retried', async () => {
    const { office, depot, till, kiosk, wait, sync, listed } = await shop({ set: ['card'], doc: { blocked: true } });
    for (const store of [till, office]) {
      await store.sets('').removeFromSet('set', 'card');
      await docs(store).merge('doc', { blocked: false });
    }
    await wait();
    await kiosk.sets('').addToSet('set', 'card');
    await docs(kiosk).merge('doc', { blocked: true });
    await sync();
    const values = async () => [await docs(office).get('set'), await docs(office).get('doc')];
    expect(await values()).toEqual([['card'], { blocked: true }]);
    expect(till.problems.map(({ wonBy }) => wonBy)).toEqual(['kiosk', 'kiosk']);
    expect(await listed(depot)).toMatchObject([
      { rule: 'overwritten', operation: { kind: 'setRemove', member: 'card' } },
      { rule: 'overwritten', operation: { value: '{"blocked":false}' }, fields: ['/blocked'] },
    ]);

    for (const problem of till.problems) await problem.retry();
    await sync();
    expect([await values(), await listed(), till.problems]).toEqual([[[], { blocked: false }], [], []]);
  });

  test('a field that was changed back is contested, although its trail is thinned', async () => {
    const { cluster, office, till, wait, sync } = await shop({ card: {} });
    await docs(office).merge('card', { state: 'blocked' });
    await sync();
    cluster.partition(till);
    await docs(till).merge('card', { state: 'free' });
    await wait();
    for (let i = 0; i < 40; i++) await docs(office).merge('card', { state: i < 39 ? `free ${i}` : 'blocked' });
    await sync();
    expect([await docs(office).get('card'), till.problems.length]).toEqual([{ state: 'blocked' }, 1]);
  });

  const FIRST = { note: '', to: { city: 'Bern' }, paid: false };
  test.each([
    ['a patch', (it) => it.merge('7', { note: 'new' }), ['/note']],
    ['a put', (it) => it.put('7', { ...FIRST, note: 'new' }), ['/note']],
    ['a form', (it) => it.save('7', FIRST, { ...FIRST, note: 'new' }), ['/note']],
    [
      'a conditional put',
      (it) => it.merge('7', { ...FIRST, note: 'new' }, 'first-wins@1', { expects: FIRST }),
      ['/note'],
    ],
    ['the removal of an object', (it) => it.merge('7', { note: 'new', to: null }), ['/note', '/to/zip']],
  ])('a patch loses only the fields that %s has changed later', async (_, write, fields) => {
    const { office, till, wait, sync, listed } = await shop({ 7: FIRST });
    const patch = { note: 'old', to: { zip: 3000 }, paid: true };
    await docs(till).merge('7', patch);
    await wait();
    await write(docs(office));
    await sync();
    const to = fields.includes('/to/zip') ? undefined : { city: 'Bern', zip: 3000 };
    expect(await docs(office).get('7')).toEqual({ note: 'new', to, paid: true });
    expect(till.problems).toMatchObject([{ fields, writes: [{ value: JSON.stringify(patch) }] }]);

    await wait();
    await office.restore('7', (await listed()).at(-1).lost.stamp);
    expect(await docs(office).get('7')).toMatchObject(patch);
  });

  test('an old form keeps a later change of a field that it only repeats', async () => {
    const { office, till, wait, sync, listed } = await shop({ 7: FIRST });
    await docs(till).save('7', FIRST, { ...FIRST, note: 'no sugar' });
    await wait();
    await docs(office).merge('7', { paid: true });
    await sync();
    expect([await docs(office).get('7'), await listed()]).toEqual([{ ...FIRST, note: 'no sugar', paid: true }, []]);
  });

  test('a typed note revives no deleted order, and is one problem', async () => {
    const { office, till, wait, sync, listed } = await shop({ 7: FIRST });
    for (let length = 1; length <= 300; length++) await docs(till).merge('7', { note: 'x'.repeat(length) });
    await wait();
    await office.delete('7');
    for (let round = 0; round < 2; round++) {
      await sync();
      expect([await docs(office).get('7'), (await listed()).length]).toEqual([undefined, 1]);
      expect(writesOf(till)).toMatchObject([{ value: `{"note":"${'x'.repeat(300)}"}` }]);
    }
  });

  test('no operation revives a value that has expired since it was made', async () => {
    const values = { cart: { items: 1 }, pass: 10, set: [], log: 1, best: 1, seed: 1, next: 10 };
    const { office, till, wait, sync } = await shop(values, { ttlMs: 2 * waitMs });
    await docs(till).merge('cart', { phone: 555 });
    for (let i = 0; i < 20; i++) await till.counters('').increment('pass', -1);
    await till.batch([till.sets('').part.addToSet('set', 'a'), { kind: 'append', key: 'log', value: '2' }]);
    await docs(till).merge('best', 2, 'highest@1');
    await docs(till).putIfAbsent('seed', 2, { ttlMs: 100 * HOUR_MS });
    await wait();
    await till.counters('').increment('next');
    for (let round = 0; round < 2; round++) {
      await sync();
      expect(await docs(office).scan().toArray()).toMatchObject([{ key: 'next', value: 1 }]);
    }
    expect(writesOf(till)).toMatchObject([{ key: 'best' }, { key: 'seed', ttlMs: 100 * HOUR_MS }]);
  });

  test('sales from before a stock-take lose to it, and are one problem of each device', async () => {
    const { cluster, office, till, kiosk, wait, sync, listed } = await shop({ beans: 1_000 });
    cluster.partition(till, kiosk);
    for (const device of [till, kiosk]) for (let i = 0; i < 50; i++) await device.counters('').increment('beans', -1);
    await wait();
    await docs(office).put('beans', 900);
    await wait();
    cluster.partition(kiosk);
    await cluster.converge();
    expect([await docs(office).get('beans'), writesOf(till)]).toMatchObject([900, [{ by: -50 }]]);
    expect(await listed()).toHaveLength(50);

    await office.dismiss({ prefix: '' });
    await sync();
    expect([await docs(office).get('beans'), writesOf(till), writesOf(kiosk)]).toMatchObject([900, [], [{ by: -50 }]]);
  });

  test('a late sale becomes a problem when another offline count overwrites it', async () => {
    const { cluster, office, till, kiosk, wait, listed } = await shop({ beans: 100 });
    cluster.partition(till, kiosk);
    await till.counters('').increment('beans', -1);
    for (const store of [office, kiosk]) {
      await wait();
      await docs(store).put('beans', 90);
    }
    cluster.partition(kiosk);
    await cluster.converge();
    cluster.heal();
    await cluster.converge();
    await wait();
    const sales = (await listed()).filter(({ operation }) => operation.kind === 'increment');
    expect([sales, writesOf(till)]).toMatchObject([[{ rule: 'overwritten' }], [{ by: -1 }]]);
  });

  test('a draft never beats the final text of its device', async () => {
    const old = { text: 'old', open: true };
    const { office, till, wait, sync } = await shop({ seeded: old, saved: old, closed: old });
    for (const key of ['seeded', 'saved']) await docs(till).put(key, { ...old, text: 'draft' });
    await docs(till).merge('closed', { text: 'draft' });
    for (const key of ['seeded', 'saved', 'closed']) await docs(till).put(key, { ...old, text: 'final' });
    await wait();
    await docs(office).putIfAbsent('seeded', {});
    await docs(office).merge('saved', { open: true });
    await docs(office).merge('closed', { open: false });
    await sync();
    const texts = (await docs(office).scan().toArray()).map(({ key, value }) => `${key} ${value.text}`);
    expect(texts).toEqual(['closed final', 'saved final', 'seeded final']);
    expect([(await docs(office).get('closed')).open, writesOf(till)]).toEqual([false, []]);
  });

  test('a device is told of its sales that lose to an offline count, also if they are compacted', async () => {
    const { office, till, kiosk, wait, sync, listed } = await shop({ beans: 100 });
    for (let i = 0; i < 2; i++) await kiosk.counters('').increment('beans', -5);
    await wait();
    await docs(till).put('beans', 500);
    await sync();
    expect([writesOf(kiosk).map(({ by }) => by), (await listed()).length]).toEqual([[-10], 2]);
    for (const problem of kiosk.problems) await problem.retry();
    await sync();
    expect(await docs(office).get('beans')).toBe(490);
  });

  test('a retry keeps its condition, and a restore does not', async () => {
    const { office, till, kiosk, sync } = await shop({ desk: 'free' });
    for (const device of [kiosk, till]) {
      await docs(device).putIfAbsent('room', device.user);
      await docs(device).merge('desk', device.user, 'first-wins@1', { expects: 'free' });
    }
    await sync();
    for (const problem of till.problems) await problem.retry();
    await sync();
    const holders = async () => [await docs(office).get('room'), await docs(office).get('desk')];
    expect([await holders(), till.problems.length]).toEqual([['kiosk', 'kiosk'], 2]);

    for (const conflict of await docs(till).conflicts()) await conflict.restore();
    await sync();
    expect([await holders(), till.problems]).toEqual([['till', 'till'], []]);
  });

  const WAYS = ['retry', 'own restore', 'restore', 'session'];
  test.each(WAYS.flatMap((first) => WAYS.map((second) => [first, second])))(
    'a lost sale counts once after %s and %s, each called twice',
    async (...names) => {
      const { cluster, office, till, kiosk, sync, listed } = await shop({ beans: 100 });
      await kiosk.counters('').increment('beans', -5);
      await cluster.advance(1_000);
      await docs(till).put('beans', 500);
      cluster.heal();
      await cluster.converge();
      const [[problem], [own], [other], [{ lost }]] = [
        kiosk.problems,
        await docs(kiosk).conflicts(),
        await docs(till).conflicts(),
        await listed(),
      ];
      const ways = [problem.retry, own.restore, other.restore, () => office.restore('beans', lost.stamp)];
      for (const settle of names.map((name) => ways[WAYS.indexOf(name)])) {
        await Promise.allSettled([settle(), settle()]);
        await sync();
        expect([await docs(office).get('beans'), await listed()]).toEqual([495, []]);
      }
    },
  );

  test('a restore that was refused can be made again', async () => {
    let isAllowed = false;
    const { cluster, kiosk, office, sync } = await shop({ room: 'taken' });
    await cluster.openReplica({ id: 'gate', web: { validate: () => isAllowed } });
    const clerk = await cluster.openDevice({ user: 'clerk', servers: ['gate'], follow: [''] });
    await docs(kiosk).putIfAbsent('room', 'mine');
    await sync();
    const [conflict] = await docs(clerk).conflicts();
    for (const holder of ['taken', 'mine']) {
      await conflict.restore();
      await sync();
      expect(await docs(office).get('room')).toBe(holder);
      isAllowed = true;
    }
  });

  test('a write that is already satisfied is no problem', async () => {
    const { office, till, kiosk, wait, sync, listed } = await shop({ gone: 1 });
    for (const score of [7, 9, 5, 9, 7]) {
      await docs(kiosk).putIfAbsent('settings', 'default');
      for (const name of ['highest', 'lowest', 'keep-both']) await docs(kiosk).merge(name, score, `${name}@1`);
    }
    await wait();
    expect(await listed()).toEqual([]);

    for (const store of [till, office]) {
      await docs(store).delete('gone');
      await wait();
    }
    await sync();
    expect([till.problems, kiosk.problems]).toEqual([[], []]);
  });
});
