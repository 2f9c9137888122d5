import { BaristaError, messageOf } from '../../base/errors.js';
import { hashText } from '../../base/hash.js';
import { type Origin, originOf, type ReplicaId } from '../../base/ids.js';
import { CLOCK_ERROR_MS } from '../../base/limits.js';
import { type Log, type LogFields, SILENT_LOG } from '../../base/log.js';
import { type Done, fail, succeed, unwrap } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import type { StateMachine } from '../../base/state-machine.js';
import type { GroupStatus } from '../../group/host/calls.js';
import type { ServedGroup } from '../../group/host/served-group.js';
import { withAnswers } from '../../kv/core/messages/calls.js';
import type { ClusterTerms, PullBatch, PullRequest, ReadRequest } from '../../kv/core/messages/messages.js';
import type { VersionVector } from '../../kv/core/model/version-vector.js';
import type { StoredLinks } from '../../kv/core/ports/connections.js';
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
import type { DiskFault } from './actions.js';
import { AvailabilityCheck } from './availability-check.js';
import { falsifyReply, falsifyRequest } from './byzantine.js';
import { FaultyDirectory, PowerLoss } from './disk/faulty-directory.js';
import { SimDisk } from './disk/sim-disk.js';
import type { ExpiryCheck } from './expiry-check.js';
import { type SimGroupSpec, serveGroup } from './group/serve-group.js';
import { SimGroupDisk } from './group/sim-group-disk.js';
import { vectorOf } from './observe.js';
import { EARLIEST_MS, type SimProcess, wallClockAt } from './process.js';
import type { ReplicaHost, ReplicaNetwork, ReplicaService, SimConnection } from './replica-calls.js';
import type { SimLimits } from './small-limits.js';
import type { SimDatabases } from './sqlite/sim-databases.js';
import { Witness, type WitnessParts } from './witness.js';

export const GROUP_NAME = 'simulated';

/** The size of a sector of the disk that holds the log of a group. */
const GROUP_SECTOR_BYTES = 64;
const NO_LINKS: StoredLinks = { links: [], cut: [] };

type Core = Replica<KvOperation, Uint8Array>;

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
  /** Called when the replica has taken a batch of `sender`. With `more`, its pull continues. */
  readonly onBatch: (machine: SimMachine, sender: ReplicaId, batch: PullBatch<KvOperation>, more: boolean) => void;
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

/** The content of a data directory. */
interface OwnData {
  readonly disk: SimDisk;
  readonly witness: Witness;
  readonly groupDisk: SimGroupDisk;
  readonly incarnation: number;
  readonly lastLife: number;
  readonly isCopied: boolean;
  readonly links: StoredLinks;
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
  incarnation = 1;
  /** The highest incarnation that any data of this id ever had. */
  incarnationsUsed = 1;
  /**
   * True if the data directory is marked as a copy. It is opened only under a new incarnation. Copies with the
   * original's mark, such as of a whole machine, are detected only by their peers, and only after they have assigned
   * stamps. So no client connects to a clone.
   */
  isCopied = false;
  /** The protocol version from its next start on. */
  protocol: number;
  byzantineUntil = 0;
  /** True if it runs with `--max-drift off` from its next start on. */
  isUnlimited = false;
  /** Its own data directory, while it runs on another one; else null. */
  #aside: OwnData | null = null;
  /** The copy of the data directory that `keepBackup` made; null if there is none. */
  backup: Pick<OwnData, 'disk' | 'witness' | 'groupDisk' | 'incarnation' | 'lastLife' | 'isCopied'> | null = null;
  readonly #parts: SimMachineParts;
  readonly #isClone: boolean;
  #isTwin = false;
  #disk: SimDisk;
  /** The witness of that disk. */
  witness: Witness;
  /** The group's part of the data directory. */
  #groupDisk: SimGroupDisk;
  /** True if that part is a copy of an earlier state. */
  #isGroupCopied = false;
  #running: RunningParts | null = null;
  #replica: Core | null = null;
  /** The vector that the replica claimed when it last answered a read. */
  #shown: { readonly seen: VersionVector; readonly vector: Vector } | null = null;
  readonly #availability = new WeakMap<SimDisk, AvailabilityCheck>();
  #disks = 0;
  #runs = 0;
  #groupDisks = 0;
  readonly #peers = new Map<string, Peer>();
  /** The links that its data directory stores. */
  #links: StoredLinks = NO_LINKS;
  #lastLife = 0;

  /** `original` is the machine to clone. */
  constructor(parts: SimMachineParts, host: ReplicaHost, original?: SimMachine) {
    this.#parts = parts;
    this.#isClone = original !== undefined;
    this.id = parts.id;
    this.host = host;
    this.protocol = original?.protocol ?? parts.terms.protocol;
    this.incarnation = original?.incarnation ?? 1;
    host.skewMs = original?.host.skewMs ?? 0;
    this.#lastLife = original === undefined ? 0 : original.#lastLife;
    this.#disk = original === undefined ? this.#newDisk() : original.#disk.copy(parts.seed);
    this.witness = original?.witness.copy() ?? new Witness(parts.witness);
    this.#groupDisk = this.#newGroupDisk();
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

  /** The member number on its disk; null if there is none. */
  get groupNumber(): number | null {
    const identity = this.#groupDisk.identity();
    // Dormant data stays out of the group until the operator replaces its member.
    return identity === null || identity.dormant !== undefined ? null : identity.number;
  }

  /** True if its group data may be unreadable, or is a copy that cannot count towards a quorum. */
  get isGroupDamaged(): boolean {
    return this.#groupDisk.isDamaged || this.#isGroupCopied;
  }

  /** Restarts the process without its group data. */
  forgetGroup(): void {
    this.end('kill');
    this.#groupDisk = this.#newGroupDisk();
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
    return storage !== undefined && !storage.dirty && !storage.failed && !this.#disk.isSyncing;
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
    if (this.isCopied && !takeNew) return new BaristaError('ERR_COPIED', `the data directory of ${this.id} is a copy`);
    if (takeNew) this.takeIncarnation();
    this.isCopied = false;
    const isGroupCopied = this.#isGroupCopied || (takeNew && this.#parts.mayLoseGroup(this));
    this.#isGroupCopied = false;
    const process = this.host.start((step) => this.#run(step));
    let failure: BaristaError | null = null;
    process.run(() => {
      try {
        this.#open(process, isGroupCopied);
      } catch (thrown) {
        if (!(thrown instanceof BaristaError)) throw thrown;
        failure = thrown;
        process.kill();
        this.#disk.end('kill');
        this.#groupDisk.databases?.end('kill');
        this.#groupDisk.directory.kill();
      }
    });
    return failure;
  }

  /** Kills the process. With `power` the machine also loses all unsynced data. */
  end(how: 'kill' | 'power'): void {
    this.#running = null;
    this.host.end(how);
    this.#disk.end(how);
    this.#groupDisk.databases?.end(how);
    if (how === 'kill') this.#groupDisk.directory.kill();
    else this.#groupDisk.directory.crash();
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

  #linkKeeper(driver: Driver, process: SimProcess, log: Log): LinkKeeper {
    return new LinkKeeper(this.#named, {
      driver,
      cluster: this.#parts.terms.cluster,
      origin: () => this.origin,
      reach: (address) => this.host.connect(address),
      reachedFrom: (_peer, done) => done(succeed(this.host.address)),
      store: {
        load: () => this.#links,
        save: (links) => {
          this.#links = links;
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

  get disk(): SimDisk {
    return this.#disk;
  }

  /** Notes that the disk has lost data, so that the replica may refuse its earlier sessions. */
  forgetSessions(): void {
    this.#availability.delete(this.#disk);
  }

  get #availabilityCheck(): AvailabilityCheck {
    const { network } = this.#parts;
    const check = this.#availability.get(this.#disk) ?? new AvailabilityCheck(network.recorder);
    this.#availability.set(this.#disk, check);
    return check;
  }

  /** Injects a disk fault. */
  injectDiskFault(fault: DiskFault): void {
    this.#disk.do(fault);
    const { directory } = this.#groupDisk;
    if (this.#parts.group === null) return;
    if (fault.kind === 'flip' && this.#parts.mayLoseGroup(this)) this.#groupDisk.damage(fault.nth);
    else if (fault.kind === 'power') directory.crashAt(fault.nth);
    else if (fault.kind === 'full') this.#groupDisk.fill();
    else if (fault.kind === 'mend') this.#groupDisk.heal();
    else if (fault.kind === 'fail' && fault.call !== 'commit') directory.failAt(fault.call, fault.nth, fault.lasting);
  }

  /** Clears all disk faults, including those of a data directory that is set aside. */
  repairDisk(): void {
    this.#disk.mend();
    this.#groupDisk.heal();
    this.#aside?.disk.mend();
    this.#aside?.groupDisk.heal();
  }

  /** Cancels a loss of power that waits for a later call on the store's or the group's disk. */
  keepPower(): void {
    this.#disk.keepPower();
    this.#groupDisk.directory.crashAt(Number.POSITIVE_INFINITY);
  }

  /** Empties the data directory. Call it only while the process is down. */
  wipe(): void {
    if (this.#parts.mayLoseGroup(this)) this.#groupDisk = this.#newGroupDisk();
    this.#disk = this.#newDisk();
    this.witness = new Witness(this.#parts.witness);
    this.#links = NO_LINKS;
    this.takeIncarnation();
    this.isCopied = false;
  }

  keepBackup(): void {
    const groupDisk = this.#newGroupDisk(this.#groupDisk);
    const [disk, witness] = [this.#disk.copy(this.#diskSeed()), this.witness.copy()];
    this.backup = {
      disk,
      witness,
      groupDisk,
      incarnation: this.incarnation,
      lastLife: this.#lastLife,
      isCopied: this.isCopied,
    };
  }

  /**
   * Replaces the data directory by the backup. Returns false if there is none. Call it only while the process is down.
   */
  restore(): boolean {
    if (this.backup === null) return false;
    this.#disk = this.backup.disk.copy(this.#diskSeed());
    this.witness = this.backup.witness.copy();
    if (this.#parts.mayLoseGroup(this)) {
      this.#groupDisk = this.#newGroupDisk(this.backup.groupDisk);
      this.#isGroupCopied = true;
    }
    this.incarnation = this.backup.incarnation;
    this.isCopied = true;
    return true;
  }

  /**
   * Takes the data directory back to the backup in place, as a snapshot of a virtual machine does. Nothing on the disk
   * shows that. The group's part stays, since no guarantee would hold for it. Call it only while the process is down.
   */
  revert(): void {
    if (this.backup === null) return;
    this.#disk = this.backup.disk.copy(this.#diskSeed());
    this.witness = this.backup.witness.copy();
    this.witness.reverted();
    ({ incarnation: this.incarnation, lastLife: this.#lastLife, isCopied: this.isCopied } = this.backup);
  }

  /** True while it runs on a data directory other than its own. */
  get isAside(): boolean {
    return this.#aside !== null;
  }

  /** The name of its disk in a history; null for the usual disk of this replica id. */
  get diskName(): string | null {
    return this.#isTwin ? 'twin' : this.isAside ? 'other' : null;
  }

  /**
   * Sets its own data aside, so that the process runs on an empty data directory. Call it only while the process is
   * down.
   */
  setAside(): void {
    const { isCopied, incarnation } = this;
    this.#aside = {
      disk: this.#disk,
      witness: this.witness,
      groupDisk: this.#groupDisk,
      incarnation,
      lastLife: this.#lastLife,
      isCopied,
      links: this.#links,
    };
    this.#disk = this.#newDisk();
    this.witness = new Witness(this.#parts.witness);
    this.#groupDisk = this.#newGroupDisk();
    this.#links = NO_LINKS;
    this.#lastLife = 0;
    this.isCopied = false;
    this.#initializeIncarnation();
  }

  /** Turns it into a separate replica that has the same id by mistake. Call it only before the first start. */
  becomeTwin(): void {
    this.#isTwin = true;
    this.#initializeIncarnation();
  }

  /** Takes the wall clock as the incarnation, since an empty data directory knows of no earlier one. */
  #initializeIncarnation(): void {
    this.incarnation = wallClockAt(this.#parts.network.scheduler, this.host.skewMs);
    this.incarnationsUsed = Math.max(this.incarnationsUsed, this.incarnation);
  }

  /** Restores the machine's own data directory. Call it only while the process is down. */
  putBack(): void {
    if (this.#aside === null) return;
    const { disk, witness, groupDisk, incarnation, lastLife, isCopied, links } = this.#aside;
    this.witness = witness;
    this.#groupDisk = groupDisk;
    this.#aside = null;
    this.#disk = disk;
    this.#lastLife = lastLife;
    this.#links = links;
    this.isCopied = isCopied;
    this.incarnation = incarnation;
  }

  takeIncarnation(): void {
    // Two replicas that do not know of each other must not take the same incarnation.
    this.incarnationsUsed += this.#isTwin ? 2 + this.#parts.random.below(10_000) : 1;
    this.incarnation = this.incarnationsUsed;
  }

  #newDisk(): SimDisk {
    const { network, checksum, limits } = this.#parts;
    return new SimDisk({
      limits: limits.storage,
      seed: this.#diskSeed(),
      scheduler: network.scheduler,
      checksum,
      onFault: (kind) => network.recorder.fault(kind),
      onDown: () => this.host.process.kill(),
    });
  }

  #newGroupDisk(from?: SimGroupDisk): SimGroupDisk {
    const seed = this.#parts.seed * 37 + this.#groupDisks++;
    const directory = new FaultyDirectory(seed, {
      sectorBytes: GROUP_SECTOR_BYTES,
      answers: (call, answer) => this.#disk.answer(call, answer),
      onDown: () => {
        this.#parts.network.recorder.fault('power-in-call');
        this.host.process.kill();
      },
    });
    for (const name of from?.directory.names() ?? []) {
      directory.store(name, from?.directory.contents(name) ?? new Uint8Array());
    }
    const databases = from?.databases?.copy() ?? this.#parts.makeDatabases?.(seed) ?? null;
    const options = { sectorBytes: GROUP_SECTOR_BYTES, segmentBytesMax: 20_000 };
    return new SimGroupDisk(directory, this.#parts.checksum, options, databases);
  }

  #diskSeed(): number {
    this.#disks += 1;
    return this.#parts.seed * 31 + this.#disks;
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
    if (!this.#disk.isDown && !this.#groupDisk.directory.isDown) {
      if (this.#replica !== null && this.isSettled) this.witness.flushed(this.#replica);
      return;
    }
    this.end('power');
    this.#parts.onDeath(this);
  }

  #open(process: SimProcess, isGroupCopied: boolean): void {
    const { settings, network } = this.#parts;
    const storage = this.#disk.open(process);
    const terms = { ...this.#parts.terms, protocol: this.protocol };
    // A data directory numbers its processes in the same way.
    this.#lastLife = Math.max(Math.floor(process.now()), this.#lastLife + 1);
    const life = this.#lastLife;
    const say = (fields: LogFields, message: string): void => this.#onLog(fields, message);
    const log = { info: say, warn: say };
    let keeper: LinkKeeper | null = null;
    const driver = new Driver({
      openReplica: (peers) => this.#openReplica({ terms, storage, life, peers }),
      storage,
      dialer: {
        dial: (_peer, address) => this.#byzantineConnection(this.host.connect(address), network.hostAt(address)),
      },
      clock: process,
      timers: process,
      log,
      settings,
      onShutdown: () => this.end('kill'),
      reincarnate: (done, latest) => {
        if (this.#isClone) return done(fail(new BaristaError('ERR_STORAGE', 'a clone must not become another member')));
        network.recorder.fault('renew');
        this.incarnationsUsed = Math.max(this.incarnationsUsed, latest);
        this.takeIncarnation();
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
      databases: this.#groupDisk.databases?.open({ now: () => process.steadyMs }, process, { ...SILENT_LOG, warn }),
      name: GROUP_NAME,
      disk: this.#groupDisk,
      random: this.#parts.random,
      linkedAt: (replica) => driver.linkTo(replica as ReplicaId)?.address ?? null,
      log: { info: say, warn: say },
    });
    if (isCopied) this.#groupDisk.markAsCopy();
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
    this.#checkByzantineBatches(replica);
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
      pull: (request, done) => driver.pull(request, this.#maybeByzantine(request, done)),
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

  get #isByzantine(): boolean {
    return this.byzantineUntil > this.#parts.network.scheduler.now && this.#parts.random.below(2) === 0;
  }

  #maybeByzantine(request: PullRequest, done: Done<PullBatch<KvOperation>>): Done<PullBatch<KvOperation>> {
    if (!this.#isByzantine) return done;
    const { random, network, lies } = this.#parts;
    return (outcome) => {
      const lie = outcome.ok ? falsifyReply(outcome.value, request, random) : null;
      if (lie === null) return done(outcome);
      network.recorder.fault('lie');
      lies.set(lie.said, lie.what);
      done(succeed(lie.said));
    };
  }

  #byzantineConnection(connection: SimConnection, to: ReplicaHost | undefined): SimConnection {
    const pull = connection.pull.bind(connection);
    connection.pull = (request, timeoutMs, done) => {
      const asked = this.#parts.peers().find(({ host }) => host === to);
      if (asked === undefined || !this.#isByzantine) return pull(request, timeoutMs, done);
      const { random, network } = this.#parts;
      const { recorder } = network;
      const { origin } = asked;
      const { what, said } = falsifyRequest(request, origin, random);
      recorder.fault('lie-in-asking');
      pull(said, timeoutMs, (outcome) => {
        // If the replica has taken another incarnation meanwhile, it does not know all stamps of the previous one.
        const isSame = asked.origin === origin;
        if (outcome.ok && isSame) recorder.failed(`${asked.id} answered ${this.id}, which ${what}`);
        // The Byzantine sender drops the reply, which does not match its real state.
        done(fail(new BaristaError('ERR_PROTOCOL', what)));
      });
    };
    return connection;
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
      const outcome = integrate.call(replica, peer, request, batch, ...times);
      if (outcome.kind !== 'integrated') return outcome;
      if (batch.more) this.#availabilityCheck.integrated(replica, batch, outcome.fresh);
      this.#parts.onBatch(this, peer, batch, outcome.more);
      return outcome;
    };
  }

  /** Checks that the replica rejects falsified batches, and that they change nothing. */
  #checkByzantineBatches(replica: Core): void {
    const { lies, network } = this.#parts;
    const { recorder } = network;
    const integrate = replica.integrate.bind(replica);
    replica.integrate = (peer, request, batch, now, askedAt) => {
      const lie = lies.get(batch);
      if (lie === undefined) return integrate(peer, request, batch, now, askedAt);
      const before = stateOf(replica);
      const outcome = integrate(peer, request, batch, now, askedAt);
      const isIgnored = outcome.kind === 'integrated' && !outcome.fresh;
      if (outcome.kind !== 'refused' && !isIgnored)
        recorder.failed(`${this.id} took the word of ${peer}, which ${lie}`);
      const after = stateOf(replica);
      if (before !== after) recorder.failed(`${this.id} was changed by ${peer}, which ${lie}: ${before} => ${after}`);
      return outcome;
    };
  }
}

/** Returns the state that a falsified batch could change beyond its own transfer. */
function stateOf(replica: Core): string {
  return `${replica.seen()} base ${replica.status.base} writes ${replica.status.logSize} retired ${replica.membership.retired}`;
}
