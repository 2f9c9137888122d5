import { type ClientId, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { ARCHIVE_KEYS, EARLIEST_CLOCK_MS } from '../../../src/base/limits.js';
import { renamedStamp } from '../../../src/kv/core/forks/rewrite.js';
import { isIncluded } from '../../../src/kv/core/keys/summary.js';
import { droppedAt, unfold } from '../../../src/kv/core/keys/trail.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { type AcceptStamp, dateOf, hasSameStamp } from '../../../src/kv/core/model/write.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { copyOf, type KvReplica, TERMS } from '../../kv/core/replicas.js';

export const WINDOW_MS = 200;
const YEAR_MS = 365 * 86_400_000;
/** The units of a clock's error. Without one, it is in years. */
const UNITS_MS = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const HEAL_ROUNDS = 60;
const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];

/** The operations on each kind of key. */
export const USES = {
  puts: ['put'],
  deletes: ['put', 'put', 'delete'],
  counter: ['increment'],
  stock: ['increment', 'increment', 'increment', 'increment', 'put'],
  text: ['append'],
  tags: ['setAdd'],
  staff: ['join', 'join', 'join', 'leave', 'leave', 'leave', 'delete'],
  document: ['patch', 'patch', 'patch', 'patch', 'unpatch', 'delete'],
  coupon: ['putIfAbsent', 'putIfAbsent', 'delete'],
  mixed: ['increment', 'increment', 'append', 'put', 'delete', 'putIfAbsent', 'setAdd', 'setRemove', 'lasting'],
  cart: ['lasting', 'lasting', 'increment', 'increment', 'increment', 'putIfAbsent'],
} as const;

export function useOf(key: string): keyof typeof USES {
  return key.slice(0, key.indexOf('-')) as keyof typeof USES;
}

/** An operation adds 4 to the power of its number on the key, so a sum shows how often each one counts. */
export const INCREMENTS_MAX = 20;

/** A history as explicit steps. Each is the milliseconds that pass, a verb, and its arguments: see `play`. */
export interface Story {
  readonly world: string;
  readonly keys: readonly string[];
  /** Machines on one side know each other from the start. */
  readonly sides: readonly number[];
  /** 0 if the first machine is the hub of the final syncs, 1 if the last is. */
  readonly hub: number;
  /** If given, the final syncs have no hub, and link the machines that are at most this far apart. 1 makes a chain. */
  readonly reach?: number;
  readonly steps: readonly string[];
}

/** Each machine with each peer that it pulls from, if links reach this far along the row of machines. */
export function linksOf<T>(machines: readonly T[], reach: number): (readonly [T, T])[] {
  return machines.flatMap((to, i) =>
    machines.filter((_, j) => i !== j && Math.abs(i - j) <= reach).map((from) => [to, from] as const),
  );
}

export interface Machine {
  storage: MemoryStorage<KvOperation>;
  replica: KvReplica;
  skewMs: number;
  isPatient: boolean;
  /** The writes that it accepted or received in a complete pull. This does not rest on any vector. */
  has: Set<Copy>;
}

/** What a replica knew of a key when it accepted a write. */
interface Knowledge {
  readonly knew: VersionVector;
  /** The copies on the key that the replica had. A vector cannot tell the two branches of a reverted disk apart. */
  readonly had: readonly Copy[];
  /** Covers the deletes whose tombstones it had dropped. */
  readonly forgot: VersionVector | undefined;
  /** True if it showed more than it claimed. */
  readonly isJoining: boolean;
  /** The value that it showed. */
  readonly saw: string | null;
}

/** An operation under one stamp. */
export interface Copy extends AcceptStamp, Knowledge {
  readonly write: Written;
  /** Names its origin, and how often the disk of that had gone back. The branches of an origin do not know each other. */
  readonly branch: string;
  readonly date: number;
  /** The operation as it was accepted, with its expiry. */
  readonly operation: KvOperation;
  /** True if it was on no other disk when its own went back. */
  isDoubtful: boolean;
  /** True if a replica without it has folded a later operation on its key for good. */
  isLate: boolean;
  /** True if a replica without it has compacted a later operation on its key, if only into a trail. */
  isPassed: boolean;
  /** True if a replica without it has compacted another copy of its operation, and if it has folded that for good. */
  isOvertaken: boolean;
  isRepeated: boolean;
  /** True if a replica without it has dropped the tombstone of a later delete or expiry, or the other way round. */
  isForgotten: boolean;
  /** True if it removed a member from an absent key, which leaves a tombstone too, and a replica has dropped that. */
  isDroppedRemoval: boolean;
  /** True if a destroyed record stood for it. */
  isDestroyed: boolean;
  /** The highest accept time that a replica without it has folded on its key, or whose tombstone it has dropped. */
  passedUpTo: number;
}

const NO_EVENTS = {
  isDoubtful: false,
  isLate: false,
  isPassed: false,
  isOvertaken: false,
  isRepeated: false,
  isForgotten: false,
  isDroppedRemoval: false,
  isDestroyed: false,
  passedUpTo: 0,
};

export interface Written {
  readonly key: string;
  readonly client: string;
  readonly operation: KvOperation;
  /** In the order of acceptance. There are two if a second replica accepted it too. */
  readonly copies: Copy[];
  /** The time at which it was really made. */
  readonly at: number;
}

/** Cores that do what the steps of a story say, and the record of what happened to each write. */
export class OperatorCluster {
  readonly story: Story;
  readonly world;
  readonly machines: Machine[];
  readonly written: Written[] = [];
  /** For each origin whose disk went back in place, its last accept time on the oldest such disk. */
  readonly #revertedTo = new Map<string, number>();
  /** By origin, how often its disk went back in place. */
  readonly #reverts = new Map<string, number>();
  now = 1_700_000_000_000;
  readonly #backups: { storage: MemoryStorage<KvOperation>; origin: string; has: Set<Copy> }[] = [];
  /** By key, the latest expiry of a value that some replica has dropped. */
  readonly dropped = new Map<string, number>();
  /** True if a comparison has changed a key, other than to restore a value that was dropped before the peer hid it. */
  wasRepaired = false;
  #starts = 0;

  constructor(story: Story, world) {
    [this.story, this.world] = [story, world];
    this.machines = story.sides.map((_, i) => {
      const machine = {
        storage: new MemoryStorage<KvOperation>(kvOperationCodec),
        skewMs: world.startsWrong && i < 2 ? YEAR_MS : 0,
        isPatient: i % 2 === 1,
        has: new Set(),
      };
      return this.#open(machine, this.#newOrigin('abcde'[i]));
    });
    for (const [i, { replica }] of this.machines.entries()) {
      replica.setHorizon(world.horizonMs, 2);
      for (const [j, other] of this.machines.entries())
        if (story.sides[i] === story.sides[j]) replica.meet(other.replica.origin);
    }
  }

  /** Plays a step, and returns its machine; null if it has none. A shrunk story may name machines that do not exist. */
  play(step: string): Machine | null {
    const [ms, verb, index, ...words] = step.split(' ');
    this.now += Number(ms);
    const machine = this.machines[index];
    const peer = this.machines[words[0]];
    if (verb === 'wait' || machine === undefined) return null;
    if (verb === 'write') this.#write(machine, words);
    else if (verb === 'pull') peer && this.#pull(machine, peer, Number(words[1] ?? Number.POSITIVE_INFINITY));
    else if (verb === 'compact') this.#compact(machine, Number(words[0]));
    else if (verb === 'restart')
      this.#open(Object.assign(machine, { isPatient: words[0] === '1' }), machine.replica.origin);
    else if (verb === 'backup')
      this.#backups.push({
        storage: copyOf(machine.storage),
        origin: machine.replica.origin,
        has: new Set(machine.has),
      });
    else if (verb === 'retire') peer && machine.replica.retire(peer.replica.id);
    else if (verb === 'restore') this.#restore(machine, Number(words[0]));
    else if (verb === 'clone') this.#clone(machine);
    else if (verb === 'clock') this.#setClock(machine, errorOf(words[0]), words[1] === '1');
    else if (verb === 'damage') this.#damage(machine, words[0], Number(words[1]));
    else throw new Error(`unknown step: ${step}`);
    return machine;
  }

  /** Syncs until the replicas agree, with the clocks as wrong as they are. Returns what went wrong, or null. */
  heal(): string | null {
    const [hub, ...rest] = this.story.hub === 0 ? this.machines : this.machines.toReversed();
    const star = [...rest.map((machine) => [hub, machine]), ...rest.map((machine) => [machine, hub])];
    const links = this.story.reach === undefined ? star : linksOf(this.machines, this.story.reach);
    for (let round = 0; round < HEAL_ROUNDS; round++) {
      const starts = this.#starts;
      // Finally for long enough that no snapshot is still held for a receiving peer.
      this.now += round < 4 ? 20 : round < 8 ? WINDOW_MS : 61_000;
      for (const [to, from] of links) this.#pull(to, from, Number.POSITIVE_INFINITY);
      for (const machine of this.machines) this.#compact(machine, Number.POSITIVE_INFINITY);
      // Replicas that keep taking new incarnations have not converged.
      if (this.#starts > starts) continue;
      // A logical clock does not pass the retry window while nobody writes.
      const isDone = ({ replica }: Machine): boolean =>
        (replica.status.logSize === 0 || this.world.isLogical) && !replica.status.isBehind;
      if (round > 8 && this.machines.every(isDone) && new Set(this.machines.map(this.#stateOf)).size === 1) return null;
    }
    return 'the replicas do not come to hold the same, with empty logs';
  }

  /** The value that a client reads; null also for one with a time to live, if `isPermanent`. */
  shown(replica: KvReplica, key: string, isPermanent = false): string | null {
    const reply = replica.read(
      { key, needs: null },
      this.now + (this.machines.find((it) => it.replica === replica)?.skewMs ?? 0),
    );
    return reply.kind === 'found' && !(isPermanent && reply.expires) ? decoder.decode(reply.value) : null;
  }

  on(key: string): Written[] {
    return this.written.filter((write) => write.key === key);
  }

  /** True if the disk of the copy's origin has gone back to before it. */
  isOnBranch({ origin, acceptTime }: Copy): boolean {
    return acceptTime > (this.#revertedTo.get(origin) ?? Number.POSITIVE_INFINITY);
  }

  explained(wrong: string): string {
    const states = this.machines.map(
      (it) => `${it.replica.origin} log ${it.replica.status.logSize}: ${this.#stateOf(it)}`,
    );
    const key = this.story.keys.find((it) => wrong.includes(it));
    return [wrong, ...states, ...(key === undefined ? [] : this.on(key).map(nameOf))].join('\n');
  }

  readonly #stateOf = ({ replica }: Machine): string => {
    const seen = new VersionVector([...replica.seen().entries()].filter(([, time]) => time > 0));
    // Each replica hides values by its own time of day. The judge checks those for each replica.
    const isPermanent = this.world.hasWrongClocks === true;
    return `${this.story.keys.map((key) => `${key}=${this.shown(replica, key, isPermanent)}`).join(' ')} [${seen}]`;
  };

  #newOrigin(id: string): string {
    return originOf(id as ReplicaId, ++this.#starts);
  }

  #open(machine, origin): Machine {
    const { tombstonesMax = 1_000, trailBytesMax = 1_000_000, windowMs = WINDOW_MS, isLogical } = this.world;
    const aloneWritesMax = machine.isPatient ? 1_000 : 0;
    machine.replica = new Replica({
      origin,
      terms: { ...TERMS, clock: isLogical ? 'logical' : 'hybrid', retryWindowMs: isLogical ? 4 : windowMs },
      machine: kvMachine,
      storage: machine.storage,
      earliestMs: EARLIEST_CLOCK_MS,
      steady: () => this.now,
      life: ++this.#starts,
      limits: { aloneWritesMax, compactionWrites: 3, compareKeys: 2, tombstonesMax, trailBytesMax },
    });
    return machine;
  }

  #write(machine: Machine, [key, kind, slot, who, second]: readonly string[]): void {
    const number = this.written.length + 1;
    const increments = this.on(key).filter(({ operation }) => operation.kind === 'increment').length;
    if (kind === 'increment' && increments >= INCREMENTS_MAX) return;
    const value = encoder.encode(`${number * 4 ** INCREMENTS_MAX}`);
    const patch = (to) => ({
      kind: 'merge',
      procedure: 'json-merge-patch@1',
      expects: null,
      value: encoder.encode(`{"f${slot}":${to}}`),
    });
    const operation = {
      put: { kind, value },
      lasting: { kind: 'put', value, ttlMs: 1_000 },
      putIfAbsent: { kind, value },
      delete: { kind },
      increment: { kind, by: 4 ** increments },
      append: { kind, bytes: encoder.encode(`${number};`) },
      setAdd: { kind, member: `${number}` },
      setRemove: { kind, member: `${number - 3}` },
      join: { kind: 'setAdd', member: slot },
      leave: { kind: 'setRemove', member: slot },
      patch: patch(number),
      unpatch: patch(null),
    }[kind];
    const client = `${machine.replica.id}-${who === 'app' ? 'app' : number}` as ClientId;
    // A session's write follows its earlier ones, wherever a retry is accepted.
    const earlier = this.written.filter((it) => it.client === client).flatMap(({ copies }) => copies);
    const after = Math.max(0, ...earlier.map(({ acceptTime }) => acceptTime));
    const request = { client, clientTime: number, key, operation, after, needs: null };
    const write: Written = { key, client, operation, copies: [], at: this.now };
    // A logical clock gives no bound on the distance between two copies.
    for (const [delay, at] of [machine, this.world.isLogical ? undefined : this.machines[second]].entries()) {
      if (at === undefined) break;
      const knowledge = this.#knowledgeAt(at, key);
      const reply = at.replica.accept(request, this.now + at.skewMs + delay);
      if (reply.kind !== 'accepted') break;
      const logged = at.storage.history(key).find((it) => hasSameStamp(it, reply.stamp));
      if (logged.date !== undefined && !this.world.hasWrongClocks)
        throw new Error('a write has a date, with right clocks');
      const branch = `${reply.stamp.origin} ${this.#reverts.get(reply.stamp.origin) ?? 0}`;
      const accepted = { ...reply.stamp, branch, date: dateOf(logged), operation: logged.operation };
      write.copies.push({ ...accepted, write, ...knowledge, ...NO_EVENTS });
      at.has.add(write.copies.at(-1));
    }
    if (write.copies.length > 0) this.written.push(write);
    // A logical clock goes back with its disk, so a peer may have folded past a write before that is made.
    if (this.world.isLogical) for (const peer of this.machines) this.#noteCompacted(peer);
  }

  #knowledgeAt({ replica, storage, has }: Machine, key: string): Knowledge {
    return {
      isJoining: replica.status.isJoining,
      knew: replica.seen(),
      had: [...has].filter((copy) => copy.write.key === key),
      forgot: storage.loadState()?.compaction.forgotten.clone(),
      saw: this.shown(replica, key),
    };
  }

  /** Pulls, and is interrupted after the given number of one-write batches. */
  #pull(machine: Machine, peer: Machine, batches: number): void {
    const [to, from] = [machine.replica, peer.replica];
    if (to === from) return;
    const limits = { writesMax: Number.isFinite(batches) ? 1 : 100, bytesMax: 1_000_000, report: true, compare: true };
    for (let left = Math.min(batches, 1_000); left > 0; left--) {
      const request = to.nextPull(from.id, limits);
      from.incarnation.noteSuccessor(request.seen);
      const { repaired } = to.status.comparisons;
      const batch = from.serve(request, this.now + peer.skewMs);
      const outcome = 'kind' in batch ? batch : to.integrate(from.id, request, batch, this.now + machine.skewMs);
      this.wasRepaired ||=
        to.status.comparisons.repaired > repaired && Math.max(0, ...this.dropped.values()) <= batch.comparison.asOf;
      const code = outcome.kind === 'refused' ? outcome.code : null;
      if (code === 'ERR_PROTOCOL' || code === 'ERR_CLOCK_DRIFT') throw new Error(outcome.message);
      if (outcome.kind === 'deferred') throw new Error(`the pull of ${to.id} from ${from.id} waits for a clock`);
      // Merging two trails may exceed the limit of one.
      if (outcome.kind !== 'refused' && (batch.store ?? batch.comparison?.page)) this.#noteCompacted(machine);
      if (outcome.kind === 'renew') to.incarnation.noteSuccessor(batch.seen);
      if (from.incarnation.copied !== null || from.incarnation.successor !== null) this.#renew(peer);
      if (outcome.kind === 'renew' || code === 'ERR_RETIRED' || to.incarnation.copied !== null)
        return this.#renew(machine);
      if (outcome.kind !== 'integrated' || peer.replica !== from) break;
      if (!outcome.more) {
        if (batch.store === null) for (const copy of peer.has) machine.has.add(copy);
        return;
      }
      if (left === 1 && batches > 1_000) throw new Error(`the pull of ${to.id} from ${from.id} does not end`);
    }
    to.interrupted(from.id);
  }

  #compact(machine: Machine, steps: number): void {
    for (let left = steps; left > 0 && machine.replica.compact(this.now + machine.skewMs); left--)
      if (this.world.trailBytesMax) this.#noteCompacted(machine);
    // Compaction may abandon a snapshot, which a driver then installs. Within a story, that waits for the next pull.
    if (steps === Number.POSITIVE_INFINITY) while (machine.replica.install(this.now + machine.skewMs));
    this.#noteCompacted(machine);
  }

  /** Records which of the writes that the machine lacks can no longer take their place there. */
  #noteCompacted(machine: Machine): void {
    const { storage, replica, has } = machine;
    const { baseVector, compaction } = storage.loadState() ?? {};
    if (baseVector === undefined) return;
    for (const key of this.story.keys)
      this.dropped.set(key, Math.max(this.dropped.get(key) ?? 0, droppedAt(baseOf(storage, key)) ?? 0));
    for (const { key, copies } of this.written.filter(({ operation }) => operation.kind === 'setRemove')) {
      for (const copy of copies.filter((it) => compaction.forgotten.includes(it) && baseVector.includes(it)))
        copy.isDroppedRemoval ||= !isKeptIn(baseOf(storage, key), copy, replica.rules);
    }
    // A full trail may also have to fold an operation while a late write, or another copy, is still in the log.
    const isPending = (copy: Copy): boolean => this.world.trailBytesMax !== undefined && !baseVector.includes(copy);
    const missing = this.written.flatMap(({ copies }) => copies).filter((copy) => !has.has(copy) || isPending(copy));
    const folded = new Map(this.story.keys.map((key) => [key, missing.length && foldedUpToAt(storage, key)]));
    // A fork gives the copies on the machine's own branch another origin.
    const isCompacted = (copy: Copy): boolean =>
      baseVector.includes(copy) ||
      (has.has(copy) &&
        replica.status.forks.some((fork) => baseVector.includes(renamedStamp(copy, fork.origin, fork))));
    for (const copy of missing) {
      const { key, copies } = copy.write;
      const foldedUpTo = folded.get(key);
      if (foldedUpTo >= copy.acceptTime) copy.isLate = true;
      copy.passedUpTo = Math.max(copy.passedUpTo, foldedUpTo, compaction.forgotten.highestTime());
      const passes = (it: Copy): boolean => it !== copy && it.acceptTime >= copy.acceptTime && baseVector.includes(it);
      copy.isPassed ||= this.on(key).some((write) => write.copies.some(passes));
      for (const other of copies.filter((it) => it !== copy && isCompacted(it))) {
        copy.isOvertaken = true;
        if (foldedUpTo >= other.acceptTime || this.on(key).some(({ operation }) => kvMachine.isBlind(operation)))
          copy.isRepeated = true;
      }
      const isExpiredLater = ({ copies: all }: Written): boolean =>
        all.some((it) => compaction.forgotten.includes(it) && it.operation.expires > copy.date);
      if (compaction.forgotten.highestTime() >= copy.acceptTime || this.on(key).some(isExpiredLater))
        copy.isForgotten = true;
    }
  }

  #renew(machine: Machine): void {
    machine.replica.leave(this.now + machine.skewMs);
    this.#open(machine, this.#newOrigin(machine.replica.id));
  }

  /** Replaces the disk by a backup, or by a snapshot that the replica cannot tell from its own disk. */
  #restore(machine: Machine, choice: number): void {
    const { id } = machine.replica;
    const usable = this.#backups.filter(({ origin }) => this.world.restores || origin.startsWith(`${id}#`));
    if (usable.length === 0) return;
    const { storage, origin, has } = usable[choice % usable.length];
    const lost = machine.has;
    Object.assign(machine, { storage: copyOf(storage), has: new Set(has) });
    for (const copy of lost) if (!this.machines.some((other) => other.has.has(copy))) copy.isDoubtful = true;
    this.#open(machine, this.world.restores ? this.#newOrigin(id) : origin);
    if (!this.world.restores) {
      const last = Math.max(0, ...[...has].filter((it) => it.origin === origin).map(({ acceptTime }) => acceptTime));
      this.#revertedTo.set(origin, Math.min(last, this.#revertedTo.get(origin) ?? last));
      this.#reverts.set(origin, (this.#reverts.get(origin) ?? 0) + 1);
    }
    if (machine.replica.incarnation.hasLeft) this.#renew(machine);
    this.#noteCompacted(machine);
  }

  #clone(machine: Machine): void {
    const clone = { ...machine, storage: copyOf(machine.storage), has: new Set(machine.has) };
    this.machines.push(this.#open(clone, this.#newOrigin(`${machine.replica.id}${this.machines.length}`)));
  }

  #setClock(machine: Machine, skewMs: number, restarts: boolean): void {
    // The replica has run with the right clock before.
    this.#compact(machine, 1);
    machine.skewMs = skewMs;
    if (restarts) this.#open(machine, machine.replica.origin);
  }

  /** Loses a write or a base, as a bug or a bad disk would. */
  #damage(machine: Machine, key: string, choice: number): void {
    const { storage, replica } = machine;
    const { length } = storage.history(key);
    const record = storage.history(key)[choice % length];
    // The page of an unfinished snapshot is in the base, and in no vector yet.
    const isInBase = (copy: Copy): boolean => isIncluded(storage.base(key), copy, replica.rules);
    // A write also stands for those that it has pruned, and for its own retries.
    const isInRecord = (copy: Copy): boolean =>
      record === undefined
        ? storage.loadState()?.baseVector.includes(copy) === true || machine.has.has(copy) || isInBase(copy)
        : copy.write.client === record.client && this.written.indexOf(copy.write) < record.clientTime;
    for (const copy of this.on(key).flatMap(({ copies }) => copies)) copy.isDestroyed ||= isInRecord(copy);
    if (length > 0) storage.remove(key, choice % length);
    else storage.setBase(key, null);
    this.#open(machine, replica.origin);
  }
}

function errorOf(text: string): number {
  return Number.parseInt(text, 10) * (UNITS_MS[text.at(-1)] ?? YEAR_MS);
}

function baseOf(storage: MemoryStorage<KvOperation>, key: string) {
  return storage.base(key) ?? storage.base(`${ARCHIVE_KEYS}t${key}`);
}

/** The accept time of the last operation on the key that is compacted without a trail; 0 if there is none. */
function foldedUpToAt(storage: MemoryStorage<KvOperation>, key: string): number {
  const base = baseOf(storage, key);
  const { floor } = unfold(base && { ...base, key }, { machine: kvMachine });
  return Math.max(0, ...(floor?.summary?.shares ?? []).map(({ acceptTime }) => acceptTime));
}

export function nameOf({ key, operation, copies }: Written): string {
  const what = operation.by ?? operation.member ?? decoder.decode(operation.value ?? operation.bytes);
  const stamps = copies.map((copy) => {
    const flags = Object.keys(copy).filter((name) => copy[name] === true);
    const date = copy.date === copy.acceptTime ? '' : ` dated ${copy.date}`;
    const expires = copy.operation.expires === undefined ? '' : ` expires ${copy.operation.expires}`;
    return `${copy.acceptTime}@${copy.origin}${date}${expires} ${flags}`;
  });
  return `${key} ${operation.kind} ${what} ${stamps.join(' ')}`;
}

/** True if the base includes the copy, and not only later writes with which its origin has recreated the key. */
function isKeptIn(base, copy: Copy, rules): boolean {
  const isAfter = ({ origin, first }): boolean => origin === copy.origin && first > copy.acceptTime;
  const isRecreated = base?.summary?.anchor === null && base.summary.shares.some(isAfter);
  return !isRecreated && isIncluded(base, copy, rules);
}
