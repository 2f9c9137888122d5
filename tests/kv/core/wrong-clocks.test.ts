import { describe, expect, test } from 'vitest';
import { correctedTime } from '../../../src/kv/core/membership/restamp.js';
import { mayBeCompacted } from '../../../src/kv/core/membership/restamped-bases.js';
import { VersionVector } from '../../../src/kv/core/version-vector.js';
import { DAY, DELETE, increment, lasting, MINUTE, put, Site, Sites } from './sites.js';

/* A wrong clock loses and hides nothing. */

const YEAR = 365 * DAY;
const HOUR = 60 * MINUTE;

/** Lets the replicas run for some minutes, in which they correct what they can. */
function settle(sites, all) {
  for (let round = 0; round < 4; round++) sites.run(all, MINUTE);
}

/** The time for which the key stays at the site, in hours. */
function hoursLeft(site, key) {
  const { expires, endsAt = expires } = site.replica.read({ key, needs: null }, site.now);
  return Math.round((endsAt / 2_048 - site.now) / HOUR);
}

function boot(site, skewMs) {
  site.skewMs = skewMs;
  site.restart();
}

describe('a lone replica that boots once years ahead', () => {
  function booted(uptimeMs) {
    const sites = new Sites();
    const [till] = sites.cluster('till');
    till.write('voucher', lasting('20.00', 30 * DAY));
    boot(till, 10 * YEAR);
    till.write('sold', increment(1));
    sites.run([till], uptimeMs);
    return { sites, till };
  }

  test('keeps its values, and dates new ones right', () => {
    const { sites, till } = booted(DAY);
    boot(till, 0);
    settle(sites, [till]);
    till.write('hold', lasting('x', HOUR));
    expect([
      till.get('voucher'),
      till.get('sold'),
      hoursLeft(till, 'hold'),
      till.replica.clockErrorMs(till.now),
    ]).toEqual(['20.00', '1', 1, 0]);
  });

  test('believes the clock after a week', () => {
    const { sites, till } = booted(6 * DAY);
    expect(till.replica.logSize).toBe(1);
    sites.run([till], 2 * DAY);
    expect(till.replica.logSize).toBe(0);
  });

  test('does not restamp for a clock that falls into the past', () => {
    const { sites, till } = booted(DAY);
    boot(till, -YEAR);
    settle(sites, [till]);
    expect(till.replica.origin).toBe('till#1');
  });
});

test('a replica that was off for a month compacts as soon as a peer confirms the time', () => {
  const sites = new Sites();
  const [office, till] = sites.cluster('office', 'till');
  sites.run([office, till]);
  till.restart(30 * DAY);
  sites.run([office]);
  till.write('k', put('v'));
  sites.run([office, till]);
  expect([till.replica.logSize, till.replica.clockDoubts(till.now).jumpMs]).toEqual([0, 0]);
});

describe('a shop whose machines share a wrong clock', () => {
  test.each([
    ['a', 'b'],
    ['b', 'a'],
  ])('corrects its writes in their order, if %s restarts before %s', (...order) => {
    const sites = new Sites();
    const [a, b] = sites.cluster('a', 'b');
    a.write('voucher', lasting('20.00', 30 * DAY));
    sites.run([a, b]);
    for (const site of [a, b]) boot(site, 10 * YEAR);
    for (const [first, second, key] of [
      [a, b, 'tea'],
      [b, a, 'soup'],
    ]) {
      first.write(key, put('40'));
      sites.exchange(a, b);
      second.write(key, increment(-4));
    }
    sites.run([a, b], HOUR);
    for (const id of order) {
      sites.now += 10 * MINUTE;
      boot({ a, b }[id], 0);
    }
    const c = new Site(sites, 'c');
    c.write('sold', increment(1));
    sites.exchange(a, b);
    settle(sites, [a, b, c]);
    for (const site of [a, b, c])
      expect(['voucher', 'tea', 'soup', 'sold'].map((key) => site.get(key))).toEqual(['20.00', '36', '36', '1']);
  });

  test.each([
    ['they arrive', ({ a, b }) => b.pull(a), 'absent'],
    ['it has waited for them', ({ b, sites }) => sites.run([b], MINUTE), 'old'],
  ])('shows followers and sessions no state without the restamped writes until %s', (_, end, value) => {
    const sites = new Sites();
    const [a, b] = sites.cluster('a', 'b');
    const old = b.write('k', put('old'));
    const needs = new VersionVector([[old.origin, old.acceptTime]]);
    sites.run([a, b]);
    for (const site of [a, b]) boot(site, 10 * YEAR);
    a.write('k', DELETE);
    sites.run([a, b], 0);
    boot(a, 0);
    for (let round = 0; round < 4; round++) {
      sites.now += MINUTE;
      a.pull(b);
    }
    b.pullSome(a, 1);
    expect([b.get('k'), b.replica.reader.claimed.isReadable]).toEqual(['old', false]);
    expect(b.replica.read({ key: 'k', needs }, b.now)).toEqual({ kind: 'missing', missing: needs });
    expect(b.replica.reader.unmetForWrite(needs)).toBeNull();
    end({ a, b, sites });
    expect([b.get('k'), b.replica.reader.claimed.isReadable]).toEqual([value, true]);
    expect(b.replica.reader.unmet(needs)).toBeNull();
  });

  test('corrects the writes that one machine has compacted while their own was off', () => {
    const sites = new Sites();
    const [office] = sites.cluster('office');
    const [a, b] = ['a', 'b'].map((id) => new Site(sites, id, undefined, YEAR));
    for (const site of [a, b]) site.replica.meet(office.replica.origin);
    sites.exchange(a, b);
    b.write('order', put('open'));
    b.write('sold', increment(3));
    b.write('voucher', lasting('20.00', 90 * DAY));
    a.pull(b);
    b.write('order', DELETE);
    a.replica.setHorizon(DAY, 2);
    for (let day = 0; day < 3; day++) sites.run([a], DAY);
    expect(a.replica.logSize).toBe(0);
    for (const site of [a, b]) boot(site, 0);
    settle(sites, [office, b]);
    a.pull(b);
    expect([a.get('order'), a.get('sold')]).toEqual(['absent', '3']);
    a.replica.repairClock(a.now);
    settle(sites, [office, a, b]);
    for (const site of [office, a, b])
      expect(['order', 'sold', 'voucher'].map((key) => site.get(key))).toEqual(['absent', '3', '20.00']);
    sites.run([office, a, b], 91 * DAY);
    expect([office, a, b].map((site) => site.get('voucher'))).toEqual(['absent', 'absent', 'absent']);
  });

  test('from its first day is repaired by one command, without harm to the values of head office', () => {
    const sites = new Sites();
    const [office] = sites.cluster('office');
    office.write('voucher', lasting('20.00', 30 * DAY));
    const [a, b] = ['a', 'b'].map((id) => new Site(sites, id, undefined, 10 * YEAR));
    for (const site of [a, b]) site.write('sold', increment(1));
    a.write('hold', lasting('x', 100 * HOUR));
    sites.run([a, b]);
    expect(a.replica.logSize).toBe(0);
    for (const site of [a, b]) boot(site, 0);
    settle(sites, [office, a, b]);
    expect([office.get('sold'), a.replica.clockErrorMs(a.now) > 9 * YEAR]).toEqual(['absent', true]);
    expect(a.replica.repairClock(a.now)).toBe('skipped');
    settle(sites, [office, a, b]);
    office.write('new', lasting('x', HOUR));
    sites.exchange(office, a, b);
    for (const site of [office, a, b]) {
      expect([site.get('sold'), ...['voucher', 'hold', 'new'].map((key) => hoursLeft(site, key))]).toEqual([
        '2',
        720,
        100,
        1,
      ]);
      expect(site.replica.repairClock(site.now)).toBe('right');
    }
  });
});

test('a lone replica that began with a wrong clock restamps its writes on request', () => {
  const sites = new Sites({ aloneWritesMax: 100 });
  const till = new Site(sites, 'till', undefined, YEAR);
  till.write('hold', lasting('x', HOUR));
  boot(till, 0);
  settle(sites, [till]);
  expect(till.replica.repairClock(till.now)).toBe('restamps');
  settle(sites, [till]);
  expect([hoursLeft(till, 'hold'), till.replica.clockErrorMs(till.now)]).toEqual([1, 0]);
});

describe('a new till whose clock is years behind', () => {
  function replaced(skewMs) {
    const sites = new Sites({}, {}, 500 * DAY);
    const [office] = sites.cluster('office');
    office.write('stock', put('40'));
    const till = new Site(sites, 'till', undefined, skewMs);
    const sell = () => {
      till.write('stock', increment(-4));
      till.write('voucher', lasting('20.00', 30 * DAY));
    };
    const expectSold = () => {
      settle(sites, [office, till]);
      for (const site of [office, till]) expect([site.get('stock'), hoursLeft(site, 'voucher')]).toEqual(['36', 720]);
    };
    return { sites, office, till, sell, expectSold };
  }

  test('takes the time from its peer if the clock is not set', () => {
    const { sites, office, till, sell, expectSold } = replaced(-900 * DAY);
    sites.exchange(office, till);
    sell();
    expectSold();
  });

  test.each(['a peer has the time', 'the clock is set'])('restamps what it sold offline once %s', (how) => {
    const { sites, office, till, sell, expectSold } = replaced(-900 * DAY);
    sell();
    sites.run([till]);
    office.pull(till);
    expect(office.get('stock')).toBe('40');
    if (how === 'the clock is set') boot(till, 0);
    expectSold();
  });

  test('refuses writes if either clock may be the wrong one', () => {
    const { sites, office, till, sell, expectSold } = replaced(-400 * DAY);
    sites.exchange(office, till);
    expect(sell).toThrow(/ERR_CLOCK_DRIFT.*behind that of replica office/);
    till.skewMs = 0;
    sell();
    expectSold();
  });
});

test('a retry counts once although a correction moves one copy far from the other', () => {
  const sites = new Sites();
  const [office, till] = sites.cluster('office', 'till');
  const request = { client: 'app', clientTime: 1, key: 'sold', operation: increment(1), after: 0, needs: null };
  boot(till, 10 * YEAR);
  for (const site of [till, office]) site.replica.accept(request, site.now);
  // The clock comes back to another error, so the estimate is off by more than the retry window.
  boot(till, 10 * YEAR + 10 * MINUTE);
  till.write('other', put('v'));
  boot(till, 0);
  for (let round = 0; round < 2; round++) sites.exchange(office, till);
  settle(sites, [office, till]);
  expect([till.replica.origin, office.get('sold'), till.get('sold')]).toEqual(['till#2', '1', '1']);
});

test('a replica that is created under the wrong clock of its peer shares the doubt', () => {
  const sites = new Sites();
  const [a] = sites.cluster('a');
  a.write('voucher', lasting('20.00', 30 * DAY));
  sites.run([a]);
  boot(a, 10 * YEAR);
  const b = new Site(sites, 'b', undefined, 10 * YEAR);
  b.write('sold', increment(1));
  sites.run([a, b], HOUR);
  for (const site of [a, b]) boot(site, 0);
  settle(sites, [a, b]);
  for (const site of [a, b]) expect([site.get('voucher'), site.get('sold')]).toEqual(['20.00', '1']);
});

test('a clock that falls from a jump into the past shortens no time to live', () => {
  const sites = new Sites({ aloneWritesMax: 100 });
  const [till] = sites.cluster('till');
  till.write('voucher', lasting('20.00', 30 * DAY));
  for (const skewMs of [10 * YEAR, -YEAR, 0]) {
    boot(till, skewMs);
    settle(sites, [till]);
  }
  expect([till.get('voucher'), hoursLeft(till, 'voucher')]).toEqual(['20.00', 720]);
});

test('a replica that has skipped ahead postpones the expiries of a peer that has yet to follow', () => {
  const sites = new Sites();
  const [office] = sites.cluster('office');
  office.write('compacted', lasting('20.00', 30 * DAY));
  sites.run([office]);
  office.write('logged', lasting('20.00', 30 * DAY));
  const till = new Site(sites, 'till', undefined, YEAR);
  till.write('sold', increment(1));
  sites.run([till]);
  boot(till, 0);
  expect(till.replica.repairClock(till.now)).toBe('skipped');
  till.pull(office);
  expect([hoursLeft(till, 'compacted'), hoursLeft(till, 'logged')]).toEqual([720, 720]);
});

test('a peer takes the writes of an unset clock only once they are restamped', () => {
  const sites = new Sites({}, {}, 500 * DAY);
  const [office] = sites.cluster('office');
  const till = new Site(sites, 'till', undefined, -900 * DAY);
  till.write('sold', increment(1));
  office.pull(till);
  expect(office.get('sold')).toBe('absent');
  settle(sites, [office, till]);
  expect([office.get('sold'), till.get('sold')]).toEqual(['1', '1']);
});

describe('a replica whose battery died while it was off for ten days', () => {
  function booted() {
    const sites = new Sites({}, {}, 500 * DAY);
    const [office, till] = sites.cluster('office', 'till');
    till.write('menu', put('before the shutdown'));
    sites.now += 5 * DAY;
    office.write('price', put('five days old'));
    office.write('menu', put('five days old'));
    sites.now += 5 * DAY;
    till.skewMs = -900 * DAY;
    till.restart();
    till.write('price', put('today'));
    till.write('voucher', lasting('20.00', 7 * DAY));
    till.write('sold', increment(1));
    sites.run([till], HOUR);
    return { sites, office, till };
  }

  test.each(['its clock is set', 'a peer tells it the time'])('dates its writes right once %s', (how) => {
    const { sites, office, till } = booted();
    if (how === 'its clock is set') {
      till.skewMs = 0;
      settle(sites, [till]);
    } else till.pull(office);
    settle(sites, [till, office]);
    for (const site of [office, till]) {
      expect(['price', 'menu', 'sold'].map((key) => site.get(key))).toEqual(['today', 'five days old', '1']);
    }
    expect(hoursLeft(office, 'voucher')).toBe(7 * 24 - 1);
  });
});

describe.each([
  ['ahead', 400 * DAY],
  ['unset', -900 * DAY],
])('a disk that goes back to before the correction of a clock that was %s', (kind, skewMs) => {
  function reverted() {
    // As by default, a replica that has never had a peer keeps its log.
    const sites = new Sites({ aloneWritesMax: 1_000 }, {}, 500 * DAY);
    const [office] = sites.cluster('office');
    const till = new Site(sites, 'till', undefined, kind === 'unset' ? skewMs : 0);
    if (kind === 'ahead') {
      sites.run([office, till]);
      boot(till, skewMs);
    }
    till.write('sold', increment(5));
    till.write('price', put('old'));
    till.write('card', put('valid'));
    const image = till.snapshot();
    boot(till, 0);
    settle(sites, [till]);
    return { sites, office, till, image };
  }

  test.each(['at once', 'later'])('applies each write once, if it meets its peer %s', (when) => {
    const { sites, office, till, image } = reverted();
    settle(sites, [office, till]);
    office.write('price', put('new'));
    office.write('card', DELETE);
    settle(sites, [office, till]);
    expect(office.replica.logSize).toBe(0);
    till.revert(image);
    till.write('sold', increment(10));
    if (when === 'later') settle(sites, [till]);
    settle(sites, [office, till]);
    for (const site of [office, till])
      expect(['sold', 'price', 'card'].map((key) => site.get(key))).toEqual(['15', 'new', 'absent']);
  });

  test('keeps the second copies until all of the first have arrived', () => {
    const { sites, office, till, image } = reverted();
    sites.exchange(office, till);
    till.revert(image);
    settle(sites, [till]);
    for (let i = 0; i < 3; i++) till.pullSome(office, 1);
    expect(till.replica.corrections).toHaveLength(2);
    expect(['sold', 'price', 'card'].map((key) => till.get(key))).toEqual(['5', 'old', 'valid']);
  });

  test('keeps the second copies if the first never left it', () => {
    const { sites, office, till, image } = reverted();
    office.pullSome(till, 1);
    till.revert(image);
    settle(sites, [till]);
    settle(sites, [office, till]);
    for (const site of [office, till]) expect(['sold', 'price'].map((key) => site.get(key))).toEqual(['5', 'old']);
  });
});

describe.each(['restore', 'revert'])('a %s to the middle of a run with a wrong clock', (how) => {
  test.each([0, 40])('loses no write that only a peer has, after %i restarts', (restarts) => {
    const sites = new Sites({}, {}, 500 * DAY);
    const [till, office] = sites.cluster('till', 'office');
    for (const site of [till, office]) boot(site, 400 * DAY);
    for (let i = 0; i < restarts; i++) {
      till.write('boots', increment(1));
      till.restart();
    }
    till.write('sold', increment(1));
    sites.run([till, office]);
    const image = till.snapshot();
    till.write('sold', increment(10));
    till.write('sale', put('tea'));
    sites.run([till, office]);
    till.skewMs = 0;
    till[how](image);
    settle(sites, [till]);
    expect(till.replica.corrections).not.toEqual([]);
    boot(office, 0);
    settle(sites, [till, office]);
    office.replica.repairClock(office.now);
    settle(sites, [till, office]);
    for (const site of [till, office])
      expect(['sold', 'sale', 'boots'].map((key) => site.get(key))).toEqual(['11', 'tea', `${restarts || 'absent'}`]);
  });
});

test('a session may drop its time only once the clock that issued it is right', () => {
  const sites = new Sites({}, {}, 500 * DAY);
  const [till, office] = sites.cluster('till', 'office');
  const writeAfter = ({ acceptTime: after }) =>
    office.replica.accept(
      { client: 'c', clientTime: 1, key: 'k', operation: put('1'), after, needs: null },
      office.now,
    );
  boot(till, 400 * DAY);
  const first = till.write('price', put('old'));
  boot(till, 398 * DAY);
  settle(sites, [till, office]);
  expect(office.replica.corrections).toHaveLength(1);
  expect(writeAfter(till.write('price', put('new')))).toMatchObject({ code: 'ERR_CLOCK_DRIFT' });
  boot(till, 0);
  settle(sites, [till, office]);
  expect(writeAfter(first)).toMatchObject({ kind: 'accepted' });
});

test('a replica without a clock does not confirm the jump of the peer whose time it took', () => {
  const sites = new Sites({}, {}, 500 * DAY);
  const [office, till] = sites.cluster('office', 'till');
  sites.run([office, till]);
  boot(office, 10 * YEAR);
  boot(till, -900 * DAY);
  office.write('sold', increment(1));
  settle(sites, [office, till]);
  expect([office.replica.logSize, till.replica.logSize]).toEqual([1, 1]);
  // The till believes the jump first, because it has run for longer.
  for (let day = 0; day < 8; day++) {
    sites.now += DAY;
    till.compact();
    if (day < 7) boot(office, 10 * YEAR);
  }
  till.compact();
  office.pull(till);
  expect(office.replica.clockDoubts(office.now).jumpMs).toBeGreaterThan(9 * YEAR);
});

test('a correction cannot move compacted writes to the origin of another replica', () => {
  const movedTo = (origin) => ({ origin: 'till#1', after: 1, upTo: 9, by: 1, moved: { origin, at: 2, runs: [] } });
  expect(['till~0#7', 'office#1'].map((origin) => mayBeCompacted(movedTo(origin), 5))).toEqual([true, false]);
});

test('a correction gives each wrong stamp the shift of its range, and an unlisted one the whole error', () => {
  const shifts = [
    { first: 1_010, last: 1_020, by: 500 },
    { first: 1_030, last: 1_030, by: 509 },
  ];
  const times = [1_005, 1_010, 1_020, 1_030, 1_040, 1_600];
  expect(times.map((time) => correctedTime({ by: 1_000, moved: { shifts } }, time))).toEqual([
    5, 510, 520, 521, 40, 600,
  ]);
  expect(times.map((time) => correctedTime({ by: 1_000, moved: {} }, time))).toEqual([5, 10, 20, 30, 40, 600]);
});
