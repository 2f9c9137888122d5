import { describe, expect, test } from 'vitest';
import { decodeStarts, divergence, encodeStarts } from '../../../src/kv/core/model/starts.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { ChangeFeed } from '../../../src/kv/feed/feed.js';
import { conflictsOf } from './replicas.js';
import { DAY, DELETE, increment, MINUTE, put, Site, Sites } from './sites.js';

/* A disk that goes back in place loses no write that another replica has. */

const needsOf = ({ origin, acceptTime }) => new VersionVector([[origin, acceptTime]]);

/** The office takes 5 sales that reach only till A, goes back, and takes 3 that reach only till B. */
function reverted({ clock = 'hybrid', restarts = 0 } = {}) {
  const sites = new Sites({}, { clock });
  const [office, a, b] = sites.cluster('office', 'a', 'b');
  office.write('sold', increment(10));
  office.write('offer', put('spring'));
  sites.run([office, a, b]);
  const snapshot = office.snapshot();
  office.write('sold', increment(5));
  office.write('order/1', put('tea'));
  const lost = office.write('offer', DELETE);
  sites.exchange(office, a);
  office.revert(snapshot);
  office.write('sold', increment(1));
  for (let i = 0; i < restarts; i++) {
    office.restart();
    office.write('sold', increment(0));
  }
  office.write('sold', increment(2));
  const made = office.write('order/2', put('soup'));
  sites.exchange(office, b);
  return { sites, office, a, b, lost, made };
}

function expectAll(...sites) {
  for (const site of sites) {
    expect(['sold', 'order/1', 'order/2', 'offer'].map((key) => site.get(key))).toEqual([
      '18',
      'tea',
      'soup',
      'absent',
    ]);
    expect([site.conflicts, site.replica.status.comparisons.repaired]).toEqual([[], 0]);
  }
}

describe('both branches survive', () => {
  test.each(['hybrid', 'logical'])('with the %s clock', (clock) => {
    const { sites, office, a, b } = reverted({ clock });
    sites.run([office, a, b]);
    expectAll(office, a, b);
    expect(office.replica.origin).toBe('office#2');
  });

  test('if the reverted replica is never seen again', () => {
    const { sites, a, b } = reverted();
    sites.run([a, b]);
    expectAll(a, b);
  });

  test('if both sides have compacted after the horizon', () => {
    const { sites, office, a, b } = reverted({ restarts: 5 });
    sites.run([office, b], 40 * DAY);
    sites.run([a], 40 * DAY);
    sites.run([office, a, b]);
    expectAll(office, a, b);
  });

  test('if each side has retired the other, and has folded its sales', () => {
    const { sites, office, a, b } = reverted({ restarts: 1 });
    office.retire(a);
    for (const other of [office, b]) a.retire(other);
    for (const side of [[office, b], [a]]) for (let round = 0; round < 2; round++) sites.run(side);
    expect([a.storage.base('sold').summary.trail, b.storage.base('sold').summary.trail]).toEqual([
      undefined,
      undefined,
    ]);
    for (let round = 0; round < 2; round++) sites.run([office, a, b]);
    expectAll(office, a, b);
  });

  test('if the disk goes back twice, to different snapshots', () => {
    const sites = new Sites();
    const [office, ...tills] = sites.cluster('office', 'a', 'b', 'c');
    const snapshots = [1, 10].map((by) => {
      office.write('n', increment(by));
      return office.snapshot();
    });
    for (const [i, till] of tills.entries()) {
      office.write('n', increment(100 * 10 ** i));
      sites.exchange(office, till);
      if (i < 2) office.revert(snapshots[1 - i]);
    }
    sites.run(tills);
    expect(tills.map((till) => till.get('n'))).toEqual(['11111', '11111', '11111']);
  });

  test('if the two reach the same accept time', () => {
    const sites = new Sites({}, { clock: 'logical' });
    const [office, a, b] = sites.cluster('office', 'a', 'b');
    const snapshot = office.snapshot();
    const first = office.write('x', put('1'));
    a.pull(office);
    office.revert(snapshot);
    expect(office.write('y', put('2'))).toEqual(first);
    b.pull(office);
    sites.exchange(a, b);
    expect([a.get('x'), a.get('y'), b.get('x'), b.get('y')]).toEqual(['1', '2', '1', '2']);
  });
});

test('a session that saw the lost branch waits for it, and one that saw the other is served after the renaming', () => {
  const { sites, office, a, b, lost, made } = reverted();
  expect(b.replica.read({ key: 'offer', needs: needsOf(lost) }, sites.now).kind).toBe('missing');
  sites.run([office, a, b]);
  for (const { replica } of [office, a, b]) {
    expect(replica.read({ key: 'offer', needs: needsOf(lost) }, sites.now).kind).toBe('absent');
    expect(replica.read({ key: 'order/2', needs: needsOf(made) }, sites.now).kind).toBe('found');
  }
});

test('a watch that followed the new branch receives the writes of the lost one', () => {
  const { sites, office, a, b } = reverted();
  let cursor = b.replica.reader.watches.standing;
  sites.exchange(office, a, b);
  const keys = [];
  for (let more = true; more;) {
    const reply = b.replica.reader.watch(
      { prefix: 'order/', from: { kind: 'cursor', cursor }, changesMax: 1, needs: null },
      sites.now,
    );
    keys.push(...reply.changes.map(({ key }) => key));
    ({ cursor, more } = reply);
  }
  expect(keys).toEqual(['order/1', 'order/2']);
});

test('a replica remembers a limited number of starts of each origin', () => {
  const sites = new Sites({ startsMax: 4 });
  const [till, office] = sites.cluster('till', 'office');
  for (let i = 0; i < 20; i++) {
    till.write('n', increment(1));
    till.restart();
  }
  sites.run([till, office]);
  const record = office.storage.base('\u0000barista-archive/still#1').summary.trail.bytes;
  expect([office.get('n'), office.replica.status.forks, decodeStarts(record).length]).toEqual(['20', [], 4]);
});

describe('two timelines', () => {
  const run = (after, first, id = first) => ({ after, first, id });
  const shared = run(0, 10);

  test.each([
    ['one continues the other', [[shared], 15], [[shared, run(15, 30)], 35], null],
    ['a run continued where the other restarted', [[shared], 20], [[shared, run(15, 30)], 35], run(15, 30)],
    ['both restarted', [[shared, run(15, 20)], 50], [[shared, run(15, 30)], 35], run(15, 30)],
    ['both restarted at the same time', [[shared, run(15, 16, 1)], 17], [[shared, run(15, 16, 2)], 17], run(15, 16, 2)],
    ['an unknown run may be the same', [[], 40], [[shared, run(15, 30)], 35], null],
    ['an unknown run wrote where the other skipped', [[], 20], [[shared, run(15, 30)], 35], run(15, 30)],
  ])('%s', (_, a, b, renamed) => {
    const [x, y] = [a, b].map(([starts, reach]) => ({ starts: decodeStarts(encodeStarts(starts)), reach }));
    expect([divergence(x, y), divergence(y, x)]).toEqual([renamed, renamed]);
  });
});

test('a step of the wall clock begins a run, since a virtual machine may have resumed from a snapshot', () => {
  const sites = new Sites();
  const [office] = sites.cluster('office');
  const starts = () => decodeStarts(office.storage.base('\u0000barista-archive/soffice#1').summary.trail.bytes).length;
  const counts = [0, 0, MINUTE / 2, MINUTE / 2].map((skewMs) => {
    office.skewMs = skewMs;
    office.write('n', increment(1));
    return starts();
  });
  expect(counts).toEqual([1, 1, 2, 2]);
});

/** The keys that a feed reports after a cursor, and the next cursor. */
function followed({ replica, now }, cursor) {
  const recent = { position: () => [0, 0], since: () => null };
  const feed = new ChangeFeed({ prefixes: ['order/'], cursor }, replica.reader.claimed, recent, () => undefined);
  const keys = [];
  for (;;) {
    const page = feed.next(1_000_000, now);
    keys.push(...page.changes.map(({ key }) => key));
    if (page.cursor !== null) return { keys, cursor: page.cursor };
  }
}

test('a feed that followed the new branch receives the writes of the lost one', () => {
  const { sites, office, a, b } = reverted();
  const { keys, cursor } = followed(b, null);
  sites.exchange(office, a, b);
  expect([keys, followed(b, cursor).keys]).toEqual([['order/2'], ['order/1', 'order/2']]);
});

test('a holder of the later branch learns of the fork from a replica that has renamed it', () => {
  const { sites, office, a, b } = reverted();
  const c = new Site(sites, 'c');
  c.pull(office);
  sites.exchange(a, b);
  c.pull(b);
  expectAll(c);
});

test('a replica that joins later serves a session that saw the renamed branch', () => {
  const { sites, office, a, b, made } = reverted();
  sites.run([office, a, b]);
  const c = new Site(sites, 'c');
  c.pull(a);
  expect(c.replica.read({ key: 'order/2', needs: needsOf(made) }, sites.now).kind).toBe('found');
});

test('a fork is found although both branches have restarted since', () => {
  const sites = new Sites();
  const [office, a, b] = sites.cluster('office', 'a', 'b');
  office.write('n', increment(1));
  const snapshot = office.snapshot();
  for (const [till, by] of [
    [a, 10],
    [b, 100],
  ]) {
    office.revert(snapshot);
    for (let run = 0; run < 3; run++) {
      office.write('n', increment(by));
      office.restart();
    }
    till.pull(office);
  }
  // The last starts of A's branch do not reach back to the fork.
  b.pull(a);
  expect(b.get('n')).toBe('331');
});

test('a replica accepts no write under its origin once its own branch is renamed', () => {
  const { sites, office, a, b } = reverted();
  sites.exchange(a, b);
  office.pullSome(b, 1);
  expect(() => office.write('sold', increment(1))).toThrow('ERR_COPIED');
});

test('a retained conflict names its write under the origin of the renamed branch', () => {
  const { sites, office, a, b } = reverted();
  office.write('price', put('4'));
  b.write('price', put('5'));
  sites.run([office, b], 40 * DAY);
  expect(b.replica.status.logSize).toBe(0);
  // A replica counts its uptime when it compacts, and 40 days at once would expire the conflict.
  a.compact();
  sites.run([office, a, b]);
  for (const { replica } of [office, a, b]) {
    const { stamp } = replica.read({ key: 'order/2', needs: null }, sites.now);
    expect(conflictsOf(replica).map(({ lost }) => lost.stamp.origin)).toEqual([stamp.origin]);
  }
});
