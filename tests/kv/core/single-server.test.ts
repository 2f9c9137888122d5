import { expect, test } from 'vitest';
import { append, DAY, DELETE, increment, put, type Site, Sites } from './sites.js';

function ask(site: Site): void {
  while (site.replica.compact(site.now, undefined, true));
}

function apart(): { sites: Sites; a: Site; b: Site } {
  const sites = new Sites({ aloneWritesMax: 100 });
  const [[a], [b]] = [sites.cluster('a'), sites.cluster('b')];
  return { sites, a, b };
}

test('a single server compacts when asked, but not within the retry windows', () => {
  const { sites, a } = apart();
  for (const operation of [put('secret'), DELETE]) a.write('k', operation);
  ask(a);
  sites.run([a], DAY);
  expect(a.replica.status.logSize).toBe(2);
  ask(a);
  expect([a.replica.status.logSize, a.storage.base('k')]).toEqual([0, null]);
});

test('it otherwise compacts each write after the horizon, also after a restart', () => {
  const { sites, a } = apart();
  for (const key of ['first', 'second']) {
    for (const operation of [put('secret'), DELETE]) a.write(key, operation);
    sites.run([a], 29 * DAY);
    expect(a.replica.status.logSize).toBe(2);
    sites.run([a], 3 * DAY);
    expect(a.replica.status.logSize).toBe(0);
    a.restart();
  }
});

test.each(['asked', 'overdue'])('servers that began apart merge exactly after they have compacted: %s', (why) => {
  const { sites, a, b } = apart();
  b.write('gone', put('v'));
  a.write('gone', DELETE);
  for (const [i, site] of [a, b, a].entries()) {
    site.write('sold', increment(10 ** i));
    site.write('text', append(`${i}`));
  }
  for (const site of [a, b]) {
    sites.run([site], why === 'asked' ? DAY : 32 * DAY);
    if (why === 'asked') ask(site);
    expect(site.replica.status.logSize).toBe(0);
  }
  sites.run([a, b]);
  for (const site of [a, b])
    expect(['sold', 'text', 'gone'].map((key) => site.get(key))).toEqual(['111', '012', 'absent']);
});
