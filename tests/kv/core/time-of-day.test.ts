import { describe, expect, test } from 'vitest';
import { EAGER, LIMITS, serve } from './replicas.js';
import { DAY, HOUR, increment, lasting, MINUTE, put, Site, Sites, UNSET, YEAR } from './sites.js';

/* The time of day is what the neighbours agree on, and decides which values have expired. */

/** Replicas with these errors of their clocks, of which the first has pulled from the others. */
function heard(skewsMs: readonly number[], restricted: readonly string[] = []) {
  const sites = Sites.today();
  for (const id of restricted) sites.restricted.add(id);
  const all = sites.cluster(...skewsMs.map((_, at) => 'abcde'[at]));
  for (const [at, site] of all.entries()) site.boot(skewsMs[at]);
  for (const peer of all.slice(1)) all[0].pull(peer);
  return { sites, all, a: all[0] };
}

describe('the time of day', () => {
  test.each([
    ['the earlier of two clocks that were started together, if its own is fast', [HOUR, 0], 0],
    ['the earlier of two clocks that were started together, if its own is slow', [-HOUR, 0], -3_600],
    ['the median of three, if its own is fast', [HOUR, 0, 0], 0],
    ['the median of three, if its own is slow', [-HOUR, 0, 0], 0],
    ['the median of three, if that of a peer is fast', [0, 100 * DAY, 0], 0],
    ['the later of the middle two of four', [0, 0, 2 * MINUTE, HOUR], 120],
    ['that of a peer, if its own is not set', [UNSET, HOUR], 3_600],
    ['no median, if only a peer without a clock would be the third', [-HOUR, 0, UNSET], -3_600],
  ])('is %s', (_, skewsMs, errorS) => {
    expect(heard(skewsMs).a.errorS).toBe(errorS);
  });

  test.each([HOUR, -HOUR])('is the median that the only peer reports, and is not relayed further: %i ms', (skewMs) => {
    const { all, a } = heard([0, skewMs, 0, 0]);
    const [, till, far] = all;
    till.pull(a);
    far.boot(skewMs);
    far.pull(till);
    expect([till.errorS, far.errorS]).toEqual([0, skewMs / 1_000]);
  });

  test('counts on from the last known time if no clock is set, also after a restart', () => {
    const { sites, a } = heard([UNSET, 0]);
    sites.run([a], 7 * HOUR);
    a.restart();
    expect(a.errorS).toBeGreaterThan(-10);
    expect(a.errorS).toBeLessThanOrEqual(0);
  });

  test('takes no vote from restricted replicas', () => {
    expect(heard([0, HOUR, HOUR], ['b', 'c']).a.errorS).toBe(0);
  });

  test('of a restricted replica is that of its unrestricted peer', () => {
    expect(heard([DAY, 0], ['a']).a.errorS).toBe(0);
  });
});

test('a replica accepts a session that follows the time which it told before its clock was outvoted', () => {
  const [till, ...others] = Sites.today().cluster('till', 'office', 'van');
  till.boot(40 * DAY);
  const after = till.replica.tellTime(till.now);
  for (const other of others) till.pull(other);
  const request = { client: 'c', clientTime: 1, key: 'k', operation: put('x'), after, needs: null };
  expect([till.errorS, till.replica.accept(request, till.now).kind]).toEqual([0, 'accepted']);
});

describe('a reading of a peer', () => {
  test('lasts an hour', () => {
    const { sites, a } = heard([-DAY, 0, 0]);
    const agreedAfter = (ms: number) => {
      sites.now += ms;
      a.compact();
      return a.replica.clocks(a.now).agreed;
    };
    expect([agreedAfter(59 * MINUTE), agreedAfter(2 * MINUTE)]).toEqual([sites.now - 2 * MINUTE, null]);
  });

  test('ends with a restart', () => {
    const { a } = heard([-DAY, 0, 0]);
    a.restart();
    expect(a.replica.clocks(a.now).peers).toEqual([]);
  });

  test('ends when the own clock steps ahead, since the machine may have been suspended', () => {
    const { a } = heard([-DAY, 0, 0]);
    a.skewMs = 0;
    expect([a.replica.clocks(a.now).peers, a.errorS]).toEqual([[], 0]);
  });

  test('survives a step back of the own clock', () => {
    const { a } = heard([0, 0, 0]);
    a.skewMs = -DAY;
    expect(a.errorS).toBe(0);
  });

  test.each([
    ['a bundle', () => null],
    ['a reply that took a minute', (now: number) => now - MINUTE],
  ])('is not taken from %s', (_, askedAt) => {
    const { all, a } = heard([0, 0]);
    const [, b] = all;
    a.restart();
    const request = a.replica.nextPull(b.replica.id, LIMITS);
    a.replica.integrate(b.replica.id, request, serve(b.replica, request, b.now), a.now, askedAt(a.now));
    expect(a.replica.clocks(a.now).peers).toEqual([]);
  });
});

describe('a write', () => {
  const datesOf = (site: Site) => [...site.replica.log(null)].flatMap(({ date }) => date ?? []);

  test.each([[[0, 40_000]], [[0, 300, -300]]])(
    'has no date in a cluster whose clocks have the errors %j',
    (skewsMs) => {
      const { sites, all } = heard(skewsMs);
      for (let round = 0; round < 5; round++) {
        for (const site of all) site.write('sold', increment(1));
        sites.exchange(...all);
        all[round % all.length].restart(round * HOUR);
      }
      expect(all.flatMap(datesOf)).toEqual([]);
    },
  );

  /** Three replicas with right clocks, whose accept time one of them has pulled a month ahead. */
  function ahead() {
    const sites = Sites.today();
    const all = sites.cluster('a', 'b', 'c');
    const [a, , c] = all;
    a.write('cart', lasting('1', 30 * MINUTE));
    c.boot(30 * DAY);
    c.write('sold', increment(1));
    c.boot(0);
    sites.exchange(...all);
    return { sites, all, a };
  }

  test('records its date while the accept time is ahead, and finds a value expired only by that', () => {
    const { sites, all, a } = ahead();
    a.write('cart', increment(1));
    expect([a.leadHours, datesOf(a)]).toEqual([720, [sites.now * 2_048]]);
    sites.run(all, 10 * MINUTE);
    expect(all.map((site) => [site.get('cart'), site.minutesLeft('cart'), site.replica.status.logSize])).toEqual(
      all.map(() => ['2', 20, 0]),
    );
    sites.now += 20 * MINUTE;
    expect(a.get('cart')).toBe('absent');
    a.write('cart', increment(5));
    sites.run(all);
    expect(all.map((site) => site.get('cart'))).toEqual(['5', '5', '5']);
  });

  test('lives from the latest known clock if no time is agreed, so that a slow one does not shorten it', () => {
    const { all, a } = heard([-HOUR, 0]);
    a.write('cart', lasting('tea', 30 * MINUTE));
    all[1].pull(a);
    expect(all[1].minutesLeft('cart')).toBe(30);
  });

  test('lives from the agreed time, so that a fast peer does not lengthen it', () => {
    const { a } = heard([0, HOUR, 0]);
    a.write('cart', lasting('tea', 30 * MINUTE));
    expect(a.minutesLeft('cart')).toBe(30);
  });

  test('with a time to live is refused until the replica has known the time', () => {
    const sites = Sites.today();
    const [office] = sites.cluster('office');
    const till = new Site(sites, 'till', undefined, UNSET);
    till.write('note', put('accepted'));
    expect(() => till.write('cart', lasting('tea', HOUR))).toThrow(/ERR_CLOCK_DRIFT.*has never known the time/);
    till.pull(office);
    till.write('cart', lasting('tea', HOUR));
    expect(till.minutesLeft('cart')).toBe(60);
  });
});

describe('an expired value', () => {
  /** Replicas that have compacted a voucher for 30 days. */
  function stored(...ids: string[]) {
    const sites = Sites.today(EAGER);
    const all = sites.cluster(...ids);
    all[0].write('voucher', lasting('20', 30 * DAY));
    sites.run(all);
    return { sites, all, a: all[0] };
  }

  test('is dropped soon if the clocks are right', () => {
    const { sites, all, a } = stored('a', 'b');
    sites.run(all, 30 * DAY);
    expect(a.storage.base('voucher')).toBeNull();
  });

  test.each([
    [29 * HOUR, '20'],
    [31 * HOUR, 'absent'],
  ])('of a fast clock is dropped at 24 times the uptime: after %i ms it is %s', (ms, value) => {
    const { sites, a } = stored('a');
    a.boot(100 * DAY);
    sites.run([a], ms);
    expect(a.get('voucher')).toBe('absent');
    a.boot(0);
    expect(a.get('voucher')).toBe(value);
  });

  test.each([1, 2])('is not dropped while the clock of a peer has it alive, and %i are fast', (fast) => {
    const { sites, all, a } = stored(...['a', 'b', 'c'].slice(0, fast + 1));
    for (const site of all.slice(0, fast)) site.boot(100 * DAY);
    for (let round = 0; round < 3; round++) sites.run(all, DAY);
    a.boot(0);
    expect(a.get('voucher')).toBe('20');
  });

  test('that a fast clock has dropped is restored by a peer', () => {
    const { sites, all, a } = stored('a', 'b');
    a.replica.setHorizon(HOUR, 2);
    a.boot(100 * DAY);
    sites.run([a], 2 * DAY);
    a.boot(0);
    expect(a.get('voucher')).toBe('absent');
    // Each pull halves the range of keys that differs.
    for (let round = 0; round < 2; round++) sites.run(all);
    expect(all.map((site) => site.get('voucher'))).toEqual(['20', '20']);
  });

  test('that was dropped is expired for later operations of that replica, also if its clock was set back', () => {
    const { sites, a } = stored('a');
    a.boot(100 * DAY);
    sites.run([a], 2 * DAY);
    a.boot(-YEAR);
    a.write('voucher', increment(1));
    expect(a.get('voucher')).toBe('1');
  });
});
