import { describe, expect, test, vi } from 'vitest';
import { NO_WRITES } from '../../../src/kv/core/keys/summary.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { recordKey, Shop, SIGNED } from './shop.js';
import { append, increment, put, setAdd, setRemove } from './sites.js';

/* What a restricted replica keeps and passes on when the other replicas lose their data. */

function opened(links = ['depot till']) {
  const shop = new Shop(links);
  const [depot, till, kiosk] = ['depot', 'till', 'kiosk'].map((id) => shop.at(id));
  shop.sync();
  return { shop, depot, till, kiosk };
}

function restricted(links?) {
  const all = opened(links);
  all.depot.limit('till', 'shop/');
  all.shop.sync();
  return all;
}

const strandedOf = (depot, till) => [depot.blockedWith(till).strandedThere, till.blockedWith(depot).strandedHere];

describe.each([
  ['in its log', (shop) => shop.sync()],
  ['compacted', (shop) => shop.settle()],
])('with the writes of a restricted replica %s', (_where, pass) => {
  test('those of its subordinate reach a replaced depot, which learns from it that it has one', () => {
    const shop = new Shop(['depot ship', 'ship cabin']);
    const [depot, cabin] = ['depot', 'cabin'].map((id) => shop.at(id));
    shop.sync();
    depot.limit('ship', 'ship/');
    depot.limit('cabin', 'ship/cabin/');
    shop.sync();
    cabin.write({ 'ship/cabin/sum': increment(1) });
    pass(shop);
    depot.replace();
    cabin.write({ 'ship/cabin/sum': increment(10) });
    shop.settle();
    expect(['depot', 'ship', 'cabin'].map((id) => shop.at(id).get('ship/cabin/sum'))).toEqual(['11', '11', '11']);
  });

  test('those of a replaced depot stay there, are counted, and are accepted once', () => {
    const { shop, depot, till } = restricted();
    for (const key of ['a', 'b', 'c']) depot.write({ [key]: put('tea') });
    till.write({ 'shop/sale': put('tea') });
    pass(shop);
    depot.replace();
    shop.sync();
    // One more is the record.
    expect(strandedOf(depot, till)).toEqual([4, 4]);
    shop.settle();
    expect([depot.get('a'), depot.get('shop/sale'), till.get('a')]).toEqual([null, 'tea', 'tea']);
    depot.accept(till);
    shop.settle();
    expect([depot.get('a'), strandedOf(depot, till), depot.replica.status.logSize]).toEqual(['tea', [0, 0], 0]);
    expect(depot.replica.restrictions.of('till')).not.toBeNull();
  });

  test('its share of a counter and of a set arrives without that of the lost depot', () => {
    const { shop, depot, till } = restricted();
    depot.write({ 'shop/sum': increment(1) });
    const backup = depot.backup();
    for (const [machine, by] of [
      [depot, 10],
      [till, 100],
      [depot, 1_000],
    ])
      machine.write({ 'shop/sum': increment(by), 'shop/set': setAdd(`${by}`) });
    till.write({ 'shop/set': setRemove('10') });
    pass(shop);
    depot.replace(backup);
    shop.settle();
    expect([depot.get('shop/sum'), depot.get('shop/set'), till.get('shop/sum')]).toEqual(['101', '["100"]', '1111']);
    depot.accept(till);
    expect([depot.get('shop/sum'), depot.get('shop/set')]).toEqual(['1111', '["100","1000"]']);
  });

  test('those from before its restriction wait for the acceptance, and hold up no others', () => {
    const { shop, depot, till } = opened();
    const early = till.write({ plan: put('early') });
    till.write({ 'shop/1': put('tea') });
    shop.sync();
    depot.limit('till', 'shop/');
    pass(shop);
    depot.replace();
    till.write({ 'shop/2': put('tea') });
    shop.sync();
    expect(['plan', 'shop/1', 'shop/2'].map((key) => depot.get(key))).toEqual([null, 'tea', 'tea']);
    const needs = new VersionVector([[early.origin, early.acceptTime]]);
    expect([depot.replica.read({ key: 'plan', needs }, shop.now).kind, till.get('plan')]).toEqual(['missing', 'early']);
    depot.accept(till);
    expect([depot.replica.read({ key: 'plan', needs }, shop.now).kind, depot.replica.status.gaps]).toEqual([
      'found',
      [],
    ]);
  });

  test('a withheld one that a trusted peer has is fetched before a session is served', () => {
    const { shop, depot, till, kiosk } = opened(['depot till', 'depot kiosk']);
    const early = till.write({ plan: put('early') });
    shop.sync();
    depot.limit('till', 'shop/');
    pass(shop);
    depot.replace();
    for (let round = 0; round < 4; round++) {
      depot.pull(till);
      till.pull(depot);
    }
    const needs = new VersionVector([[early.origin, early.acceptTime]]);
    const read = () => depot.replica.read({ key: 'plan', needs }, shop.now).kind;
    const withoutRepair = { tamper: (batch) => ({ ...batch, comparison: undefined }) };
    expect(read()).toBe('missing');
    depot.pull(kiosk, withoutRepair);
    expect(read()).not.toBe('absent');
    // A bundle may begin after the gap.
    expect(depot.replica.nextPull('kiosk', { writesMax: 1, bytesMax: 1_000, isBundle: true }).resume).toBeNull();
    for (let round = 0; round < 2; round++) depot.pull(kiosk, withoutRepair);
    expect([read(), depot.replica.status.gaps]).toEqual(['found', []]);
  });

  test("appends among the lost depot's arrive whole with the acceptance", () => {
    const { shop, depot, till } = restricted();
    for (const machine of [till, depot, till]) machine.write({ 'shop/log': append(`${machine.id};`) });
    pass(shop);
    depot.replace();
    shop.sync();
    depot.accept(till);
    expect(depot.get('shop/log')).toBe('till;depot;till;');
  });
});

describe('the snapshot of a stolen replica', () => {
  function stolen(entriesOf) {
    const { shop, depot, till } = opened();
    till.write({ early: put('kept') });
    shop.sync();
    depot.limit('till', 'shop/');
    depot.write({ price: put('2'), 'shop/price': put('2') });
    shop.sync();
    const stamp = till.write({ 'shop/sale': put('tea') });
    const write = (key, origin) => ({ ...stamp, origin, client: 'thief', clientTime: 1, key, operation: put('0') });
    let isSent = false;
    const tamper = (batch) => {
      if (isSent) return batch;
      isSent = true;
      const vector = batch.seen.join(new VersionVector([[depot.replica.origin, stamp.acceptTime]]));
      const entries = entriesOf(write, till.replica.origin, depot.replica.origin);
      const store = { time: stamp.acceptTime, vector, forgotten: vector, after: null, upTo: null, entries };
      return { ...batch, seen: vector, writes: [], more: true, store };
    };
    depot.pull(till, { tamper });
    expect([depot.errors.get('till'), depot.replica.seen().includes(stamp)]).toEqual([null, true]);
    expect(depot.storage.base(recordKey('till', 'shop/'))?.summary).toBeUndefined();
    return ['early', 'price', 'shop/price'].map((key) => depot.get(key));
  }

  test.each([
    ['drop the writes that it omits', () => []],
    ['write outside its prefix', (write, own) => [write('price', own)]],
    ['write as another replica', (write, _own, other) => [write('shop/price', other)]],
    [
      'turn the record of its restriction into a total',
      (write, own) => {
        const record = { ...write(recordKey('till', 'shop/'), own), operation: SIGNED };
        const shares = [{ origin: own, first: record.acceptTime, acceptTime: record.acceptTime, sum: 0 }];
        return [{ ...record, summary: { ...NO_WRITES, shares, kind: 'other' } }];
      },
    ],
  ])('cannot %s', (_what, entriesOf) => {
    expect(stolen(entriesOf)).toEqual(['kept', '2', '2']);
  });

  test('can write under its prefix', () => {
    expect(stolen((write, own) => [write('shop/price', own)])).toEqual(['kept', '2', '0']);
  });
});

test('an acceptance that no pull completes ends after an hour', () => {
  const { shop, depot, till } = restricted();
  depot.write({ price: put('2') });
  shop.sync();
  depot.replace();
  shop.sync();
  depot.replica.restrictions.acceptFrom('till', shop.now);
  shop.now += 3_600_000;
  shop.sync();
  expect([depot.get('price'), depot.replica.restrictions.accepted, strandedOf(depot, till)]).toEqual([
    null,
    [],
    [2, 2],
  ]);
});

test('an acceptance ends with a change of the limits', () => {
  const { shop, depot } = restricted();
  depot.replica.restrictions.acceptFrom('till', shop.now);
  expect(depot.replica.restrictions.accepted).toEqual(['till']);
  depot.limit('till', 'shop/1');
  expect(depot.replica.restrictions.accepted).toEqual([]);
});

test('a record returns to a depot whose disk went back, although that has written since', () => {
  const { shop, depot } = restricted();
  const image = depot.backup();
  depot.write({ [recordKey('ann', 'x')]: SIGNED });
  shop.sync();
  depot.revert(image);
  depot.write({ price: put('2') });
  shop.sync();
  expect(depot.get(recordKey('ann', 'x'))).toBe('signed');
});

test('a restriction that is lifted during a pull leaves no write claimed that was not sent', () => {
  const { shop, depot, till, kiosk } = restricted(['depot till', 'till kiosk']);
  kiosk.write({ price: put('2') });
  till.pull(kiosk);
  depot.pull(till);
  const request = depot.replica.nextPull('till', { writesMax: 100, bytesMax: 1_000 });
  depot.replica.restrictions.acceptFrom('till', shop.now);
  depot.replica.nextPull('till', { writesMax: 100, bytesMax: 1_000 });
  depot.replica.integrate('till', request, till.replica.serve(request, shop.now), shop.now);
  depot.pull(till);
  expect(depot.get('price')).toBe('2');
});

test('a restricted replica retires no replica that it may not speak for', () => {
  const { till } = restricted();
  expect(till.replica.retire('depot')).toMatchObject({ code: 'ERR_DENIED' });
});

test('the sales of a till reach a depot whose disk went back, and its lost writes are stranded', () => {
  const { shop, depot, till } = restricted();
  const image = depot.backup();
  depot.write({ price: put('2') });
  shop.sync();
  depot.revert(image);
  till.write({ 'shop/sale': put('tea') });
  shop.sync();
  expect([depot.get('shop/sale'), depot.get('price'), strandedOf(depot, till)]).toEqual(['tea', null, [1, 1]]);
  depot.accept(till);
  expect(depot.get('price')).toBe('2');
});

describe('a replica behind a restricted one', () => {
  test('receives signed records in both directions without a conflict, and knows that it is cut off', () => {
    const { shop, depot, till, kiosk } = restricted(['depot till', 'till kiosk']);
    depot.write({ price: put('3'), [recordKey('bob', 'x')]: SIGNED });
    kiosk.write({ [recordKey('ann', 'x')]: SIGNED });
    depot.write({ [recordKey('eve', 'x')]: put('forged') });
    shop.settle();
    const got = [kiosk.get(recordKey('bob', 'x')), depot.get(recordKey('ann', 'x')), kiosk.get(recordKey('eve', 'x'))];
    expect([got, kiosk.get('price')]).toEqual([['signed', 'signed', null], null]);
    expect([kiosk.blockedWith(till).cutOff, depot.blockedWith(till).cutOff]).toEqual([['depot'], ['kiosk']]);
    const { lastOwn } = till.replica.status;
    shop.settle();
    expect([till.replica.status.lastOwn, till.replica.status.counts.conflicts]).toEqual([lastOwn, 0]);
  });

  test('is not cut off if another link delivers the writes', () => {
    const { shop, depot, till, kiosk } = restricted(['depot till', 'till kiosk', 'depot kiosk']);
    depot.write({ price: put('3') });
    shop.settle();
    expect([kiosk.get('price'), kiosk.blockedWith(till).cutOff]).toEqual(['3', []]);
  });
});

test('a revoked replica is served no writes', () => {
  const { depot, till } = opened();
  depot.write({ 'menu/tea': put('2') });
  vi.spyOn(depot.replica.restrictions, 'of').mockReturnValue({ isRevoked: true });
  till.pull(depot);
  expect([till.errors.get('depot'), till.get('menu/tea')]).toEqual(['ERR_DENIED', null]);
});
