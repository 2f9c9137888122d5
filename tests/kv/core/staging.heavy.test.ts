import { describe, expect, test } from 'vitest';
import { ARCHIVE_KEYS } from '../../../src/base/limits.js';
import { decodeStaged, encodeStaged } from '../../../src/kv/core/anti-entropy/staged-format.js';
import { encodeRecord, encodeVector } from '../../../src/kv/core/bases/archive-format.js';
import { encodeWrites, NO_REFERENCE } from '../../../src/kv/core/keys/write-codec.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { kvMachine } from '../../../src/kv/machine/kv.js';
import { LIMITS, put as putBy, serve, store } from './replicas.js';
import { DAY, DELETE, HOUR, increment, MINUTE, put, Site, Sites } from './sites.js';

const KEYS = Array.from({ length: 12 }, (_, i) => `k${String(i).padStart(2, '0')}`);

/** The office has compacted twelve keys while the van was away. */
function away(limits = {}, ...others) {
  const sites = new Sites(limits);
  sites.horizonMs = DAY;
  const [office, van, ...rest] = sites.cluster('office', 'van', ...others);
  van.write('own', put('of the van'));
  sites.exchange(office, van, ...rest);
  for (const key of KEYS) office.write(key, put('old'));
  const pass = (present = [office]) => {
    // The pause of compaction after a page has ended too.
    for (let round = 0; round < 2; round++) sites.run(present, DAY);
  };
  pass([office, ...rest]);
  return { sites, office, van, rest, pass };
}

/** Takes one batch, and is then cut off. Returns its keys. */
function visit(to, from, writesMax) {
  const request = to.replica.nextPull(from.replica.id, { ...LIMITS, writesMax });
  const batch = serve(from.replica, request, from.now);
  to.replica.integrate(from.replica.id, request, batch, to.now);
  to.replica.interrupted(from.replica.id);
  return (batch.store?.entries ?? batch.writes).map(({ key }) => key);
}

const many = (site, keys) => site.replica.reader.readMany({ keys, needs: null }, site.now);
const records = ({ storage }) => [...storage.keys()].filter((key) => key.includes('archive/p'));

describe('a snapshot', () => {
  test('costs at most a page at each restart, and is hidden until it is whole', () => {
    const { office, van } = away();
    const received = [];
    for (let visits = 0; van.get('k00') === 'absent' && visits < KEYS.length; visits++) {
      expect([store(van.replica), many(van, ['own', 'k00']).kind]).toEqual([['own=of the van'], 'values']);
      received.push(...visit(van, office, 2));
      van.restart(HOUR);
    }
    expect(received).toEqual([...KEYS, 'own']);
    expect([store(van.replica), records(van)]).toEqual([store(office.replica), []]);
  });

  test('continues although its sender compacts between all visits, and only changed keys are sent again', () => {
    const { office, van, pass } = away();
    const received = [];
    for (let day = 1; day <= 3; day++) {
      received.push(...visit(van, office, 4));
      office.write('k00', put(`day ${day}`));
      office.write('k01', day === 1 ? DELETE : increment(1));
      office.batch({ k02: put(`batch ${day}`), k11: put(`batch ${day}`) });
      pass();
    }
    while (van.get('k00') === 'absent') received.push(...visit(van, office, 4));
    expect(received).toEqual([...KEYS, 'own', 'k00', 'k01', 'k02', 'k11']);
    expect([store(van.replica), van.conflicts]).toEqual([store(office.replica), []]);
    expect([van.get('k00'), van.get('k01'), van.get('k02')]).toEqual(['day 3', '2', 'batch 3']);
  });

  test('keeps the keys that a later pass omits, although the requester has missed forgotten deletes', () => {
    const { sites, office, van, pass } = away({ tombstonesMax: 0 });
    van.pull(office);
    office.write('k05', DELETE);
    pass();
    sites.run([office], DAY);
    expect(office.replica.status.counts.tombstones).toBe(0);
    visit(van, office, 4);
    office.write('k00', put('new'));
    pass();
    van.pull(office);
    expect([van.get('k00'), van.get('k05'), van.get('k06')]).toEqual(['new', 'absent', 'old']);
    expect(store(van.replica)).toEqual(store(office.replica));
  });

  test('is continued by another peer', () => {
    const { office, van, rest } = away({}, 'depot');
    const received = [...visit(van, office, 5), ...visit(van, rest[0], 5), ...visit(van, office, 5)];
    van.pull(rest[0]);
    expect([received, store(van.replica)]).toEqual([[...KEYS, 'own'], store(office.replica)]);
  });

  test('is not continued by a peer that lacks the replacements of what its pages omit', () => {
    const { sites, office, van, rest, pass } = away({}, 'depot');
    const [depot] = rest;
    office.replica.accept(putBy('clerk', 1, 'a', 'first'), office.now);
    office.write('z', put('compacted'));
    sites.exchange(office, depot);
    sites.run([office], DAY / 2);
    office.replica.accept(putBy('clerk', 2, 'a', 'second'), office.now);
    sites.run([office], (3 * DAY) / 4);
    pass([depot]);
    expect(visit(van, office, 2)).toEqual(['k00', 'k01']);
    // The depot's first reply shows what it lacks, so its next page begins a snapshot of its own.
    visit(van, depot, 2);
    expect(visit(van, depot, 2)).toEqual(['a', 'k00']);
    van.pull(depot);
    expect(van.get('a')).toBe('first');
    van.pull(office);
    expect([van.get('a'), records(van)]).toEqual(['second', []]);
  });

  test('is installed in steps, which a restart continues without its sender', () => {
    const { office, van } = away({ installBytes: 1 });
    while (!van.replica.status.isInstalling) visit(van, office, 2);
    let steps = 0;
    for (; van.replica.status.isInstalling; steps++) {
      expect([many(van, ['k00', 'k11']).code, van.get('own')]).toEqual(['ERR_BEHIND', 'of the van']);
      van.write(`sale/${steps}`, put('tea'));
      van.restart();
      van.replica.install(van.now);
    }
    expect(steps).toBeGreaterThan(5);
    expect([van.replica.seen().dominates(office.replica.seen()), records(van)]).toEqual([true, []]);
    expect(store(van.replica)).toHaveLength(KEYS.length + 1 + steps);
  });

  test('is dropped once its writes have arrived in the log of another peer', () => {
    const sites = new Sites();
    sites.horizonMs = DAY;
    const [office, van, depot] = sites.cluster('office', 'van', 'depot');
    for (const key of KEYS) office.write(key, put('old'));
    depot.pull(office);
    sites.run([office], 2 * DAY);
    visit(van, office, 2);
    expect(records(van)).toHaveLength(1);
    van.pull(depot);
    expect([records(van), van.get('k11')]).toEqual([[], 'old']);
  });
});

describe('an abandoned snapshot', () => {
  test.each([
    ['is retired', ({ van, office }) => van.retire(office), 2 * MINUTE],
    ['gets a new disk', ({ van }) => van.replica.meet('office#2'), 2 * MINUTE],
    ['stays away beyond the horizon', () => undefined, 1.1 * DAY],
  ])('appears if its sender %s, also while a member is away, and survives a restart', (_, lose, ms) => {
    const story = away({}, 'depot');
    const { sites, office, van } = story;
    visit(van, office, 3);
    sites.run([van], HOUR);
    expect(van.get('k00')).toBe('absent');
    lose(story);
    sites.run([van], ms);
    van.restart();
    expect(store(van.replica)).toEqual(['k00=old', 'k01=old', 'k02=old', 'own=of the van']);
    expect([many(van, ['k00', 'k11']).kind, van.replica.reader.claimed.isReadable]).toEqual(['values', true]);
  });

  test('keeps its pages, the only copy, if the replacement of its sender sends another snapshot', () => {
    const { sites, office, van } = away();
    visit(van, office, 3);
    const replacement = new Site(sites, 'office');
    van.retire(office);
    replacement.pull(van);
    expect(replacement.replica.origin).toBe('office#2');
    for (const key of KEYS) replacement.write(`new/${key}`, put('new'));
    replacement.pull(van);
    for (let round = 0; round < 2; round++) sites.run([replacement], DAY);
    van.pull(replacement);
    sites.run([van], 2 * MINUTE);
    expect([van.get('k00'), van.get('k02'), van.get('new/k11')]).toEqual(['old', 'old', 'new']);
  });

  test('whose pages are all there is claimed with a gap', () => {
    const { sites, office, van } = away();
    office.write('late', put('in the log'));
    visit(van, office, 100);
    van.retire(office);
    sites.run([van]);
    expect([van.get('k11'), van.replica.status.gaps]).toMatchObject(['old', [{ origin: 'office#1' }]]);
  });

  test('appears under the name of its branch if the disk of its sender has gone back', () => {
    const sites = new Sites();
    sites.horizonMs = DAY;
    const [office, van] = sites.cluster('office', 'van');
    van.write('early', put('1'));
    sites.exchange(office, van);
    const disk = van.snapshot();
    van.restart();
    for (const key of KEYS) van.write(key, increment(1));
    sites.run([van], 2 * DAY);
    visit(office, van, 4);
    van.revert(disk);
    van.write('k00', increment(10));
    for (let round = 0; round < 3; round++) sites.run([office, van], DAY);
    expect([office.get('k00'), office.get('k01'), office.get('k11')]).toEqual(['11', '1', 'absent']);
  });

  test('counts once at a replica that got it unclaimed from a third, if the disk of its sender then goes back', () => {
    const sites = new Sites();
    sites.horizonMs = DAY;
    const [office, van, depot] = sites.cluster('office', 'van', 'depot');
    van.write('early', put('1'));
    sites.exchange(office, van, depot);
    const disk = van.snapshot();
    van.restart();
    for (const key of KEYS) van.write(key, increment(1));
    office.write('own', put('compacted'));
    sites.run([van], 2 * DAY);
    visit(office, van, 4);
    for (let round = 0; round < 3; round++) sites.run([office], DAY);
    depot.pull(office);
    expect(depot.get('k00')).toBe('1');
    van.revert(disk);
    van.write('k00', increment(10));
    // The starts that came with the pages tell the van that its disk went back.
    for (let round = 0; round < 3; round++) sites.run([depot, van], DAY);
    expect([depot.get('k00'), van.get('k00'), van.replica.origin]).toEqual(['11', '11', 'van#2']);
    for (let round = 0; round < 3; round++) sites.run([office, depot, van], DAY);
    expect([office, depot, van].map((site) => site.get('k00'))).toEqual(['11', '11', '11']);
  });
});

test('the hidden writes of a log appear once their sender has a new disk, while a member is away', () => {
  const sites = new Sites();
  const [office, van] = sites.cluster('office', 'van', 'depot');
  for (const key of KEYS) van.write(key, put('sold'));
  office.pullSome(van, 2);
  office.replica.meet('van#2');
  sites.run([office]);
  expect(store(office.replica)).toEqual(['k00=sold', 'k01=sold']);
});

test.each([
  ['log', 'k01=sold', (office, van) => van.pullSome(office, 2)],
  ['snapshot', 'k01=old', (office, van) => visit(van, office, 2)],
])(
  'a part of a %s appears after the horizon at an idle replica that loses power every 5 minutes',
  (kind, last, cut) => {
    const { sites, office, van } = away();
    if (kind === 'log') {
      sites.exchange(office, van);
      for (const key of KEYS) office.write(key, put('sold'));
    }
    cut(office, van);
    const runFor = (ms) => {
      for (let passed = 10_000; passed <= ms; passed += 10_000) {
        van.compact();
        sites.now += 10_000;
        if (passed % (5 * MINUTE) === 0) van.restart();
      }
    };
    runFor(0.9 * DAY);
    expect(store(van.replica)).not.toContain(last);
    runFor(0.35 * DAY);
    expect(store(van.replica)).toContain(last);
  },
);

describe('a first sync that release 0.6.0 left unfinished', () => {
  function upgraded() {
    const sites = new Sites();
    const [office] = sites.cluster('office');
    for (const key of KEYS) office.write(key, put('sold'));
    const till = new Site(sites, 'till');
    till.pullSome(office, 2);

    const { compaction, ...state } = till.storage.loadState();
    const { snapshots: _, unfinished, firstSync: __, ...earlier } = compaction;
    const [{ received, target }] = unfinished;
    till.storage.saveState({ ...state, resume: { received, target }, compaction: earlier });
    till.restart();
    return { sites, office, till };
  }

  test('does not pass for an empty store, and ends with the next pull', () => {
    const { office, till } = upgraded();
    expect(till.replica.status.isCatchingUp).toBe(true);
    expect(till.replica.read({ key: 'k00', needs: null }, till.now)).toMatchObject({ code: 'ERR_BEHIND' });
    till.pull(office);
    expect([till.get('k11'), till.get('other'), till.replica.status.isCatchingUp]).toEqual(['sold', 'absent', false]);
  });

  test('shows what has arrived once its sender is retired', () => {
    const { sites, office, till } = upgraded();
    till.retire(office);
    sites.run([till]);
    expect([till.get('k01'), till.get('k02')]).toEqual(['sold', 'absent']);
  });
});

describe('the parts of batches that release 0.6.0 has staged', () => {
  /** The van has merged `k00` from the first page, and has stored the part on `k01`. */
  function upgraded(isComplete) {
    const story = away();
    const { office, van, pass } = story;
    office.batch({ k01: put('part'), k11: put('part') });
    pass();
    const { store: page, seen } = serve(office.replica, van.replica.nextPull('office', LIMITS), office.now);
    const parts = page.entries.filter(({ part }) => part).slice(0, isComplete ? 2 : 1);
    const record = (kind, bytes) => encodeRecord(`${ARCHIVE_KEYS}${kind}0`, { stamp: parts[0], bytes }, kvMachine);
    const stored = [record('p', encodeWrites(parts, kvMachine.bytes, NO_REFERENCE)), record('v', encodeVector(seen))];
    for (const base of [page.entries[0], ...stored]) van.storage.setBase(base.key, base);

    const { compaction, ...state } = van.storage.loadState();
    const { snapshots: _, unfinished: __, firstSync: ___, ...earlier } = compaction;
    const [from, { vector }] = [office.replica.origin, page];
    const staged = [{ from, target: seen, vector, first: 0, end: 1, isComplete }];
    const transfer = { staged, awaited: { from, vector, isBehind: false }, records: compaction.records + 2 };
    van.storage.saveState({ ...state, baseTime: page.time, compaction: { ...earlier, ...transfer } });
    van.restart();
    return story;
  }

  test('are installed if the last page had arrived', () => {
    const { van } = upgraded(true);
    van.compact();
    expect([van.get('k01'), van.get('k11'), records(van)]).toEqual(['part', 'part', []]);
  });

  test('are replaced by those of the next snapshot', () => {
    const { office, van } = upgraded(false);
    expect([van.get('k00'), van.get('k01')]).toEqual(['old', 'absent']);
    van.pull(office);
    expect([store(van.replica), records(van), van.conflicts]).toEqual([store(office.replica), [], []]);
  });

  test('are listed if their sender is lost', () => {
    const { sites, office, van } = upgraded(false);
    van.retire(office);
    sites.run([van]);
    expect([van.conflicts, records(van)]).toEqual([['k01 inapplicable part'], []]);
  });
});

test('a snapshot that release 0.6.0 has merged in part is not awaited once its writes have gone with the disks', () => {
  const { sites, office, van, rest } = away({}, 'depot', 'ship');
  const [depot, ship] = rest;
  sites.exchange(office, van, depot, ship);
  const disks = { ship: ship.snapshot(), office: office.snapshot() };
  ship.restart();
  ship.write('a', put('of the ship'));
  office.pull(ship);
  for (let round = 0; round < 2; round++) sites.run([office], DAY);
  const { store: page } = serve(office.replica, van.replica.nextPull('office', LIMITS), office.now);
  van.storage.setBase('a', page.entries[0]);

  const { compaction, ...state } = van.storage.loadState();
  const { snapshots: _, unfinished: __, firstSync: ___, ...earlier } = compaction;
  const awaited = { from: office.replica.origin, vector: page.vector, isBehind: false };
  van.storage.saveState({ ...state, baseTime: page.time, compaction: { ...earlier, awaited } });
  van.restart();
  sites.exchange(van, depot);
  expect(van.replica.status.isJoining).toBe(true);

  // The van never pulls from the office again.
  ship.revert(disks.ship);
  office.revert(disks.office);
  for (let round = 0; round < 2; round++) {
    sites.run([office, ship, depot]);
    sites.run([van, depot]);
  }
  expect([van.replica.status.isJoining, depot.get('a')]).toEqual([false, 'of the ship']);
});

test('a put that an unfinished transfer has delivered is listed when compaction passes it', () => {
  const sites = new Sites();
  sites.horizonMs = DAY;
  const [office, van] = sites.cluster('office', 'van');
  van.write('k00', put('of the van'));
  office.write('k00', put('of the office'));
  for (const key of KEYS.slice(1)) van.write(key, put('of the van'));
  for (let visits = 0; visits < 4; visits++) {
    office.pullSome(van, 1);
    sites.run([office], DAY / 2);
  }
  expect(office.storage.base('k00')).not.toBeNull();
  office.pull(van);
  expect([office.get('k00'), office.conflicts]).toEqual(['of the office', ['k00 overwritten of the van']]);
});

test('a transfer begins again if its sender has a logical clock, and its disk goes back', () => {
  const sites = new Sites({}, { clock: 'logical' });
  const [office, van] = sites.cluster('office', 'van');
  van.write('early', put('1'));
  const disk = van.snapshot();
  for (const key of KEYS) van.write(key, put('lost'));
  office.pullSome(van, 1);
  van.revert(disk);
  expect([office.pull(van).kind, office.get('early')]).toEqual(['integrated', '1']);
});

test('no session is served while a snapshot is installed that lacks a put of the log', () => {
  const sites = new Sites({ tombstonesMax: 0, installBytes: 1 });
  sites.horizonMs = DAY;
  const [office, van] = sites.cluster('office', 'van');
  const stamp = office.write('a', put('deleted'));
  van.pull(office);
  office.write('a', DELETE);
  for (const key of KEYS) office.write(key, put('old'));
  for (let round = 0; round < 3; round++) sites.run([office], DAY);
  while (!van.replica.status.isInstalling) visit(van, office, 2);
  van.replica.install(van.now);
  const needs = new VersionVector([[stamp.origin, stamp.acceptTime]]);
  expect(van.replica.read({ key: 'a', needs }, van.now).kind).toBe('missing');
  van.compact();
  expect(van.replica.read({ key: 'a', needs }, van.now).kind).toBe('absent');
});

test('the delete of a present key in an abandoned snapshot is listed, since it may be part of a batch', () => {
  const { sites, office, van, pass } = away();
  van.pull(office);
  office.batch({ k00: DELETE, k11: put('moved') });
  pass();
  visit(van, office, 1);
  van.retire(office);
  sites.run([van]);
  expect([van.get('k00'), van.conflicts]).toEqual(['old', ['k00 inapplicable delete']]);
});

test('a discarded transfer is not resumed', () => {
  const sites = new Sites();
  const [office, van] = sites.cluster('office', 'van');
  for (const key of KEYS) van.write(key, put('sold'));
  office.pullSome(van, 2);
  expect(office.replica.status.unfinished).toHaveLength(1);
  office.replica.leave(office.now);
  office.restart();
  expect(office.replica.status.unfinished).toEqual([]);
});

describe('gaps', () => {
  const gapsAt = (...sites) => sites.map(({ replica }) => replica.status.gaps.length);

  test('that await each other close with the first pull', () => {
    const sites = new Sites();
    sites.horizonMs = DAY;
    const [north, south] = sites.cluster('north', 'south');
    for (const ship of [north, south]) for (const key of KEYS) ship.write(`${ship.replica.id}/${key}`, put('1'));
    north.pullSome(south, 2);
    south.pullSome(north, 2);
    for (const ship of [north, south]) sites.run([ship], 2 * DAY);
    expect(gapsAt(north, south)).toEqual([1, 1]);
    north.pull(south);
    south.pull(north);
    expect(gapsAt(north, south)).toEqual([0, 0]);
  });

  test('are filled by a snapshot that takes several visits', () => {
    const sites = new Sites();
    sites.horizonMs = DAY;
    const [port, ship, depot] = sites.cluster('port', 'ship', 'depot');
    for (const key of KEYS) ship.write(key, put('1'));
    depot.pull(ship);
    ship.write('last', put('stays at sea'));
    port.pullSome(ship, KEYS.length);
    for (const site of [port, depot]) for (let round = 0; round < 2; round++) sites.run([site], DAY);
    expect(gapsAt(port)).toEqual([1]);

    const received = [];
    for (let visits = 0; visits < 2; visits++) {
      // The first reply of each visit shows that the depot can fill the gap.
      const request = port.replica.nextPull('depot', LIMITS);
      port.replica.integrate('depot', request, serve(depot.replica, request, depot.now), port.now);
      received.push(...visit(port, depot, 4));
      port.compact();
    }
    for (let pulls = 0; pulls < 2; pulls++) port.pull(depot);
    expect([received, gapsAt(port)]).toEqual([KEYS.slice(0, 8), [0]]);
  });

  test('close among connected replicas, although they also await the writes of a lost one', () => {
    const sites = new Sites();
    sites.horizonMs = DAY;
    const [port, ship, lost] = sites.cluster('port', 'ship', 'lost');
    for (const site of [ship, lost]) for (const key of KEYS) site.write(`${site.replica.id}/${key}`, put('1'));
    port.pullSome(lost, 2);
    port.pullSome(ship, 2);
    sites.run([port], 2 * DAY);
    expect(gapsAt(port)).toEqual([2]);
    sites.exchange(port, ship);
    expect(port.replica.status.gaps.map(({ origin }) => origin)).toEqual(['lost#1']);
  });
});

test('a staged batch is read back as it was', () => {
  const { sites, office } = away();
  const other = new Site(sites, 'other');
  other.write('k00', put('loses'));
  office.write('k00', put('wins'));
  sites.run([office, other], 2 * DAY);
  const fresh = new Site(sites, 'fresh').replica;
  const page = serve(office.replica, fresh.nextPull('office', LIMITS), office.now);
  const kept = { ...page.store.entries[1], keepsOwnWritesUpTo: 7 };
  const log = { ...page, store: null, writes: [kept], target: page.seen, reachesTarget: true };
  expect(page.store.lost).toHaveLength(1);

  for (const batch of [page, log]) {
    const base = new VersionVector([['fresh#1', 3]]);
    const read = decodeStaged(encodeStaged({ batch, base }, kvMachine.bytes), kvMachine.bytes);
    const content = ({ store, writes, seen, target }) => [store?.entries, store?.lost, writes, `${seen} ${target}`];
    expect([...content(read.batch), `${read.base}`]).toEqual([...content(batch), `${base}`]);
  }
});
