import { describe, expect, test } from 'vitest';
import { EAGER } from './replicas.js';
import { append, DAY, HOUR, increment, lasting, MINUTE, put, Site, Sites, UNSET, YEAR } from './sites.js';

/* No wrong clock delays a sync, and none changes a write after it was accepted. */

function settle(sites, all) {
  for (let round = 0; round < 4; round++) sites.run(all, MINUTE);
}

const ERRORS = [2 * MINUTE, HOUR, 30 * DAY, 10 * YEAR, 80 * YEAR, -2 * MINUTE, -HOUR, -YEAR, UNSET];

describe.each(ERRORS)('a clock that stays wrong by %i ms', (skewMs) => {
  test('delays neither sync nor compaction, and changes no stamp', () => {
    const sites = Sites.today();
    const [office, till] = sites.cluster('office', 'till');
    till.boot(skewMs);
    for (let sold = 1; sold <= 3; sold++) {
      const stamp = till.write('sold', increment(1));
      office.pull(till);
      expect(office.replica.read({ key: 'sold', needs: null }, office.now)).toMatchObject({ stamp });
      office.write('price', put(`${sold}`));
      till.pull(office);
      expect([office.get('sold'), till.get('price')]).toEqual([`${sold}`, `${sold}`]);
    }
    settle(sites, [office, till]);
    expect([office.replica.status.logSize, till.replica.status.logSize, till.replica.origin]).toEqual([0, 0, 'till#1']);
  });

  test('changes no time to live among three', () => {
    const sites = Sites.today();
    const all = sites.cluster('office', 'till', 'other');
    const [office, till] = all;
    office.write('cart', lasting('1', 30 * MINUTE));
    till.boot(skewMs);
    till.write('sold', increment(1));
    sites.exchange(...all);
    till.write('cart', increment(1));
    till.write('hold', lasting('x', 30 * MINUTE));
    sites.run(all, 29 * MINUTE);
    for (const site of all) expect([site.get('cart'), site.get('hold')]).toEqual(['2', 'x']);
    sites.run(all, MINUTE);
    for (const site of all) expect([site.get('cart'), site.get('hold')]).toEqual(['absent', 'absent']);
  });
});

describe('a shop', () => {
  function opened() {
    const sites = Sites.today();
    const [office, till] = sites.cluster('office', 'till');
    till.write('sold', increment(1));
    sites.run([office, till]);
    return { sites, office, till };
  }

  test('keeps the later price, after a till has run for a day with the date a month ahead', () => {
    const { sites, office, till } = opened();
    till.boot(30 * DAY);
    till.write('price', put('of 10:00'));
    sites.run([office, till], 2 * HOUR);
    office.write('price', put('of 12:00'));
    sites.run([office, till], 6 * HOUR);
    till.write('sold', increment(1));
    till.boot(0, 14 * HOUR);
    settle(sites, [office, till]);
    for (const site of [office, till]) expect([site.get('price'), site.get('sold')]).toEqual(['of 12:00', '2']);
  });

  test.each([-14 * HOUR, UNSET])(
    'keeps the edit and the cart of a till that boots with an error of %i ms',
    (skewMs) => {
      const { sites, office, till } = opened();
      till.boot(skewMs, 14 * HOUR);
      office.write('note', put('earlier'));
      sites.exchange(office, till);
      till.write('note', put('later'));
      till.write('cart', lasting('tea', 30 * MINUTE));
      sites.run([office, till], 5 * MINUTE);
      till.skewMs = 0;
      sites.run([office, till]);
      for (const site of [office, till]) expect([site.get('note'), site.minutesLeft('cart')]).toEqual(['later', 23]);
    },
  );

  test('keeps the cart of a till that is an hour behind for its whole time to live', () => {
    const { sites, office, till } = opened();
    till.skewMs = -HOUR;
    office.write('sold', increment(1));
    till.pull(office);
    till.write('cart', lasting('tea', 30 * MINUTE));
    sites.run([office, till], 5 * MINUTE);
    expect([office.get('cart'), office.minutesLeft('cart')]).toEqual(['tea', 25]);
  });

  test('compacts and drops expired carts although it closes at weekends', () => {
    const sites = Sites.today({}, { retryWindowMs: 10 * MINUTE });
    const all = sites.cluster('office', 'till');
    for (let week = 0; week < 5; week++) {
      for (let day = 0; day < 5; day++) {
        all[1].write(`cart/${week}/${day}`, lasting('tea', HOUR));
        sites.run(all, 8 * HOUR);
      }
      for (const { replica } of all) expect([replica.status.logSize, replica.status.counts.keys]).toEqual([0, 0]);
      // Each is stopped for half of the time, and is idle for the other.
      for (const site of all) site.restart(64 * HOUR);
    }
  });

  test('lets a concurrent write of a fast clock win, and lists the loser', () => {
    const { sites, office, till } = opened();
    till.boot(HOUR);
    till.write('price', put('earlier'));
    office.write('price', put('later'));
    sites.exchange(office, till);
    for (const site of [office, till])
      expect([site.get('price'), site.conflicts]).toEqual(['earlier', ['price overwritten later']]);
  });

  test('loses nothing if both machines boot years ahead', () => {
    const { sites, office, till } = opened();
    office.write('voucher', lasting('20.00', 30 * DAY));
    for (const site of [office, till]) site.boot(10 * YEAR);
    office.write('tea', put('40'));
    sites.exchange(office, till);
    till.write('tea', increment(-4));
    sites.run([office, till], HOUR);
    for (const site of [office, till]) site.boot(0);
    const fresh = new Site(sites, 'fresh');
    fresh.write('sold', increment(1));
    settle(sites, [office, till, fresh]);
    for (const site of [office, till, fresh])
      expect(['voucher', 'tea', 'sold'].map((key) => site.get(key))).toEqual(['20.00', '36', '2']);
  });

  test.each(['restore', 'revert'])('loses no write by a %s to the middle of a run with a wrong clock', (how) => {
    const { sites, office, till } = opened();
    till.boot(200 * DAY);
    till.write('sold', increment(10));
    sites.exchange(office, till);
    const image = till.snapshot();
    till.write('sold', increment(100));
    sites.exchange(office, till);
    till.skewMs = 0;
    till[how](image);
    till.write('sold', increment(1_000));
    settle(sites, [office, till]);
    expect([office.get('sold'), till.get('sold')]).toEqual(['1111', '1111']);
  });
});

test('a shop whose clocks were years ahead from its first day does no harm to the values of head office', () => {
  const sites = Sites.today();
  const [office] = sites.cluster('office');
  office.write('voucher', lasting('20.00', 30 * DAY));
  const [a, b] = ['a', 'b'].map((id) => new Site(sites, id, undefined, 10 * YEAR));
  for (const site of [a, b]) site.write('sold', increment(1));
  sites.run([a, b]);
  for (const site of [a, b]) site.boot(0);
  settle(sites, [office, a, b]);
  for (const site of [office, a, b]) expect([site.get('sold'), site.get('voucher')]).toEqual(['2', '20.00']);
});

test('a clock that falls from a jump into the past shortens no time to live', () => {
  const sites = Sites.today({ aloneWritesMax: 100 });
  const [till] = sites.cluster('till');
  till.write('voucher', lasting('20.00', 30 * DAY));
  for (const skewMs of [10 * YEAR, -YEAR, 0]) {
    till.boot(skewMs);
    settle(sites, [till]);
  }
  expect(Math.round(till.minutesLeft('voucher') / 60)).toBe(720);
});

describe('a merge that reads an expired value under a clock that was set back', () => {
  const order = { kind: 'merge', procedure: 'if-there@1', value: Buffer.from('tea'), expects: null, reads: ['table'] };

  function booked() {
    const sites = Sites.today(EAGER, { history: 'whole', retryWindowMs: 10 * MINUTE });
    const [till] = sites.cluster('till');
    till.write('table', lasting('4', HOUR));
    sites.run([till], 30 * MINUTE);
    return { sites, till };
  }

  test('keeps its result once the clock is right', () => {
    const { sites, till } = booked();
    sites.now += 2 * HOUR;
    till.skewMs = -DAY;
    till.write('order', order);
    expect(till.get('order')).toBe('tea');
    till.skewMs = 0;
    sites.run([till]);
    expect([till.get('order'), till.replica.status.logSize]).toEqual(['tea', 1]);
    sites.run([till], HOUR);
    expect([till.get('order'), till.replica.status.logSize, till.replica.status.counts.keys]).toEqual(['tea', 0, 1]);
  });

  test('finds a dropped value absent, also at a replica that still has it', () => {
    const { sites, till } = booked();
    const office = new Site(sites, 'office');
    sites.exchange(till, office);
    sites.now += 2 * HOUR;
    sites.exchange(till, office);
    till.compact();
    till.boot(-DAY);
    till.write('order', order);
    office.pull(till);
    expect([till.get('order'), office.get('order')]).toEqual(['absent', 'absent']);
  });
});

describe('an operation that two replicas accept, on both sides of a jump of the accept time', () => {
  const request = { client: 'app', clientTime: 1, key: 'notes', operation: append('once;'), after: 0, needs: null };

  function retried() {
    const sites = Sites.today();
    const [office, till] = sites.cluster('office', 'till');
    till.boot(30 * DAY);
    for (const site of [office, till]) site.replica.accept(request, site.now);
    return { sites, office, till };
  }

  test('counts once in the log, and once compacted', () => {
    const { sites, office, till } = retried();
    sites.exchange(office, till);
    expect([office.get('notes'), till.get('notes')]).toEqual(['once;', 'once;']);
    settle(sites, [office, till]);
    expect([office.get('notes'), till.get('notes'), office.replica.status.logSize]).toEqual(['once;', 'once;', 0]);
  });

  test('counts once if the first copy is a base', () => {
    const { sites, office, till } = retried();
    office.retire(till);
    sites.run([office]);
    expect(office.storage.base('notes').summary.trail).toBeUndefined();
    office.pull(till);
    expect(office.get('notes')).toBe('once;');
  });

  test('counts once if the first copy is in a trail', () => {
    const { sites, office, till } = retried();
    office.write('notes', append('later;'));
    office.replica.setHorizon(MINUTE, 2);
    sites.run([office]);
    expect(office.replica.status.logSize).toBe(0);
    office.pull(till);
    expect(office.get('notes')).toBe('once;later;');
    settle(sites, [office, till]);
    expect([office.get('notes'), till.get('notes')]).toEqual(['once;later;', 'once;later;']);
  });

  test('is not compacted for two retry windows of uptime, so that a member which holds it makes no second copy', () => {
    const sites = Sites.today({}, { retryWindowMs: MINUTE });
    const [office, till] = sites.cluster('office', 'till');
    const { stamp } = office.replica.accept(request, office.now);
    office.write('notes', append('later;'));
    till.boot(30 * DAY);
    till.write('sold', increment(1));
    sites.run([office, till], 50_000);
    expect(till.replica.status.stable).toBeGreaterThan(stamp.acceptTime + DAY * 2_048);
    expect(till.replica.accept(request, till.now)).toEqual({ kind: 'accepted', stamp });
  });

  test('is not compacted before the member with the other copy has reported', () => {
    const sites = Sites.today();
    const [office, till, fast] = sites.cluster('office', 'till', 'fast');
    office.replica.accept(request, office.now);
    office.write('notes', append('later;'));
    fast.boot(30 * DAY);
    fast.write('sold', increment(1));
    sites.exchange(till, fast);
    till.replica.accept(request, till.now);
    settle(sites, [office, fast]);
    expect(office.storage.history('notes')).toHaveLength(2);
    settle(sites, [office, till, fast]);
    for (const site of [office, till, fast]) expect(site.get('notes')).toBe('once;later;');
  });
});
