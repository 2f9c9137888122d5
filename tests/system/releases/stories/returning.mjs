import assert from 'node:assert/strict';

/* A van returns after its cluster has gone on without it. */

const TERMS = '--retry-window 1s';

/** The office compacts beyond its horizon, while the van has older writes. */
export const LATE = {
  name: 'late',
  first: '0.2.0',
  async write(shop) {
    let office = await shop.start('office', `${TERMS} --horizon 2s`);
    const van = await shop.start('van', `${TERMS} ${office.peer}`);
    // Release 0.2.0 compacts without a member only where a majority has the writes.
    const desk = await shop.start('desk', `${TERMS} ${office.peer}`);
    await office.session.put('gone', 'soon');
    for (const replica of [van, desk]) await replica.shows({ gone: 'soon' });
    await office.stop();
    await van.session.increment('sold', 5);
    await van.session.addToSet('blocked', 'card-2');
    await van.session.put('gone', 'older than its delete');
    await van.stop();

    office = await shop.start('office', TERMS);
    await office.session.increment('sold', 2);
    await office.session.addToSet('blocked', 'card-1');
    await office.session.append('notes', 'first');
    await office.session.delete('gone');
    await office.compact();
    await office.session.put('recent', 'in the log');
  },
  checks: {
    async 'compacted values merge with the older writes'(shop) {
      const office = await shop.start('office', TERMS);
      await office.shows({ blocked: '["card-1"]', notes: 'first', recent: 'in the log', sold: '2' });
      await office.session.append('notes', ', second');
      const merged = { blocked: '["card-1","card-2"]', notes: 'first, second', recent: 'in the log', sold: '7' };
      for (const replica of [office, await shop.start('van', TERMS), await shop.start('desk', TERMS)])
        await replica.shows(merged);
      await office.verify();
    },
  },
};

const RESUBMITTED_VALUES = { notes: 'van', open: 'yes', price: 'van', sold: '7' };

/** A retired van of 0.1.0 gives its writes new timestamps, so they win. */
export const RESUBMITTED = {
  name: 'resubmitted',
  last: '0.1.0-2',
  async write(shop) {
    let office = await shop.start('office');
    let van = await shop.start('van', office.peer);
    await office.session.put('open', 'yes');
    await van.shows({ open: 'yes' });
    await office.stop();
    await van.session.increment('sold', 5);
    await van.session.append('notes', 'van');
    await van.session.put('price', 'van');
    await van.run('export originals.bundle');
    await van.stop();

    office = await shop.start('office');
    await office.run('retire van');
    await office.session.increment('sold', 2);
    await office.session.put('price', 'office');
    van = await shop.start('van', office.peer);
    await office.run(`link van=${van.at}`);
    for (const replica of [office, van]) await replica.shows(RESUBMITTED_VALUES);
  },
  checks: {
    async 'the writes count once, and keep their place, and a bundle with their originals is refused'(shop) {
      const office = await shop.start('office');
      const all = [office, await shop.start('van', office.peer)];
      for (const replica of all) await replica.shows(RESUBMITTED_VALUES);
      assert.match((await office.attempt('import originals.bundle')).stderr, /ERR_IDENTITY/);
      await all[1].session.increment('sold', 1);
      for (const replica of all) await replica.shows({ ...RESUBMITTED_VALUES, sold: '8' });
      await office.verify();
    },
  },
};
