import { describe, expect, test } from 'vitest';
import { decodeWrites, encodeWrites } from '../../../src/kv/core/keys/write-codec.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { EAGER, LIMITS } from './replicas.js';
import {
  append,
  DAY,
  DELETE,
  increment,
  lasting,
  MINUTE,
  patch,
  put,
  putIfAbsent,
  Sites,
  setAdd,
  setRemove,
} from './sites.js';

/* A write that arrives after later ones were compacted takes its place among them. */

/** Sites whose horizon is a minute. */
function shortSites(limits = {}) {
  return Object.assign(new Sites({ ...EAGER, ...limits }), { horizonMs: MINUTE });
}

/** The ways in which the office stops waiting for the ship, and in which the ship's writes then arrive. */
const ABSENCES = ['horizon', 'horizon, both compact', 'retirement', 'retirement, both compact', 'separate clusters'];

/** Plays `office:` and `ship:` writes to one key while the two are apart, and returns both after they have met. */
function apart(absence, shared, steps, limits = {}) {
  const sites = shortSites(limits);
  const isSeparate = absence === 'separate clusters';
  const [office, ship] = isSeparate
    ? [...sites.cluster('office'), ...sites.cluster('ship')]
    : sites.cluster('office', 'ship');
  for (const operation of shared) office.write('k', operation);
  if (!isSeparate) sites.run([office, ship]);
  if (absence.startsWith('retirement')) office.retire(ship);
  if (absence === 'retirement, both compact') ship.retire(office);
  for (const [at, operation] of steps) ({ office, ship })[at].write('k', operation);
  sites.run([office], 5 * MINUTE);
  if (absence.endsWith('compact') || isSeparate) sites.run([ship], 5 * MINUTE);
  expect(office.replica.status.logSize).toBe(0);
  sites.exchange(office, ship);
  const atOnce = [office.get('k'), ship.get('k')];
  for (let round = 0; round < 2; round++) sites.run([office, ship]);
  expect([office.get('k'), ship.get('k'), office.replica.status.logSize, ship.replica.status.logSize]).toEqual([
    ...atOnce,
    0,
    0,
  ]);
  expect(atOnce[1]).toBe(atOnce[0]);
  return { office, ship, value: atOnce[0] };
}

describe.each(ABSENCES)('after %s', (absence) => {
  test.each([
    [
      'an old removal does not unblock a card',
      [setAdd('card')],
      [
        ['ship', setRemove('card')],
        ['office', setAdd('card')],
      ],
      '["card"]',
    ],
    [
      'an old addition does not undo a removal',
      [setAdd('ann')],
      [
        ['ship', setAdd('bob')],
        ['office', setRemove('bob')],
      ],
      '["ann"]',
    ],
    [
      'a removal from an absent set counts',
      [],
      [
        ['ship', setAdd('bob')],
        ['office', setRemove('bob')],
      ],
      '[]',
    ],
    [
      'each field has its last value',
      [put('{"mail":"first"}')],
      [
        ['ship', patch({ mail: 'older', phone: 1 })],
        ['office', patch({ mail: 'newest', city: 2 })],
      ],
      '{"mail":"newest","phone":1,"city":2}',
    ],
    [
      'a removed field stays removed',
      [put('{"a":0}')],
      [
        ['ship', patch({ a: 1 })],
        ['office', patch({ a: null })],
      ],
      '{}',
    ],
    [
      'a late put takes the later patches',
      [put('{}')],
      [
        ['office', patch({ a: 1 })],
        ['ship', put('{"b":2}')],
        ['office', patch({ c: 3 })],
      ],
      '{"b":2,"c":3}',
    ],
    [
      'the first put-if-absent wins',
      [],
      [
        ['ship', putIfAbsent('ship')],
        ['office', putIfAbsent('office')],
      ],
      'ship',
    ],
    [
      'a late delete lets the next put-if-absent win',
      [],
      [
        ['office', putIfAbsent('1')],
        ['ship', DELETE],
        ['office', putIfAbsent('2')],
        ['office', putIfAbsent('3')],
      ],
      '2',
    ],
    [
      'the first put-if-absent begins a counter',
      [],
      [
        ['ship', putIfAbsent('50')],
        ['office', putIfAbsent('100')],
        ['office', increment(1)],
      ],
      '51',
    ],
    ['a late addition expires with its set', [lasting('[]', MINUTE * 4)], [['ship', setAdd('late')]], 'absent'],
    [
      'a put-if-absent loses to a lock that has expired since',
      [],
      [
        ['office', putIfAbsent('held', MINUTE)],
        ['ship', putIfAbsent('late')],
      ],
      'absent',
    ],
  ])('%s', (_, shared, steps, value) => {
    expect(apart(absence, shared, steps).value).toBe(value);
  });

  test('the overwritten patch and the losing put-if-absent are listed', () => {
    const patched = apart(
      absence,
      [put('{}')],
      [
        ['ship', patch({ a: 1 })],
        ['office', patch({ a: 2 })],
      ],
    );
    expect([patched.office.conflicts, patched.ship.conflicts]).toEqual([
      ['k overwritten {"a":1}'],
      ['k overwritten {"a":1}'],
    ]);
    const redeemed = apart(
      absence,
      [],
      [
        ['ship', putIfAbsent('ship')],
        ['office', putIfAbsent('office')],
      ],
    );
    expect([redeemed.office.conflicts, redeemed.ship.conflicts]).toEqual([
      ['k inapplicable office'],
      ['k inapplicable office'],
    ]);
  });
});

const STOCKTAKE = [
  ['office', increment(-2)],
  ['ship', put('50')],
  ['office', increment(-3)],
];

describe.each(['horizon', 'horizon, both compact'])('while a member is absent beyond the %s', (absence) => {
  test('a late stocktake takes the later sales', () => {
    expect(apart(absence, [put('100')], STOCKTAKE).value).toBe('47');
  });

  test('appends keep their order, and their trail is dropped once the member is back', () => {
    const { value, office } = apart(
      absence,
      [],
      [
        ['office', append('a')],
        ['ship', append('b')],
        ['office', append('c')],
      ],
    );
    expect([value, office.conflicts, office.storage.base('k').summary.trail]).toEqual(['abc', [], undefined]);
    expect(office.storage.loadState().compaction.trailBytes).toBe(0);
  });
});

test('a retry counts once although its replica stays away beyond the horizon', () => {
  const sites = shortSites();
  const [office, ship] = sites.cluster('office', 'ship');
  const request = { client: 'app', clientTime: 1, key: 'sold', operation: increment(1), after: 0, needs: null };
  for (const site of [ship, office]) site.replica.accept(request, ++sites.now);
  office.write('sold', increment(1));
  sites.run([office], 5 * MINUTE);
  sites.run([office, ship]);
  expect([office.get('sold'), ship.get('sold')]).toEqual(['2', '2']);
});

describe('the budget', () => {
  test('keeps operations in the log once the trails are full, until the log is full too', () => {
    const sites = shortSites({ trailsBytesMax: 1, aloneWritesMax: 2 });
    const [office, b] = sites.cluster('office', 'b', 'ship');
    const sizes = ['a', 'b', 'c', 'd'].map((text) => {
      office.write('k', append(text));
      sites.run([office, b], 5 * MINUTE);
      return office.replica.status.logSize;
    });
    expect([sizes, office.get('k')]).toEqual([[0, 1, 2, 0], 'abcd']);
  });

  test('lists every part of a batch that comes too late for one of them', () => {
    const sites = shortSites({ trailBytesMax: 0 });
    const [office, ship] = sites.cluster('office', 'ship');
    office.write('stock', put('100'));
    sites.run([office, ship]);
    office.write('stock', increment(-2));
    ship.batch({ stock: put('50'), receipt: put('counted 50') });
    office.write('stock', increment(-3));
    sites.run([office], 5 * MINUTE);
    sites.run([office, ship]);
    expect(office.get('stock')).toBe('95');
    for (const site of [office, ship])
      expect(site.conflicts.toSorted()).toEqual(['receipt late counted 50', 'stock overwritten 50']);
  });

  test('lists a late removal once the later addition has left the trail', () => {
    const steps = [
      ['ship', setRemove('card')],
      ['office', setAdd('card')],
    ];
    expect(apart('horizon', [put('["card"]')], steps, { trailBytesMax: 0 }).office.conflicts).toEqual([
      'k late setRemove',
    ]);
  });

  test('of a document does not grow with the number of its patches', () => {
    const sites = shortSites();
    const [office, ship] = sites.cluster('office', 'ship');
    office.retire(ship);
    ship.write('k', patch({ a: 'old', c: 'old' }));
    for (let round = 0; round < 20; round++) {
      for (let i = 0; i < 50; i++) office.write('k', patch(i % 2 === 0 ? { a: i } : { b: { i } }));
      sites.run([office]);
    }
    expect(office.storage.base('k').summary.trail.bytes.length).toBeLessThan(1_024);
    sites.run([office, ship]);
    expect(ship.get('k')).toBe('{"a":48,"c":"old","b":{"i":49}}');
  });
});

test('expiries do not push out the tombstone of a delete', () => {
  const sites = shortSites({ tombstonesMax: 4 });
  const [office, ship] = sites.cluster('office', 'ship');
  office.write('customer', put('{"name":"x"}'));
  sites.run([office, ship]);
  office.retire(ship);
  ship.write('customer', patch({ phone: 1 }));
  office.write('customer', DELETE);
  for (let i = 0; i < 40; i++) office.write(`scan/${i}`, lasting('x', 1_000));
  for (let round = 0; round < 3; round++) sites.run([office]);
  expect(office.replica.status.counts.tombstones).toBeLessThanOrEqual(5);
  sites.run([office, ship]);
  expect([office.get('customer'), ship.get('customer')]).toEqual(['absent', 'absent']);
});

test('a thinned trail still places a late write among the operations on a member', () => {
  const sites = shortSites();
  const [office, ship] = sites.cluster('office', 'ship');
  office.retire(ship);
  office.write('k', setAdd('card'));
  ship.write('k', setRemove('card'));
  for (let i = 0; i < 200; i++) office.write('k', setAdd('card'));
  sites.run([office]);
  expect(office.storage.base('k').summary.trail.bytes.length).toBeLessThan(512);
  sites.run([office, ship]);
  expect([office.get('k'), ship.get('k')]).toEqual(['["card"]', '["card"]']);
});

test('the trail of one key stays within its limit', () => {
  const sites = shortSites({ trailBytesMax: 300 });
  const [office] = sites.cluster('office', 'ship');
  for (let i = 0; i < 100; i++) office.write('k', increment(1));
  sites.run([office], 5 * MINUTE);
  expect([office.get('k'), office.storage.base('k').summary.trail.bytes.length < 400]).toEqual(['100', true]);
});

test('the trails stop growing once their budget is spent', () => {
  const sites = shortSites({ trailsBytesMax: 200 });
  const [office] = sites.cluster('office', 'ship');
  for (let i = 0; i < 30; i++) {
    office.write(`k${i}`, increment(1));
    sites.run([office], 5 * MINUTE);
  }
  expect([office.replica.status.logSize, office.storage.loadState().compaction.trailBytes < 300]).toEqual([0, true]);
});

test.each([
  ['is malformed', ({ bytes }) => bytes.subarray(0, -1)],
  ['is out of order', (_, writes, encode) => encode(writes.toReversed())],
  ['has a write on another key', (_, [first, last], encode) => encode([first, { ...last, key: 'other' }])],
  ['has a write after the snapshot', (_, [first, last], encode) => encode([first, { ...last, acceptTime: 2 ** 52 }])],
  ['has a put among its operations', (_, [first, last], encode) => encode([first, { ...last, operation: put('') }])],
])("a peer's snapshot is refused if a trail %s", (_, damaged) => {
  const sites = shortSites();
  const [office] = sites.cluster('office');
  for (const member of ['ann', 'bob']) office.write('k', setAdd(member));
  sites.run([office]);
  const [{ replica }] = sites.cluster('fresh');
  const request = replica.nextPull(office.replica.id, LIMITS);
  const batch = office.replica.serve(request, sites.now);
  const [base] = batch.store.entries;
  const { trail } = base.summary;
  const reference = { key: 'k', body: kvMachine.bytes.bodyOf(base.operation) };
  const encode = (writes) => encodeWrites(writes, kvMachine.bytes, reference);
  const bytes = damaged(trail, decodeWrites(trail.bytes, kvMachine.bytes, reference), encode);
  const entries = [{ ...base, summary: { ...base.summary, trail: { ...trail, bytes } } }];
  const outcome = replica.integrate(
    office.replica.id,
    request,
    { ...batch, store: { ...batch.store, entries } },
    sites.now,
  );
  expect([outcome.message, replica.status.counts.keys]).toEqual([expect.stringContaining('invalid trail'), 0]);
});

test('two sets that were compacted without trails are united', () => {
  const steps = [
    ['ship', setAdd('bob')],
    ['office', setAdd('eve')],
  ];
  expect(apart('retirement, both compact', [setAdd('ann')], steps, { trailBytesMax: 0 }).value).toBe(
    '["ann","bob","eve"]',
  );
});

describe('a put-if-absent that was compacted as inapplicable', () => {
  function apart(operation = putIfAbsent('new'), name = 'new') {
    const sites = Object.assign(new Sites(), { horizonMs: MINUTE });
    const [office, ship, boat] = sites.cluster('office', 'ship', 'boat');
    office.write('k', put('old'));
    sites.run([office, ship, boat]);
    office.write('k', DELETE);
    ship.write('k', operation);
    sites.run([ship, boat], 5 * MINUTE);
    expect([ship.conflicts, boat.conflicts]).toEqual([[`k inapplicable ${name}`], [`k inapplicable ${name}`]]);
    return { sites, office, ship, boat };
  }

  test.each(['in a log', 'in a snapshot'])('is no longer listed once an earlier delete arrives %s', (how) => {
    const { sites, office, ship, boat } = apart();
    if (how === 'in a snapshot') sites.run([office], 5 * MINUTE);
    ship.pull(office);
    expect([ship.get('k'), ship.conflicts]).toEqual(['new', []]);
    sites.run([office, ship, boat]);
    // The put ends the trail, so only the ledger decides from then on.
    office.write('k', put('later'));
    sites.run([office, ship, boat], DAY);
    expect([office, ship, boat].flatMap(({ conflicts }) => conflicts)).toEqual([]);
  });

  test('is treated like an addition to a set, which a late delete also gives effect', () => {
    const { sites, office, ship, boat } = apart(setAdd('m'), 'setAdd');
    sites.run([office, ship, boat]);
    expect([ship.get('k'), ship.conflicts]).toEqual(['["m"]', []]);
  });

  test('stays listed if a concurrent put overwrites it after that delete', () => {
    const { sites, office, ship, boat } = apart();
    office.write('k', put('other'));
    sites.run([office, ship, boat]);
    expect([ship.get('k'), ship.conflicts]).toEqual(['other', [expect.stringMatching(/^k \w+ new$/)]]);
  });
});
