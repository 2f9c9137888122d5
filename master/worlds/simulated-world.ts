import { setImmediate as nextTurn } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import type { Address } from '../../src/base/address.js';
import { type Origin, originOf, type ReplicaId } from '../../src/base/ids.js';
import { SILENT_LOG } from '../../src/base/log.js';
import { assert, type Done, type Outcome, succeed } from '../../src/base/outcome.js';
import { type Random, seededRandom } from '../../src/base/random.js';
import type { Channel } from '../../src/device/protocol/messages.js';
import { DeviceService } from '../../src/device/service/service.js';
import { type KvOperation, kvOperationCodec } from '../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../src/kv/storage/memory.js';
import { type Accepted, SimStream } from '../../src/lab/sim/device/stream.js';
import { FaultyDirectory } from '../../src/lab/sim/disk/faulty-directory.js';
import { SimGroupDisk } from '../../src/lab/sim/group/sim-group-disk.js';
import { DeterminismChecker } from '../../src/lab/sim/merging.js';
import { Network } from '../../src/lab/sim/network.js';
import { Recorder } from '../../src/lab/sim/recorder.js';
import { type SimReplicaSpec, startReplica } from '../../src/lab/sim/replica.js';
import { REPLICA_CALLS, type ReplicaHost, type ReplicaNetwork } from '../../src/lab/sim/replica-calls.js';
import { Scheduler } from '../../src/lab/sim/scheduler.js';
import { checkPlan } from '../../src/lab/sim/verdict.js';
import type { ClusterOptions } from '../cluster/cluster.js';
import { Simulation } from './simulation.js';
import type { DevicePlatform, ReplicaHandle, World } from './world.js';

const checksum = (bytes: Uint8Array): number => crc32(bytes);

/** A long sleep yields to the event loop after this many events, so that it can be interrupted. */
const EVENTS_PER_TURN = 1_000;

/** The state that survives a replica's restart. */
interface DurableState {
  readonly storage: MemoryStorage<KvOperation>;
  /** The disk with its group data. */
  readonly disk: SimGroupDisk;
  readonly origin: Origin;
}

/** Runs replicas in one process on virtual time. Time passes only while a call is awaited, or in `sleep`. */
export class SimulatedWorld implements World {
  readonly keepsData: boolean;
  readonly simulation: Simulation;
  readonly #spec: Omit<SimReplicaSpec, keyof DurableState>;
  readonly #scheduler = new Scheduler();
  /** Randomizes the election timeouts of group members. */
  readonly #random: Random;
  readonly #network: ReplicaNetwork;
  /** The state of each replica, by the origin under which it was first started. */
  readonly #kept = new Map<Origin, DurableState>();
  readonly #hosts = new Set<ReplicaHost>();
  readonly #delayMsMax: number;
  /** Draws the delay of each link between replicas. */
  readonly #delays: Random;

  /** `spec` has the settings of all replicas. */
  constructor(
    spec: Omit<SimReplicaSpec, keyof DurableState>,
    { dataDir, durable = false, seed = 1, delayMs = 0, checkerFor }: ClusterOptions,
  ) {
    this.keepsData = dataDir !== null || durable;
    this.#delayMsMax = delayMs;
    this.#delays = seededRandom(~seed);
    this.#spec = spec;
    const { procedures = new DeterminismChecker() } = spec;
    this.simulation = new Simulation(async (plan) => {
      const check = (await checkerFor?.(plan)) ?? checkPlan;
      return check(plan, { checksum, procedures });
    });
    const recorder = new Recorder(this.#scheduler, () => undefined);
    this.#random = seededRandom(seed);
    this.#network = new Network(REPLICA_CALLS, this.#scheduler, seededRandom(seed), recorder);
  }

  startReplica(id: ReplicaId, incarnation: number): ReplicaHandle {
    const first = originOf(id, incarnation);
    const kept = this.#kept.get(first) ?? {
      storage: new MemoryStorage<KvOperation>(kvOperationCodec),
      disk: new SimGroupDisk(new FaultyDirectory(0), checksum),
      origin: first,
    };
    const keep = (next: DurableState): void => {
      if (this.keepsData) this.#kept.set(first, next);
    };
    keep(kept);
    const { storage, disk } = kept;
    const onReincarnate = (origin: Origin): void => keep({ ...kept, origin });
    const host = this.#network.host(first);
    this.#delayLinksOf(host);
    const linkedAt = (replica: string): Address | null => driver.linkTo(replica as ReplicaId)?.address ?? null;
    const group = { name: this.#spec.terms.cluster, disk, random: this.#random, linkedAt, needsLinks: true };
    const driver = startReplica(host, { ...this.#spec, storage, origin: kept.origin, onReincarnate, group });
    const connect = () => this.#network.host('master').connect(host.address);
    const { process } = host;
    let service: DeviceService | undefined;
    const accept = (channel: Channel): Accepted => {
      service ??= new DeviceService({ host: driver, clock: process, timers: process, log: SILENT_LOG });
      return service.connect(channel, (user, _, done) =>
        done(succeed({ user, read: [''], write: [''], expiresAt: null })),
      );
    };
    return {
      dialDevice: (_, events) => {
        const from = this.#network.host('master');
        return new SimStream({ network: this.#network, from, process: from.process, to: host, events, accept });
      },
      ready: Promise.resolve(host.address),
      admin: connect(),
      connectClient: connect,
      peek: (name, request) => {
        const answers: Outcome<unknown>[] = [];
        const service = host.endpoint?.service;
        if (service !== undefined) REPLICA_CALLS.answer(service, name, request, (outcome) => answers.push(outcome));
        return answers[0]?.ok === true ? answers[0].value : null;
      },
      setClock: async (offsetMs) => {
        host.skewMs = offsetMs;
      },
      pause: async () => host.process.pause(),
      resume: async () => host.process.resume(),
      kill: async () => {
        host.end();
        kept.disk.directory.kill();
      },
    };
  }

  /** Gives each link of a new host a delay of its own, in each direction. */
  #delayLinksOf(host: ReplicaHost): void {
    if (this.#delayMsMax === 0 || this.#hosts.has(host)) return;
    for (const other of this.#hosts) {
      this.#network.wire(host, other).latencyMs = this.#delays.below(this.#delayMsMax + 1);
      this.#network.wire(other, host).latencyMs = this.#delays.below(this.#delayMsMax + 1);
    }
    this.#hosts.add(host);
  }

  async devicePlatform(): Promise<DevicePlatform> {
    const { process } = this.#network.host('master');
    return { clock: process, timers: process, procedures: this.#spec.procedures ?? new DeterminismChecker() };
  }

  async answer<T>(call: (done: Done<T>) => void): Promise<T> {
    const answers: Outcome<T>[] = [];
    call((outcome) => answers.push(outcome));
    for (;;) {
      const [outcome] = answers;
      if (outcome === undefined) assert(this.#scheduler.step(), 'every call answers');
      else if (outcome.ok) return outcome.value;
      else throw outcome.error;
    }
  }

  async sleep(ms: number, signal?: AbortSignal): Promise<void> {
    let over = false;
    this.#scheduler.after(ms, () => {
      over = true;
    });
    for (let events = 1; !over && signal?.aborted !== true; events++) {
      this.#scheduler.step();
      if (events % EVENTS_PER_TURN === 0) await nextTurn();
    }
  }

  async close(): Promise<void> {}
}
