import { describe, expect, test } from 'vitest';
import { buildBase } from '../../../src/kv/core/bases/bases.js';
import { exactReplay } from '../../../src/kv/core/bases/exact-replay.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { Session } from '../../../src/kv/core/sessions/session.js';
import { restamp, skip } from './earlier-repairs.js';
import { EAGER } from './replicas.js';
import { append, DAY, DELETE, HOUR, increment, lasting, MINUTE, put, Site, Sites, YEAR } from './sites.js';

/* Nothing makes corrections or skips any more, but a member that was absent still applies those of release 0.3.0. */

const ERROR = 200 * DAY;

function settle(sites, all) {
  for (let round = 0; round < 4; round++) sites.run(all, MINUTE);
}

const hoursLeft = (site, key) => Math.round(site.minutesLeft(key) / 60);

/** Two replicas that have compacted a put, and have then booted with the same wrong clock. */
function shop(limits = {}) {
  const sites = Sites.today({ aloneWritesMax: 100, ...limits });
  const [a, b] = sites.cluster('a', 'b');
  const old = b.write('k', put('old'));
  sites.run([a, b]);
  for (const site of [a, b]) site.boot(ERROR);
  return { sites, a, b, old };
}

describe('a member that holds writes which their replica has restamped', () => {
  test.each(['its log', 'its bases'])('in %s counts each once, and lets later ones win', (where) => {
    const { sites, a, b } = shop();
    a.write('sold', increment(3));
    a.write('price', put('old'));
    a.write('voucher', lasting('20.00', 90 * DAY));
    if (where === 'its bases') fold(sites, a, b);
    else b.pull(a);
    restamp(a);
    a.write('price', put('new'));
    b.boot(0);
    b.pull(a);
    expect(['sold', 'price'].map((key) => b.get(key))).toEqual(['3', 'new']);
    expect([...b.replica.log(null)].filter(({ origin }) => origin === 'a#1')).toEqual([]);
    expect(Math.round(hoursLeft(b, 'voucher') / 24)).toBe(90);
    settle(sites, [a, b]);
    for (const site of [a, b])
      expect(['sold', 'price', 'voucher'].map((key) => site.get(key))).toEqual(['3', 'new', '20.00']);
  });

  /** `b` pulls, and compacts without waiting for `a`. */
  function fold(sites, a, b) {
    b.pull(a);
    b.replica.setHorizon(HOUR, b.now);
    sites.run([b], 2 * HOUR);
    expect(b.replica.status.logSize).toBe(0);
  }

  test('moves a compacted one by its own shift, if the error of the clock had grown', () => {
    const { sites, a, b } = shop({ trailBytesMax: 0, aloneWritesMax: 0 });
    for (const by of [1, 10]) a.write('sold', increment(by));
    fold(sites, a, b);
    restamp(a, DAY);
    b.pull(a);
    expect(b.get('sold')).toBe('11');
  });

  test('counts folded increments once if the correction moves some of them to before a put', () => {
    const { sites, a, b } = shop({ trailBytesMax: 0, aloneWritesMax: 0 });
    b.boot(0);
    a.write('stock', increment(1));
    b.write('stock', put('100'));
    for (const by of [10, 1_000]) a.write('stock', increment(by));
    fold(sites, a, b);
    restamp(a);
    b.pull(a);
    expect(b.get('stock')).toBe('1111');
  });

  test('does not pass them on in the answer to a comparison', () => {
    const { sites, a, b } = shop({ compareKeys: 1 });
    const c = new Site(sites, 'c');
    c.pull(b);
    a.write('count', increment(3));
    b.pull(a);
    restamp(a);
    c.pullSome(a, 1);
    for (let round = 0; round < 4; round++) c.pull(b);
    // Reads would hide the write, because no vector claims it.
    expect([c.get('count'), c.storage.history('count')]).toEqual(['absent', []]);
    c.pull(a);
    expect(c.get('count')).toBe('3');
  });

  test('does not bring them back to that replica', () => {
    const { a, b } = shop();
    a.write('sold', increment(3));
    b.pull(a);
    restamp(a);
    a.pull(b);
    expect(a.get('sold')).toBe('3');
  });

  test.each([
    ['they arrive', ({ a, b }) => b.pull(a), 'absent'],
    ['it has waited for them', ({ b, sites }) => sites.run([b], MINUTE), 'old'],
  ])('shows followers and sessions no state without the restamped writes until %s', (_, end, value) => {
    const { sites, a, b, old } = shop();
    const needs = new VersionVector([[old.origin, old.acceptTime]]);
    a.write('k', DELETE);
    b.pull(a);
    restamp(a);
    b.pullSome(a, 1);
    expect([b.get('k'), b.replica.reader.claimed.isReadable]).toEqual(['old', false]);
    expect(b.replica.read({ key: 'k', needs }, b.now)).toEqual({ kind: 'missing', missing: needs });
    expect(b.replica.reader.unmetForWrite(needs)).toBeNull();
    end({ a, b, sites });
    expect([b.get('k'), b.replica.reader.claimed.isReadable]).toEqual([value, true]);
    expect(b.replica.reader.unmet(needs)).toBeNull();
  });

  test('keeps the writes that were not restamped, because the disk of their replica had gone back', () => {
    const { sites, a, b } = shop();
    a.write('sold', increment(1));
    const image = a.snapshot();
    a.write('sold', increment(10));
    b.pull(a);
    a.revert(image);
    restamp(a);
    b.boot(0);
    b.pull(a);
    settle(sites, [a, b]);
    expect([a.get('sold'), b.get('sold')]).toEqual(['11', '11']);
  });
});

test('a trail that lacks what a restamped delete had overwritten does not replace a complete base', () => {
  const { rules } = shop().a.replica;
  const at = (origin, acceptTime, operation) => ({
    origin,
    acceptTime,
    client: origin,
    clientTime: acceptTime,
    key: 'k',
    operation,
  });
  const floor = at('a~0#7', 10, DELETE);
  const writes = [at('b#1', 20, append('revived;')), at('b#1', 30, append('later;'))];
  const own = buildBase({ floor, writes: writes.slice(1), repeats: [], settled: 0 }, rules);
  const other = buildBase({ floor, writes, repeats: [], settled: 30 }, rules);
  expect(exactReplay({ own, logged: [], other }, other, rules)).toBeNull();
});

describe('a disk that went back to before its correction, and was corrected again', () => {
  function reverted(between) {
    const sites = Sites.today({ aloneWritesMax: 1_000 });
    const [office, till] = sites.cluster('office', 'till');
    till.boot(ERROR);
    till.write('sold', increment(5));
    till.write('price', put('old'));
    till.write('card', put('valid'));
    const image = till.snapshot();
    restamp(till);
    between({ sites, office, till });
    sites.now += MINUTE;
    till.skewMs = ERROR;
    till.revert(image);
    restamp(till);
    return { sites, office, till };
  }

  test('applies each write once', () => {
    const { sites, office, till } = reverted(({ sites, office, till }) => {
      sites.exchange(office, till);
      office.write('sold', increment(10));
      office.write('price', put('new'));
      office.write('card', DELETE);
      settle(sites, [office, till]);
      expect(office.replica.status.logSize).toBe(0);
    });
    settle(sites, [office, till]);
    for (const site of [office, till])
      expect(['sold', 'price', 'card'].map((key) => site.get(key))).toEqual(['15', 'new', 'absent']);
  });

  test('keeps the second copies until all of the first have arrived', () => {
    const { office, till } = reverted(({ sites, office, till }) => sites.exchange(office, till));
    for (let i = 0; i < 3; i++) till.pullSome(office, 1);
    expect(till.replica.status.corrections).toHaveLength(2);
    expect(['sold', 'price', 'card'].map((key) => till.get(key))).toEqual(['5', 'old', 'valid']);
  });

  test('keeps the second copies if the first never left it', () => {
    const { sites, office, till } = reverted(({ office, till }) => office.pullSome(till, 1));
    settle(sites, [office, till]);
    for (const site of [office, till]) expect(['sold', 'price'].map((key) => site.get(key))).toEqual(['5', 'old']);
  });
});

describe('a session that has seen a stamp which was corrected since', () => {
  function corrected() {
    const { a } = shop();
    const wrong = a.write('k', put('wrong'));
    restamp(a);
    return { a, wrong };
  }

  test('is served, unlike that of another wrong clock', () => {
    const { a, wrong } = corrected();
    const request = { client: 'c', clientTime: 1, key: 'k', operation: DELETE, needs: null };
    const writeAfter = (after) => a.replica.accept({ ...request, after }, a.now);
    expect(writeAfter(wrong.acceptTime - 100 * DAY * 2_048)).toMatchObject({ code: 'ERR_CLOCK_DRIFT' });
    expect([writeAfter(wrong.acceptTime).kind, a.leadHours]).toEqual(['accepted', 0]);
  });

  test('orders its later writes after its reads again', () => {
    const { a, wrong } = corrected();
    const session = new Session('s');
    const write = () => {
      const request = session.write('k', DELETE);
      const { stamp } = a.replica.accept(request, a.now);
      session.recordStamp(request, stamp);
      return stamp.acceptTime;
    };
    session.recordRead('old', wrong);
    const ahead = write() + 100_000;
    session.recordRead('k', { origin: 'e#1', acceptTime: ahead });
    expect(write()).toBeGreaterThan(ahead);
  });
});

describe('a skip', () => {
  function skipped() {
    const sites = Sites.today(EAGER);
    const [office] = sites.cluster('office');
    office.write('compacted', lasting('20.00', 30 * DAY));
    sites.run([office]);
    office.write('logged', lasting('20.00', 30 * DAY));
    const till = new Site(sites, 'till', undefined, YEAR);
    till.write('own', lasting('x', 100 * HOUR));
    sites.run([till]);
    skip(till);
    return { sites, office, till };
  }

  test('is followed by a peer, whose values keep their time to live', () => {
    const { sites, office, till } = skipped();
    office.pull(till);
    office.write('new', lasting('x', HOUR));
    sites.exchange(office, till);
    for (const site of [office, till])
      expect(['compacted', 'logged', 'own', 'new'].map((key) => hoursLeft(site, key))).toEqual([720, 720, 100, 1]);
    // The skip is no error of a clock.
    expect(office.replica.clocks(office.now).peers).toEqual([{ peer: 'till', time: sites.now }]);
    sites.run([office, till], 2 * HOUR);
    expect([office.get('new'), office.get('own')]).toEqual(['absent', 'x']);
  });

  test('postpones the expiries of a peer that has yet to follow', () => {
    const { office, till } = skipped();
    till.pull(office);
    expect([hoursLeft(till, 'compacted'), hoursLeft(till, 'logged')]).toEqual([720, 720]);
  });
});
