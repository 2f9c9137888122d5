import assert from 'node:assert/strict';
import { DAY, eventually, HOUR } from '../shop.mjs';

/* Releases 0.2.0 and 0.3.0 gave the writes of a wrong clock new timestamps. Release 0.3.0 could also let the time skip ahead. */

const IDS = ['office', 'till', 'van'];
const TERMS = '--retry-window 1s';

const each = (replicas, work) => Promise.all(replicas.map(work));
const stop = (...replicas) => each(replicas, (replica) => replica.stop());

async function startAll(shop, ids, errorMs = 0) {
  const replicas = [];
  for (const id of ids) replicas.push(await shop.start(id, TERMS, { errorMs }));
  return replicas;
}

/** Leaves three stopped members that are linked with each other. */
async function found(shop, ttlMs) {
  const all = [];
  for (const id of IDS) all.push(await shop.start(id, `${TERMS} ${all.map(({ peer }) => peer).join(' ')}`));
  await all[0].session.put('before', 'x', { ttlMs });
  await each(all, ({ session }) => session.increment('opened', 1));
  await each(all, (replica) => replica.shows({ before: 'x', opened: '3' }));
  await stop(...all);
}

async function expectHoursLeft({ id, expiryOf }, key, hours) {
  assert.equal(Math.round(((await expiryOf(key)) - Date.now()) / HOUR), hours, `${key} at ${id}`);
}

const CORRECTED = { before: 'x', cart: 'tea', opened: '3', price: 'new', sold: '5' };

async function expectCorrected(shop, van) {
  const all = [...(await startAll(shop, ['office', 'till'])), van];
  await each(all, (replica) => replica.shows(CORRECTED));
  await van.session.increment('sold', 1);
  await each(all, (replica) => replica.shows({ ...CORRECTED, sold: '6' }));
  await each(all, (replica) => expectHoursLeft(replica, 'cart', 2));
  await all[0].verify();
}

/** The till's writes are corrected while the van, which has the originals, is absent. */
export const CORRECTIONS = {
  name: 'corrections',
  first: '0.2.0',
  last: '0.3.0',
  async write(shop) {
    await found(shop);
    const [ahead, van] = await startAll(shop, ['till', 'van'], 30 * DAY);
    await ahead.session.increment('sold', 5);
    await ahead.session.put('price', 'old');
    await ahead.session.put('cart', 'tea', { ttlMs: 3 * HOUR });
    await van.shows({ ...CORRECTED, price: 'old' });
    await stop(van, ahead);

    const [office, till] = await startAll(shop, ['office', 'till']);
    await office.shows({ ...CORRECTED, price: 'old' });
    await office.session.put('price', 'new');
    await till.shows(CORRECTED);
  },
  checks: {
    async 'the writes count once, and lose to later ones'(shop) {
      await expectCorrected(shop, await shop.start('van', TERMS));
    },
  },
};

/** The same fixture. A correction of 0.2.0 does not say enough to undo compacted originals. */
export const COMPACTED_ORIGINALS = {
  ...CORRECTIONS,
  first: '0.3.0',
  checks: {
    async 'so they do if the absent member compacts the originals first'(shop) {
      const van = await shop.start('van', `${TERMS} --horizon 2s`);
      await van.compact();
      await expectCorrected(shop, van);
    },
  },
};

/** The van misses a skip. `ahead` are the members whose clocks were a year ahead before it. */
const skip = (name, ahead) => ({
  name,
  first: '0.3.0',
  last: '0.3.0',
  async write(shop) {
    await found(shop, 101 * HOUR);
    const wrong = await startAll(shop, ahead, 365 * DAY);
    // The office cannot correct a write of the till, so it skips.
    await wrong[1].session.put('during', 'x', { ttlMs: 201 * HOUR });
    for (const { client } of wrong)
      await eventually(async () => assert.equal((await client.session().get('during')).value, 'x'));
    await stop(...wrong);

    const office = await shop.start('office', TERMS);
    assert.match(await office.run('repair-clock'), /offline members/);
    const till = await shop.start('till', TERMS);
    await office.session.put('after', 'x', { ttlMs: 301 * HOUR });
    await till.shows({ after: 'x', before: 'x', during: 'x', opened: '3' });
  },
  checks: {
    async 'values keep their time to live'(shop) {
      const van = await shop.start('van', TERMS);
      await van.session.put('away', 'x', { ttlMs: 400 * HOUR });
      const all = [...(await startAll(shop, ['office', 'till'])), van];
      await all[0].session.put('upgraded', 'x', { ttlMs: 500 * HOUR });

      const keys = ['before', 'during', 'after', 'away', 'upgraded'];
      for (const replica of all) {
        await replica.shows({ opened: '3', ...Object.fromEntries(keys.map((key) => [key, 'x'])) });
        for (const [i, key] of keys.entries()) await expectHoursLeft(replica, key, 100 * (i + 1));
      }
      await all[0].verify();
    },
  },
});

export const SKIP = skip('skip', ['office', 'till']);
export const SKIP_AHEAD = skip('skip-ahead', IDS);
