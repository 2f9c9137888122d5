import { describe, expect, it } from 'vitest';
import type { Origin } from '../../../../src/base/ids.js';
import { VersionVector } from '../../../../src/kv/core/model/version-vector.js';
import { type Arrival, Arrivals } from '../../../../src/lab/sim/progress/arrivals.js';
import type { StoryWrite } from '../../../../src/lab/sim/progress/showing.js';

const SHOP = 'shop#1' as Origin;
const CLAIMED = { origin: SHOP, acceptTime: 5 };
const UNCLAIMED = { origin: 'lost#1' as Origin, acceptTime: 3 };
const ALL = new VersionVector([[SHOP, 5]]);
const NONE = new VersionVector();

/** An exchange with only the fields that `Arrivals` reads. */
function arrival(batch: object, request: object = {}): Arrival {
  const empty = { from: SHOP, seen: ALL, store: null, writes: [], more: true, resumed: false };
  return { batch: { ...empty, ...batch }, request: { seen: NONE, resume: null, ...request }, run: 1 } as Arrival;
}

function afterPage(entries: readonly object[], upTo: string | null, ...later: readonly Arrival[]): Arrivals {
  const arrivals = new Arrivals(() => undefined);
  for (const it of [arrival({ store: { after: null, upTo, entries, vector: ALL } }), ...later])
    arrivals.took(it, (stamp) => ({ stamp }) as StoryWrite);
  return arrivals;
}

describe('the hidden writes of an unfinished snapshot', () => {
  const hiddenAfter = (next: Arrival) => afterPage([CLAIMED, UNCLAIMED], 'k', next).hidden.map(({ stamp }) => stamp);

  it('lose the unclaimed ones once the replica has the snapshot from elsewhere', () => {
    expect(hiddenAfter(arrival({ more: false }, { seen: ALL }))).toEqual([CLAIMED]);
  });

  it('stay while the replica lacks the snapshot', () => {
    expect(hiddenAfter(arrival({ more: false, seen: NONE }))).toEqual([CLAIMED, UNCLAIMED]);
  });

  it('stay if the sender has a new disk', () => {
    expect(hiddenAfter(arrival({ more: false, from: 'shop#2' }, { seen: ALL }))).toEqual([CLAIMED, UNCLAIMED]);
  });
});

describe('the hidden writes of a snapshot that awaits its log', () => {
  const log = { resumed: true, writes: [{ origin: SHOP, acceptTime: 6 }] };
  const resume = { received: ALL, target: ALL };

  it.each([
    ['pass to a peer that resumes that log', arrival(log, { staged: ALL, resume }), 1],
    ['stay if the peer begins again', arrival({ ...log, resumed: false }, { staged: ALL, resume }), 0],
    ['stay if the peer resumes a transfer without a snapshot', arrival(log, { resume }), 0],
    ['stay if it resumes another snapshot', arrival(log, { staged: ALL, resume: { ...resume, received: NONE } }), 0],
  ])('%s', (_, next, passed) => {
    const first = afterPage([CLAIMED], null);
    const second = new Arrivals(() => undefined);
    second.continueFrom(first, next);
    expect([first.hidden.length, second.hidden.length]).toEqual([1 - passed, passed]);
  });
});
