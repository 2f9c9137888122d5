import { expect, test } from 'vitest';
import { WriteWaitTracker } from '../../../src/group/postgres/failover/write-waits.js';
import { PostgresSymptoms } from '../../../src/group/postgres/postgres-symptoms.js';

const NO_WAITS = { writers: 1, forLock: false, forDisk: false, forStandbys: false };

/** Returns the symptoms of a primary after 40 seconds. `at` describes each of its 200 checks. */
function symptomsAfter(at) {
  const [tracker, symptoms] = [new WriteWaitTracker(), new PostgresSymptoms()];
  for (let check = 0; check < 200; check++) {
    const now = 200 * check;
    const { flushed = 1, stored = flushed, hasCommitted = false, isHeld = false, ...waits } = at(check);
    tracker.observe({ flushed, hasCommitted, waits: { ...NO_WAITS, ...waits } }, stored);
    if (isHeld) tracker.hold(now);
    else tracker.release(now);
    symptoms.sample({ role: 'serves', hasFault: false, writes: tracker.at(now) }, now);
  }
  return symptoms.symptoms.map(({ kind }) => kind);
}

test.for([
  ['an import that often waits for the disk', (n) => ({ flushed: n >> 3, forDisk: true })],
  ['several imports, while the standbys are away', (n) => ({ flushed: n, stored: null, forDisk: true, writers: 4 })],
  ["a lone import's commit, while the standbys catch up", (n) => ({ flushed: 999, stored: n, forStandbys: true })],
  ['writers that wait for locks, and commit', (n) => ({ flushed: n, forLock: true, hasCommitted: n % 20 === 0 })],
  ['readers whose responses are often held for a moment', (n) => ({ isHeld: n % 3 > 0 })],
  ['a long hold that has ended', (n) => ({ isHeld: n < 190 })],
])('%s: no symptom', ([, at]) => {
  expect(symptomsAfter(at)).toEqual([]);
});

test.for([
  ['writers that give up on a lock, and retry', (n) => ({ flushed: n, forLock: n % 25 === 0 })],
  ['a disk that hangs', () => ({ forDisk: true })],
  ['a lone commit that no standby receives', () => ({ flushed: 999, stored: 5, forStandbys: true })],
  ['a commit behind the backlog of an import', (n) => ({ flushed: 999, stored: n, forStandbys: true, writers: 2 })],
  [
    'commits whose waits for the standbys are cancelled',
    (n) => ({ flushed: 9 + n, stored: 5, writers: 2, forStandbys: n % 5 > 0, hasCommitted: n % 5 === 0 }),
  ],
  ['responses that stay held', () => ({ isHeld: true })],
])('%s: writes-wait', ([, at]) => {
  expect(symptomsAfter(at)).toEqual(['writes-wait']);
});

test.for([
  [false, ['no-primary']],
  [true, ['no-primary', 'unreadable']],
])('without a primary, a member is unreadable only by its own fault (%s)', ([hasFault, kinds]) => {
  const symptoms = new PostgresSymptoms();
  for (let now = 0; now < 20_000; now += 50) symptoms.sample({ role: 'prepares', hasFault, writes: null }, now);
  expect(symptoms.symptoms.map(({ kind }) => kind)).toEqual(kinds);
});
