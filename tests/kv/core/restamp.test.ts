import { describe, expect, test } from 'vitest';
import { DAY, increment, MINUTE, put, Sites } from './sites.js';

const YEARS = 5 * 365 * DAY;

describe('a clock that was years ahead', () => {
  test('is corrected once a peer confirms the time: its writes count once, and later ones win', () => {
    const sites = new Sites();
    const [hub, till] = sites.cluster('hub', 'till');
    till.write('n', increment(1));
    till.skewMs = YEARS;
    till.write('n', increment(20));
    till.write('k', put('first'));
    till.write('k', put('second'));
    sites.exchange(hub, till);
    expect([hub.get('k'), till.replica.origin]).toEqual(['absent', 'till#1']);
    till.skewMs = 0;
    sites.now += MINUTE;
    sites.exchange(hub, till);
    for (const site of [hub, till]) expect([site.get('n'), site.get('k')]).toEqual(['21', 'second']);
    hub.write('k', put('later'));
    till.restart();
    till.write('n', increment(300));
    sites.run([hub, till]);
    for (const site of [hub, till]) {
      expect([site.get('n'), site.get('k'), site.replica.logSize]).toEqual(['321', 'later', 0]);
    }
  });

  test('is corrected after it was wrong for longer than the horizon', () => {
    const sites = new Sites({ aloneWritesMax: 100 });
    const [hub, till] = sites.cluster('hub', 'till');
    hub.write('n', increment(1));
    sites.run([hub, till]);
    till.skewMs = YEARS;
    till.write('n', increment(20));
    sites.run([till], 40 * DAY);
    till.skewMs = 0;
    for (let round = 0; round < 2; round++) sites.run([hub, till]);
    expect([hub.get('n'), till.get('n')]).toEqual(['21', '21']);
  });

  test('is corrected on a peer that had accepted its stamps', () => {
    const sites = new Sites();
    const all = sites.cluster('hub', 'till', 'other');
    const [, till, other] = all;
    till.skewMs = other.skewMs = YEARS;
    till.write('n', increment(1));
    other.pull(till);
    expect(other.get('n')).toBe('1');
    till.skewMs = other.skewMs = 0;
    for (let round = 0; round < 2; round++) sites.run(all);
    for (const site of all) expect([site.get('n'), site.replica.logSize]).toEqual(['1', 0]);
  });
});

test('a replica whose wall clock falls behind keeps its stamps', () => {
  const sites = new Sites();
  const [hub, till] = sites.cluster('hub', 'till');
  const stamp = till.write('k', put('v'));
  till.skewMs = -100 * DAY;
  till.pull(hub);
  sites.exchange(hub, till);
  expect(till.replica.origin).toBe('till#1');
  expect(hub.replica.read({ key: 'k', needs: null }, hub.now)).toMatchObject({ stamp });
});

describe('a copied disk', () => {
  test.each(['original', 'copy'])('counts every increment once if the %s reaches a peer first', (first) => {
    const sites = new Sites();
    const [hub, till] = sites.cluster('hub', 'till');
    till.write('n', increment(1));
    sites.exchange(hub, till);
    // Both have this one, and no peer has.
    till.write('n', increment(20));
    const copy = till.clone();
    till.restart();
    till.write('n', increment(300));
    copy.write('n', increment(4_000));
    till.write('n', increment(50_000));
    const [one, other] = first === 'copy' ? [copy, till] : [till, copy];
    sites.run([hub, one]);
    sites.run([hub, other]);
    expect([hub.get('n'), other.get('n'), hub.replica.forks.length]).toEqual(['54321', '54321', 1]);
  });

  test('counts every increment once if both were restarted before they synced with a peer', () => {
    const sites = new Sites();
    const [hub, till] = sites.cluster('hub', 'till');
    const copy = till.clone();
    for (const [i, site] of [till, copy, till, copy].entries()) {
      site.restart();
      site.write('n', increment(10 ** i));
    }
    sites.exchange(hub, till);
    sites.exchange(hub, copy);
    expect(hub.get('n')).toBe('1111');
  });

  test('keeps its increments beyond the horizon while its disk may have been reverted', () => {
    const sites = new Sites({ aloneWritesMax: 100 });
    const [hub, till] = sites.cluster('hub', 'till');
    till.write('n', increment(1));
    sites.run([hub, till]);
    const reverted = till.clone();
    till.write('n', increment(20));
    sites.run([hub, till]);
    reverted.restart();
    reverted.write('n', increment(300));
    sites.run([reverted], 40 * DAY);
    sites.run([hub, reverted]);
    expect([hub.get('n'), reverted.get('n')]).toEqual(['321', '321']);
  });

  test('keeps the accept times of its writes, so an older put still loses', () => {
    const sites = new Sites();
    const [hub, till] = sites.cluster('hub', 'till');
    const copy = till.clone();
    copy.write('k', put('old'));
    till.write('k', put('new'));
    sites.run([hub, till]);
    sites.run([hub, copy]);
    for (const site of [hub, copy]) expect([site.get('k'), site.conflicts]).toEqual(['new', ['k overwritten old']]);
  });
});
