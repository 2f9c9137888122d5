import { describe, expect, test } from 'vitest';
import { append, increment, put, Site, Sites } from './sites.js';

/** Two replicas that have compacted 40 keys, and compare 8 with each pull. */
function compacted() {
  const sites = new Sites({ compareKeys: 8 });
  const [a, b] = sites.cluster('a', 'b');
  for (let i = 10; i < 50; i++) a.write(`k${i}`, increment(i));
  sites.run([a, b]);
  const compare = (): void => {
    for (let round = 0; round < 10; round++) sites.exchange(a, b);
  };
  return { sites, a, b, compare };
}

describe('the comparison of digests', () => {
  test('repairs nothing while replicas are equal, whichever has compacted more', () => {
    const { sites, a, b, compare } = compacted();
    a.write('k20', increment(1));
    sites.exchange(a, b);
    sites.now += 10_000;
    sites.exchange(a, b);
    a.replica.compact(a.now);
    expect([a.replica.status.logSize, b.replica.status.logSize]).toEqual([0, 1]);
    const { equal } = b.replica.status.comparisons;
    compare();
    expect(b.replica.status.comparisons).toEqual({ equal: equal + 40, repaired: 0 });
  });

  test('restores a key that one replica has lost, and does not delete it on the other', () => {
    const { a, b, compare } = compacted();
    b.storage.setBase('k33', null);
    b.restart();
    compare();
    expect([a.get('k33'), b.get('k33')]).toEqual(['33', '33']);
    expect([a.replica.status.comparisons.repaired, b.replica.status.comparisons.repaired]).toEqual([0, 1]);
  });

  test('replaces an outdated base', () => {
    const { sites, a, b, compare } = compacted();
    const outdated = b.storage.base('k33');
    a.write('k33', increment(100));
    sites.run([a, b]);
    b.storage.setBase('k33', outdated);
    b.restart();
    expect(b.get('k33')).toBe('33');
    compare();
    expect([a.get('k33'), b.get('k33')]).toEqual(['133', '133']);
  });

  test('finds values that differ under the same stamp', () => {
    const { a, b, compare } = compacted();
    b.storage.setBase('k33', { ...b.storage.base('k33'), operation: b.storage.base('k34').operation });
    b.restart();
    expect([a.get('k33'), b.get('k33')]).toEqual(['33', '34']);
    compare();
    expect(b.get('k33')).toBe(a.get('k33'));
  });

  test('puts a late write in its place while the peer has all operations in its log', () => {
    const sites = new Sites({ compareKeys: 2 });
    const [a, b] = sites.cluster('a', 'b');
    const apart = new Site(sites, 'apart');
    apart.write('k', append('first;'));
    a.write('k', append('second;'));
    sites.exchange(a, b);
    sites.now += 10_000;
    sites.exchange(a, b);
    a.compact();
    a.pull(apart);
    expect(a.get('k')).toBe('second;first;');
    sites.exchange(a, b, apart);
    expect([a, b, apart].map((site) => site.get('k'))).toEqual(Array(3).fill('first;second;'));
    sites.run([a, b, apart]);
    expect([a.replica.status.logSize, a.get('k')]).toEqual([0, 'first;second;']);
  });

  test('restores a write that is missing from the log', () => {
    const { sites, a, b, compare } = compacted();
    a.write('k33', put('new'));
    sites.exchange(a, b);
    b.storage.remove('k33', 0);
    b.restart();
    compare();
    expect([a.get('k33'), b.get('k33'), b.replica.status.comparisons.repaired]).toEqual(['new', 'new', 1]);
  });
});
