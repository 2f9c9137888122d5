import { describe, expect, test } from 'vitest';
import { runMembership } from './membership.js';
import { runRejoins } from './rejoins.js';

/* Seeds of the random histories that once failed, and those that still do. */

/** What each of these showed first. */
const ONCE_FAILED = [
  ['logical', 1004492, 'a replica bound by what it attested to members that were retired since'],
  ['logical', 4010556, 'the same, after a restart'],
  ['logical', 5000150, 'a repeat that two replicas accepted at one time, of which one rejoined'],
  ['logical', 2017804, 'a repeat of a folded write, brought by a stranger'],
  ['hybrid', 2011235, 'one that rejoins and one that lacks a tail, each waiting for the other'],
  ['hybrid', 2016168, 'the same, with a third that was retired'],
  ['hybrid', 994, 'an overwritten write that some have under its first stamp, and others only resubmitted'],
  ['hybrid', 4514, 'a copy that yields to an overwritten write, whose name came before the write that overwrote it'],
  ['hybrid', 4829, 'a peer that sends the same older base store again and again'],
] as const;

test.each(ONCE_FAILED)('membership history with %s clocks, seed %i: %s', (clock, seed) => {
  expect(runMembership(seed, clock)).toBeNull();
});

test('membership history in which a rejoining replica receives what a write has replaced of which it resubmits the name', () => {
  expect(runMembership(100_327, 'logical', { mistakes: true })).toBeNull();
});

test('membership history in which an older write of a client is resubmitted before the name of a later one', () => {
  expect(runMembership(100_833, 'hybrid', { mistakes: true })).toBeNull();
});

test('membership history of operations, of which a replica that is asked for its base store has a part that nobody claims', () => {
  expect(runMembership(425, 'hybrid', { operations: true })).toBeNull();
});

/** What each of these showed first, of which a batch was seen in halves or accepted anew apart. */
const ONCE_IN_HALVES = [
  [
    'logical',
    'pulls',
    1329,
    'a part that its client had replaced, whose replacement was lost with a member that was retired',
  ],
  ['hybrid', 'both', 686, 'a part that was kept though replaced, and outlived what replaced it'],
  ['hybrid', 'pulls', 474, 'parts that one who rejoins has under several stamps'],
] as const;

test.each(ONCE_IN_HALVES)('batches stay atomic with %s clocks and %s, seed %i: %s', (...args) => {
  const [clock, exchange, seed] = args;
  expect(runMembership(seed, clock, { batches: true, exchange })).toBeNull();
});

test.each([
  [2306, 'a write is given up while its resubmitted copy has come by a transfer that was cut'],
  [3346, 'one peer gives a page of the base store, and another the rest'],
  [6959, 'a base store that was just taken over is taken apart again'],
  [29134, 'a base store that was just taken over is taken apart while sessions need its writes'],
  [963, 'the larger side has old writes that a member could not take, and has folded nothing'],
  [14884, 'a transfer is cut before the copy of a write that its peer did not send'],
])('rejoins, seed %i: %s', (seed) => {
  expect(runRejoins(seed)).toBeNull();
});

test.each([
  [1089, 'a replica between two sides holds a write that stands between their base times'],
  [7848, 'two base stores have different totals under one stamp'],
  [12965, 'a base store is taken apart, and the peer that was to send its writes is restored from a backup'],
  [40870, 'a part of a base store is taken, and another peer that lacks its writes ends the rejoin'],
  [40985, 'a write is given up for a copy that the last batch of a transfer has brought'],
  [18938, 'a backup is taken after a write of an unfinished transfer was resubmitted'],
  [71601, 'a replica that has yet to settle what stands in its new base store is asked by others that rejoin'],
])('rejoins with appends, seed %i: %s', (seed) => {
  expect(runRejoins(seed, true)).toBeNull();
});

/** docs/TESTING.md describes these. A seed that passes fails here: move it to the tables above. */
describe('known to fail', () => {
  test.fails.each([32_616, 82_633])('rejoins with appends, seed %i', (seed) => {
    expect(runRejoins(seed, true)).toBeNull();
  });

  test.fails.each([100_266, 100_669, 103_192])('membership history with starts on the wrong data, seed %i', (seed) => {
    expect(runMembership(seed, 'hybrid', { mistakes: true })).toBeNull();
  });
});
