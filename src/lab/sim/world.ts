import { type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { HEARTBEAT_MS } from '../../base/limits.js';
import { pickOf, type Random, seededRandom } from '../../base/random.js';
import { type ClusterTerms, PROTOCOL_VERSION } from '../../kv/core/messages/messages.js';
import { DEFAULT_SETTINGS, type DriverSettings } from '../../kv/driver/settings.js';
import { kvMachineWith } from '../../kv/machine/kv.js';
import type { Procedures } from '../../kv/machine/procedures.js';
import type { HistoryEvent, LifeEvent, LossEvent } from '../check/history.js';
import type { Action } from './actions.js';
import { isDeviceAction } from './device/actions.js';
import { Fleet } from './device/fleet.js';
import { expectedCodes } from './expected-codes.js';
import { ExpiryCheck } from './expiry-check.js';
import { ForeignCluster } from './foreign-cluster.js';
import { GroupObserver } from './group/observer.js';
import { drawLimits, GroupOperator } from './group/operator.js';
import { LinkFaults } from './link-faults.js';
import { stateOf } from './machine-state.js';
import { Network } from './network.js';
import type { Plan } from './plan.js';
import { EARLIEST_MS, EPOCH_MS } from './process.js';
import { ProgressCheck } from './progress/check.js';
import { Recorder } from './recorder.js';
import { REPLICA_CALLS, type ReplicaHost, type ReplicaNetwork } from './replica-calls.js';
import { ReplicaOperator } from './replica-operator.js';
import { restrictedIn, trustOf } from './restrictions.js';
import { isRoutine, Routines } from './routines.js';
import { Scheduler } from './scheduler.js';
import { SimClient } from './sim-client.js';
import { SimMachine, type SimMachineParts } from './sim-machine.js';
import { limitsOf } from './small-limits.js';
import type { SimDatabases } from './sqlite/sim-databases.js';

/** Derives the group's seed from that of the plan. */
const GROUPING = 0x960c9;

/** Actions that need the replica's own data directory. */
const DATA_ACTIONS: ReadonlySet<Action['kind']> = new Set(['misstart', 'wipe', 'backup', 'restore', 'revert', 'clone']);

export interface WorldPorts {
  /** The merge procedures of all replicas. */
  readonly procedures: Procedures;
  /** Returns a checksum, such as CRC-32. */
  readonly checksum: (bytes: Uint8Array) => number;
  /** Receives the events of the history as they occur. */
  readonly sink: (event: HistoryEvent) => void;
  /** Makes the SQL databases of a disk; absent: no plan has any. */
  readonly makeDatabases?: ((seed: number) => SimDatabases) | undefined;
}

/** The machines, clients and network of a plan, and their simulated operator. */
export class World {
  readonly scheduler = new Scheduler();
  readonly recorder: Recorder;
  readonly network: ReplicaNetwork;
  readonly links: LinkFaults;
  readonly machines = new Map<string, SimMachine>();
  readonly clients = new Map<string, SimClient>();
  readonly routines = new Routines(this.scheduler, (action) => this.do(action));
  readonly settings: DriverSettings;
  /** Null if the plan demands no progress. */
  readonly progress: ProgressCheck | null;
  readonly operator: ReplicaOperator;
  readonly #plan: Plan;
  readonly #ports: WorldPorts;
  readonly #random: Random;
  readonly #terms: ClusterTerms;
  readonly #expiries: ExpiryCheck | null;
  /** True if replicas maintain their links themselves. They must if hosts move, are hidden or stray. */
  readonly #keepsLinks: boolean;
  readonly #lies = new WeakMap<object, string>();
  readonly #doubles = new Set<SimMachine>();
  /** The replicas that are cut off once so many more of their batches have left a transfer unfinished. */
  readonly #stranding = new Map<string, { left: number; readonly forMs: number }>();
  /** The links that a later action of the plan creates. */
  readonly #unmade: Set<string>;
  /** The operator of the group; null if the run has no group. */
  readonly group: GroupOperator | null;
  /** Null if the run has no devices. */
  readonly fleet: Fleet | null;
  readonly #groupObserver: GroupObserver;
  readonly #groupSpec: SimMachineParts['group'];

  constructor(plan: Plan, ports: WorldPorts) {
    this.#plan = plan;
    this.#ports = ports;
    this.#random = seededRandom(plan.seed);
    this.recorder = new Recorder(this.scheduler, ports.sink);
    this.network = new Network(REPLICA_CALLS, this.scheduler, seededRandom(plan.seed + 1), this.recorder);
    this.links = new LinkFaults(this.network);
    this.operator = new ReplicaOperator({
      scheduler: this.scheduler,
      recorder: this.recorder,
      random: this.#random,
      expected: expectedCodes(plan),
      start: (machine) => this.start(machine),
      end: (machine, how) => this.end(machine, how),
      lose: (machine) => this.lose(machine),
      onStarted: (machine) => this.#recordLifecycle(machine, 'start'),
    });
    const meetings = plan.actions.map(({ action }) => action).filter((action) => action.kind === 'meet');
    this.#unmade = new Set(meetings.map(({ from, to }) => nameLink(from, to)));
    this.#keepsLinks = plan.actions.some(({ action }) => ['move', 'hide', 'nat', 'stray'].includes(action.kind));
    const { tieBreak, clock, retryWindowMs, history, antiEntropyMs, compactMs } = plan;
    const kept = history === 'whole' ? { history } : {};
    this.#terms = { protocol: PROTOCOL_VERSION, cluster: 'simulated', tieBreak, clock, retryWindowMs, ...kept };
    const batchWritesMax = pickOf([2, 7, 50, 4_096], this.#random);
    const small = {
      batchWritesMax,
      // Simulated clients are too few to make a replica pause its notices often.
      unpacedWrites: batchWritesMax === 7 ? 0 : DEFAULT_SETTINGS.unpacedWrites,
      batchBytesMax: pickOf([200, 5_000, 1024 * 1024], this.#random),
    };
    // Over a slow link small batches would consist mostly of vectors. There the link decides their size, as in
    // production.
    const isSlow = plan.actions.some(({ action }) => action.kind === 'pace');
    const isLasting = plan.progressFromMs !== undefined;
    // Progress is promised for the settings of a server.
    const tuning = isLasting ? { heartbeatMs: HEARTBEAT_MS } : isSlow ? {} : small;
    this.settings = { ...DEFAULT_SETTINGS, antiEntropyMs, compactMs, ...tuning };
    const machines = (): readonly SimMachine[] => [...this.machines.values()];
    const { recorder, network, scheduler } = this;
    // The stories of the progress check have no wrong clocks, and no values that expire.
    this.#expiries = clock === 'hybrid' && !isLasting ? new ExpiryCheck(recorder, scheduler) : null;
    const peersOf = (id: string): readonly SimMachine[] => this.peersOf(id);
    this.progress = isLasting ? new ProgressCheck({ plan, network, machines: this.machines, peersOf }) : null;
    const onAccepted: ProgressCheck['accepted'] = (...write) => this.progress?.accepted(...write);
    const grouping = seededRandom(plan.seed ^ GROUPING);
    this.#groupSpec = plan.group === 'none' ? null : { order: plan.group, limits: drawLimits(grouping) };
    for (const id of plan.replicas) this.#join(id);
    this.group = plan.group === 'none' ? null : new GroupOperator({ scheduler, recorder, machines });
    const observer = new GroupObserver(recorder);
    this.#groupObserver = observer;
    for (const planned of plan.clients) {
      const group = plan.group === 'none' ? null : { observer, random: seededRandom(grouping.below(1_000_000_000)) };
      const parts = { planned, clock, retryWindowMs, network, machines, onAccepted, group };
      this.clients.set(planned.id, new SimClient(parts));
    }
    for (const client of this.clients.values()) client.relink();
    this.fleet = (plan.devices ?? []).length === 0 ? null : new Fleet(plan, network, this.machines);
  }

  /** Executes an action of the plan, or skips it if it is currently impossible. */
  do(action: Action): void {
    if (isRoutine(action)) return this.routines.begin(action);
    if (isDeviceAction(action)) return this.fleet?.do(action);
    if ('client' in action) {
      this.clients.get(action.client)?.do(action);
      return;
    }
    switch (action.kind) {
      case 'cut':
      case 'mend':
      case 'clog':
      case 'narrow':
      case 'pace':
      case 'silence':
      case 'mute':
      case 'weather':
        this.#actOnNetwork(action);
        break;
      case 'strand':
        this.#stranding.set(action.replica, { left: action.nth, forMs: action.forMs });
        break;
      case 'sleep':
        this.#sleep(action);
        break;
      case 'skip':
        this.recorder.fault('skip');
        this.scheduler.skipped.wallMs += action.ms;
        break;
      case 'join':
        if (this.machines.has(action.replica)) return;
        this.recorder.fault('join');
        this.#join(action.replica);
        for (const client of this.clients.values()) client.relink();
        break;
      case 'meet':
        this.#meet(action.from, action.to);
        break;
      case 'retire':
        this.#retire(action.replica, action.at);
        break;
      case 'member':
        this.group?.want(action.replica, action.part);
        break;
      case 'lead':
        this.group?.wantLeader(action.replica);
        break;
      default: {
        const machine = this.machines.get(action.replica);
        if (machine !== undefined) this.#actOnMachine(machine, action);
      }
    }
  }

  /** Starts the machine's process. If that fails the operator handles the problem later. */
  start(machine: SimMachine): void {
    if (machine.isRunning) return;
    const failure = machine.start();
    if (failure !== null) this.operator.handleFailedStart(machine, failure);
    else if (machine.isRunning) this.#recordLifecycle(machine, 'start');
  }

  end(machine: SimMachine, how: 'kill' | 'power'): void {
    if (machine.isRunning) this.#recordLifecycle(machine, 'end');
    machine.end(how);
  }

  /** Records that the machine's data is lost, or is about to be. */
  lose(machine: SimMachine): void {
    machine.witness.release();
    machine.forgetSessions();
    this.recorder.lostWrites.lose(machine.id);
    this.#recordLifecycle(machine, 'lost');
  }

  /** Restarts the replicas that an explicit drift limit keeps from syncing, without that limit. */
  liftDriftLimits(): void {
    for (const machine of this.machines.values()) {
      machine.ask((driver) =>
        driver.status((outcome) => {
          const isRefused = outcome.ok && outcome.value.links.some(({ drift }) => drift !== null);
          if (!isRefused || machine.isUnlimited || this.#plan.maxDriftMs === 'default') return;
          machine.isUnlimited = true;
          this.recorder.fault('drift-limit-lifted');
          this.operator.actedAt = this.scheduler.now;
          this.scheduler.after(0, () => {
            this.end(machine, 'kill');
            this.start(machine);
          });
        }),
      );
    }
  }

  /** Kills the clones and twins. */
  endDoubles(): void {
    for (const double of this.#doubles) double.end('kill');
    this.#doubles.clear();
  }

  /** Records the state of the replicas whose logs are no longer than `logSizeMax`. */
  observe(logSizeMax: number): void {
    for (const machine of this.machines.values()) {
      if (machine.replica === null || machine.replica.status.logSize > logSizeMax) continue;
      const state = stateOf(machine, this.scheduler.now, false, this.fleet !== null);
      if (state !== null) this.recorder.history(state);
    }
  }

  /** Records the final state of all replicas. */
  observeEnd(): void {
    this.#groupObserver.end();
    for (const machine of this.machines.values()) {
      for (let left = 1_000; left > 0 && !machine.isSettled; left--) this.scheduler.runUntil(this.scheduler.now + 1);
      machine.witness.release();
      const state = stateOf(machine, this.scheduler.now, true, this.fleet !== null);
      if (state !== null) this.recorder.history(state);
    }
    this.fleet?.observeEnd();
  }

  /** The newest protocol version of any machine, also of one that takes it from its next start on. */
  get newestProtocol(): number {
    return Math.max(...[...this.machines.values()].map(({ protocol }) => protocol));
  }

  #join(id: string): SimMachine {
    const machine = new SimMachine(this.#partsOf(id), this.network.host(id));
    this.machines.set(id, machine);
    // The operator adds a replica with the newest version in use. Peers would refuse an older one until it is upgraded.
    machine.protocol = this.newestProtocol;
    this.start(machine);
    if (!this.#keepsLinks) for (const peer of this.peersOf(id)) peer.linkTo(machine.host);
    return machine;
  }

  #meet(a: string, b: string): void {
    if (!this.#unmade.delete(nameLink(a, b)) || !this.#isLinked(a, b)) return;
    this.recorder.fault('meet');
    this.machines.get(a)?.linkTo(this.network.host(b));
    this.machines.get(b)?.linkTo(this.network.host(a));
  }

  #isLinked(a: string, b: string): boolean {
    const name = nameLink(a, b);
    return !this.#unmade.has(name) && this.#plan.links?.some((link) => nameLink(...link) === name) !== false;
  }

  #partsOf(id: string): SimMachineParts {
    const hasDevices = (this.#plan.devices ?? []).length > 0;
    return {
      id: id as ReplicaId,
      seed: this.#random.below(1_000_000_000),
      network: this.network,
      random: seededRandom(this.#random.below(1_000_000_000)),
      terms: this.#terms,
      settings: this.settings,
      maxDriftMs: this.#plan.maxDriftMs === 'default' ? undefined : this.#plan.maxDriftMs,
      trust: trustOf(id, restrictedIn(this.#plan)),
      expiries: this.#expiries,
      limits: limitsOf(this.#plan),
      onBatch: (machine, sender, exchange, isDiscarded) => {
        if (!isDiscarded) this.progress?.took(machine, sender, exchange);
        if (exchange.batch.more) this.#onUnfinished(sender);
      },
      checksum: this.#ports.checksum,
      stateMachine: kvMachineWith(this.#ports.procedures),
      witness: { recorder: this.recorder, nameOf: hasDevices ? (batch) => this.fleet?.nameOf(batch) : null },
      lies: this.#lies,
      peers: () => this.peersOf(id),
      links: () => this.#linksOf(id),
      keepsLinks: this.#keepsLinks,
      group: this.#groupSpec,
      makeDatabases: this.#plan.sql === 'on' ? (this.#ports.makeDatabases ?? null) : null,
      mayLoseGroup: (machine) => this.group?.mayLose(machine) !== false,
      onDeath: (machine) => {
        this.#recordLifecycle(machine, 'end');
        this.operator.later(() => this.start(machine));
      },
      onNoticed: (machine, code, message) => this.operator.onLoggedError(machine, code, message),
      onIncarnation: (machine) => this.#recordLifecycle(machine, 'start'),
    };
  }

  /** Returns the machines to which a replica is linked. */
  peersOf(id: string): readonly SimMachine[] {
    return [...this.machines.values()].filter((machine) => machine.id !== id && this.#isLinked(id, machine.id));
  }

  /**
   * Returns the hosts of these machines. If the plan names the links, they include the hosts of machines that join
   * later.
   */
  #linksOf(id: string): readonly ReplicaHost[] {
    const links = this.#plan.links?.filter((link) => link.includes(id) && this.#isLinked(...link));
    if (links === undefined) return this.peersOf(id).map(({ host }) => host);
    return links.map(([a, b]) => this.network.host(a === id ? b : a));
  }

  #onUnfinished(sender: string): void {
    const { links, scheduler } = this;
    const stranding = this.#stranding.get(sender);
    if (stranding === undefined || --stranding.left > 0 || scheduler.now >= this.#plan.durationMs) return;
    this.#stranding.delete(sender);
    this.recorder.fault('cut-transfer');

    const ways = this.peersOf(sender).flatMap(({ id }) => [[sender, id] as const, [id, sender] as const]);
    scheduler.after(0, () => {
      for (const [from, to] of ways) links.cut(from, to);
    });
    scheduler.after(stranding.forMs, () => {
      for (const [from, to] of ways) links.heal(from, to);
    });
  }

  #sleep({ who, forMs }: Extract<Action, { kind: 'sleep' }>): void {
    const host = (this.machines.get(who) ?? this.clients.get(who))?.host;
    if (host === undefined || host.process.isDead || host.process.isPaused) return;
    this.recorder.fault('sleep');
    const { process } = host;
    process.sleep();
    this.network.silence(host);
    this.scheduler.after(forMs, () => process.wake());
  }

  #actOnNetwork(
    action: Extract<Action, { kind: 'cut' | 'mend' | 'clog' | 'narrow' | 'pace' | 'silence' | 'mute' | 'weather' }>,
  ): void {
    const { network, links } = this;
    if (action.kind === 'weather') {
      network.conditions = action.weather;
    } else if (action.kind === 'mute') {
      network.host(action.replica).mutedUntil = this.scheduler.now + action.forMs;
    } else {
      const from = network.host(action.from);
      const to = network.host(action.to);
      if (action.kind === 'cut') links.cut(from.name, to.name);
      else if (action.kind === 'mend') links.heal(from.name, to.name);
      else if (action.kind === 'silence') network.silence(from, to);
      else if (action.kind === 'pace') links.slow(from.name, to.name, action.bytesPerSecond === 0 ? null : action);
      else if (action.kind === 'narrow')
        network.wire(from, to).narrowed = { bytes: action.bytes, until: this.scheduler.now + action.forMs };
      else network.wire(from, to).clog(action.forMs);
    }
  }

  #actOnMachine(machine: SimMachine, action: Extract<Action, { readonly replica: string }>): void {
    const { recorder } = this;
    if (machine.data.isAside && DATA_ACTIONS.has(action.kind)) return;
    // A replica without its data could not tell the clusters apart.
    if (DATA_ACTIONS.has(action.kind)) this.bringBack(machine);
    switch (action.kind) {
      case 'stray':
        return this.#stray(machine, action.forMs);
      case 'crash':
        if (!machine.isRunning) return;
        recorder.fault(action.how === 'kill' ? 'crash' : 'power');
        return this.end(machine, action.how);
      case 'start':
        return this.start(machine);
      case 'pause':
        if (machine.isRunning) recorder.fault('pause');
        return machine.host.process.pause();
      case 'resume':
        return machine.host.process.resume();
      case 'move':
        recorder.fault('move');
        this.network.move(machine.host);
        // Clients look up the new address. Replicas do not.
        for (const client of this.clients.values()) client.relink();
        return;
      case 'hide':
        recorder.fault('hide');
        return this.network.hide(machine.host);
      case 'nat':
        recorder.fault('nat');
        machine.host.isBehindNat = true;
        return;
      case 'unhide':
        machine.host.isHidden = false;
        return;
      case 'disk':
        return this.#disk(machine, action);
      case 'wipe':
        if (machine.isRunning) return;
        recorder.fault('wipe');
        this.lose(machine);
        return machine.data.wipe();
      case 'misstart':
        return this.#misstart(machine, action.forMs);
      case 'backup':
        return machine.data.keepBackup();
      case 'restore':
        if (machine.isRunning || machine.data.backup === null) return;
        recorder.fault('restore');
        this.lose(machine);
        machine.data.restore();
        return;
      case 'revert':
        if (machine.isRunning || machine.data.backup === null) return;
        recorder.fault('revert');
        this.lose(machine);
        return machine.data.revert();
      case 'clone':
      case 'twin':
        return this.#double(machine, action);
      case 'clock':
        recorder.fault('clock');
        this.#expiries?.stepped(machine.host.name, action.skewMs - machine.host.skewMs);
        machine.host.skewMs = action.skewMs;
        return;
      case 'horizon':
        recorder.fault('horizon');
        return machine.ask(() => machine.replica?.setHorizon(action.ms, machine.wallMs));
      case 'version':
        machine.protocol = action.protocol;
        return;
      case 'lie':
        machine.byzantine.until = this.scheduler.now + action.forMs;
        return;
    }
  }

  /** Restarts a machine in a foreign cluster. It must have synced with its peers, since a first meeting is allowed. */
  #stray(machine: SimMachine, forMs: number): void {
    const known = (machine.isSettled && machine.replica?.seen().sorted()) || [];
    const peers = this.#linksOf(machine.id);
    const hasMet = ({ name }: ReplicaHost): boolean =>
      known.some(([origin, time]) => replicaIdOf(origin) === name && time > 0);
    if (machine.visited !== null || machine.data.isAside || peers.length === 0 || !peers.every(hasMet)) return;

    this.recorder.fault('stray');
    this.end(machine, 'kill');
    const visited = new ForeignCluster(machine, peers, {
      network: this.network,
      terms: { ...this.#terms, protocol: machine.protocol },
      settings: this.settings,
      name: `foreign-${this.recorder.faults.get('stray')}`,
      createdAt: pickOf([EARLIEST_MS, EPOCH_MS + this.scheduler.now], this.#random),
      refusesUnrelated: this.#random.below(2) === 0,
    });
    machine.visited = visited;
    this.start(machine);
    this.scheduler.after(forMs, () => machine.visited === visited && this.bringBack(machine));
  }

  /** Ends a machine's visit to a foreign cluster, if there is one. */
  bringBack(machine: SimMachine): void {
    const { visited, isRunning } = machine;
    if (visited === null) return;
    visited.end();
    machine.visited = null;
    if (!isRunning) return;
    this.end(machine, 'kill');
    this.start(machine);
  }

  #misstart(machine: SimMachine, forMs: number): void {
    this.recorder.fault('misstart');
    this.end(machine, 'kill');
    this.#recordLoss(machine, 'superseded');
    machine.data.setAside();
    this.start(machine);
    this.scheduler.after(forMs, () => this.startOnOwn(machine));
  }

  /** Restarts the machine on its own data, if it runs on other data. */
  startOnOwn(machine: SimMachine): void {
    if (!machine.data.isAside) return;
    this.end(machine, 'kill');
    machine.witness.release();
    this.recorder.lostWrites.lose(machine.id, machine.origin);
    this.#recordLifecycle(machine, 'lost');
    machine.data.putBack();
    this.start(machine);
  }

  #disk(machine: SimMachine, { fault }: Extract<Action, { kind: 'disk' }>): void {
    if (fault.kind === 'flip' && machine.isRunning) return;
    if (fault.kind !== 'mend' && fault.kind !== 'power' && fault.kind !== 'slow')
      this.recorder.fault(`disk-${fault.kind}`);
    machine.data.injectDiskFault(fault);
  }

  #retire(id: string, at: string): void {
    const retired = this.machines.get(id);
    const asked = this.machines.get(at);
    if (retired === undefined || asked === undefined) return;
    const { incarnation } = retired;
    asked.ask((driver) =>
      driver.retire({ id: id as ReplicaId }, (outcome) => {
        if (!outcome.ok) return;
        this.recorder.fault('retire');
        const { now } = this.scheduler;
        this.recorder.history({ type: 'life', at: now, replica: id, incarnation, event: 'retired' });
        // A replica does not wait for what only the others that it has retired hold.
        this.#recordLoss(retired, 'retired', incarnation, (other) => !driver.isRetired(other.id as ReplicaId));
      }),
    );
  }

  /** Starts another process under the id of the machine: on a copy of its data, or on data of its own. */
  #double(original: SimMachine, { kind, forMs }: Extract<Action, { kind: 'clone' | 'twin' }>): void {
    const parts = {
      ...this.#partsOf(original.id),
      group: null,
      makeDatabases: null,
      onDeath: () => undefined,
      onNoticed: () => undefined,
    };
    let name = `${original.id}~`;
    while (this.network.host(name).endpoint !== null) name += '~';
    const double = new SimMachine(parts, this.network.host(name), kind === 'clone' ? original : undefined);
    if (kind === 'twin') double.data.becomeTwin();
    if (double.start() !== null) return;
    this.recorder.fault(kind);
    if (kind === 'twin') this.#recordLoss(original, 'superseded');
    this.#doubles.add(double);
    this.scheduler.after(forMs, () => {
      if (this.#doubles.delete(double)) double.end('kill');
    });
  }

  #recordLifecycle(machine: SimMachine, event: LifeEvent['event']): void {
    const [{ id, incarnation }, { diskName }, { now }] = [machine, machine.data, this.scheduler];
    this.recorder.event(200, 0, now);
    const disk = diskName === null ? {} : { disk: diskName };
    this.recorder.history({ type: 'life', at: now, replica: id, incarnation, event, ...disk });
    if (event === 'lost') this.#recordLoss(machine, event);
  }

  #recordLoss(
    machine: SimMachine,
    cause: LossEvent['cause'],
    incarnation = machine.incarnation,
    counts = (_other: SimMachine): boolean => true,
  ): void {
    const others = [...this.machines.values()].filter((it) => it !== machine && counts(it));
    const kept = others.map(({ witness }) => witness.durable);
    this.recorder.history({ type: 'loss', at: this.scheduler.now, replica: machine.id, incarnation, cause, kept });
  }
}

function nameLink(a: string, b: string): string {
  return a < b ? `${a} ${b}` : `${b} ${a}`;
}
