import { type ClientId, originOf, type ReplicaId, replicaIdOf } from '../../../src/base/ids.js';
import { EARLIEST_CLOCK_MS } from '../../../src/base/limits.js';
import type { ClusterTerms } from '../../../src/kv/core/messages/messages.js';
import type { CoreLimits } from '../../../src/kv/core/model/limits.js';
import type { AcceptStamp } from '../../../src/kv/core/model/write.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { conflictsOf, copyOf, fold, type KvReplica, serve, TERMS, tryPull } from './replicas.js';

/* Replicas with hybrid clocks on one virtual time, for tests of what happens across compaction. */

export const MINUTE = 60_000;
export const HOUR = 3_600_000;
export const DAY = 86_400_000;
export const YEAR = 365 * DAY;
/** The error of a clock that has lost its time, for `Sites.today`. */
export const UNSET = -50 * YEAR;

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

export const put = (text: string): KvOperation => ({ kind: 'put', value: bytes(text) });
export const DELETE: KvOperation = { kind: 'delete' };
export const increment = (by: number): KvOperation => ({ kind: 'increment', by });
export const append = (text: string): KvOperation => ({ kind: 'append', bytes: bytes(text) });
export const setAdd = (member: string): KvOperation => ({ kind: 'setAdd', member });
export const setRemove = (member: string): KvOperation => ({ kind: 'setRemove', member });
export const lasting = (text: string, ttlMs: number): KvOperation => ({ kind: 'put', value: bytes(text), ttlMs });
export const putIfAbsent = (text: string, ttlMs?: number): KvOperation => ({
  kind: 'putIfAbsent',
  value: bytes(text),
  ...(ttlMs && { ttlMs }),
});
export const patch = (fields: object): KvOperation => ({
  kind: 'merge',
  procedure: 'json-merge-patch@1',
  expects: null,
  value: bytes(JSON.stringify(fields)),
});

export class Sites {
  /** The true time, in milliseconds. */
  now = 1_000 * DAY;
  readonly limits: Partial<CoreLimits>;

  /** Absent: the default. */
  horizonMs?: number;
  readonly terms: Partial<ClusterTerms>;
  readonly earliestMs: number;
  /** The ids of the restricted replicas. They may write any key, but relay nothing. */
  readonly restricted = new Set<string>();

  constructor(limits: Partial<CoreLimits> = {}, terms: Partial<ClusterTerms> = {}, earliestMs = 0) {
    [this.terms, this.earliestMs] = [terms, earliestMs];
    this.limits = { ...limits };
  }

  /** Begins in 2027, and tells an unset clock as a server does. */
  static today(limits: Partial<CoreLimits> = {}, terms: Partial<ClusterTerms> = {}): Sites {
    return Object.assign(new Sites(limits, terms, EARLIEST_CLOCK_MS), { now: Date.UTC(2027, 0, 4) });
  }

  /** Starts replicas that know each other. */
  cluster<const Ids extends readonly string[]>(...ids: Ids): { [I in keyof Ids]: Site } {
    const sites = ids.map((id) => new Site(this, id));
    if (this.horizonMs !== undefined) for (const site of sites) site.replica.setHorizon(this.horizonMs, 2);
    this.exchange(...sites);
    for (const site of this.horizonMs === undefined ? [] : sites) site.compact();
    return sites as { [I in keyof Ids]: Site };
  }

  /** Each pulls from each, four times. */
  exchange(...sites: readonly Site[]): void {
    for (let round = 0; round < 4; round++) {
      this.now += 10;
      for (const to of sites) for (const from of sites) if (to !== from) to.pull(from);
    }
  }

  /** Lets time pass, in which they exchange and compact. A write that all members hold is compacted by the default. */
  run(sites: readonly Site[], ms = 2 * MINUTE): void {
    for (const step of [0, ms, 5_000]) {
      this.now += step;
      this.exchange(...sites);
      for (const site of sites) site.compact();
    }
  }
}

export class Site {
  storage: MemoryStorage<KvOperation>;
  replica: KvReplica;
  /** How far its wall clock is ahead, in milliseconds. */
  skewMs = 0;
  readonly #sites: Sites;
  readonly #id: string;
  #incarnation = 1;
  /** The time for which it was switched off, in milliseconds. */
  #offMs = 0;

  constructor(sites: Sites, id: string, storage = new MemoryStorage<KvOperation>(kvOperationCodec), skewMs = 0) {
    this.skewMs = skewMs;
    this.#sites = sites;
    this.#id = id;
    this.storage = storage;
    this.replica = this.#open();
  }

  get now(): number {
    return this.#sites.now + this.skewMs;
  }

  restart(offMs = 0): void {
    this.#sites.now += offMs + 1;
    this.#offMs += offMs;
    this.replica = this.#open();
  }

  /** Restarts with another error of its clock. */
  boot(skewMs: number, offMs = 0): void {
    this.skewMs = skewMs;
    this.restart(offMs);
  }

  /** How far its time of day is ahead of the true time, in seconds. */
  get errorS(): number {
    return Math.round((this.replica.timeOfDay(this.now) / 2_048 - this.#sites.now) / 1_000) + 0;
  }

  /** How far its accept time is ahead of the true time, in hours. */
  get leadHours(): number {
    return Math.round((this.replica.reading(this.now) / 2_048 - this.#sites.now) / HOUR) + 0;
  }

  /** The true time until the key expires, in minutes. */
  minutesLeft(key: string): number {
    const { expires, endsAt = expires } = this.replica.read({ key, needs: null }, this.now);
    return Math.round((endsAt / 2_048 - this.#sites.now) / MINUTE);
  }

  /** Starts a second replica on a copy of the storage, under the same origin. */
  clone(): Site {
    this.#sites.now += 1;
    return new Site(this.#sites, this.#id, copyOf(this.storage));
  }

  /** The state of its disk. */
  snapshot() {
    return { storage: copyOf(this.storage), incarnation: this.#incarnation };
  }

  /** Puts the disk back in place, and restarts. */
  revert({ storage, incarnation }): void {
    [this.storage, this.#incarnation] = [copyOf(storage), incarnation];
    this.restart();
  }

  /** Restores a backup, which takes a new incarnation. */
  restore({ storage }): void {
    this.revert({ storage, incarnation: this.#incarnation + 1 });
  }

  /** Compacts, as a driver does periodically. */
  compact(): void {
    fold(this.replica, this.now);
  }

  batch(operations: Record<string, KvOperation>): void {
    const parts = Object.entries(operations).map(([key, operation]) => ({ key, operation }));
    const client = `${this.#id} ${++this.#sites.now}` as ClientId;
    const reply = this.replica.accept({ client, clientTime: 1, parts, after: 0, needs: null }, this.now);
    if (reply.kind !== 'accepted') throw new Error(JSON.stringify(reply));
  }

  /** Pulls some writes or snapshot entries, and is then interrupted. */
  pullSome(from: Site, count: number): void {
    const request = this.replica.nextPull(from.replica.id, { writesMax: count, bytesMax: 1_000_000 });
    this.replica.integrate(from.replica.id, request, serve(from.replica, request, from.now), this.now);
    this.replica.interrupted(from.replica.id);
  }

  /** Accepts a write of a new client, a millisecond later. */
  write(key: string, operation: KvOperation): AcceptStamp {
    const client = `${this.#id} ${++this.#sites.now}` as ClientId;
    const reply = this.replica.accept({ client, clientTime: 1, key, operation, after: 0, needs: null }, this.now);
    if (reply.kind !== 'accepted') throw new Error(JSON.stringify(reply));
    return reply.stamp;
  }

  /** Pulls, and takes a new incarnation where a driver would. */
  pull(from: Site): ReturnType<typeof tryPull> {
    const skew = from.now - this.now;
    const peer = {
      id: from.replica.id,
      serve: (request: never, now: number) => from.replica.serve(request, now + skew),
    };
    const outcome = tryPull(this.replica, peer as KvReplica, this.now);
    if (outcome.kind === 'refused' && outcome.code === 'ERR_COPIED') this.replica.incarnation.fence(outcome.message);
    const isRetired = outcome.kind === 'refused' && outcome.code === 'ERR_RETIRED';
    if (outcome.kind === 'renew' || isRetired || this.replica.incarnation.copied !== null) this.#renew();
    return outcome;
  }

  #renew(): void {
    this.replica.leave(this.now);
    this.#incarnation += 1;
    this.restart();
  }

  retire({ replica }: Site): void {
    const refusal = this.replica.retire(replica.id);
    if (refusal !== null) throw new Error(refusal.message);
  }

  get(key: string): string {
    const reply = this.replica.read({ key, needs: null }, this.now);
    return reply.kind === 'found' ? new TextDecoder().decode(reply.value) : reply.kind;
  }

  /** Its conflicts, as `key rule value`. */
  get conflicts(): string[] {
    return conflictsOf(this.replica).map(({ key, rule, operation }) => {
      const value = 'value' in operation ? operation.value : 'bytes' in operation ? operation.bytes : null;
      return `${key} ${rule} ${value === null ? operation.kind : new TextDecoder().decode(value)}`;
    });
  }

  #open(): KvReplica {
    const { restricted } = this.#sites;
    const restrictionsOf = (id: string) =>
      restricted.has(id)
        ? { isRevoked: false, mayWrite: () => true, isTrustedFor: (origin) => replicaIdOf(origin) === id }
        : null;
    const trust = {
      restrictionsOf,
      isRestricted: (id) => restricted.has(id),
      own: () => restrictionsOf(this.#id),
      refusalOf: () => null,
      isValid: () => true,
      changing: () => undefined,
    };
    return new Replica({
      trust: restricted.size === 0 ? undefined : trust,
      origin: originOf(this.#id as ReplicaId, this.#incarnation),
      terms: { ...TERMS, clock: 'hybrid', retryWindowMs: 1_000, ...this.#sites.terms },
      earliestMs: this.#sites.earliestMs,
      machine: kvMachine,
      storage: this.storage,
      life: this.#sites.now,
      steady: () => this.#sites.now - this.#offMs,
      limits: this.#sites.limits,
    });
  }
}
