import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { CORE_LIMITS } from '../../../src/kv/core/model/limits.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { HOUR_MS, noticesAt, openStory, STOCK, salesIn, scanOf, sessionsAt, useEveryRead, watched } from './story.js';

/** A visit that delivers a batch or two. */
const SHORT = 10;

function withLimits(limits, changes) {
  const before = { ...limits };
  Object.assign(limits, changes);
  onTestFinished(() => void Object.assign(limits, before));
}

/** Makes the van's log one step, so that all that a visit delivers stays hidden. */
const withoutMilestones = () => withLimits(CORE_LIMITS, { milestoneBytes: 2 ** 30 });

/** The van is away for so many days. Its first write is `shop/a-sign`, which is also the first key of a snapshot. */
async function away(days, sales = 40) {
  const story = await openStory();
  story.part();
  await story.van.session().put('shop/a-sign', 'of the van');
  await story.sell(sales);
  await story.pass(days);
  return story;
}

describe.each([
  ['log', 1],
  ['snapshot', 48],
])('a transfer by %s', (_, days) => {
  test('lists a put over a hidden write as a conflict', async () => {
    withoutMilestones();
    const { cluster, office, depot, van, visit } = await away(days);
    await visit(SHORT);
    const shop = office.session().collection('shop/');
    await cluster.advance(1_000);
    expect(await noticesAt(office)).toMatch(/hid/);
    expect(await shop.get('a-sign')).toBeUndefined();
    await shop.put('a-sign', 'of the office');
    cluster.heal();
    await cluster.converge();
    for (const replica of [office, depot, van]) {
      const conflicts = await replica.session().conflicts().toArray();
      expect(conflicts).toMatchObject([{ key: 'shop/a-sign', operation: { value: 'of the van' } }]);
    }
  });

  test('keeps the order of an open watch, and serves a cursor from another replica once it is whole', async () => {
    withoutMilestones();
    const { cluster, office, van, visit } = await away(days);
    const atVan = van.session().watch('shop/last');
    await atVan.begun();
    atVan.close();
    const follow = (from) => {
      const values = [];
      (async () => {
        for await (const { value } of office.session().watch('shop/last', { from })) values.push(value);
      })().catch((error) => values.push(error.code));
      return values;
    };
    const [open, ahead] = [follow('now'), follow(atVan.cursor)];
    await visit(SHORT);
    await cluster.advance(1_000);
    expect([open, ahead]).toEqual([[], []]);
    cluster.heal();
    await cluster.converge();
    await van.session().put('shop/last', 'later');
    await cluster.converge();
    await cluster.advance(1_000);
    expect([open, ahead]).toEqual([['40', 'later'], ['later']]);
  });

  test('is completed by short visits', async () => {
    const { cluster, office, visit } = await away(days);
    let visits = 0;
    for (; salesIn(await scanOf(office.session())) < 40 && visits < 40; visits++) {
      await visit(SHORT);
      await cluster.advance(5_000);
    }
    expect(visits).toBeGreaterThan(2);
    expect(visits).toBeLessThan(40);
  });

  test('is completed by short visits, although the office restarts after each', async () => {
    const story = await away(days);
    for (let visits = 0; visits < 40 && (await story.visit(SHORT)); visits++) {
      await story.cluster.advance(1_000);
      story.office = await story.cluster.restart(story.office);
      if (salesIn(await scanOf(story.office.session())) === 40) break;
    }
    expect(salesIn(await scanOf(story.office.session()))).toBe(40);
  });

  test('makes writes visible although the van writes more than its visits carry', async () => {
    const story = await away(days, 20);
    const shown = new Set();
    for (let visits = 0; visits < 120 && shown.size < 3; visits++) {
      await story.visit(SHORT);
      await story.cluster.advance(1_000);
      const sales = salesIn(await scanOf(story.depot.session()));
      expect(sales).toBeLessThan(story.sold);
      shown.add(sales);
      await story.sell(5);
    }
    expect(shown.size).toBe(3);
  });

  test.each(['present', 'absent'])(
    'shows what has arrived once the van is retired, with the depot %s',
    async (depot) => {
      const story = await away(days);
      const { cluster } = story;
      const open = watched(story.office);
      await story.visit(SHORT);
      if (depot === 'absent') await story.depot.close();
      await cluster.retire(story.van);
      await cluster.advance(60_000);

      const view = await scanOf(story.office.session());
      expect(view['a-sign']).toBe('of the van');
      expect(open).toMatchObject(days === 1 ? { view, error: null } : { error: 'ERR_FOLDED' });
      story.office = await cluster.restart(story.office);
      for (let i = 0; i < 3; i++) await cluster.advance(HOUR_MS);
      for (const replica of depot === 'absent' ? [story.office] : [story.office, story.depot]) {
        for (const session of sessionsAt(replica)) expect(await useEveryRead(session)).toEqual(view);
        const fresh = watched(replica);
        await cluster.advance(1_000);
        expect(fresh).toEqual({ view, error: null });
      }
    },
  );

  test('reaches an open watch through a bundle, whose first import is interrupted', async () => {
    const { cluster, office, van } = await away(days, 500);
    const folder = mkdtempSync(join(tmpdir(), 'barista-cut-'));
    onTestFinished(() => rmSync(folder, { recursive: true }));
    const open = watched(office);
    await van.exportBundle(join(folder, 'bundle'));
    const { integrate } = Replica.prototype;
    let batches = 0;
    const spy = vi.spyOn(Replica.prototype, 'integrate').mockImplementation(function (peer, ...rest) {
      if (peer === 'van' && ++batches === 2)
        return { kind: 'refused', code: 'ERR_BUNDLE', message: 'the stick is gone' };
      return integrate.call(this, peer, ...rest);
    });
    onTestFinished(() => spy.mockRestore());

    await expect(office.importBundle(join(folder, 'bundle'))).rejects.toMatchObject({ code: 'ERR_BUNDLE' });
    expect(salesIn(await useEveryRead(office.session({ onMissing: 'report' })))).toBe(0);
    await office.importBundle(join(folder, 'bundle'));
    await cluster.advance(1_000);
    expect(salesIn(open.view)).toBe(500);
  });
});

test('open watches get the keys of another cluster when the two are linked', async () => {
  const { cluster, office, depot, pass } = await openStory();
  const kiosk = await cluster.openReplica({ id: 'kiosk', peers: [] });
  const till = await cluster.openReplica({ id: 'till', peers: ['kiosk'] });
  const watches = [office, depot, kiosk, till].map(watched);
  for (const [id, replica] of Object.entries({ kiosk, till })) await replica.session().put(`shop/${id}`, 'open');
  await office.session().delete('shop/sign');
  await pass(1);
  await kiosk.link('office', `${office.address.host}:${office.address.port}`);
  await cluster.converge();
  await cluster.advance(120_000);
  for (const watch of watches)
    expect(watch).toEqual({ view: { beans: `${STOCK}`, kiosk: 'open', till: 'open' }, error: null });
});

test('a conflict of a retired van can be restored, and its session continues', async () => {
  withoutMilestones();
  const { cluster, office, van, visit } = await away(1);
  await visit(SHORT);
  const [, session] = sessionsAt(office);
  await session.put('shop/a-sign', 'of the office');
  await cluster.retire(van);
  await cluster.advance(60_000);
  const [{ key, lost }] = await session.conflicts().toArray();
  await session.restore(key, lost.stamp);
  expect((await useEveryRead(session))['a-sign']).toBe('of the van');
});

test('a busy counter is exact beside hidden increments, and includes them once they are claimed', async () => {
  withoutMilestones();
  const { cluster, office, depot, visit } = await away(1);
  await visit(SHORT);
  const [here, there] = [office, depot].map((replica) => replica.session().counters('shop/'));
  for (let i = 1; i <= 40; i++) {
    await Promise.all([there.increment('beans', 100), here.increment('beans')]);
    await cluster.converge();
    expect(await here.get('beans')).toBe(STOCK + 101 * i);
  }
  cluster.heal();
  await cluster.converge();
  expect(await here.get('beans')).toBe(STOCK + 4_000);
});

test('no read is refused between the steps that apply a large snapshot', async () => {
  withLimits(CORE_LIMITS, { installBytes: 1 });
  const { cluster, office } = await away(48);
  const session = office.session({ onMissing: 'report' });
  const reads = [];
  const { install } = Replica.prototype;
  const spy = vi.spyOn(Replica.prototype, 'install').mockImplementation(function (...step) {
    const outcome = install.apply(this, step);
    if (this.id === 'office' && outcome)
      reads.push(
        Promise.resolve()
          .then(() => session.get('shop/a-sign'))
          .then(() => scanOf(session)),
      );
    return outcome;
  });
  onTestFinished(() => spy.mockRestore());
  cluster.heal();
  await cluster.converge();
  expect(reads.length).toBeGreaterThan(2);
  expect((await Promise.all(reads)).map(salesIn)).toEqual(reads.map(() => 40));
});
