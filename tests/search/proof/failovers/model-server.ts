import { BaristaError } from '../../../../src/base/errors.js';
import { assert, type Done, fail, succeed } from '../../../../src/base/outcome.js';
import type { Agent } from '../../../../src/group/postgres/failover/agent.js';
import type {
  DataStatus,
  Inspection,
  PrimaryConfig,
  PrimaryStatus,
  Replayed,
  Server,
  ServerFault,
  StandbyStatus,
  Upstream,
} from '../../../../src/group/postgres/failover/ports.js';
import { quorumOf } from '../../../../src/group/postgres/failover/record.js';
import type { History, Lsn, Position } from '../../../../src/group/postgres/failover/timeline.js';
import type { Environment } from './environment.js';
import { type Database, SEGMENT_RECORDS, type WalRecord } from './wal.js';

const HUNG = new BaristaError('ERR_TIMEOUT', 'PostgreSQL does not respond');
const FAILED = new BaristaError('ERR_START', 'the operation failed', { advice: 'It is tried again.' });
const FULL: ServerFault = { kind: 'space', message: 'the disk is full' };

/** The machine that a server runs on: its disk, and the member's process. */
interface ServerMachine {
  readonly number: number;
  readonly isAwake: boolean;
  readonly hasBadSetting: boolean;
  readonly isFull: boolean;
  data: Database | null;
  dataStatus: DataStatus | null;
  stamp: number;
  readonly process: {
    readonly server: ModelServer;
    readonly agent: Agent;
    after(ms: number, run: () => void): void;
  } | null;
}

/** The state of a running server, which a crash loses. */
interface Running {
  role: 'primary' | 'standby';
  isHung: boolean;
  /** True once new transactions get IDs that no earlier primary has assigned. */
  hasSkippedXids: boolean;
  /** For a primary: the configuration in effect, the position that each standby has flushed, and the commits that wait. */
  config: PrimaryConfig | null;
  readonly flushed: Map<number, Lsn>;
  waiting: WalRecord[];
  /** For a standby: its source, and the time until which it still streams from there after a fence. */
  source: { readonly upstream: Upstream; readonly member: number | null } | null;
  fencedAt: number | null;
  streamedAt: number;
}

/**
 * Models PostgreSQL for one process of a member: timelines, streaming, synchronous commits, base backups, rewinds and
 * promotions. Each operation is a sequence of steps, and the machine may crash between any two.
 */
export class ModelServer implements Server {
  readonly settings = '';
  readonly gap = null;
  isAdmitting = false;
  isStranded = false;
  readonly #world: Environment<ServerMachine>;
  readonly #machine: ServerMachine;
  #running: Running | null = null;
  #fences = 0;
  #isDead = false;

  constructor(world: Environment<ServerMachine>, machine: ServerMachine) {
    this.#world = world;
    this.#machine = machine;
  }

  get role(): Server['role'] {
    return this.#running?.role ?? null;
  }

  get hasData(): boolean {
    return this.#machine.data !== null;
  }

  get dataStatus(): DataStatus | null {
    return this.#machine.dataStatus;
  }

  get directPort(): number | undefined {
    return this.#world.isDirect ? 5432 : undefined;
  }

  get fault(): ServerFault | null {
    return this.#machine.isFull ? FULL : null;
  }

  get #data(): Database {
    assert(this.#machine.data !== null, 'the server runs on data');
    return this.#machine.data;
  }

  /** True if the server is a primary that executes statements. */
  get isWritable(): boolean {
    return this.#running?.role === 'primary' && !this.#running.isHung;
  }

  /** Stops the server. After `isFinal`, nothing that its agent still does reaches the disk. */
  crash(isFinal: boolean): void {
    this.#running = null;
    this.#isDead ||= isFinal;
  }

  hang(): void {
    if (this.#running !== null) this.#running.isHung = true;
  }

  /** Commits a transaction at a primary. It is acknowledged when enough standbys have flushed it. */
  commit(): WalRecord {
    this.#useXid();
    const record = this.#data.append();
    this.#running?.waiting.push(record);
    this.#acknowledge();
    return record;
  }

  #useXid(): void {
    if (this.#running?.hasSkippedXids === false)
      this.#world.checker.fail(`member ${this.#machine.number} commits under an ID that may have been assigned before`);
  }

  /** Streams some WAL, if the server is a standby that reaches its source. */
  stream(recordsMax: number): void {
    const running = this.#running;
    if (running?.role !== 'standby' || running.isHung || running.source === null || this.#machine.isFull) return;
    if (running.fencedAt !== null && this.#world.now >= running.fencedAt) return;
    const { upstream, member } = running.source;
    const primary = this.#reach(upstream, upstream.directPort !== undefined);
    if (primary === null || !this.#data.receive(primary.#data, recordsMax)) return;
    running.streamedAt = this.#world.now;
    // A receiver flushes and acknowledges WAL even if the replay never reaches it.
    const isStuck = this.#data.obstacle !== null && this.#data.lsn < primary.#data.lsn;
    if (isStuck) this.#world.hasStranded = true;
    this.isStranded = isStuck && this.#data.obstacle === 'looping';
    if (member === null) return;
    if (isStuck) this.#world.checker.fail(`member ${member} acknowledges WAL that it cannot replay`);
    primary.#running?.flushed.set(member, this.#data.lsn);
    primary.#acknowledge();
  }

  #acknowledge(): void {
    const running = this.#running;
    if (running?.config == null || running.waiting.length === 0) return;
    const { voters, self } = running.config;
    const isStored = ({ lsn }: WalRecord): boolean =>
      voters.filter((number) => number === self || (running.flushed.get(number) ?? 0) >= lsn).length >=
      quorumOf(voters);
    const last = running.waiting.findLast(isStored);
    if (last === undefined) return;
    running.waiting = running.waiting.filter(({ lsn }) => lsn > last.lsn);
    this.#world.checker.promise(this.#data, last.lsn, this.#machine.number);
  }

  /** Returns the primary if it accepts this member. The proxy checks the epoch; on the direct port the password does. */
  #reach({ member, epoch }: Upstream, isDirect = false): ModelServer | null {
    const machine = this.#world.machine(member);
    const { process } = machine;
    if (process === null || !process.server.isWritable || !this.#world.areConnected(this.#machine, machine))
      return null;
    if (isDirect) return process.server.#running?.config?.epoch === epoch ? process.server : null;
    return machine.isAwake && process.agent.isPrimary && process.agent.epoch === epoch ? process.server : null;
  }

  /** Runs the steps one after the other. A step returns false to fail the operation. */
  #perform<T>(name: string, done: Done<T>, steps: readonly (() => boolean | undefined)[], result: () => T): void {
    const { process } = this.#machine;
    if (this.#isDead || process === null) return;
    const next = (at: number): void => {
      if (this.#world.mayCrash(this.#machine, `${name} ${at}`)) return;
      const step = steps[at];
      if (step === undefined) return done(succeed(result()));
      process.after(this.#world.duration(), () => (step() === false ? done(fail(FAILED)) : next(at + 1)));
    };
    next(0);
  }

  /** Answers a query of the running server. */
  #query<T>(done: Done<T>, answer: (running: Running) => T): void {
    const { process } = this.#machine;
    if (this.#isDead || process === null) return;
    if (this.#running?.isHung === true) return process.after(10_000, () => done(fail(HUNG)));
    const outcome = this.#running === null ? fail<T>(FAILED) : succeed(answer(this.#running));
    process.after(this.#world.latency(), () => done(outcome));
  }

  save(dataStatus: DataStatus): void {
    if (this.#isDead) return;
    if (this.#machine.isFull) throw FAILED;
    this.#machine.dataStatus = dataStatus;
    this.#world.mayCrash(this.#machine, 'save');
  }

  takeSettings(): void {}

  #stamped(data: Database): Database {
    return Object.assign(data, { stamp: this.#machine.stamp });
  }

  create(dataStatus: DataStatus, done: Done<void>): void {
    const clear = (): undefined => void Object.assign(this.#machine, { data: null, dataStatus: null });
    const initdb = (): undefined =>
      void Object.assign(this.#machine, { data: this.#stamped(this.#world.initdb()), dataStatus });
    this.#perform('initdb', done, [clear, initdb], () => undefined);
  }

  adopt(dataStatus: DataStatus, done: Done<void>): void {
    const recover = (): boolean => {
      if (this.hasData) this.#stamped(this.#data).wasStartedByHand = false;
      return this.hasData;
    };
    const save = (): false | undefined => (this.#machine.isFull ? false : void this.save(dataStatus));
    this.#perform('adopt', done, [recover, save], () => undefined);
  }

  copy(upstream: Upstream, dataStatus: DataStatus, keepsOld: boolean, done: Done<void>): void {
    assert(this.#isDead || this.#running === null, 'a running server is not overwritten');
    const fences = this.#fences;
    let copy: Database | null = null;
    const read = (): boolean => {
      const primary = fences === this.#fences ? this.#reach(upstream) : null;
      copy = primary === null ? null : this.#stamped(primary.#data.clone());
      return copy !== null && !this.#machine.isFull;
    };
    const swap = (): undefined => {
      if (!keepsOld) this.#world.checker.discard(this.#machine.data, copy as Database, this.#machine.number);
      Object.assign(this.#machine, { data: copy, dataStatus });
      this.isStranded = false;
    };
    this.#perform('copy', done, [read, read, swap], () => undefined);
  }

  fetchFork(upstream: Upstream, _fork: Lsn, done: Done<boolean>): void {
    let isFetched = false;
    const read = (): boolean => {
      const primary = this.#reach(upstream);
      if (primary === null || this.#machine.isFull) return false;
      isFetched = this.#data.fetchFork(primary.#data);
      return true;
    };
    this.#perform('fetch', done, [() => void this.crash(false), read], () => isFetched);
  }

  isWorthRewinding(done: Done<boolean>): void {
    this.#query(done, () => this.#world.random.below(4) > 0);
  }

  /** Every record of the model is a commit. */
  hasCommits(from: Lsn, end: Position, done: Done<boolean>): void {
    this.#perform('read WAL', done, [], () => end.lsn > from);
  }

  keepWal(_from: Lsn, end: Position, done: Done<void>): void {
    const keep = (): undefined => void Object.assign(this.#data, { keptUpTo: end.lsn });
    this.#perform('keep WAL', done, [keep], () => undefined);
  }

  inspect(done: Done<Inspection>): void {
    this.#perform('inspect', done, [], () => {
      const { hasLeftRecovery, wasStartedByHand, stamp, target } = this.#data;
      return { hasLeftRecovery, wasStartedByHand, isReplaced: stamp !== this.#machine.stamp, timeline: target };
    });
  }

  rewind(upstream: Upstream, done: Done<void>): void {
    if (!this.#isDead && this.#data.keptUpTo < this.#data.needed)
      this.#world.checker.fail(`member ${this.#machine.number} rewinds commits that it has not set aside`);
    const fences = this.#fences;
    const destroy = (): undefined => void Object.assign(this.#data, { isDamaged: true });
    const overwrite = (): boolean => {
      const primary = fences === this.#fences ? this.#reach(upstream) : null;
      if (primary !== null) this.#machine.data = this.#stamped(primary.#data.rewound(this.#world.random.below(3)));
      return primary !== null;
    };
    this.#perform('rewind', done, [destroy, overwrite], () => undefined);
  }

  trim(timeline: number): void {
    if (!this.#isDead) this.#data.trim(timeline);
  }

  #start(role: Running['role'], config: PrimaryConfig | null): boolean {
    assert(this.#running === null, 'one server runs on the data');
    if (this.#machine.isFull) return false;
    this.#data.stamp = ++this.#machine.stamp;
    if (this.#data.isDamaged || this.#machine.hasBadSetting) return false;
    Object.assign(this.#data, { hasLeftRecovery: role === 'primary', wasStartedByHand: false });
    this.#data.recover();
    // As in `LocalServer`, each start closes the direct port.
    this.isAdmitting = false;
    this.#running = {
      role,
      config,
      isHung: false,
      hasSkippedXids: false,
      flushed: new Map(),
      waiting: [],
      source: null,
      fencedAt: null,
      streamedAt: Number.NEGATIVE_INFINITY,
    };
    return true;
  }

  startStandby(done: Done<void>): void {
    // A server that fails exits after it was started.
    this.#perform('start', done, [() => void this.#start('standby', null)], () => undefined);
  }

  startPrimary(config: PrimaryConfig, done: Done<string>): void {
    this.#perform('start', done, [() => this.#start('primary', config)], () => this.#data.system);
  }

  stop(how: 'fast' | 'immediate', done: Done<void>): void {
    const drain = (): undefined => {
      if (how === 'immediate' || !this.isWritable) return;
      this.#data.append();
      for (const { process } of this.#world.machines) for (let i = 0; i < 3; i++) process?.server.stream(1_000);
    };
    this.#perform('stop', done, [drain, () => void this.crash(false)], () => undefined);
  }

  fence(): void {
    this.#fences += 1;
    const running = this.#running;
    if (running?.source == null) return;
    // A direct connection ends only when the server has reloaded its configuration.
    const isDirect = running.source.upstream.directPort !== undefined;
    running.fencedAt ??= this.#world.now + (isDirect ? this.#world.random.below(600) : 0);
  }

  replayed(_isUrgent: boolean, done: Done<Replayed | null>): void {
    this.#query(done, ({ source, fencedAt }) => {
      if (source !== null && (fencedAt === null || this.#world.now < fencedAt)) return null;
      const { position, system, target, obstacle } = this.#data;
      return {
        position,
        system: position === null ? null : system,
        target,
        isTorn: obstacle === 'torn',
        hasGap: false,
      };
    });
  }

  follow(upstream: Upstream, member: number | null): void {
    if (this.#running === null || this.#isDead) return;
    Object.assign(this.#running, { source: { upstream, member }, fencedAt: null });
    this.#data.learn(upstream.timeline, upstream.history);
  }

  standbyStatus(_fork: Lsn, done: Done<StandbyStatus>): void {
    this.#query(done, ({ streamedAt }) => {
      const behind = this.#world.now < streamedAt + 500 ? { bytes: 0, ms: 0 } : null;
      const { position } = this.#data;
      return { isOpen: position !== null, behind: position === null ? null : behind, replayed: position?.lsn ?? 0 };
    });
  }

  canCatchUp(upstream: Upstream, _replayed: Lsn, done: Done<boolean>): void {
    this.#query(done, () => {
      const primary = this.#reach(upstream);
      return (
        primary === null || (primary.#data.system === this.#data.system && primary.#data.hasWalFrom(this.#data.needed))
      );
    });
  }

  promote(config: PrimaryConfig, done: Done<History>): void {
    const running = this.#running;
    const isRunning = (): boolean => running !== null && running === this.#running && !running.isHung;
    const fork = (): boolean => isRunning() && this.#data.fork(config.epoch);
    const open = (): boolean => {
      if (running === null || !isRunning()) return false;
      this.#data.append();
      this.#data.hasLeftRecovery = true;
      Object.assign(running, { role: 'primary', config, source: null });
      return true;
    };
    this.#perform('promote', done, [fork, open], () => this.#data.history);
  }

  primaryStatus(config: PrimaryConfig, flushes: boolean, done: Done<PrimaryStatus>): void {
    this.#query(done, (running) => {
      if (flushes) this.#useXid();
      const isConfigured = running.config?.voters.join() === config.voters.join();
      // A reload takes effect a moment later.
      if (!isConfigured) this.#world.after(this.#world.duration(), () => Object.assign(running, { config }));
      return {
        isConfigured,
        flushed: this.#data.lsn,
        standbys: new Map(running.flushed),
        xid: 0,
        hasCommitted: false,
        waits: { writers: 0, forLock: false, forDisk: false, forStandbys: false },
      };
    });
  }

  skipXids(_xid: number, done: Done<number>): void {
    this.#query(done, (running) => {
      running.hasSkippedXids = true;
      return 0;
    });
  }

  checkpoint(done: Done<void>): void {
    const recycle = (): undefined => {
      if (this.isWritable) this.#data.recycle(4 * SEGMENT_RECORDS);
    };
    this.#perform('checkpoint', done, [recycle], () => undefined);
  }

  admit(isAdmitted: boolean): void {
    this.isAdmitting = isAdmitted;
  }
}
