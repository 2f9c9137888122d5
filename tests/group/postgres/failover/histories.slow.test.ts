import { expect, test } from 'vitest';
import { playFailovers } from '../../../search/proof/failovers/run.js';
import { searchLength } from '../../../support/length.js';

const COUNT = searchLength('BARISTA_FAILOVERS', 100, 3_000);
const FIRST_SEED = Number(process.env['BARISTA_FIRST_SEED'] ?? 1);

/** The steps of the model's operations, before each of which a machine may crash. */
const STEPS = Object.entries({ copy: 4, fetch: 3, rewind: 3, promote: 3, initdb: 3, start: 2, stop: 3 }).flatMap(
  ([name, count]) => Array.from({ length: count }, (_, at) => `${name} ${at}`),
);

test('no acknowledged commit is lost, one primary serves, and a quorum recovers', { timeout: 3_600_000 }, () => {
  let [epochs, acknowledgements, takeovers, stranded, lasting] = [0, 0, 0, 0, 0];
  const crashed = new Set();
  for (let seed = FIRST_SEED; seed < FIRST_SEED + COUNT; seed++) {
    const history = playFailovers(seed);
    expect(history.violation, `npm run search -- failovers --seed ${seed}`).toBeNull();
    epochs += history.epochs;
    takeovers += Number(history.hasTakeover);
    lasting += Number(history.hasLastingFault);
    stranded += Number(history.hasStranded);
    acknowledgements += history.acknowledgements;
    for (const step of history.crashSteps) crashed.add(step);
  }
  // The search was not vacuous.
  expect(epochs).toBeGreaterThan(3 * COUNT);
  expect(acknowledgements).toBeGreaterThan(20 * COUNT);
  expect(takeovers).toBeGreaterThan(COUNT / 10);
  expect(lasting).toBeGreaterThan(COUNT / 3);
  expect(stranded).toBeGreaterThan(COUNT / 50);
  if (COUNT >= 1_000) expect([...crashed]).toEqual(expect.arrayContaining(STEPS));
});

test('a member does not rewind the only other copy of a commit', () => {
  expect(playFailovers(195).violation).toBeNull();
});

test('a member that crashes while it announces a new database does not create a second one', () => {
  expect(playFailovers(8998).violation).toBeNull();
});

test('a primary that restarts in place admits no client before it has skipped transaction IDs', () => {
  expect(playFailovers(136280063).violation).toBeNull();
});

test('a new primary waits for the lease of the former one', () => {
  expect(playFailovers(264).violation).toBeNull();
});

test('more WAL of an older timeline does not win an election', () => {
  expect(playFailovers(198).violation).toBeNull();
});

test.each([251290162, 700010803])('a restore by hand is noticed before a new copy has run (%i)', (seed) => {
  expect(playFailovers(seed).violation).toBeNull();
});

test.each([700005934, 700013123])("an interrupted rewind keeps a former primary's commits (%i)", (seed) => {
  expect(playFailovers(seed).violation).toBeNull();
});

test('a seed replays its history', () => {
  const [first, second] = [[], []];
  for (const lines of [first, second]) playFailovers(7, (line) => lines.push(line));
  expect(first.length).toBeGreaterThan(10);
  expect(second).toEqual(first);
});
