import { describe, expect, test } from 'vitest';
import { withoutTrail } from '../../../src/kv/core/keys/trail.js';
import { append, DAY, increment, put, putIfAbsent, Site, Sites, setAdd, setRemove } from './sites.js';

/* Release 0.2.0 recorded no starts, and compacted without trails. Its writes and bases outlast its upgrade. */

/** The site as a source that knows no more of its writes than that release did. */
function earlier(site) {
  const serve = (request, now) => {
    const { starts, startsDigest, recovered, forks, gaps, wall, skip, ...batch } = site.replica.serve(request, now);
    return { ...batch, report: null };
  };
  return { now: site.now, replica: { id: site.replica.id, serve } };
}

test('a reverted replica does not send again what such a peer has compacted', () => {
  const sites = new Sites();
  const [till, hub] = sites.cluster('till', 'hub');
  for (const by of [1, 10]) till.write('sold', increment(by));
  const snapshot = till.snapshot();
  sites.run([till, hub]);
  till.write('sold', increment(100));
  hub.pull(till);
  till.revert(snapshot);
  till.pull(earlier(hub));
  expect(till.replica.origin).toBe('till#2');
  sites.run([till, hub]);
  expect([till.get('sold'), hub.get('sold')]).toEqual(['111', '111']);
});

test('writes that such a peer relays may be of runs that it has not named', () => {
  const sites = new Sites();
  const [till, hub, office] = sites.cluster('till', 'hub', 'office');
  till.write('sold', increment(1));
  office.pull(till);
  till.restart();
  till.write('sold', increment(10));
  hub.pull(till);
  office.pull(earlier(hub));
  const fresh = new Site(sites, 'fresh');
  fresh.pull(earlier(hub));
  till.write('sold', increment(100));
  const all = [office, fresh, till, hub];
  sites.run(all);
  for (const site of all) expect([site.get('sold'), site.replica.status.forks]).toEqual(['111', []]);
});

test('a replica that had merged half of a batch before its upgrade does not show that half', () => {
  const sites = new Sites();
  const [office, till] = sites.cluster('office', 'till');
  office.batch({ cellar: put('100'), shelf: put('100') });
  sites.run([office, till]);
  office.batch({ cellar: put('70'), shelf: put('130') });
  sites.run([office], 40 * DAY);
  // Edition 3 staged nothing.
  till.storage.setBase('cellar', office.storage.base('cellar'));
  till.restart();
  const read = () => till.replica.reader.readMany({ keys: ['cellar', 'shelf'], needs: null }, sites.now);
  expect(read()).toMatchObject({ code: 'ERR_BEHIND' });
  till.pull(office);
  expect([read().kind, till.get('cellar'), till.get('shelf')]).toEqual(['values', '70', '130']);
});

describe('a base that such a peer has built in the order of arrival', () => {
  /** The van's writes come first, but reach the hub after it has compacted its own. The till stays away. */
  function returned() {
    const sites = new Sites();
    const [hub, van, till] = sites.cluster('hub', 'van', 'till');
    van.write('cards', setAdd('x'));
    van.write('seat', putIfAbsent('van'));
    van.write('log', append('1'));
    hub.write('cards', setAdd('y'));
    hub.write('cards', setRemove('x'));
    hub.write('seat', putIfAbsent('hub'));
    hub.write('log', append('2'));
    sites.run([hub, till], 40 * DAY);
    for (const key of KEYS) till.storage.setBase(key, withoutTrail(till.storage.base(key)));
    till.restart();
    return { sites, hub, van, till };
  }
  const KEYS = ['cards', 'seat', 'log'];
  const EXACT = ['["y"]', 'van', '12'];
  const shown = (site) => KEYS.map((key) => site.get(key));

  test.each([
    ['in the log', false, false],
    ['in the log, and compacted by the peer', false, true],
    ['compacted', true, true],
  ])('yields to an exact one, with the late writes %s', (_, isCompacted, isCompactedThere) => {
    const { sites, hub, van, till } = returned();
    for (const site of [hub, till]) site.pull(van);
    if (isCompacted) sites.run([hub], 40 * DAY);
    if (isCompactedThere) sites.run([till], 40 * DAY);
    expect([shown(hub), shown(till)]).toEqual([EXACT, ['["x","y"]', 'hub', '21']]);
    for (let round = 0; round < 20; round++) {
      sites.now += 1_000;
      hub.pull(till);
    }
    expect(shown(hub)).toEqual(EXACT);
    for (let round = 0; round < 3; round++) sites.run([hub, van, till]);
    expect([hub, van, till].map(shown)).toEqual([EXACT, EXACT, EXACT]);
  });
});
