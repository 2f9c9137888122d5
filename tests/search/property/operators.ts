import { baseIdOf, type ClientId, nextSuffixedId, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { pickOf, type Random, seededRandom } from '../../../src/base/random.js';
import { Replica } from '../../../src/kv/core/replica.js';
import type { VersionVector } from '../../../src/kv/core/version-vector.js';
import { type AcceptStamp, stampOrder } from '../../../src/kv/core/write.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { conflictsOf, copyOf, type KvReplica, TERMS } from '../../kv/core/replicas.js';
import type { WatchedCaches } from './watched-caches.js';

const WINDOW_MS = 200;
const YEAR_MS = 365 * 86_400_000;
const HEAL_ROUNDS = 60;
const order = stampOrder('higher');
const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

/** What operators do in each world, in addition to partitions, absences, restarts and interrupted transfers. */
export const WORLDS = {
  near: { horizonMs: null },
  away: { horizonMs: 1_500 },
  retired: { horizonMs: 1_500, retires: true },
  restored: { horizonMs: 1_500, retires: true, restores: true },
  apart: { horizonMs: 1_500, retires: true, restores: true, foundsApart: true },
  forgetful: { horizonMs: 1_500, retires: true, tombstonesMax: 0 },
  clocks: { horizonMs: null, hasWrongClocks: true },
  awayClock: { horizonMs: 1_500, hasWrongClocks: true, hasOneWrongClock: true },
  snapshots: { horizonMs: null, revertsDisks: true },
  awaySnapshots: { horizonMs: 1_500, revertsDisks: true },
  damaged: { horizonMs: 1_500, retires: true, restores: true, foundsApart: true, losesRecords: true },
} as const;

export type World = keyof typeof WORLDS;

const USES = {
  puts: ['put'],
  deletes: ['put', 'put', 'delete'],
  counter: ['increment'],
  stock: ['increment', 'increment', 'increment', 'increment', 'put'],
  text: ['append'],
  tags: ['setAdd'],
  mixed: ['increment', 'increment', 'append', 'put', 'delete', 'putIfAbsent', 'setAdd', 'setRemove', 'lasting'],
} as const;

/** An operation adds 4 to the power of its number on the key, so a sum shows how often each one counts. */
const INCREMENTS_MAX = 20;

interface Machine {
  storage: MemoryStorage<KvOperation>;
  replica: KvReplica;
  side: number;
  isOn: boolean;
  skewMs: number;
}

interface Written {
  readonly key: string;
  readonly client: string;
  readonly operation: KvOperation;
  readonly stamp: AcceptStamp;
  /** The time at which it was really made. */
  readonly at: number;
  readonly knew: VersionVector;
  /** True if its replica showed more than it claimed. */
  readonly isJoining: boolean;
  /** True if a second replica accepted it too. */
  readonly isRetried: boolean;
}

/**
 * Plays a random history of the core in which operators retire replicas that return, restore backups, clone disks, link
 * separately initialized clusters, and correct clocks. Every write is checked by the stamp that its client was given.
 * So are the `caches`, if given. Returns what went wrong, or null.
 */
export function runOperators(seed: number, world: World, caches?: WatchedCaches): string | null {
  return new History(seededRandom(seed), WORLDS[world]).play(caches);
}

class History {
  readonly #random: Random;
  readonly #world;
  readonly #machines: Machine[];
  readonly #keys: string[];
  readonly #backups: { storage: MemoryStorage<KvOperation>; origin: string }[] = [];
  readonly #written: Written[] = [];
  /** The writes that were on no other disk when theirs was replaced. */
  readonly #doubtful = new Set<Written>();
  #now = 1_700_000_000_000;
  #starts = 0;
  #hasReverted = false;
  #revertedOrigin: string | null = null;
  readonly #skews = new Set<number>();
  /** The origins whose writes a replica has claimed although their transfer was interrupted. */
  readonly #orphaned = new Set<string>();
  /** The own writes that a replica lost with a snapshot. */
  #reverted: readonly Written[] = [];
  /** The writes in a snapshot that its replica did not know to be delivered. */
  #unconfirmed: readonly Written[] = [];

  constructor(random: Random, world) {
    this.#random = random;
    this.#world = world;
    this.#keys = [0, 1, 2].map((i) => `${pickOf(Object.keys(USES), random)}-${i}`);
    const isApart = world.foundsApart === true && random.below(2) === 0;
    this.#machines = ['a', 'b', 'c', 'd'].slice(0, 2 + random.below(3)).map((id) => {
      const storage = new MemoryStorage<KvOperation>(kvOperationCodec);
      const side = isApart ? random.below(2) : 0;
      return { storage, replica: this.#open(storage, this.#newOrigin(id)), side, isOn: true, skewMs: 0 };
    });
    for (const { replica, side } of this.#machines) {
      replica.setHorizon(world.horizonMs, 2);
      for (const other of this.#machines) if (other.side === side) replica.meet(other.replica.origin);
    }
  }

  play(caches?: WatchedCaches): string | null {
    for (let left = 60 + this.#random.below(140); left > 0; left--) {
      this.#now += 1 + this.#random.below(this.#random.below(20) === 0 ? 2_000 : 60);
      const machine = pickOf(this.#machines, this.#random);
      this.#step(machine, pickOf(this.#machines, this.#random));
      caches?.step(machine.replica, this.#now);
      const wrong = this.#judgeClaims(machine);
      if (wrong !== null) return this.#explained(wrong);
    }
    const wrong =
      this.#heal() ??
      this.#keys.map((key) => this.#judge(key)).find((it) => it !== null) ??
      caches?.judge(this.#machines[0].replica, this.#now) ??
      null;
    return wrong && this.#explained(wrong);
  }

  #step(machine: Machine, peer: Machine): void {
    const [random, world] = [this.#random, this.#world];
    const dice = random.below(1_000);
    const isLinked = peer !== machine && peer.isOn && peer.side === machine.side;
    if (!machine.isOn) machine.isOn = dice < 60;
    else if (dice < 240) this.#write(machine, isLinked && random.below(8) === 0 ? peer : null);
    else if (dice < 520) isLinked && this.#pull(machine, peer, Number.POSITIVE_INFINITY);
    else if (dice < 660) isLinked && this.#pull(machine, peer, 1 + random.below(3));
    else if (dice < 860) this.#compact(machine);
    else if (dice < 875) machine.isOn = false;
    else if (dice < 890) for (const one of this.#machines) one.side = random.below(2);
    else if (dice < 900) for (const one of this.#machines) one.side = 0;
    else if (dice < 915) machine.replica = this.#open(machine.storage, machine.replica.origin);
    else if (dice < 940) this.#backups.push({ storage: copyOf(machine.storage), origin: machine.replica.origin });
    else if (dice < 955) world.retires && !isLinked && peer !== machine && machine.replica.retire(peer.replica.id);
    else if (dice < 970) this.#restore(machine);
    else if (dice < 980) world.foundsApart && this.#machines.length < 5 && this.#clone(machine);
    else if (world.hasWrongClocks)
      this.#setClock(machine, machine.skewMs === 0 ? pickOf([YEAR_MS, 3 * YEAR_MS], random) : 0);
    else if (world.losesRecords) this.#damage(machine);
  }

  #compact({ replica, skewMs }: Machine): void {
    const before = replica.seen();
    while (replica.compact(this.#now + skewMs) && this.#random.below(3) > 0);
    // A documented limit: a reverted replica has compacted a new write, and so claims to have compacted the lost ones.
    for (const write of this.#reverted) {
      if (
        replica.origin === write.stamp.origin &&
        covers(replica.seen(), write) &&
        replica.base >= write.stamp.acceptTime
      )
        this.#doubtful.add(write);
    }
    for (const [origin, time] of replica.seen().entries()) if (time > before.get(origin)) this.#orphaned.add(origin);
  }

  #newOrigin(id: string): string {
    return originOf(id as ReplicaId, ++this.#starts);
  }

  #open(storage: MemoryStorage<KvOperation>, origin): KvReplica {
    const { tombstonesMax = 1_000, revertsDisks, hasWrongClocks } = this.#world;
    const isPatient = this.#random.below(2) === 1 || revertsDisks || hasWrongClocks;
    return new Replica({
      origin,
      terms: { ...TERMS, clock: 'hybrid', retryWindowMs: WINDOW_MS },
      machine: kvMachine,
      storage,
      maxDriftMs: 60_000,
      steady: () => this.#now,
      life: ++this.#starts,
      limits: { aloneWritesMax: isPatient ? 1_000 : 0, compactionWrites: 3, compareKeys: 2, tombstonesMax },
    });
  }

  #write(machine: Machine, second: Machine | null): void {
    const key = pickOf(this.#keys, this.#random);
    const number = this.#written.length + 1;
    const increments = this.#on(key).filter(({ operation }) => operation.kind === 'increment').length;
    const kind = pickOf(USES[useOf(key)], this.#random);
    if (kind === 'increment' && increments >= INCREMENTS_MAX) return;
    const value = encoder.encode(`${number * 4 ** INCREMENTS_MAX}`);
    const operation = {
      put: { kind, value },
      lasting: { kind: 'put', value, ttlMs: 1_000 },
      putIfAbsent: { kind, value },
      delete: { kind },
      increment: { kind, by: 4 ** increments },
      append: { kind, bytes: encoder.encode(`${number};`) },
      setAdd: { kind, member: `${number}` },
      setRemove: { kind, member: `${number - 3}` },
    }[kind];
    // Some clients write again, so that their earlier puts are pruned.
    const client = `${machine.replica.id}-${this.#random.below(2) === 0 ? 'app' : number}` as ClientId;
    const request = { client, clientTime: number, key, operation, after: 0, needs: null };
    const knew = machine.replica.seen();
    const reply = machine.replica.accept(request, this.#now + machine.skewMs);
    if (reply.kind !== 'accepted') return;
    const isRetried = second?.skewMs === 0 && second.replica.accept(request, this.#now + 1).kind === 'accepted';
    this.#written.push({
      key,
      client,
      operation,
      stamp: reply.stamp,
      at: this.#now,
      knew,
      isJoining: machine.replica.isJoining,
      isRetried,
    });
  }

  /** Pulls, and is interrupted after the given number of one-write batches. */
  #pull(machine: Machine, peer: Machine, batches: number): void {
    const [to, from] = [machine.replica, peer.replica];
    // A documented limit: the peer comes to claim these writes without having them.
    for (const write of this.#reverted) {
      if (covers(from.seen(), write) && from.origin === write.stamp.origin && !covers(to.seen(), write))
        this.#doubtful.add(write);
    }
    const limits = { writesMax: Number.isFinite(batches) ? 1 : 100, bytesMax: 1_000_000, report: true, compare: true };
    for (let left = Math.min(batches, 1_000); left > 0; left--) {
      const request = to.nextPull(from.id, limits);
      from.noteSuccessor(request.seen);
      const batch = from.serve(request, this.#now + peer.skewMs);
      const outcome = 'kind' in batch ? batch : to.integrate(from.id, request, batch, this.#now + machine.skewMs);
      const code = outcome.kind === 'refused' ? outcome.code : null;
      if (code === 'ERR_PROTOCOL') throw new Error(outcome.message);
      if (code === 'ERR_COPIED') to.fence(outcome.message);
      if (outcome.kind === 'renew') to.noteSuccessor(batch.seen);
      if (from.copied !== null || from.successor !== null) this.#renew(peer);
      if (outcome.kind === 'renew' || code === 'ERR_RETIRED' || to.copied !== null) return this.#renew(machine);
      if (outcome.kind !== 'integrated' || peer.replica !== from) break;
      if (!outcome.more) return;
      if (left === 1 && batches > 1_000) throw new Error(`the pull of ${to.id} from ${from.id} does not end`);
    }
    to.interrupted(from.id);
  }

  #renew(machine: Machine): void {
    machine.replica.leave(this.#now + machine.skewMs);
    machine.replica = this.#open(machine.storage, this.#newOrigin(machine.replica.id));
  }

  /** Replaces the disk by a backup, or by a snapshot that the replica cannot tell from its own disk. */
  #restore(machine: Machine): void {
    const { restores, revertsDisks } = this.#world;
    const usable = this.#backups.filter(
      ({ origin }) => restores || (revertsDisks && origin === machine.replica.origin),
    );
    // After a snapshot, vectors cover more than is held until the replica has found out. So there is one at most.
    if (usable.length === 0 || (revertsDisks && this.#hasReverted)) return;
    this.#hasReverted = true;
    const storage = copyOf(pickOf(usable, this.#random).storage);
    const others = this.#machines.filter((other) => other !== machine).map(({ replica }) => replica.seen());
    for (const write of this.#written) if (!others.some((seen) => covers(seen, write))) this.#doubtful.add(write);
    const { id, origin } = machine.replica;
    Object.assign(machine, { storage, replica: this.#open(storage, restores ? this.#newOrigin(id) : origin) });
    if (restores) return;
    const { replica } = machine;
    this.#revertedOrigin = origin;
    this.#reverted = this.#written.filter((write) => !covers(replica.seen(), write));
    this.#unconfirmed = this.#written.filter(
      ({ stamp }) =>
        stamp.origin === origin && stamp.acceptTime > replica.delivered && stamp.acceptTime <= replica.lastOwn,
    );
  }

  #clone(machine: Machine): void {
    const storage = copyOf(machine.storage);
    let id = machine.replica.id;
    while (this.#machines.some(({ replica }) => replica.id === id)) id = nextSuffixedId(id);
    const replica = this.#open(storage, this.#newOrigin(`${baseIdOf(id)}${this.#machines.length}`));
    this.#machines.push({ ...machine, storage, replica, side: this.#random.below(2) });
  }

  #setClock(machine: Machine, skewMs: number): void {
    // With a horizon, replicas whose wrong clocks match would compact the wrong stamps.
    if (this.#world.hasOneWrongClock && (machine !== this.#machines[0] || machine.replica.delivered === 0)) return;
    machine.skewMs = skewMs;
    if (skewMs > 0) this.#skews.add(skewMs);
    if (this.#random.below(2) === 0) machine.replica = this.#open(machine.storage, machine.replica.origin);
  }

  /** Loses a write or a base, as a bug or a bad disk would. */
  #damage(machine: Machine): void {
    const { storage, replica } = machine;
    const key = pickOf(this.#keys, this.#random);
    const { length } = storage.history(key);
    if (length > 0) storage.remove(key, this.#random.below(length));
    else storage.setBase(key, null);
    machine.replica = this.#open(storage, replica.origin);
  }

  #heal(): string | null {
    for (const machine of this.#machines) machine.skewMs = 0;
    const [hub, ...rest] = this.#random.below(2) === 0 ? this.#machines : this.#machines.toReversed();
    for (let round = 0; round < HEAL_ROUNDS; round++) {
      // Finally for long enough that no snapshot is still held for a receiving peer.
      this.#now += round < 4 ? 20 : round < 8 ? WINDOW_MS : 61_000;
      for (const machine of rest) this.#pull(hub, machine, Number.POSITIVE_INFINITY);
      for (const machine of rest) this.#pull(machine, hub, Number.POSITIVE_INFINITY);
      for (const { replica } of this.#machines) while (replica.compact(this.#now));
      const isDone = ({ replica }: Machine): boolean => replica.logSize === 0 && !replica.isBehind;
      if (round > 8 && this.#machines.every(isDone) && new Set(this.#machines.map(this.#stateOf)).size === 1)
        return null;
    }
    return 'the replicas do not come to hold the same, with empty logs';
  }

  readonly #stateOf = ({ replica }: Machine): string =>
    `${this.#keys.map((key) => `${key}=${this.#shown(replica, key)}`).join(' ')} [${replica.seen()}]`;

  #shown(replica: KvReplica, key: string): string | null {
    const reply = replica.read({ key, needs: null }, this.#now);
    return reply.kind === 'found' ? decoder.decode(reply.value) : null;
  }

  #on(key: string): Written[] {
    return this.#written.filter((write) => write.key === key);
  }

  /**
   * What sessions depend on: a replica shows every increment that it claims, and no put older than one that it claims.
   */
  #judgeClaims({ replica }: Machine): string | null {
    const { losesRecords, revertsDisks, hasWrongClocks } = this.#world;
    if (losesRecords || revertsDisks || hasWrongClocks || replica.isBehind) return null;
    const seen = replica.seen();
    for (const key of this.#keys) {
      const shown = this.#shown(replica, key);
      const writes = this.#on(key);
      const put = writes.find(({ operation }) => operation.kind === 'put' && decoder.decode(operation.value) === shown);
      const lacking = writes.find((write) => {
        if (!covers(seen, write) || write.isRetried) return false;
        if (useOf(key) === 'counter') return times(shown, write) === 0;
        if (useOf(key) !== 'puts' || put?.isRetried || (put !== undefined && order(put.stamp, write.stamp) >= 0))
          return false;
        // The writes of an interrupted transfer are claimed without those that a lost write had replaced.
        return !this.#orphaned.has(write.stamp.origin) || writes.every((it) => covers(seen, it) || it.at < write.at);
      });
      if (lacking !== undefined) return `${replica.origin} claims ${nameOf(lacking)}, and shows ${key}=${shown}`;
    }
    return null;
  }

  #judge(key: string): string | null {
    const { losesRecords, horizonMs, hasWrongClocks, revertsDisks, tombstonesMax } = this.#world;
    // Clocks that were wrong by different amounts are a documented limit: the replicas must only converge.
    if (losesRecords || (this.#skews.size > 1 && this.#world.hasOneWrongClock !== true)) return null;
    const [{ replica }] = this.#machines;
    const shown = this.#shown(replica, key);
    const all = this.#on(key);
    const kept = all.filter((write) => !this.#doubtful.has(write));
    const conflicts = this.#machines.map((it) => conflictsOf(it.replica).filter((conflict) => conflict.key === key));
    const isExact = horizonMs === null && !hasWrongClocks && !revertsDisks;
    if (isExact && !all.some(({ isRetried }) => isRetried) && replay(all, this.#now) !== shown) {
      return `${key} is ${shown}, and its writes come to ${replay(all, this.#now)}`;
    }
    if (isExact && this.#machines.some((it) => it.replica.comparisons.repaired > 0)) return 'a replica needed a repair';
    const use = useOf(key);
    if (use === 'mixed') return null;
    const isBlind = ({ operation }: Written): boolean => kvMachine.isBlind(operation);
    const lastBlindAt = Math.max(0, ...all.filter(isBlind).map(({ at }) => at + 2));
    for (const write of all.filter((it) => !isBlind(it))) {
      const count = times(shown, write);
      // A retry may count twice if a replica compacted it while the other one was away.
      // So may a write that was moved to another origin, if a replica compacted it before the moved one arrived.
      const mayRepeat =
        (write.isRetried && !isExact) ||
        this.#unconfirmed.includes(write) ||
        (horizonMs !== null && write.stamp.origin === this.#revertedOrigin);
      if (count > (mayRepeat ? 2 : 1)) return `${nameOf(write)} counts ${count} times in ${shown}`;
      if (count > 0 || this.#doubtful.has(write) || write.at < lastBlindAt || (hasWrongClocks && lastBlindAt > 0))
        continue;
      const isListed = conflicts
        .flat()
        .some(({ operation }) => operation.kind === 'total' && times(decoder.decode(operation.value), write) > 0);
      if (use !== 'text' || !isListed) return `${nameOf(write)} is lost from ${shown}`;
    }
    const last = kept.at(-1);
    if (last === undefined || last !== all.at(-1) || !isBlind(last) || last.isRetried) return null;
    // A wrong clock shows only that a write is later than what its replica held.
    const isSure =
      !hasWrongClocks || all.every((write) => write === last || (!write.isRetried && covers(last.knew, write)));
    const isForgotten =
      tombstonesMax === 0 &&
      last.operation.kind === 'delete' &&
      !all.every((it) => it === last || (covers(last.knew, it) && !it.isRetried));
    const expected = last.operation.kind === 'put' ? decoder.decode(last.operation.value) : null;
    const isNear = all.some((write) => write.isRetried && write.at + 2 >= last.at);
    if (isSure && !isForgotten && !isNear && shown !== expected)
      return `${key} is ${shown}, and its last write is ${nameOf(last)}`;
    return use === 'stock' || hasWrongClocks || revertsDisks || tombstonesMax === 0
      ? null
      : this.#judgeListed(all, conflicts);
  }

  /** A put that no later write had seen, and that its client did not overwrite, is listed. */
  #judgeListed(all: readonly Written[], conflicts): string | null {
    if (all.some((write) => write.isRetried || this.#doubtful.has(write)) || this.#world.restores) return null;
    for (const [at, write] of all.slice(0, -1).entries()) {
      const later = all.slice(at + 1);
      // A documented limit: a pruned write cannot say what it had seen, and a base does not.
      const isPruned = ({ client }: Written): boolean => all.filter((it) => it.client === client).length > 1;
      if (this.#world.horizonMs !== null && later.length > 1 && later.some(isPruned)) continue;
      const isSeen = later.some(({ knew, isJoining }) => isJoining || covers(knew, write));
      const listings = conflicts.filter((own) => own.some(({ lost }) => order(lost.stamp, write.stamp) === 0)).length;
      if (write.operation.kind === 'put' && !isSeen && listings < conflicts.length)
        return `${nameOf(write)} lost, and is not listed everywhere`;
      if (listings > 0 && later.every(({ knew }) => covers(knew, write)))
        return `${nameOf(write)} was seen, and is listed`;
    }
    return null;
  }

  #explained(wrong: string): string {
    const states = this.#machines.map((it) => `${it.replica.origin} log ${it.replica.logSize}: ${this.#stateOf(it)}`);
    const key = this.#keys.find((it) => wrong.includes(it));
    return [wrong, ...states, ...(key === undefined ? [] : this.#on(key).map(nameOf))].join('\n');
  }
}

function useOf(key: string): keyof typeof USES {
  return key.slice(0, key.indexOf('-')) as keyof typeof USES;
}

function covers(vector: VersionVector, { stamp }: Written): boolean {
  return vector.covers(stamp.origin, stamp.acceptTime);
}

function nameOf({ key, operation, stamp, isRetried }: Written): string {
  const what = operation.by ?? operation.member ?? decoder.decode(operation.value ?? operation.bytes);
  return `${key} ${operation.kind} ${what} ${stamp.acceptTime}@${stamp.origin}${isRetried ? ' (retried)' : ''}`;
}

/** How often the operation shows in the value. */
function times(value: string | null, { operation }: Written): number {
  if (operation.kind === 'increment') return Math.floor(Number(value ?? 0) / operation.by) % 4;
  if (operation.kind === 'setAdd') return Number(JSON.parse(value ?? '[]').includes(operation.member));
  return (value ?? '').split(';').filter((part) => `${part};` === decoder.decode(operation.bytes)).length;
}

/** The value that results from the writes in stamp order. */
function replay(writes: readonly Written[], now: number): string | null {
  const folding = kvMachine.begin(undefined);
  for (const { operation, stamp } of writes.toSorted((a, b) => order(a.stamp, b.stamp))) {
    folding.apply(
      kvMachine.accepted(operation, (ms) => stamp.acceptTime + ms * 2_048, false),
      stamp.acceptTime,
    );
  }
  const value = folding.value();
  return value === undefined || (folding.expires ?? Number.POSITIVE_INFINITY) <= now * 2_048
    ? null
    : decoder.decode(value);
}
