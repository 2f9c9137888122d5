import { type Origin, originOf, type ReplicaId } from '../../src/base/ids.js';
import { type Random, seededRandom } from '../../src/base/random.js';
import { PROTOCOL_VERSION } from '../../src/kv/core/messages/messages.js';
import { type AcceptStamp, stampOrder } from '../../src/kv/core/model/write.js';
import type { Driver } from '../../src/kv/driver/driver.js';
import { DEFAULT_SETTINGS } from '../../src/kv/driver/settings.js';
import { type KvOperation, kvOperationCodec } from '../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../src/kv/storage/memory.js';
import { CALM } from '../../src/lab/sim/actions.js';
import { Network } from '../../src/lab/sim/network.js';
import { Recorder } from '../../src/lab/sim/recorder.js';
import { startReplica } from '../../src/lab/sim/replica.js';
import { REPLICA_CALLS, type ReplicaHost, type ReplicaNetwork } from '../../src/lab/sim/replica-calls.js';
import { Scheduler } from '../../src/lab/sim/scheduler.js';
import type { Links } from './topology.js';

/** The quality of the links between replicas. */
export interface LinkQuality {
  /** The range of the one-way latency, which is drawn for each message. */
  readonly minMs: number;
  readonly maxMs: number;
  /** The chance that a message is lost. */
  readonly loss: number;
}

export interface FleetSpec {
  readonly replicas: number;
  readonly links: Links;
  readonly quality: LinkQuality;
  readonly antiEntropyMs: number;
  readonly seed: number;
}

const TERMS = {
  protocol: PROTOCOL_VERSION,
  cluster: 'report',
  tieBreak: 'higher',
  clock: 'hybrid',
  retryWindowMs: 600_000,
} as const;

export const order = stampOrder(TERMS.tieBreak);

/** Called when a replica may claim the writes of an origin up to an accept time. */
export type OnClaim = (replica: number, origin: Origin, upTo: number) => void;

/**
 * Many replicas that sync over the links of a topology: the real driver and core, with storage in memory. All know each
 * other as members.
 */
export class Fleet {
  readonly scheduler = new Scheduler();
  readonly random: Random;
  /** Counts the messages between replicas, and their bytes. */
  readonly traffic = new Recorder(this.scheduler, () => undefined);
  readonly #network: ReplicaNetwork;
  readonly #hosts: readonly ReplicaHost[];
  readonly drivers: Driver[] = [];
  onClaim: OnClaim = () => undefined;

  constructor({ replicas, links, quality, antiEntropyMs, seed }: FleetSpec) {
    this.random = seededRandom(seed);
    this.#network = new Network(REPLICA_CALLS, this.scheduler, this.random, this.traffic);
    this.#network.countsBytes = true;
    this.#network.conditions = { ...CALM, loss: quality.loss, delayMs: [quality.minMs, quality.maxMs] };
    this.#hosts = Array.from({ length: replicas }, (_, i) => this.#network.host(nameOf(i)));
    const origins = Array.from({ length: replicas }, (_, i) => originOf(nameOf(i), 1));
    for (const [i, host] of this.#hosts.entries()) this.#add(host, i, origins, antiEntropyMs);
    // The links begin at random times, as if the replicas had not all started at once.
    for (const [a, b] of links) {
      for (const [from, to] of [
        [a, b],
        [b, a],
      ] as const) {
        const { address } = this.#hosts[to] as ReplicaHost;
        const link = { peer: nameOf(to), address, incarnation: 1 };
        this.scheduler.after(this.random.below(antiEntropyMs), () => this.drivers[from]?.link(link, () => undefined));
      }
    }
    // By then each replica has pulled from each neighbour once.
    this.runUntil(antiEntropyMs + 10 * quality.maxMs + 1_000);
  }

  get now(): number {
    return this.scheduler.now;
  }

  runUntil(time: number): void {
    this.scheduler.runUntil(time);
  }

  /** Takes the links down, or up again. */
  setDown(links: Links, isDown: boolean): void {
    for (const [a, b] of links) {
      const [one, other] = [this.#hosts[a] as ReplicaHost, this.#hosts[b] as ReplicaHost];
      for (const [from, to] of [
        [one, other],
        [other, one],
      ] as const) {
        if (isDown) this.#network.cut(from, to);
        else this.#network.wire(from, to).isCut = false;
      }
    }
  }

  #add(host: ReplicaHost, i: number, origins: readonly Origin[], antiEntropyMs: number): void {
    const storage = new MemoryStorage<KvOperation>(kvOperationCodec);
    for (const origin of origins) storage.saveSeen(origin, 0);
    const save = storage.saveSeen.bind(storage);
    storage.saveSeen = (origin, acceptTime) => {
      save(origin, acceptTime);
      this.onClaim(i, origin, acceptTime);
    };
    const settings = { ...DEFAULT_SETTINGS, antiEntropyMs, compactMs: null };
    const spec = { origin: origins[i] as Origin, terms: TERMS, settings, storage, maxDriftMs: null };
    this.drivers.push(startReplica(host, spec));
  }
}

export function nameOf(replica: number): ReplicaId {
  return String(replica + 1) as ReplicaId;
}

/** Records when each replica may claim a write. */
export class Spread {
  readonly #missing: Set<number>;
  readonly #stamp: AcceptStamp;
  /** The times at which replicas received the write, ascending. */
  readonly times: number[] = [];

  constructor(replicas: number, stamp: AcceptStamp) {
    this.#missing = new Set(Array.from({ length: replicas }, (_, i) => i));
    this.#stamp = stamp;
  }

  get isDone(): boolean {
    return this.#missing.size === 0;
  }

  claimed(replica: number, origin: Origin, upTo: number, now: number): void {
    if (origin !== this.#stamp.origin || upTo < this.#stamp.acceptTime) return;
    if (this.#missing.delete(replica)) this.times.push(now);
  }
}
