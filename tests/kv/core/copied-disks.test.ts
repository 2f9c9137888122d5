import { describe, expect, test } from 'vitest';
import { DAY, increment, put, Sites } from './sites.js';

describe('a copied disk', () => {
  test.each(['original', 'copy'])('counts every increment once if the %s reaches a peer first', (first) => {
    const sites = new Sites();
    const [hub, till] = sites.cluster('hub', 'till');
    till.write('n', increment(1));
    sites.exchange(hub, till);
    // The original and its copy both hold this write, and it has reached no peer.
    till.write('n', increment(20));
    const copy = till.clone();
    till.restart();
    till.write('n', increment(300));
    copy.write('n', increment(4_000));
    till.write('n', increment(50_000));
    const [one, other] = first === 'copy' ? [copy, till] : [till, copy];
    sites.run([hub, one]);
    sites.run([hub, other]);
    expect([hub.get('n'), other.get('n'), hub.replica.status.forks.length]).toEqual(['54321', '54321', 1]);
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
