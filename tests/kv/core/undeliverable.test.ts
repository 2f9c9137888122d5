import { beforeEach, describe, expect, test } from 'vitest';
import { baseIdOf, originOf, type ReplicaId, replicaIdOf } from '../../../src/base/ids.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import type { AcceptStamp } from '../../../src/kv/core/model/write.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import type { ReplicaRestrictions } from '../../../src/kv/core/restricted/trust.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { conflictsOf, fold, get, introduce, type KvReplica, LIMITS, put, serve, TERMS, tryPull } from './replicas.js';

/* Writes that only restricted replicas have, and that no unrestricted replica accepts from them. */

/** The prefix under which each restricted replica may write. A replica is upstream of those with a longer prefix. */
let prefixes: Record<string, string>;
let now: number;
let clientTime: number;
beforeEach(() => {
  prefixes = { ship: 'ship/', cabin: 'ship/cabin/' };
  [now, clientTime] = [0, 0];
});

function isUpstream(id: string, of: string): boolean {
  const [wide = '', narrow = ''] = [prefixes[id], prefixes[of]];
  return wide !== narrow && narrow.startsWith(wide);
}

function restrictionsOf(id: string): ReplicaRestrictions | null {
  const prefix = prefixes[id];
  if (prefix === undefined) return null;
  return {
    isRevoked: false,
    mayWrite: (key) => key.startsWith(prefix),
    isTrustedFor: (origin) => baseIdOf(replicaIdOf(origin)) === id || isUpstream(id, baseIdOf(replicaIdOf(origin))),
  };
}

class Site {
  readonly #storage = new MemoryStorage<KvOperation>(kvOperationCodec);
  readonly #id: string;
  #incarnation = 0;
  replica: KvReplica;

  constructor(id: string) {
    this.#id = id;
    this.replica = this.#open();
  }

  put(client: string, key: string, text: string): AcceptStamp {
    const reply = this.replica.accept(put(client, ++clientTime, key, text), now);
    if (reply.kind !== 'accepted') throw new Error(JSON.stringify(reply));
    return reply.stamp;
  }

  /** Pulls, and takes a new incarnation where a driver would. */
  pull(from: Site): void {
    if (tryPull(this.replica, from.replica, now).kind !== 'renew') return;
    this.replica.leave(now);
    this.replica = this.#open();
  }

  accept(from: Site): void {
    this.replica.restrictions.acceptFrom(from.replica.id, now);
    this.pull(from);
  }

  /** Pulls one write, and is then interrupted. */
  pullOne({ replica: from }: Site): void {
    const request = this.replica.nextPull(from.id, { ...LIMITS, writesMax: 1 });
    expect(this.replica.integrate(from.id, request, serve(from, request, now), now)).toMatchObject({ more: true });
    this.replica.interrupted(from.id);
  }

  #open(): KvReplica {
    return new Replica({
      origin: originOf(this.#id as ReplicaId, ++this.#incarnation),
      terms: { ...TERMS, retryWindowMs: 0 },
      machine: kvMachine,
      storage: this.#storage,
      limits: { aloneWritesMax: 0 },
      trust: {
        restrictionsOf: (id) => (isUpstream(baseIdOf(id), this.#id) ? null : restrictionsOf(baseIdOf(id))),
        isRestricted: (id) => baseIdOf(id) in prefixes,
        own: () => restrictionsOf(this.#id),
        refusalOf: () => null,
        isValid: () => true,
        changing: () => undefined,
      },
    });
  }
}

function cluster<const Ids extends readonly string[]>(...ids: Ids): { [I in keyof Ids]: Site } {
  const sites = ids.map((id) => new Site(id));
  introduce(sites.map(({ replica }) => replica));
  return sites as { [I in keyof Ids]: Site };
}

/** Syncs and repairs over these links, and compacts if asked to. */
function converge(links: readonly (readonly [Site, Site])[], compacts = true): void {
  for (let round = 0; round < 40; round++) {
    now += 61_000;
    for (const [a, b] of links) {
      a.pull(b);
      b.pull(a);
    }
    if (compacts) for (const { replica } of links.flat()) fold(replica, now);
  }
}

const needsOf = ({ origin, acceptTime }: AcceptStamp): VersionVector => new VersionVector([[origin, acceptTime]]);

describe('a write that the unrestricted replica claims without having it', () => {
  /** Only the ship has `plan=second`. The office pruned it for a write that nobody gets, and is then lost. */
  function stranded(): [shore: Site, ship: Site] {
    const [shore, office, ship] = cluster('shore', 'office', 'ship');
    shore.put('ana', 'plan', 'first');
    office.pull(shore);
    office.put('bob', 'plan', 'second');
    ship.pull(office);
    office.put('bob', 'menu', 'soup');
    office.put('bob', 'plan', 'third');
    shore.pullOne(office);
    shore.replica.retire(office.replica.id);
    ship.pull(shore);
    shore.pull(ship);
    // This claims the menu, and with it the earlier write, before the ship has found that to be undeliverable.
    fold(shore.replica, now);
    return [shore, ship];
  }

  test.each([
    ['in its log', false],
    ['compacted', true],
  ])('stays at the restricted replica, which has it %s, until it is accepted', (_where, isCompacted) => {
    const [shore, ship] = stranded();
    if (isCompacted) {
      const request = ship.replica.nextPull(shore.replica.id, { ...LIMITS, report: true });
      ship.replica.integrate(shore.replica.id, request, serve(shore.replica, request, now), now);
      fold(ship.replica, now);
      expect(ship.replica.reader.claimed.entryOf('plan').history).toEqual([]);
    }
    converge([[shore, ship]], isCompacted);
    expect([get(shore.replica, 'plan'), get(ship.replica, 'plan')]).toEqual(['first', 'second']);
    expect(shore.replica.restrictions.blockedWith(ship.replica.id, now).strandedThere).toBe(1);
    shore.accept(ship);
    converge([[shore, ship]]);
    for (const { replica } of [shore, ship])
      expect([get(replica, 'plan'), get(replica, 'menu')]).toEqual(['second', 'soup']);
    expect([
      conflictsOf(ship.replica),
      shore.replica.restrictions.blockedWith(ship.replica.id, now).strandedThere,
    ]).toEqual([[], 0]);
  });
});

test('a restricted replica still replicates its write after one that it may not relay has overwritten it', () => {
  const [shore, office, ship] = cluster('shore', 'office', 'ship');
  const first = ship.put('ana', 'ship/log', 'first');
  office.pull(ship);
  // This pull confirms the first, whose target would keep the write.
  office.pull(ship);
  office.put('ana', 'ship/log', 'second');
  ship.pull(office);
  shore.pull(ship);
  expect(get(ship.replica, 'ship/log')).toBe('second');
  expect(get(shore.replica, 'ship/log', needsOf(first))).toBe('first');
});

test('a chain of restricted replicas keeps the write of a retired one', () => {
  const [shore, office, ship, cabin] = cluster('shore', 'office', 'ship', 'cabin');
  office.put('bob', 'plan', 'secret');
  ship.pull(office);
  cabin.pull(ship);
  shore.replica.retire(office.replica.id);
  converge([
    [shore, ship],
    [ship, cabin],
  ]);
  expect([shore, ship, cabin].map(({ replica }) => get(replica, 'plan'))).toEqual(['absent', 'secret', 'secret']);
  shore.accept(ship);
  expect(get(shore.replica, 'plan')).toBe('secret');
});

describe('a replica that discards its forbidden write', () => {
  test('does not claim the write of another replica that it had pruned for it', () => {
    const [shore, office] = cluster('shore', 'office');
    const first = shore.put('ana', 'plan', 'first');
    office.pull(shore);
    office.put('ana', 'plan', 'forbidden');
    prefixes['office'] = 'office/';
    office.pull(shore);
    expect(get(office.replica, 'plan', needsOf(first))).toBe('missing');
    office.pull(shore);
    expect(get(office.replica, 'plan', needsOf(first))).toBe('first');
  });

  test('gets its own earlier write back by repair', () => {
    const [shore, office] = cluster('shore', 'office');
    office.put('ana', 'plan', 'first');
    shore.pull(office);
    office.put('ana', 'plan', 'forbidden');
    prefixes['office'] = 'office/';
    converge([[shore, office]]);
    expect(get(office.replica, 'plan')).toBe('first');
  });

  test('passes its replicated writes on, to a replica that learns of the discarded one', () => {
    const [shore, office, ship] = cluster('shore', 'office', 'ship');
    const first = office.put('ana', 'plan', 'first');
    shore.pull(office);
    office.put('bob', 'menu', 'forbidden');
    prefixes['office'] = 'plan';
    office.pull(shore);
    ship.pull(office);
    expect(get(ship.replica, 'plan', needsOf(first))).toBe('first');
  });
});
