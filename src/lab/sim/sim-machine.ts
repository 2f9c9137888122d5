import type { Address } from '../../base/address.js';
import { BaristaError, messageOf } from '../../base/errors.js';
import { hashText } from '../../base/hash.js';
import { type Origin, originOf, type ReplicaId } from '../../base/ids.js';
import { CLOCK_ERROR_MS } from '../../base/limits.js';
import { type Log, type LogFields, SILENT_LOG } from '../../base/log.js';
import { fail, succeed, unwrap } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import type { StateMachine } from '../../base/state-machine.js';
import type { GroupStatus } from '../../group/host/calls.js';
import type { ServedGroup } from '../../group/host/served-group.js';
import { withAnswers } from '../../kv/core/messages/calls.js';
import type { ClusterTerms, PullBatch, PullRequest, ReadRequest } from '../../kv/core/messages/messages.js';
import type { VersionVector } from '../../kv/core/model/version-vector.js';
import type { ReplicaConfig } from '../../kv/core/replica/config.js';
import { Replica } from '../../kv/core/replica/replica.js';
import { acceptTimeSpan } from '../../kv/core/time/clock.js';
import { Driver } from '../../kv/driver/driver.js';
import { LinkKeeper, type Peer } from '../../kv/driver/link-keeper.js';
import { StallWatch } from '../../kv/driver/loop/flush-gate.js';
import { served } from '../../kv/driver/served.js';
import type { DriverSettings } from '../../kv/driver/settings.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { DurableStorage } from '../../kv/storage/durable.js';
import type { Reading, Vector } from '../check/history.js';
import { AvailabilityCheck } from './availability-check.js';
import { ByzantineFaults } from './byzantine-faults.js';
import { PowerLoss } from './disk/faulty-directory.js';
import type { SimDisk } from './disk/sim-disk.js';
import type { ExpiryCheck } from './expiry-check.js';
import { type SimGroupSpec, serveGroup } from './group/serve-group.js';
import { MachineData } from './machine-data.js';
import { vectorOf } from './observe.js';
import { EARLIEST_MS, type SimProcess } from './process.js';
import type { ReplicaHost, ReplicaNetwork, ReplicaService } from './replica-calls.js';
import type { SimLimits } from './small-limits.js';
import type { SimDatabases } from './sqlite/sim-databases.js';
import type { Witness, WitnessParts } from './witness.js';

export const GROUP_NAME = 'simulated';

type Core = Replica<KvOperation, Uint8Array>;

/** A batch, and the request that it answers. */
export interface Exchange {
  readonly request: PullRequest;
  readonly batch: PullBatch<KvOperation>;
}

export interface SimMachineParts {
  readonly stateMachine: StateMachine<KvOperation, Uint8Array>;
  readonly id: ReplicaId;
  readonly seed: number;
  readonly network: ReplicaNetwork;
  readonly random: Random;
  readonly terms: ClusterTerms;
  readonly settings: DriverSettings;
  /** As in `ReplicaConfig`. */
  readonly maxDriftMs?: number | null | undefined;
  readonly trust?: ReplicaConfig<KvOperation, Uint8Array>['trust'];
  /** Null if expiry is not checked. */
  readonly expiries: ExpiryCheck | null;
  readonly limits: SimLimits;
  /** Called when the replica has received a valid batch of `sender`. */
  readonly onBatch: (machine: SimMachine, sender: ReplicaId, exchange: Exchange, isDiscarded: boolean) => void;
  readonly checksum: (bytes: Uint8Array) => number;
  readonly witness: WitnessParts;
  /** The falsified batches, each with a description. */
  readonly lies: WeakMap<object, string>;
  /** Returns the machines to which this one must be linked. */
  readonly peers: () => readonly SimMachine[];
  /** Returns the hosts of these machines, including machines that join later. */
  readonly links: () => readonly ReplicaHost[];
  /** True if the replica maintains its links itself. */
  readonly keepsLinks: boolean;
  /** The replica's group; null: none. */
  readonly group: Pick<SimGroupSpec, 'order' | 'limits'> | null;
  /** Creates the SQL databases of a disk; null: the group has none. */
  readonly makeDatabases: ((seed: number) => SimDatabases) | null;
  /** True if the group survives the loss of this machine's data. */
  readonly mayLoseGroup: (machine: SimMachine) => boolean;
  /** Called when the process has exited unexpectedly. */
  readonly onDeath: (machine: SimMachine) => void;
  /** Called when the replica logs an error with this code. */
  readonly onNoticed: (machine: SimMachine, code: string, message: string) => void;
  /** Called when the replica has taken another incarnation. */
  readonly onIncarnation: (machine: SimMachine) => void;
}

/** The parts of a running replica process. */
interface RunningParts {
  readonly driver: Driver;
  readonly storage: DurableStorage<KvOperation>;
  readonly group: ServedGroup | null;
}

/** The vector and the time of day of a replica in the step in which it answered. */
export interface Claims {
  readonly seen: Vector | null;
  readonly asOf: Reading;
}

/**
 * A simulated machine with a disk, on which a replica process starts and stops. The process runs the real driver, core
 * and storage.
 */
export class SimMachine {
  readonly id: ReplicaId;
  readonly host: ReplicaHost;
  readonly data: MachineData;
  readonly byzantine: ByzantineFaults;
  /** The protocol version from its next start on. */
  protocol: number;
  /** True if it runs with `--max-drift off` from its next start on. */
  isUnlimited = false;
  /** The cluster in which it runs instead of its own; null if there is none. */
  visited: { detour(address: Address): Address; end(): void } | null = null;
  readonly #parts: SimMachineParts;
  readonly #isClone: boolean;
  #running: RunningParts | null = null;
  #replica: Core | null = null;
  /** The vector that the replica claimed when it last answered a read. */
  #shown: { readonly seen: VersionVector; readonly vector: Vector } | null = null;
  readonly #availability = new WeakMap<SimDisk, AvailabilityCheck>();
  #runs = 0;
  readonly #peers = new Map<string, Peer>();

  /** `original` is the machine to clone. */
  constructor(parts: SimMachineParts, host: ReplicaHost, original?: SimMachine) {
    this.#parts = parts;
    this.#isClone = original !== undefined;
    this.id = parts.id;
    this.host = host;
    this.protocol = original?.protocol ?? parts.terms.protocol;
    host.skewMs = original?.host.skewMs ?? 0;
    const mayLoseGroup = (): boolean => parts.mayLoseGroup(this);
    this.data = new MachineData({ ...parts, hasGroup: parts.group !== null, mayLoseGroup }, host, original?.data);
    this.byzantine = new ByzantineFaults(parts);
  }

  get incarnation(): number {
    return this.data.incarnation;
  }

  /** The witness of its disk. */
  get witness(): Witness {
    return this.data.witness;
  }

  /** Null unless the process runs and has a group. */
  get group(): ServedGroup | null {
    return this.#running?.group ?? null;
  }

  get groupStatus(): GroupStatus | null {
    let status: GroupStatus | null = null;
    this.group?.groupState(undefined, (outcome) => {
      if (outcome.ok) status = outcome.value;
    });
    return status;
  }

  /** Restarts the process without its group data. */
  forgetGroup(): void {
    this.end('kill');
    this.data.forgetGroup();
    this.start();
  }

  /** False if its limits are so small that it may drop conflicts within a run. */
  get keepsConflicts(): boolean {
    return this.#parts.limits.core.conflictsMax === undefined;
  }

  get isRunning(): boolean {
    return this.#running !== null;
  }

  get origin(): Origin {
    return originOf(this.id, this.incarnation);
  }

  /** The replica; null unless its process runs. */
  get replica(): Core | null {
    return this.#running === null ? null : this.#replica;
  }

  /** True if an interrupted transfer has left writes. A restart forgets the transfer, so the log is examined too. */
  get hasUnclaimedWrites(): boolean {
    const { replica } = this;
    const storage = this.#running?.storage;
    if (replica === null || storage === undefined) return false;
    const seen = replica.seen();
    const isBeyond = (origin: Origin): boolean =>
      storage.run(origin, seen.get(origin), Number.POSITIVE_INFINITY).next().done !== true;
    if (replica.status.staged.length > 0) return true;
    return replica.status.received.some((it) => !seen.dominates(it)) || [...storage.origins()].some(isBeyond);
  }

  /** Null unless its process runs. */
  get driver(): Driver | null {
    return this.#running?.driver ?? null;
  }

  /** True if a crash could not undo anything that the replica shows. */
  get isSettled(): boolean {
    const storage = this.#running?.storage;
    return storage !== undefined && !storage.dirty && !storage.failed && !this.data.disk.isSyncing;
  }

  /** How often its process has started. */
  get runs(): number {
    return this.#runs;
  }

  /** The wall clock of its process; 0 if none runs. */
  get wallMs(): number {
    return this.#running === null ? 0 : this.host.process.now();
  }

  /** Starts the process, unless it runs. Returns the error if that fails, else null. */
  start(takeNew = false): BaristaError | null {
    if (this.#running !== null) return null;
    if (this.data.isCopied && !takeNew)
      return new BaristaError('ERR_COPIED', `the data directory of ${this.id} is a copy`);
    const isGroupCopied = this.data.prepareStart(takeNew);
    const process = this.host.start((step) => this.#run(step));
    let failure: BaristaError | null = null;
    process.run(() => {
      try {
        this.#open(process, isGroupCopied);
      } catch (thrown) {
        if (!(thrown instanceof BaristaError)) throw thrown;
        failure = thrown;
        process.kill();
        this.data.end('kill');
      }
    });
    return failure;
  }

  /** Kills the process. With `power` the machine also loses all unsynced data. */
  end(how: 'kill' | 'power'): void {
    this.#running = null;
    this.host.end(how);
    this.data.end(how);
  }

  /** Runs a step in the process, as an operator's request. */
  ask(step: (driver: Driver) => void): void {
    const life = this.#running;
    if (life !== null) this.host.process.run(() => step(life.driver));
  }

  /** The peers that the process is given at each start, with the addresses that they had at the first. */
  get #named(): readonly Peer[] {
    for (const { name, address } of this.#parts.links()) {
      if (!this.#peers.has(name)) this.#peers.set(name, { id: name as ReplicaId, address });
    }
    return [...this.#peers.values()];
  }

  #connect(address: Address): ReturnType<ReplicaHost['connect']> {
    return this.host.connect(this.visited?.detour(address) ?? address);
  }

  #linkKeeper(driver: Driver, process: SimProcess, log: Log): LinkKeeper {
    return new LinkKeeper(this.#named, {
      driver,
      cluster: this.#parts.terms.cluster,
      origin: () => this.origin,
      reach: (address) => this.#connect(address),
      reachedFrom: (_peer, done) => done(succeed(this.host.address)),
      store: {
        load: () => this.data.links,
        save: (links) => {
          this.data.links = links;
        },
      },
      probes: true,
      clock: process,
      timers: process,
      log,
    });
  }

  linkTo({ name, address }: ReplicaHost): void {
    const request = { peer: name as ReplicaId, address, incarnation: null };
    this.ask((driver) => driver.link(request, () => undefined));
  }

  /** Notes that the disk has lost data, so that the replica may refuse its earlier sessions. */
  forgetSessions(): void {
    this.#availability.delete(this.data.disk);
  }

  get #availabilityCheck(): AvailabilityCheck {
    const { network } = this.#parts;
    const check = this.#availability.get(this.data.disk) ?? new AvailabilityCheck(network.recorder);
    this.#availability.set(this.data.disk, check);
    return check;
  }

  /** Runs a step of the process. Then handles its exception, or a loss of power in it. */
  #run(step: () => void): void {
    try {
      step();
    } catch (thrown) {
      if (!(thrown instanceof PowerLoss)) {
        const where = thrown instanceof Error ? (thrown.stack ?? '').split('\n').slice(0, 4).join(' ') : '';
        this.#parts.network.recorder.failed(`${this.id} threw ${messageOf(thrown)} ${where}`);
        this.end('kill');
        this.#parts.onDeath(this);
        return;
      }
    }
    if (!this.data.disk.isDown && !this.data.groupDisk.directory.isDown) {
      if (this.#replica !== null && this.isSettled) this.witness.flushed(this.#replica);
      return;
    }
    this.end('power');
    this.#parts.onDeath(this);
  }

  #open(process: SimProcess, isGroupCopied: boolean): void {
    const { settings, network } = this.#parts;
    const storage = this.data.disk.open(process);
    const terms = { ...this.#parts.terms, protocol: this.protocol };
    const life = this.data.nextLife(process.now());
    const say = (fields: LogFields, message: string): void => this.#onLog(fields, message);
    const log = { info: say, warn: say };
    let keeper: LinkKeeper | null = null;
    const driver = new Driver({
      openReplica: (peers) => this.#openReplica({ terms, storage, life, peers }),
      storage,
      dialer: {
        dial: (_peer, address) => this.byzantine.falsifyRequests(this.#connect(address), network.hostAt(address)),
      },
      clock: process,
      timers: process,
      log,
      settings,
      onShutdown: () => this.end('kill'),
      reincarnate: (done, latest) => {
        if (this.#isClone) return done(fail(new BaristaError('ERR_STORAGE', 'a clone must not become another member')));
        network.recorder.fault('renew');
        this.data.incarnationsUsed = Math.max(this.data.incarnationsUsed, latest);
        this.data.takeIncarnation();
        this.#parts.onIncarnation(this);
        done(succeed(undefined));
      },
    });
    const stalls = new StallWatch({ clock: process, timers: process }, terms.retryWindowMs);
    const group = this.#openGroup(driver, isGroupCopied);
    this.#running = { driver, storage, group };
    const service = this.#service(driver, stalls, () => keeper);
    this.host.serve(group === null ? service : { ...service, group });
    if (!this.#parts.keepsLinks) {
      for (const host of this.#parts.links()) this.linkTo(host);
      return;
    }
    for (const { id, address } of this.#named) {
      if (id !== null) driver.link({ peer: id, address, incarnation: null }, () => undefined);
    }
    keeper = this.#linkKeeper(driver, process, log);
  }

  /** The disk is unreadable if the machine has gone down meanwhile. It then restarts soon. */
  #openGroup(driver: Driver, isCopied: boolean): ServedGroup | null {
    const spec = this.#parts.group;
    if (spec === null) return null;
    const say = ({ code }: LogFields): void => {
      if (typeof code === 'string') this.#parts.network.recorder.code(code);
    };
    // No fault changes the pages of a database, and self-repair would hide a bug.
    const warn = ({ code }: LogFields, message: string): void => {
      if (code === 'ERR_CORRUPT')
        this.#parts.network.recorder.failed(`databases of the group differ: ${this.id}: ${message}`);
    };
    const { process } = this.host;
    const group = serveGroup(this.host, {
      ...spec,
      databases: this.data.groupDisk.databases?.open({ now: () => process.steadyMs }, process, { ...SILENT_LOG, warn }),
      name: GROUP_NAME,
      disk: this.data.groupDisk,
      random: this.#parts.random,
      linkedAt: (replica) => driver.linkTo(replica as ReplicaId)?.address ?? null,
      log: { info: say, warn: say },
    });
    if (isCopied) this.data.groupDisk.markAsCopy();
    group.open(unwrap);
    return group;
  }

  #openReplica(
    config: Pick<ReplicaConfig<KvOperation, Uint8Array>, 'terms' | 'life' | 'peers'> & Pick<RunningParts, 'storage'>,
  ): Core {
    const { maxDriftMs, trust, stateMachine: machine, limits, network, expiries } = this.#parts;
    const { process } = this.host;
    const steady = (): number => process.steadyMs + network.scheduler.skipped.uptimeMs;
    const replica: Core = new Replica({
      ...config,
      origin: this.origin,
      machine,
      maxDriftMs: this.isUnlimited ? null : maxDriftMs,
      trust,
      runId: hashText(`${this.host.name} ${++this.#runs}`),
      earliestMs: EARLIEST_MS,
      limits: limits.core,
      steady,
    });
    this.witness.watch(replica, config.storage);
    expiries?.watch({ id: this.host.name, replica, storage: config.storage, steady });
    this.byzantine.checkBatches(replica);
    this.#observeTransfers(replica);
    this.#addClaimsToReads(replica);
    this.#replica = replica;
    this.#shown = null;
    return replica;
  }

  #onLog({ code }: LogFields, message: string): void {
    if (typeof code !== 'string') return;
    this.#parts.network.recorder.code(code);
    this.#parts.onNoticed(this, code, message);
  }

  /** Returns the driver as a service. Reads are checked for availability, and replies to pulls may be Byzantine. */
  #service(driver: Driver, stalls: StallWatch, keeper: () => LinkKeeper | null): ReplicaService {
    const answers = withAnswers<KvOperation, Uint8Array>(served(driver, stalls, keeper), {
      read: (request, done) => {
        const checked = this.#availabilityCheck.get(this.#replica as Core, request.key, done);
        driver.read(request, checked);
      },
      readMany: (request, done) => {
        const checked = this.#availabilityCheck.getMany(this.#replica as Core, request.keys, done);
        driver.readMany(request, checked);
      },
      pull: (request, done) => driver.pull(request, this.byzantine.falsifyReplies(request, done)),
    });
    return { ...answers, arriving: driver.arriving };
  }

  /**
   * Returns the vector that the replica claims, in the form of a history, and the time as of which it answers
   * the request. The vector is the same object until it changes, and null if the claims have gaps.
   */
  #claimsNow({ asOf: known = 0 }: Pick<ReadRequest, 'asOf'>): Claims {
    const replica = this.#replica;
    const asOf = this.readingFor(known);
    if (replica === null || replica.status.isBehind) return { seen: null, asOf };
    const seen = replica.seen();
    if (this.#shown === null || !this.#shown.seen.equals(seen)) this.#shown = { seen, vector: vectorOf(seen) };
    return { seen: this.#shown.vector, asOf };
  }

  /** The bounds on the time by which it hides values from a session that has seen the expiry `known`. */
  readingFor(known: number): Reading {
    const today = this.#replica?.timeOfDay(this.wallMs) ?? 0;
    const isNear = this.#parts.terms.clock === 'logical' || known <= today + acceptTimeSpan('hybrid', CLOCK_ERROR_MS);
    const asOf = isNear ? Math.max(today, known) : today;
    return [asOf, Math.max(asOf, this.#parts.expiries?.droppedUpTo ?? 0)];
  }

  /** Adds the replica's claims to the replies to reads, in the step that serves them. */
  #addClaimsToReads({ reader }: Core): void {
    const { read, readMany } = reader;
    reader.read = (request, now) => Object.assign(this.#claimsNow(request), read.call(reader, request, now));
    reader.readMany = (request, now) => Object.assign(this.#claimsNow(request), readMany.call(reader, request, now));
  }

  #observeTransfers(replica: Core): void {
    const { integrate } = replica;
    replica.integrate = (peer, request, batch, ...times) => {
      const { staged } = replica.status;
      const outcome = integrate.call(replica, peer, request, batch, ...times);
      if (outcome.kind !== 'integrated') return outcome;
      if (batch.more) this.#availabilityCheck.integrated(replica, batch, outcome.fresh);
      // A replica declines a batch by ending the pull early. It also drops a page that continues none of its snapshots.
      const isPageDropped = batch.store !== null && replica.status.staged === staged;
      this.#parts.onBatch(this, peer, { request, batch }, (batch.more && !outcome.more) || isPageDropped);
      return outcome;
    };
  }
}
