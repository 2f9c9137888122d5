import { expect, test } from 'vitest';
import { json } from '../../src/client/session/json-codec.js';
import { createCluster } from '../../src/testing/library.js';
import { onlyLong } from '../support/length.js';
import { ordersOf, play, SCRIPTS, storiesOf } from './form-oracle.js';

const HOUR_MS = 3_600_000;
const BOTH = [false, true];

/** Waits of an hour let the servers compact between the syncs. */
function settingsOf(people) {
  return ordersOf([0, 1, 2].slice(0, people)).flatMap((order) =>
    BOTH.flatMap((isBlank) =>
      BOTH.flatMap((isStamped) =>
        BOTH.flatMap((hasBackend) =>
          [2_000, HOUR_MS].map((waitMs) => ({ order, isBlank, isStamped, hasBackend, waitMs })),
        ),
      ),
    ),
  );
}

/** A put that a form follows may be listed with no fields. Every edit is in effect, and a retry writes nothing. */
const EMPTY_PROBLEM = /^extra: (?:ana has a problem in |ben has a problem in .* \| )put,\/answers\/roof,save,/;

const check = (stories) => async (setting) => {
  const differences = (await play({ createCluster, json }, stories, setting)).filter((it) => !EMPTY_PROBLEM.test(it));
  // After compaction, two writes of one person may both list a field. Nothing is hidden, and settling both is right.
  expect(differences.filter((it) => !(it.startsWith('twice') && setting.waitMs === HOUR_MS))).toEqual([]);
};
/** A few settings, among which each value of each switch occurs. */
const some = (settings, step) => settings.filter((_, at) => at % step === 4);

test.each(some(settingsOf(1), 7))('one person: %j', check(storiesOf(1, SCRIPTS, true)));
test.each(some(settingsOf(2), 9))('two people: %j', { timeout: 120_000 }, check(storiesOf(2, SCRIPTS, false)));
test.each(some(settingsOf(3), 35))(
  'three people: %j',
  { timeout: 120_000 },
  check(storiesOf(3, SCRIPTS.slice(0, 6), false)),
);
test.each([
  { order: [0, 1], isStamped: true, waitMs: HOUR_MS },
  { order: [1, 0], isStamped: false, waitMs: 2_000 },
  { order: [1, 0], isStamped: true, isBlank: true, waitMs: 2_000 },
])('two people whose servers are cut off from each other: %j', { timeout: 120_000 }, (setting) =>
  check(storiesOf(2, SCRIPTS, false))({ isCutOff: true, ...setting }),
);
test('three people, of whom one has a server that is cut off', { timeout: 120_000 }, () => {
  const stories = storiesOf(3, [SCRIPTS[0], SCRIPTS[5], SCRIPTS[11]], false);
  return check(stories)({ isCutOff: true, order: [0, 1, 2], isBlank: true, waitMs: HOUR_MS });
});

for (const [people, scripts] of [SCRIPTS, SCRIPTS, SCRIPTS.slice(0, 7)].map((it, at) => [at + 1, it])) {
  const stories = storiesOf(people, scripts, people < 3);
  for (const setting of settingsOf(people))
    onlyLong(`all stories: ${JSON.stringify(setting)}`, { timeout: 600_000 }, () => check(stories)(setting));
}
