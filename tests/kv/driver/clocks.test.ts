import { describe, expect, test } from 'vitest';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { clockNotices } from '../../../src/kv/core/time/clock-notices.js';
import { DAY, HOUR, MINUTE, YEAR } from '../core/sites.js';
import { type Node, TERMS, World } from './world.js';

/* Replicas that sync automatically, with wrong clocks and the default drift limit. */

const HYBRID = { ...TERMS, clock: 'hybrid', retryWindowMs: 5_000 } as const;
const SETTINGS = { antiEntropyMs: 1_000, heartbeatMs: 10_000, compactMs: 10_000 };
const NOON = Date.UTC(2027, 0, 4, 12);

/** An office that is linked with each of the others. */
function star(...ids: string[]) {
  const world = new World();
  const [office, ...others] = ['office', ...ids].map((id) => world.start(id, SETTINGS, HYBRID, 'default'));
  for (const other of others) world.link(office, other);
  world.sleep(1_000);
  const notices = (node: Node) => world.status(node).notices ?? [];
  return { world, office, others, notices };
}

test.each([2 * MINUTE, 30 * DAY, -HOUR])(
  'each sale of a till with an error of %i ms is passed on at once',
  (skewMs) => {
    const { world, office, others } = star('till', 'other');
    const [till, other] = others;
    till.host.skewMs = skewMs;
    for (let sale = 0; sale < 10; sale++) {
      world.put(till, `sale/${sale}`);
      world.sleep(200);
      expect([world.has(office, `sale/${sale}`), world.has(other, `sale/${sale}`)]).toEqual([true, true]);
      world.sleep(20_000);
    }
  },
);

test('a sale is accepted and passed on at once after a fast clock was set right', () => {
  const { world, office, others } = star('till');
  const [till] = others;
  till.host.skewMs = HOUR;
  world.put(till, 'before');
  world.sleep(2_000);
  till.host.skewMs = 0;
  world.put(till, 'after');
  world.sleep(200);
  expect([world.has(office, 'after'), world.status(till).origin]).toEqual([true, 'till#1']);
});

test('a client that connected while the clock was fast can write after it was set right', () => {
  const world = new World();
  const till = world.start('till', SETTINGS, HYBRID, 'default');
  till.host.skewMs = 40 * DAY;
  const told = world.answer((done) => till.line.holds({ needs: new VersionVector(), budgetMs: 0 }, 1_000, done));
  till.host.skewMs = 0;
  const operation = { kind: 'put', value: new Uint8Array(1) };
  const request = { client: 'c', clientTime: 1, key: 'k', operation, after: told.value.now, needs: null };
  expect(world.answer((done) => till.line.write(request, 1_000, done))).toMatchObject({ value: { kind: 'accepted' } });
});

test('a till in the wrong time zone is named at itself and at its peer', () => {
  const { world, office, others, notices } = star('till', 'other');
  const [till, other] = others;
  till.host.skewMs = -HOUR;
  world.sleep(10_000);
  expect(notices(till)).toEqual([expect.stringMatching(/^the clock of replica till \(this machine\) is 60 min slow/)]);
  expect(notices(office)).toEqual([expect.stringMatching(/^the clock of replica till is 60 min slow/)]);
  expect(notices(other)).toEqual([]);
  world.put(till, 'k');
  till.host.skewMs = 0;
  world.sleep(10_000);
  expect([world.has(other, 'k'), ...[office, till].flatMap(notices)]).toEqual([true]);
});

describe('the notices of clocks', () => {
  const noticesOf = (own, agreed, peer) =>
    Array.from(clockNotices('a', { own, agreed, peers: [{ peer: 'b', time: peer }] }), ([, text]) => text);

  test('name a peer without a vote, if another peer confirms this clock', () => {
    const peers = [
      { peer: 'office', time: NOON },
      { peer: 'till', time: NOON + 10 * HOUR },
    ];
    expect([...clockNotices('depot', { own: NOON, agreed: null, peers })]).toEqual([
      ['clock of till', expect.stringMatching(/^the clock of replica till is 10 hours fast/)],
    ]);
  });

  test('are silent up to a minute', () => {
    expect([noticesOf(NOON + MINUTE, NOON, NOON - MINUTE), noticesOf(NOON, null, NOON + MINUTE)]).toEqual([[], []]);
  });

  test.each([
    [
      [NOON + 61_000, NOON, NOON],
      'the clock of replica a (this machine) is 61 s fast: it shows 2027-01-04T12:01:01Z, and the others agree on 2027-01-04T12:00:00Z',
    ],
    [
      [NOON, NOON, NOON - YEAR],
      'the clock of replica b is 365 days slow: it shows 2026-01-04T12:00:00Z, and the others agree on 2027-01-04T12:00:00Z',
    ],
    [
      [NOON, null, NOON + 3 * HOUR],
      'the clocks of replicas a and b differ by 3 hours: a (this machine) shows 2027-01-04T12:00:00Z, and b shows 2027-01-04T15:00:00Z',
    ],
    [[NOON, null, null], 'the clock of replica b is not set'],
    [[null, null, NOON], 'the clock of replica a (this machine) is not set, so it takes the time from its peers'],
  ])('name the wrong one, and advise only to set it: %j', (times, text) => {
    const [notice, ...more] = noticesOf(...times);
    expect([notice.slice(0, text.length), more]).toEqual([text, []]);
    expect(notice).toMatch(/Set (it|both) to the true UTC time, for example with NTP$/);
  });
});
