import { describe, expect, test } from 'vitest';
import { originOf } from '../../../src/base/ids.js';
import { seededRandom } from '../../../src/base/random.js';
import { pullAhead } from '../../../src/kv/core/anti-entropy/pull-ahead.js';
import { Milestones } from '../../../src/kv/core/log/milestones.js';
import { CurrentPeers } from '../../../src/kv/core/membership/current-peers.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { get, homeOf, introduce, LIMITS, openOver, pull, put, replicaOf, serve, settle, store } from './replicas.js';
import { DAY, put as putOf, Sites } from './sites.js';

const FILLER = 'x'.repeat(200);

/** One batch, and then a cut. Returns false if it was the last. */
function visit(to, from, limits = { writesMax: 1_000, bytesMax: 6_000 }) {
  const request = to.nextPull(from.id, limits);
  const { more } = to.integrate(from.id, request, serve(from, request), 0);
  to.interrupted(from.id);
  return more;
}

/** Each sale is a new key, after which its client overwrites the position. */
function sell(van, from, to) {
  for (let sale = from; sale <= to; sale++) {
    van.accept(put('till', 2 * sale, `sale/${sale}`, FILLER), 0);
    van.accept(put('till', 2 * sale + 1, 'position', `${sale}`), 0);
  }
}

const salesAt = (replica) => store(replica).filter((entry) => entry.startsWith('sale/')).length;

describe('a log that arrives in several batches', () => {
  test.each([1, 2, 3, 4, 5, 6])('shows only a state that the sender has had (seed %i)', (seed) => {
    const random = seededRandom(seed);
    const van = homeOf('van');
    const office = replicaOf('office');
    const states = new Set(['']);
    let clientTime = 0;
    let after = 0;
    const write = () => {
      const isNew = random.below(5) > 0;
      // A large value is dropped when another client overwrites it, and a small one is pruned by its own client.
      const key = isNew ? `sale/${clientTime}` : ['report', 'position'][random.below(2)];
      const client = key === 'report' ? `clerk ${clientTime}` : 'till';
      const value = `${++clientTime} ${key === 'position' ? '' : FILLER + FILLER}`;
      after = van.replica.accept(put(client, clientTime, key, value, after), 0).stamp.acceptTime;
      states.add(store(van.replica).join());
    };
    for (let i = 0; i < 200; i++) write();

    const shown = new Set();
    while (visit(office, van.replica, { writesMax: 1_000, bytesMax: 2_000 + random.below(6_000) })) {
      expect(states.has(store(office).join())).toBe(true);
      shown.add(salesAt(office));
      if (random.below(4) === 0) van.replica = openOver(van.storage, 'van');
      write();
    }
    expect(store(office)).toEqual(store(van.replica));
    expect(shown.size).toBeGreaterThan(5);
  });

  test('hides less than a step after a cut', () => {
    const [van, office] = [replicaOf('van'), replicaOf('office')];
    sell(van, 1, 1_000);
    for (let visits = 0; visits < 20; visits++) visit(office, van, { writesMax: 1_000, bytesMax: 3_000 });
    expect(salesAt(office)).toBeGreaterThan(150);
    expect(get(office, 'position')).toMatch(new RegExp(`^(${salesAt(office)}|${salesAt(office) - 1})$`));
    expect(office.status.hidden).toBeLessThan(25);
  });

  test('is passed on in steps too', () => {
    const [van, office, depot] = ['van', 'office', 'depot'].map((id) => replicaOf(id));
    sell(van, 1, 300);
    while (visit(office, van));
    visit(depot, office);
    expect(salesAt(depot)).toBeGreaterThan(10);
    expect(salesAt(depot)).toBeLessThan(50);
  });

  test('has steps although every key has been rewritten', () => {
    const [van, office] = [replicaOf('van'), replicaOf('office')];
    van.interrupted(office.id);
    for (let time = 0; time < 5_000; time++) van.accept(put('clerk', time + 1, `sale/${time % 500}`, FILLER), 0);
    expect(van.status.logSize).toBeLessThanOrEqual(2 * 500);
    for (let visits = 0; visits < 10; visits++) visit(office, van);
    expect(salesAt(office)).toBeGreaterThan(100);
  });

  test('keeps its steps when the sender installs a snapshot of the requester', () => {
    const sites = new Sites();
    const [van, office] = sites.cluster('van', 'office');
    office.write('price', putOf('1'));
    sites.run([office], 40 * DAY);
    for (let sale = 0; sale < 200; sale++) van.write(`sale/${sale}`, putOf(FILLER));
    van.pull(office);
    expect(van.replica.status.base).toBeGreaterThan(0);
    office.pullSome(van, 50);
    expect(salesAt(office.replica)).toBeGreaterThan(10);
  });

  test('is resumed by each of two senders, although each step takes several visits', () => {
    const office = homeOf('office');
    const vans = ['north', 'south'].map((id) => replicaOf(id));
    for (const van of vans) for (let n = 1; n <= 10; n++) van.accept(put(van.id, n, `${van.id}/${n}`, '1'), 0);
    for (let day = 0; day < 5; day++) {
      for (const van of vans) visit(office.replica, van, { ...LIMITS, writesMax: 2 });
      office.replica = openOver(office.storage, 'office');
    }
    expect(store(office.replica)).toHaveLength(20);
  });

  test('is resumed by pipelined requests, whose vector is outdated', () => {
    const [van, office] = [replicaOf('van'), replicaOf('office')];
    sell(van, 1, 100);
    const received = [];
    for (let request = office.nextPull('van', { writesMax: 2, bytesMax: 6_000 }); request !== null;) {
      const batch = serve(van, request);
      expect(batch.resumed).toBe(received.length > 0);
      received.push(...batch.writes);
      request = pullAhead(request, batch);
    }
    expect(received).toHaveLength(van.status.logSize);
  });

  test('has steps although the interrupted transfer of another peer ends beyond them', () => {
    const [van, till, office] = ['van', 'till', 'office'].map((id) => replicaOf(id));
    for (let i = 1; i <= 10; i++) till.accept(put('clerk', i, `note/${i}`, FILLER), 0);
    sell(van, 1, 300);
    pull(van, till);
    visit(office, till, { writesMax: 2, bytesMax: 6_000 });
    for (let visits = 0; visits < 3; visits++) visit(office, van);
    expect(salesAt(office)).toBeGreaterThan(10);
    expect(salesAt(office)).toBeLessThan(150);
  });

  test('becomes readable although its sender overwrites keys faster than the visits carry them', () => {
    const [van, office] = [replicaOf('van'), replicaOf('office')];
    for (let round = 1; round <= 6; round++) {
      for (let key = 0; key < 10; key++) van.accept(put('gauge', 10 * round + key, `k${key}`, `${round}`), 0);
      visit(office, van, { ...LIMITS, writesMax: 2 });
    }
    expect(store(office)).toEqual(Array.from({ length: 10 }, (_, key) => `k${key}=1`));
  });
});

describe('the log of a replica', () => {
  /** 500 sessions overwrite one key, beside a stream of new keys. */
  function overwrite(replica, each) {
    for (let time = 1; time <= 4_000; time++) {
      replica.accept(put(`session ${time % 500}`, time, 'hot', `${time}`), 0);
      if (time % 4 === 0) replica.accept(put('till', time, `sale/${time}`, FILLER), 0);
      if (time % 20 === 0) each();
    }
    return replica.status.logSize;
  }

  test('whose peers are current has no overwritten writes, also on a key with 500 sessions', () => {
    const [a, b] = [replicaOf('a'), replicaOf('b')];
    introduce([a, b]);
    expect(overwrite(a, () => pull(b, a))).toBeLessThan(1_500 * 1.02);
    expect(b.status.logSize).toBeLessThan(1_500 * 1.02);
  });

  test('has steps from the moment that a link fails, although no pull has failed yet', () => {
    const [van, office] = [replicaOf('van'), replicaOf('office')];
    introduce([van, office]);
    pull(office, van);
    for (let sale = 1; sale <= 100; sale++) {
      van.accept(put('till', 2 * sale, `sale/${sale}`, FILLER.repeat(10)), sale);
      van.accept(put('till', 2 * sale + 1, 'position', FILLER), sale);
    }
    for (let visits = 0; visits < 10; visits++) visit(office, van);
    expect(salesAt(office)).toBeGreaterThan(10);
    expect(salesAt(office)).toBeLessThan(50);
  });

  test('without a peer keeps at most a fifth more bytes', () => {
    const a = replicaOf('a');
    overwrite(a, () => undefined);
    const bytes = (writes) => writes.reduce((sum, write) => sum + a.bytesOf(write), 0);
    const all = [...a.log(null)];
    expect(bytes(all)).toBeLessThan(1.25 * bytes(all.filter((write) => !a.status.isEvidence(write))));
  });

  test('has no milestones once it is compacted', () => {
    const homes = ['van', 'office'].map((id) => homeOf(id, { retryWindowMs: 0 }));
    const records = () => [...homes[0].storage.keys()].filter((key) => key.includes('archive/m')).length;
    sell(homes[0].replica, 1, 100);
    expect(records()).toBeGreaterThan(3);
    settle(homes.map(({ replica }) => replica));
    expect([homes[0].replica.status.logSize, records()]).toEqual([0, 0]);
  });
});

test('a milestone is not offered once the forks, gaps or corrections have changed', () => {
  const origin = originOf('van', 1);
  const seen = new VersionVector();
  let announced = 1;
  const parts = { archive: { records: 0 }, seen, bytesMin: 1, bytesBeyond: () => 0, announced: () => announced };
  const milestones = new Milestones(parts);
  const offered = () => Array.from(milestones.after(new VersionVector(), null), (it) => it.get(origin));
  seen.raise(origin, 10);
  milestones.aim('office', seen);
  seen.raise(origin, 20);
  expect(offered()).toEqual([10]);
  announced = 2;
  expect(offered()).toEqual([]);
});

test('a lagging peer is current when it has caught up, not when it answers', () => {
  const members = { latestOf: () => 1, hasMember: () => true };
  const peers = new CurrentPeers({ members, linked: ['office'], uptime: () => 0 });
  peers.lags('office');
  peers.answered('office');
  expect(peers.standing.pace).toBe('lagging');
  peers.caughtUp('office');
  expect(peers.standing.pace).toBe('current');
});

describe('a table that is overwritten in order', () => {
  const KEYS = 2_000;

  function save(van, round) {
    for (let i = 1; i <= KEYS; i++) van.accept(put('till', round * KEYS + i, `item/${i}`, `${round} ${FILLER}`), 0);
  }

  test('does not have its keys pruned again for each spent milestone', () => {
    const { replica, storage } = homeOf('van');
    save(replica, 0);
    const view = storage.view.bind(storage);
    let reads = 0;
    storage.view = (key) => {
      if (key === 'item/1') reads += 1;
      return view(key);
    };
    save(replica, 1);
    expect(reads).toBeLessThan(150);
  });

  test('loses its overwritten writes once no milestone keeps them', () => {
    const { replica, storage } = homeOf('van');
    for (const round of [0, 1, 2]) save(replica, round);
    for (let i = 1; i <= KEYS; i++) expect(storage.history(`item/${i}`)[0].clientTime).toBeGreaterThan(KEYS);
  });
});
