import { afterEach, describe, expect, it, vi } from 'vitest';
import { ChangeFeeds } from '../../../../src/kv/feed/feeds.js';
import { drawStory } from '../../../../src/lab/sim/progress/draw-story.js';
import { ReferenceLink } from '../../../../src/lab/sim/progress/reference-link.js';
import { writePlan } from '../../../../src/lab/sim/script.js';
import { Wire } from '../../../../src/lab/sim/wire.js';
import { readPlan } from '../plans.js';
import { judge } from './judge.js';

afterEach(() => vi.restoreAllMocks());

/** A van writes 300 bytes a second, over a link of 2 kB/s. */
function story(...faults: string[]) {
  return judge(
    readPlan([
      'simulate antiEntropyMs 5000 compactMs 60000 progressFromMs 10000 durationMs 400000',
      'simulate replica office replica van client till none tries till 1',
      'at 0 roam till van',
      'at 0 pace van office 2000 50',
      'at 1000 stream till sale/ 100 100 1000 4000',
      ...faults,
    ]),
  );
}

const checksOf = ({ violations }) => violations.map(({ check }) => check);

describe('the progress check', () => {
  it('passes a link that keeps up, and has looked at it', () => {
    const { violations, checked, operations } = story();
    expect(violations).toEqual([]);
    expect(operations.accepted).toBe(100);
    expect(checked['progress-bounds']).toBeGreaterThan(100);
    expect(checked['progress-service']).toBeGreaterThan(10);
  });

  it('demands nothing of a link that is cut, or of a replica that is off', () => {
    expect(story('at 5000 cut office van').violations).toEqual([]);
    expect(story('at 5000 crash office kill').violations).toEqual([]);
  });

  it('allows for spells and nights', () => {
    const { violations, faults } = story(
      'at 5000 spells van office 80000 20000',
      'at 5000 nightly van 95000 5000 kill',
    );
    expect(violations).toEqual([]);
    expect(faults.crash).toBe(4);
    expect(faults.cut).toBeGreaterThan(0);
  });

  it('fails if a transfer uses a tenth of its link', () => {
    const { carry } = Wire.prototype;
    vi.spyOn(Wire.prototype, 'carry').mockImplementation(function (connection, bytes, ...rest) {
      carry.call(this, connection, 10 * bytes, ...rest);
    });
    expect(checksOf(story())).toContain('write-is-not-readable-in-time');
  });

  it('fails if a replica gives its devices nothing', () => {
    vi.spyOn(ChangeFeeds.prototype, 'next').mockReturnValue(null);
    expect(checksOf(story())).toEqual(['whole-replica-refuses-its-own-users']);
  });

  it('draws stories that their scripts repeat', () => {
    for (let seed = 1; seed <= 50; seed++) expect(readPlan(writePlan(drawStory(seed)))).toEqual(drawStory(seed));
  });
});

describe('the reference link', () => {
  const write = (bytes: number) => ({ stamp: { origin: 'van#1', acceptTime: 1 }, key: 'k', isPut: true, bytes, at: 0 });

  /** The seconds of a link of 3 kB/s after which the first of 300 writes of 1 kB is overdue. */
  function secondsUntilDue(eachSecond: (link: ReferenceLink, sizes) => void): number {
    const [link, sizes] = [new ReferenceLink(1_000), { bytes: 300_000, overwrittenBytes: 0, wholeBytes: 0 }];
    for (let i = 0; i < 300; i++) link.add(write(1_000));
    let seconds = 0;
    for (; link.overdue(() => false, sizes) === null && seconds < 10_000; seconds++) {
      link.up(1_000, { bytesPerSecond: 3_000 });
      eachSecond(link, sizes);
    }
    return seconds;
  }

  it('demands the first write of a log long before the last could arrive', () => {
    expect(secondsUntilDue(() => undefined)).toBeLessThan(100);
  });

  it('waits for the whole of a snapshot, but only once', () => {
    const seconds = secondsUntilDue((link, sizes) => link.allowSnapshot(sizes));
    expect(seconds).toBeGreaterThan(300);
    expect(seconds).toBeLessThan(400);
  });
});
