import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { FleetRecords } from '../../../src/server/fleet/records.js';
import { fleetTable } from '../../../src/server/fleet/table.js';

const DAY_MS = 86_400_000;
const TRUSTING = { isRestricted: () => false, speaksFor: () => true, isKnown: () => true };
/** Two such records fill a message. */
const LONG = Array(8).fill({ code: 'disk', text: 'x'.repeat(512) });
const about = (id, more) => ({
  author: id,
  subject: id,
  facts: { incarnation: 1, release: '1', certificatesEnd: null, notices: [], ...more },
});
const sees = (author, subject, lostAt = null, behindSince = null) => ({
  author,
  subject,
  sighting: { isConnected: lostAt === null, lostAt, behindSince },
});

/** One pull, of which only the first `delivered` messages arrive. Returns true if it carried anything. */
function pull(all, from, to, delivered = 2) {
  const request = all[from].newsFor(to, false);
  if (delivered === 0) return true;
  if (request) all[to].take(from, request);
  const reply = all[to].newsFor(from, request !== undefined);
  if (reply && delivered === 2) all[from].take(to, reply);
  return (request ?? reply) !== undefined;
}

test('a chain of one-way links converges after any losses and restarts, and then sends nothing', async () => {
  const ids = ['a', 'b', 'c', 'd'];
  const step = fc.tuple(fc.constantFrom('publish', 'wipe', 'restart', 0, 1, 2, 2, 2), fc.nat(3));
  const property = fc.property(fc.array(step, { maxLength: 80, size: 'max' }), (steps) => {
    const [all, releases] = [{}, {}];
    let now = 0;
    const start = (id, stored) => (all[id] = new FleetRecords(++now * 1_000, stored, TRUSTING));
    const publish = (id) => {
      releases[id] = `${++now}`;
      all[id].publish(about(id, { release: releases[id], notices: LONG }), now);
    };
    for (const [kind, at] of [...ids.map((_, at) => ['wipe', at]), ...steps]) {
      const id = ids[at];
      if (kind === 'wipe' || kind === 'restart') start(id, kind === 'wipe' ? [] : all[id].all());
      if (kind === 'wipe' || kind === 'publish') publish(id);
      if (typeof kind === 'number' && at < 3) pull(all, id, ids[at + 1], kind);
    }

    const round = () => [0, 1, 2].map((at) => pull(all, ids[at], ids[at + 1]));
    for (let count = 0; count < 15; count++) round();
    expect(round()).toEqual([false, false, false]);
    for (const id of ids)
      expect(Object.fromEntries(all[id].all().map((it) => [it.author, it.facts.release]))).toEqual(releases);
  });
  await fc.assert(property, { numRuns: 500 });
});

test('a restricted peer neither gets nor changes the records of others', () => {
  const wary = { ...TRUSTING, isRestricted: () => true, speaksFor: (peer, author) => peer === author };
  const all = { depot: new FleetRecords(1, [], wary), till: new FleetRecords(1_000, [], TRUSTING) };
  all.depot.publish(about('depot'), 1);
  for (const id of ['till', 'van']) all.till.publish(about(id), 1);
  for (let count = 0; count < 3; count++) pull(all, 'till', 'depot');
  expect(all.depot.all().map(({ author }) => author)).toEqual(['depot', 'till']);
  expect(all.till.get('depot', 'depot')).toBeUndefined();
});

function tillAfter(days, ...records) {
  const members = [{ id: 'till', incarnation: 1, isRevoked: false, attestedAt: 0, holdsAll: false }];
  const [row] = fleetTable({ self: 'depot', members, records, writtenAt: 0, now: days * DAY_MS });
  return { ...row, codes: row.notices.map(({ code }) => code) };
}

test('a member behind a lost relay is absent, unless another path leads to it', () => {
  const records = [sees('depot', 'shop', DAY_MS), sees('shop', 'till')];
  expect(tillAfter(3, ...records)).toMatchObject({ state: 'absent', heardAt: DAY_MS, codes: ['absent'] });
  expect(tillAfter(3, ...records, sees('depot', 'van'), sees('van', 'till'))).toMatchObject({
    state: 'connected',
    codes: [],
  });
});

test('a member lags if the relay before it does', () => {
  expect(tillAfter(3, sees('depot', 'shop', null, DAY_MS), sees('shop', 'till'))).toMatchObject({
    behindMs: 2 * DAY_MS,
    codes: ['lagging'],
  });
});

test.each([
  [69, ['absent']],
  [71, ['certificate', 'absent']],
  [101, ['certificate']],
])('the certificate of a till in a cupboard ends on day 100, as seen on day %d', (days, codes) => {
  expect(tillAfter(days, sees('depot', 'till', 1), about('till', { certificatesEnd: 100 * DAY_MS })).codes).toEqual(
    codes,
  );
});

const withThrottle = (record, throttle) => ({ ...record, sighting: { ...record.sighting, ...throttle } });

test('a member is throttled if either end has limited each path to it', () => {
  const records = [sees('depot', 'till'), withThrottle(sees('till', 'depot'), { bytesPerSecond: 5_000 })];
  expect(tillAfter(3, ...records)).toMatchObject({ state: 'throttled', codes: [] });
  expect(tillAfter(3, ...records, sees('depot', 'van'), sees('van', 'till')).state).toBe('connected');
});

test('a paused member is behind since its last relay failed, and one that is cut off beside it is absent', () => {
  const paused = (id) => withThrottle(sees('depot', id, DAY_MS, DAY_MS), { isPaused: true });
  const lostAt = 3 * DAY_MS - 5_000;
  const relay = [sees('depot', 'van'), sees('van', 'till', lostAt, lostAt)];
  expect(tillAfter(3, paused('till'), ...relay)).toMatchObject({ state: 'paused', behindMs: 5_000 });
  expect(tillAfter(3, paused('van'), sees('van', 'till')).state).toBe('paused');
  expect(tillAfter(3, paused('van'), sees('van', 'till'), sees('depot', 'till', lostAt)).state).toBe('absent');
});
