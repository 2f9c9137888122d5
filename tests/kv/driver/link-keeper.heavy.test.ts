import { beforeEach, describe, expect, test } from 'vitest';
import type { Address } from '../../../src/base/address.js';
import { originOf } from '../../../src/base/ids.js';
import { HEARTBEAT_MS } from '../../../src/base/limits.js';
import { type Done, succeed } from '../../../src/base/outcome.js';
import type { LinkRequest, UnlinkRequest } from '../../../src/kv/core/messages/admin.js';
import type { ClusterTerms } from '../../../src/kv/core/messages/messages.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import type { LinkStore, StoredLinks } from '../../../src/kv/core/ports/connections.js';
import { BACKOFF_MS_MAX } from '../../../src/kv/driver/link/schedule.js';
import { LinkKeeper, type Peer } from '../../../src/kv/driver/link-keeper.js';
import type { DriverSettings } from '../../../src/kv/driver/settings.js';
import { type KvOperation, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { type Node, TERMS, World } from './world.js';

/* The link keeper, over replicas on virtual time. */

const NOWHERE: Address = { host: 'simulated', port: 60_000 };
const OFTEN = { antiEntropyMs: 1_000, heartbeatMs: HEARTBEAT_MS, compactMs: 10_000 };

interface Kept extends Node {
  readonly keeper: LinkKeeper;
  readonly store: LinkStore;
  readonly data: MemoryStorage<KvOperation>;
}

let world: World;
let terms: ClusterTerms;
let settings: Partial<DriverSettings>;
beforeEach(() => {
  terms = TERMS;
  settings = OFTEN;
  world = new World();
});

function storeOf(stored: StoredLinks = { links: [], cut: [] }): LinkStore {
  let kept = stored;
  return {
    load: () => kept,
    save: (links) => {
      kept = links;
    },
  };
}

/** `found`: the address that others are given for it; by default its listen address. */
function start(
  id: string,
  peers: readonly Peer[],
  found: Address | null = null,
  store = storeOf(),
  data = new MemoryStorage<KvOperation>(kvOperationCodec),
  machine = id,
): Kept {
  const node = world.start(id, settings, terms, null, data, machine);
  const { driver, host } = node;
  const { process, address } = host;
  for (const { id: peer, address: at } of peers) {
    if (peer !== null) driver.link({ peer, address: at, incarnation: null }, () => undefined);
  }
  const say = (_fields: object, message: string): void => void world.said.push(`${id}: ${message}`);
  const keeper = new LinkKeeper(peers, {
    driver,
    cluster: TERMS.cluster,
    origin: () => originOf(node.id, 1),
    reach: (at) => host.connect(at),
    reachedFrom: (_peer, done) => done(succeed(found ?? address)),
    store,
    probes: true,
    clock: process,
    timers: process,
    log: { info: say, warn: say },
  });
  // As in a server, link requests go to the keeper.
  Object.assign(driver, { link: driver.link.bind(driver), unlink: driver.unlink.bind(driver) });
  const own = driver as { link: typeof driver.link };
  const direct = own.link;
  own.link = (request: LinkRequest, done: Done<void>) =>
    request.by === undefined ? direct(request, done) : keeper.link(request, done);
  return { ...node, keeper, store, data };
}

const at = (node: Node, id = true): Peer => ({ id: id ? node.id : null, address: node.host.address });

function exchange(a: Node, b: Node, key: string): void {
  world.put(a, `${key}/a`);
  world.put(b, `${key}/b`);
  world.sleep(3_000);
  expect([a, b].map((node) => [`${key}/a`, `${key}/b`].map((each) => world.has(node, each)))).toEqual([
    [true, true],
    [true, true],
  ]);
}

const waysOf = (...nodes: Node[]): unknown[] =>
  nodes.map((node) => world.status(node).links.map(({ lastError, oneWay = null }) => [lastError, oneWay]));

describe('a link', () => {
  test('works both ways if one side names the other, by id or only by address', () => {
    for (const byId of [true, false]) {
      const b = start(`b${byId}`, []);
      const a = start(`a${byId}`, [at(b, byId)]);
      world.sleep(1_000);
      exchange(a, b, 'k');
      expect(waysOf(a, b)).toEqual([[[null, null]], [[null, null]]]);
    }
  });

  test('follows a peer that has moved, although the replica starts with its old address', () => {
    for (const delayMs of [0, 300, 30_000]) {
      const till = start(`till${delayMs}`, [{ id: `hub${delayMs}` as never, address: NOWHERE }]);
      world.sleep(delayMs);
      const hub = start(`hub${delayMs}`, [at(till)]);
      world.sleep(5_000);
      exchange(hub, till, 'k');
      expect(waysOf(hub, till)).toEqual([[[null, null]], [[null, null]]]);
    }
  });

  test('carries the writes of both if only one side can connect, and says so', () => {
    const hub = start('hub', []);
    const van = start('van', [at(hub)], NOWHERE);
    world.sleep(10_000);
    exchange(hub, van, 'k');
    expect(waysOf(hub, van)).toEqual([[[null, 'in']], [[null, 'out']]]);
    world.sleep(600_000);
    exchange(hub, van, 'l');
    expect(waysOf(hub, van)).toEqual([[[null, 'in']], [[null, 'out']]]);
    // The hub keeps trying, but not so that anybody notices.
    expect(world.said.filter((line) => line.startsWith('hub: cannot pull from')).length).toBeLessThan(2);
  });

  test.each([
    ['reachable', null, [[[null, null]], [[null, null]]]],
    ['unreachable', { ...NOWHERE, port: 60_001 }, [[[null, 'in']], [[null, 'out']]]],
  ])('follows a peer that had pushed its writes, and has moved to another address that is %s', (_, found, ways) => {
    const data = new MemoryStorage<KvOperation>(kvOperationCodec);
    const hub = start('hub', []);
    const van = start('van', [at(hub)], NOWHERE, storeOf(), data);
    world.sleep(10_000);
    exchange(hub, van, 'k');
    van.keeper.close();
    van.driver.close();
    const moved = start('van', [at(hub)], found, van.store, data);
    world.sleep(10_000);
    exchange(hub, moved, 'l');
    expect(waysOf(hub, moved)).toEqual(ways);
  });

  test('does not wait for an unanswered connection when the peer connects by itself', () => {
    const hub = start('hub', []);
    const hole = world.start('hole');
    hole.host.process.pause();
    const van = start('van', [at(hub)], hole.host.address);
    world.sleep(20_000);
    expect(waysOf(hub, van)).toEqual([[[null, 'in']], [[null, 'out']]]);
    for (let i = 0; i < 20; i++) {
      world.put(van, `k${i}`);
      world.sleep(100 + 300 * i);
      expect(world.has(hub, `k${i}`)).toBe(true);
    }
  });

  test('keeps its connection, and loses no traffic, while it is healthy', () => {
    const [a, b] = [start('a', []), start('b', [])];
    const direct = { peer: a.id, address: a.host.address, incarnation: 1 };
    world.answer<void>((done) => b.keeper.link({ ...direct, address: NOWHERE }, done));
    world.answer<void>((done) => b.keeper.link({ ...direct, by: 'peer' }, done));
    expect(world.status(b).links).toMatchObject([{ address: NOWHERE }]);
    world.sleep(100);
    world.answer<void>((done) => b.keeper.link({ ...direct, by: 'peer' }, done));
    expect(world.status(b).links).toMatchObject([{ address: a.host.address }]);
  });

  test('is left alone while it works, also if the peer is found elsewhere too', () => {
    const b = start('b', []);
    const a = start('a', [at(b)]);
    world.sleep(5_000);
    const before = world.calls('status');
    world.sleep(600_000);
    expect(world.calls('status')).toBe(before);
    const request = { peer: a.id, address: NOWHERE, incarnation: 1, by: 'peer' } as const;
    expect(world.answer<void>((done) => b.keeper.link(request, done))).toMatchObject({ ok: true });
    expect(world.status(b).links).toMatchObject([{ address: a.host.address }]);
  });
});

describe('a link whose address leads to another replica', () => {
  function stop(...nodes: Kept[]): void {
    for (const { keeper, driver, host } of nodes) {
      keeper.close();
      driver.close();
      host.end();
    }
  }

  /** Starts a stopped replica at the address of `machine`. */
  function restart(node: Kept, machine: string, peers: readonly Peer[] = [], found: Address | null = null): Kept {
    world.network.host(machine).start();
    return start(node.id, peers, found, node.store, node.data, machine);
  }

  test.each(['the hub itself', 'a till'])('becomes a one-way link if that is %s', (owner) => {
    const hub = start('hub', []);
    const till = start('till', [at(hub)]);
    const van = start('van', [at(hub)], (owner === 'a till' ? till : hub).host.address);
    world.sleep(10_000);
    exchange(hub, van, 'k');
    expect(world.status(hub).links.find(({ peer }) => peer === 'van')).toMatchObject({ lastError: null, oneWay: 'in' });
  });

  test("does not take that replica's answer for a sign that the peer has stopped pushing", () => {
    const hub = start('hub', []);
    const stranger = world.start('stranger');
    // It refuses each pull at the moment at which a push has begun.
    const refusals: (() => void)[] = [];
    const { pull } = stranger.driver;
    stranger.driver.pull = (request, done) => void refusals.push(() => pull.call(stranger.driver, request, done));
    const { beginImport } = hub.driver;
    const begin: typeof beginImport = (offer, done) => {
      beginImport(offer, (reply) => world.scheduler.after(10, () => done(reply)));
      for (const refuse of refusals.splice(0)) refuse();
    };
    Object.assign(hub.driver, { beginImport: begin });
    const van = start('van', [at(hub)], stranger.host.address);
    world.put(van, 'k');
    while (world.calls('beginImport') === 0) world.sleep(10);
    world.sleep(100);
    expect(world.has(hub, 'k')).toBe(true);
  });

  test.each([
    ['by id', true, 0],
    ['by id', true, 120_000],
    ['only by address', false, 0],
    ['only by address', false, 120_000],
  ])('follows a swap of peers that are named %s, and cannot connect (%s, %i ms apart)', (_, byId, apartMs) => {
    const [one, two] = [start('one', []), start('two', [])];
    const hub = start('hub', [at(one, byId), at(two, byId)], NOWHERE);
    world.sleep(10_000);
    stop(one, two);
    const first = restart(one, 'two');
    world.sleep(apartMs);
    const second = restart(two, 'one');
    world.sleep(120_000);
    exchange(hub, first, 'k');
    exchange(hub, second, 'l');
  });

  test.each([
    ['at the start', false],
    ['at the start', true],
    ['at run time', false],
    ['at run time', true],
  ])('returns to the address that the operator gave %s (restart: %s)', (when, restarts) => {
    const till = start('till', []);
    const peers = when === 'at the start' ? [at(till)] : [];
    let hub = start('hub', peers);
    const request = { peer: till.id, address: till.host.address, incarnation: null, by: 'operator' } as const;
    if (peers.length === 0) world.answer<void>((done) => hub.keeper.link(request, done));
    world.sleep(10_000);
    // The till visits two other networks, and then returns without its links.
    let away = till;
    for (const port of [60_001, 60_002]) {
      stop(away);
      away = restart(away, `away${port}`, [], { ...NOWHERE, port });
      world.sleep(20_000);
      exchange(hub, away, `k${port}`);
    }
    stop(away);
    if (restarts) {
      stop(hub);
      hub = restart(hub, 'hub', peers);
    }
    const back = restart({ ...away, store: storeOf() }, 'till');
    world.sleep(180_000);
    exchange(hub, back, 'l');
  });

  test("leaves a one-way link when the operator's address works again", () => {
    const till = start('till', [], NOWHERE);
    const hub = start('hub', [at(till)]);
    world.sleep(10_000);
    world.network.hide(till.host);
    world.sleep(600_000);
    expect(waysOf(hub)).toEqual([[[null, 'in']]]);
    till.host.isHidden = false;
    world.sleep(60_000);
    expect(world.status(hub).links).toMatchObject([{ address: till.host.address, lastError: null }]);
    expect(waysOf(hub)).toEqual([[[null, null]]]);
  });
});

describe.each([
  ['both sides can connect', null],
  ['the till is behind NAT', NOWHERE],
])('an idle link where %s', (_name, tillAddress) => {
  const HOUR_MS = 3_600_000;
  const errorOf = (node: Node): unknown => world.status(node).links[0]?.lastError;

  function idlePair(idleMs = HOUR_MS): readonly [Kept, Kept] {
    const hub = start('hub', []);
    const till = start('till', [at(hub)], tillAddress);
    world.sleep(idleMs);
    return [hub, till];
  }

  test('carries about 40 heartbeats and a few pulls an hour, also while an absent member blocks compaction', () => {
    const [hub, till] = idlePair(20_000);
    const absent = start('absent', [at(hub)]);
    world.sleep(5_000);
    world.answer<void>((done) => hub.keeper.unlink({ peer: absent.id }, done));
    absent.host.end();
    exchange(hub, till, 'k');
    world.sleep(3 * HOUR_MS);
    const counts = (): number[] =>
      (['news', 'pull', 'importBatch', 'status'] as const).map((name) => world.calls(name));
    const before = counts();
    world.sleep(4 * HOUR_MS);
    const [heartbeats, pulls, pushes, statuses] = counts().map((count, i) => (count - (before[i] as number)) / 4);
    expect(heartbeats).toBeLessThanOrEqual(44);
    expect(pulls).toBeGreaterThanOrEqual(2);
    expect(pulls).toBeLessThanOrEqual(6);
    expect(pushes).toBeLessThanOrEqual(4);
    expect(statuses).toBe(0);
    expect([hub, till].map(errorOf)).toEqual([null, null]);
  });

  test.each([0, 1])('carries a few calls for each write of a trickle (side %i)', (side) => {
    terms = { ...TERMS, clock: 'hybrid' };
    const pair = idlePair(600_000);
    const [from, to] = (side === 0 ? pair : pair.toReversed()) as [Kept, Kept];
    const count = (): number =>
      (['news', 'pull', 'beginImport', 'importBatch'] as const).reduce((sum, name) => sum + world.calls(name), 0);
    const before = count();
    for (let i = 0; i < 60; i++) {
      world.put(from, `k${i}`);
      world.sleep(30);
      expect(world.has(to, `k${i}`), `write ${i}`).toBe(true);
      world.sleep(6_000);
      expect(from.driver.observe().peers, `write ${i}`).toMatchObject([{ lag: { writes: 0 } }]);
      world.sleep(54_000);
    }
    // A notice, a pull and a confirmation, and every other minute an exchange of reports and heartbeats.
    expect((count() - before) / 60).toBeLessThanOrEqual(6);
    // Writes stay for two retry windows, which is 20 minutes.
    for (const { driver } of pair) expect(driver.observe().logWrites).toBeLessThanOrEqual(30);
    expect(world.said.filter((line) => line.includes('reached no other replica'))).toEqual([]);
  });

  test.each([0, 1])('makes up for a notice that is lost (side %i)', (side) => {
    const pair = idlePair();
    const [from, to] = (side === 0 ? pair : pair.toReversed()) as [Kept, Kept];
    const { news, beginImport } = to.driver;
    Object.assign(to.driver, { news: () => undefined, beginImport: () => undefined });
    world.put(from, 'k');
    world.sleep(100);
    Object.assign(to.driver, { news, beginImport });
    // A push waits 30 seconds for its answer.
    world.sleep(tillAddress === null ? 3_000 : 40_000);
    expect(world.has(to, 'k')).toBe(true);
  });

  test('delivers a write within a few round trips', () => {
    const [hub, till] = idlePair();
    for (let i = 0; i < 12; i++) {
      const [from, to] = i % 3 === 0 ? [till, hub] : [hub, till];
      world.put(from, `k${i}`);
      world.sleep(30);
      expect(world.has(to, `k${i}`), `write ${i}`).toBe(true);
      world.sleep(1_500 + i ** 3 * 333);
    }
  });

  test.each([0, 1])('reports a peer that went silent, and recovers (side %i)', (side) => {
    const pair = idlePair();
    const [silent, other] = (side === 0 ? pair : pair.toReversed()) as [Kept, Kept];
    silent.host.process.pause();
    world.sleep(HEARTBEAT_MS + 20_000);
    expect(errorOf(other)).not.toBeNull();
    silent.host.process.resume();
    world.sleep(30_000);
    exchange(silent, other, 'k');
    expect(pair.map(errorOf)).toEqual([null, null]);
  });

  test('keeps pulling once a period from a peer that holds no heartbeats', () => {
    settings = { ...OFTEN, heartbeatMs: null };
    const hub = start('hub', []);
    settings = OFTEN;
    const till = start('till', [at(hub)], tillAddress);
    world.sleep(600_000);
    const before = world.calls('pull');
    world.sleep(10_000);
    expect(world.calls('pull') - before).toBeLessThan(25);
    exchange(hub, till, 'k');
    expect([hub, till].map(errorOf)).toEqual([null, null]);
  });

  test('compacts both logs during and after a stream of writes', () => {
    terms = { ...TERMS, clock: 'hybrid', retryWindowMs: 1_000 };
    const pair = idlePair();
    const logSizes = (): number[] => pair.map(({ driver }) => driver.observe().logWrites);
    for (let i = 0; i < 200; i++) {
      world.put(pair[0], `k${i}`);
      world.sleep(1_000);
      expect(Math.max(...logSizes()), `after ${i} s`).toBeLessThanOrEqual(40);
    }
    world.sleep(45_000);
    expect(logSizes()).toEqual([0, 0]);
  });

  test('compacts promptly after an absent member is retired', () => {
    terms = { ...TERMS, clock: 'hybrid', retryWindowMs: 1_000 };
    const [hub, till] = idlePair(20_000);
    const absent = start('absent', [at(hub)]);
    world.sleep(5_000);
    absent.host.end();
    exchange(hub, till, 'k');
    world.sleep(2 * HOUR_MS);
    expect(till.driver.observe().logWrites).toBe(2);
    world.answer<void>((done) => hub.driver.retire({ id: absent.id }, done));
    world.sleep(60_000);
    expect([hub, till].map(({ driver }) => driver.observe().logWrites)).toEqual([0, 0]);
  });
});

test.each(['depot', 'till', 'other'])('a wait at %s ends within seconds, across shops behind NAT', (id) => {
  terms = { ...TERMS, clock: 'hybrid' };
  const depot = start('depot', []);
  const shop = start('shop', [at(depot)], NOWHERE);
  const nodes = { depot, till: start('till', [at(shop)]), other: start('other', [at(depot)], NOWHERE) };
  const node = nodes[id];
  for (const stable of [false, true, false, true]) {
    world.sleep(200_000);
    world.put(node, 'price');
    const { origin, seen } = world.status(node);
    const request = { stamp: { origin, acceptTime: seen.get(origin) }, holders: 4, stable, budgetMs: 4_000 };
    const { value } = world.answer((done) => node.line.writeState(request, 60_000, done));
    expect(value.holders).toHaveLength(4);
    expect(value.stable || !stable).toBe(true);
  }
});

test('a replica learns that a write has arrived, also if that took longer than a period', () => {
  const hub = start('hub', []);
  const till = start('till', [at(hub)]);
  world.sleep(600_000);
  exchange(hub, till, 'before');
  const { pull } = till.driver;
  till.driver.pull = (request, done) =>
    pull.call(till.driver, request, (batch) => world.scheduler.after(1_500, () => done(batch)));
  world.put(till, 'k');
  world.sleep(6_000);
  expect(till.driver.observe().peers).toMatchObject([{ lag: { writes: 0 } }]);
});

describe("an operator's link or unlink", () => {
  const link = (node: Kept, peer: Peer) => {
    const request = { peer: peer.id as NonNullable<Peer['id']>, address: peer.address, incarnation: null };
    return world.answer<void>((done) => node.keeper.link({ ...request, by: 'operator' }, done));
  };
  const unlink = (node: Kept, request: UnlinkRequest) =>
    world.answer<void>((done) => node.keeper.unlink(request, done));

  test('is remembered by both replicas', () => {
    const data = new MemoryStorage<KvOperation>(kvOperationCodec);
    const [a, b] = [start('a', [], null, storeOf(), data), start('b', [])];
    expect(link(a, at(b))).toMatchObject({ ok: true });
    exchange(a, b, 'k');
    expect([a, b].map(({ store }) => store.load().links.map(({ peer, by }) => `${peer} ${by}`))).toEqual([
      ['b operator'],
      ['a peer'],
    ]);
    a.host.end();
    const again = start('a', [], null, a.store, data);
    world.sleep(3_000);
    exchange(again, b, 'l');
  });

  test('is refused if the address has a different replica than intended', () => {
    const [a, b] = [start('a', []), start('b', [])];
    expect(link(a, { id: 'hub' as never, address: b.host.address })).toMatchObject({
      error: { code: 'ERR_IDENTITY' },
    });
    expect(world.status(a).links).toEqual([]);
  });

  test('persists: an unlinked peer cannot relink itself until an operator links it', () => {
    const b = start('b', []);
    const a = start('a', [at(b)]);
    world.sleep(3_000);
    expect(unlink(b, { peer: a.id })).toMatchObject({ ok: true });
    world.sleep(300_000);
    expect(world.status(b).links).toEqual([]);
    expect(world.said.filter((line) => line.startsWith('a: ')).length).toBeLessThan(10);
    link(b, at(a));
    world.sleep(3_000);
    exchange(a, b, 'k');
  });

  test('costs the rejected peer a few attempts an hour', () => {
    const b = start('b', []);
    const a = start('a', [at(b)]);
    world.sleep(3_000);
    unlink(b, { peer: a.id });
    world.sleep(3 * 3_600_000);
    const attempts = attemptsWithin(2 * 3_600_000);
    expect(attempts).toBeGreaterThanOrEqual(4);
    expect(attempts).toBeLessThanOrEqual(16);
    link(b, at(a));
    world.sleep(3_000);
    exchange(a, b, 'k');
  });

  test('also removes a link that the peer had requested', () => {
    const [a, b] = [start('a', []), start('b', [])];
    link(a, at(b));
    world.sleep(3_000);
    unlink(a, { peer: b.id });
    world.sleep(60_000);
    expect([a, b].map((node) => world.status(node).links)).toEqual([[], []]);
    expect(b.store.load().links).toEqual([]);
  });
});

test('a reachable but wrong peer is not reported as unreachable', () => {
  const foreign = world.start('foreign', OFTEN, { ...TERMS, cluster: 'another' });
  const till = start('till', [at(foreign, false)]);
  world.put(till, 'k');
  world.sleep(25_000);
  expect(world.status(till).notices).toEqual([
    expect.stringMatching(/reached no other replica yet: the replica at \S+ belongs to cluster another, not test\. /),
  ]);
});

test('an absent peer is logged when it leaves, when it returns, and periodically in between', () => {
  const b = start('b', []);
  const a = start('a', [at(b)]);
  world.sleep(5_000);
  world.said.splice(0);
  b.host.process.pause();
  world.sleep(6 * 3_600_000);
  b.host.process.resume();
  world.sleep(30_000);
  const said = world.said.filter((line) => line.startsWith('a: '));
  expect(said[0]).toMatch(/^a: cannot pull from replica b, retrying/);
  expect(said.at(-1)).toMatch(/^a: pulling from replica b works again/);
  expect(said.length).toBeLessThan(20);
  exchange(a, b, 'k');
});

/** Two linked replicas that have synced, of which `till` then becomes unreachable. */
function separated(byId = true, data = new MemoryStorage<KvOperation>(kvOperationCodec)): [Kept, Kept] {
  const till = start('till', []);
  const office = start('office', [at(till, byId)], null, storeOf(), data);
  world.sleep(1_000);
  exchange(office, till, 'before');
  till.keeper.close();
  till.driver.close();
  till.host.process.pause();
  return [office, till];
}

function retire(at: Node, { id }: Node): void {
  expect(world.answer<void>((done) => at.line.retire({ id }, 1_000, done))).toMatchObject({ ok: true });
}

/** The pulls and checks that the replicas start within so many milliseconds. */
function attemptsWithin(ms: number, meanwhile = (): void => undefined): number {
  const count = (): number => world.calls('pull') + world.calls('status');
  const before = count();
  meanwhile();
  world.sleep(ms);
  return count() - before;
}

describe('an unreachable peer', () => {
  beforeEach(() => {
    // A short timeout, so that it does not slow the attempts down by itself.
    settings = { ...OFTEN, pullTimeoutMs: 100 };
  });

  test('is retried with backoff, up to a limit', () => {
    const [office] = separated();
    world.put(office, 'k');
    world.sleep(300_000);
    const attempts = attemptsWithin(600_000);
    expect(attempts).toBeGreaterThanOrEqual(600_000 / BACKOFF_MS_MAX);
    expect(attempts).toBeLessThanOrEqual(3 * (600_000 / BACKOFF_MS_MAX));
  });

  test('is retried once a second, however many callers wait for it', () => {
    const [office] = separated();
    world.put(office, 'k');
    world.sleep(300_000);
    const request = { needs: new VersionVector([[originOf('till' as never, 1), 1_000]]), budgetMs: 20 };
    const waitOften = (): void => {
      for (let i = 0; i < 400; i++) world.answer((done) => office.line.holds(request, 1_000, done));
    };
    expect(attemptsWithin(0, waitOften)).toBeLessThan(15);
  });

  test.each(['it calls', 'an operator links it', 'an operator syncs'])('is pulled from at once if %s', (event) => {
    const [office, till] = [world.start('office', settings), world.start('till', { pullTimeoutMs: 100 })];
    world.link(office, till);
    till.host.process.pause();
    world.sleep(300_000);
    // The backoff begins now.
    while (attemptsWithin(100) === 0);
    world.sleep(500);
    till.host.process.resume();
    if (event === 'it calls') world.stabilize(till, null);
    else if (event === 'an operator links it') world.link(office, till);
    else world.stabilize(office, null);
    world.sleep(event === 'it calls' ? 1_100 : 50);
    expect(waysOf(office)).toEqual([[[null, null]]]);
  });
});

describe('a retired peer that is still linked', () => {
  test('is neither awaited nor reported by a sync, unless that names it', () => {
    const [office, till] = separated();
    retire(office, till);
    const begun = world.scheduler.now;
    expect(world.stabilize(office, null).outcomes).toEqual([]);
    expect(world.scheduler.now - begun).toBeLessThan(100);
    expect(world.stabilize(office, [till]).outcomes).toMatchObject([{ peer: 'till', done: false }]);
  });

  test('causes no log lines and no notices', () => {
    const [office, till] = separated();
    retire(office, till);
    world.said.splice(0);
    world.put(office, 'k');
    world.sleep(3_600_000);
    expect(world.said.filter((line) => line.startsWith('office: '))).toEqual([]);
    expect(world.status(office).notices).toEqual([]);
  });

  test('does not count as a holder of a write', () => {
    const [office, till] = separated();
    const { origin, seen } = world.status(office);
    const request = { stamp: { origin, acceptTime: seen.get(origin) }, holders: 0, stable: false, budgetMs: 0 };
    const state = (): unknown => world.answer((done) => office.line.writeState(request, 1_000, done));
    expect(state()).toMatchObject({ value: { holders: ['till#1', 'office#1'] } });
    retire(office, till);
    expect(state()).toMatchObject({ value: { holders: ['office#1'] } });
  });

  test('does not stop compaction after a restart, if it is configured only by address', () => {
    const data = new MemoryStorage<KvOperation>(kvOperationCodec);
    const [office, till] = separated(false, data);
    retire(office, till);
    office.keeper.close();
    office.driver.close();
    const restarted = start('office', [at(till, false)], null, office.store, data);
    expect(world.status(restarted).unmet).toEqual([]);
    expect(world.status(restarted).stable).toBeGreaterThan(0);
  });
});
