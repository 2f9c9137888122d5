import { describe, expect, test } from 'vitest';
import type { ClientId } from '../../../src/base/ids.js';
import { append, DELETE, increment, put, type Site, Sites, setAdd } from './sites.js';

describe.each([
  ['in its log', false],
  ['compacted', true],
])('a retired replica returns with a write that is %s', (_, isCompacted) => {
  /** `apart` writes while the till is away. The others compact that, and then all exchange. */
  function returned(apart: (hub: Site, till: Site) => void, initial = put('0')): readonly Site[] {
    const sites = new Sites();
    const all = sites.cluster('hub', 'shop', 'till');
    const [hub, shop, till] = all;
    hub.write('k', initial);
    sites.run(all);
    apart(hub, till);
    hub.retire(till);
    sites.run([hub, shop]);
    if (isCompacted) for (const other of [hub, shop]) till.retire(other);
    if (isCompacted) sites.run([till]);
    expect([hub.replica.status.logSize, till.replica.status.logSize === 0]).toEqual([0, isCompacted]);
    sites.exchange(...all);
    const values = all.map((site) => site.get('k'));
    sites.run(all);
    expect(all.map((site) => [site.get('k'), site.replica.status.logSize])).toEqual(values.map((value) => [value, 0]));
    return all;
  }

  test('an older put loses and is listed', () => {
    const all = returned((hub, till) => {
      till.write('k', put('old'));
      hub.write('k', put('new'));
    });
    for (const site of all) expect([site.get('k'), site.conflicts]).toEqual(['new', ['k overwritten old']]);
  });

  test('a newer put wins, and the compacted one is listed', () => {
    const all = returned((hub, till) => {
      hub.write('k', put('old'));
      till.write('k', put('new'));
    });
    for (const site of all) expect([site.get('k'), site.conflicts]).toEqual(['new', ['k overwritten old']]);
  });

  test('an older put does not undo a delete', () => {
    const all = returned((hub, till) => {
      till.write('k', put('old'));
      hub.write('k', DELETE);
    });
    for (const site of all) expect([site.get('k'), site.conflicts]).toEqual(['absent', ['k overwritten old']]);
  });

  test('increments count once', () => {
    const all = returned((hub, till) => {
      till.write('k', increment(1));
      hub.pull(till);
      till.write('k', increment(20));
      hub.write('k', increment(300));
    });
    for (const site of all) expect([site.get('k'), site.conflicts]).toEqual(['321', []]);
  });

  test('an increment before a put that reset the counter does not count', () => {
    const all = returned((hub, till) => {
      till.write('k', increment(1));
      hub.write('k', put('100'));
      hub.write('k', increment(20));
    });
    for (const site of all) expect(site.get('k')).toBe('120');
  });

  test('set additions are united', () => {
    const all = returned((hub, till) => {
      till.write('k', setAdd('b'));
      hub.write('k', setAdd('c'));
    }, setAdd('a'));
    for (const site of all) expect([site.get('k'), site.conflicts]).toEqual(['["a","b","c"]', []]);
  });

  test('an append is listed, since it cannot be applied at its place', () => {
    const all = returned((hub, till) => {
      till.write('k', append('t'));
      hub.write('k', append('h'));
    });
    const expected = isCompacted ? ['0h', ['k overwritten 0t']] : ['0ht', ['k late t']];
    for (const site of all) expect([site.get('k'), site.conflicts]).toEqual(expected);
  });
});

test('the counters of separately initialized clusters add up, however often they are joined', () => {
  const sites = new Sites();
  const clusters = [sites.cluster('a', 'b'), sites.cluster('x', 'y')] as const;
  const all = clusters.flat();
  for (const round of [1, 2]) {
    for (const [i, site] of all.entries()) site.write('sales', increment(10 ** i));
    for (const site of all) site.replica.setHorizon(1_000, site.now);
    for (const cluster of clusters) sites.run(cluster);
    expect(all.map(({ replica }) => replica.status.logSize)).toEqual([0, 0, 0, 0]);
    sites.run(all);
    for (const site of all) expect([site.get('sales'), site.conflicts]).toEqual([`${round * 1_111}`, []]);
  }
});

test('a retry that arrives after its first copy was compacted has no effect', () => {
  const sites = new Sites();
  const [hub, till] = sites.cluster('hub', 'till');
  const request = { client: 'c' as ClientId, clientTime: 1, key: 'k', operation: increment(1), after: 0, needs: null };
  hub.replica.accept(request, sites.now);
  till.replica.accept(request, sites.now + 100);
  hub.retire(till);
  sites.run([hub]);
  hub.pull(till);
  expect(hub.get('k')).toBe('1');
  sites.run([hub, till]);
  expect([hub.get('k'), till.get('k')]).toEqual(['1', '1']);
});
