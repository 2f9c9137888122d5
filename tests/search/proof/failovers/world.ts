import { pickOf, type Random, seededRandom } from '../../../../src/base/random.js';
import { Scheduler } from '../../../../src/lab/sim/scheduler.js';
import { FailoverChecker } from './checker.js';
import type { Environment } from './environment.js';
import { Machine } from './machine.js';
import { ModelGroup } from './model-group.js';
import { Database, OBSTACLES, type WalRecord } from './wal.js';

/** Few histories have a rewind, and fewer complete one. Its steps crash once in this many times, so that a search covers them. */
const RARE_STEP_ODDS: Readonly<Record<string, number>> = { 'rewind 0': 10, 'rewind 1': 5, 'rewind 2': 2 };

/** Members, their network and their clients on virtual time. A seed decides everything. */
export class FailoverWorld implements Environment<Machine> {
  readonly random: Random;
  readonly scheduler: Scheduler = new Scheduler();
  readonly checker: FailoverChecker = new FailoverChecker();
  readonly machines: Machine[];
  readonly group: ModelGroup;
  /** True if standbys and clients connect to the servers directly. */
  readonly isDirect: boolean;
  /** True if the group also has a witness, which never fails. */
  readonly hasWitness: boolean;
  /** Whether a cut link rejects connections, as some firewalls do, or drops packets. */
  readonly cutReply: 'refused' | 'silent';
  /** The speed of all members' clocks. With slow ones, a failover fits into the lease of the former primary. */
  readonly clockRate: number;
  /** The pairs of members that cannot reach each other. */
  readonly cuts: Set<number> = new Set();
  /** The steps of operations at which a machine has crashed. */
  readonly crashSteps: Set<string> = new Set();
  readonly trace: (line: string) => void;
  /** False once the faults have ended. */
  hasFaults = true;
  /** True once a standby has received WAL that it could not replay. */
  hasStranded = false;
  /** The number of databases that initdb has created. */
  created = 0;
  /** Draws the obstacles to replay; null in a history without any. */
  readonly #obstacles: Random | null;
  readonly #slowness: number;
  readonly #stepsPerCrash: number;
  /** A commit that became visible without waiting for the standbys; null if there is none. */
  #cancelled: WalRecord | null = null;

  constructor(seed: number, onTrace?: (line: string) => void) {
    const random = seededRandom(seed);
    this.random = random;
    this.#obstacles = seed % 4 === 1 ? seededRandom(seed + 1) : null;
    this.trace = (line) => onTrace?.(`${this.now} ${line}`);
    this.isDirect = random.below(2) === 0;
    this.cutReply = random.below(2) === 0 ? 'refused' : 'silent';
    this.clockRate = random.below(4) === 0 ? 0.3 : 1;
    this.#slowness = 1 + random.below(4) ** 2;
    this.#stepsPerCrash = 10 + random.below(60);
    const size = [3, 3, 3, 3, 5, 2, 1][random.below(7)] as number;
    this.hasWitness = size === 2 && random.below(4) > 0;
    this.machines = Array.from({ length: size }, (_, at) => new Machine(this, at + 1));
    this.group = new ModelGroup(
      this,
      this.machines.map(({ number }) => number),
    );
    this.#tick();
  }

  get now(): number {
    return this.scheduler.now;
  }

  after(ms: number, run: () => void): void {
    this.scheduler.after(ms, run);
  }

  machine(number: number): Machine {
    return this.machines[number - 1] as Machine;
  }

  latency(): number {
    return 1 + this.random.below(4 * this.#slowness) + (this.isFaulty(200) ? this.random.below(1_500) : 0);
  }

  /** The time of one step of an operation on the data. */
  duration(): number {
    return 1 + this.random.below(30 * this.#slowness);
  }

  /** Returns true once in about `odds` calls, while there are faults. */
  isFaulty(odds: number): boolean {
    return this.hasFaults && this.random.below(odds) === 0;
  }

  pairOf(a: Machine, b: Machine): number {
    return (1 << a.number) | (1 << b.number);
  }

  areConnected(a: Machine, b: Machine): boolean {
    return a === b || !this.cuts.has(this.pairOf(a, b));
  }

  /** Crashes the machine at this step of an operation, now and then. Returns true if it did. */
  mayCrash(machine: Machine, step: string): boolean {
    if (!this.isFaulty(RARE_STEP_ODDS[step] ?? this.#stepsPerCrash)) return false;
    this.crashSteps.add(step);
    this.crashFor(machine, this.random.below(4_000), `crashes at step ${step}`);
    return true;
  }

  crashFor(machine: Machine, ms: number, how: string): void {
    this.trace(`member ${machine.number} ${how}`);
    if (machine.process?.server.isWritable === true) this.#tearWal();
    machine.crash();
    this.after(ms, () => {
      if (this.hasFaults) machine.start();
    });
  }

  /** A primary that fails while it writes may leave a part of a record at any member. */
  #tearWal(): void {
    const random = this.#obstacles;
    if (random === null) return;
    for (const { data } of this.machines)
      if (data?.position != null && random.below(4) > 0) data.obstacle = pickOf(OBSTACLES, random);
  }

  initdb(timeline = 1): Database {
    return new Database(`system ${++this.created}`, timeline);
  }

  /** The members whose proxies pass responses of a primary to clients. */
  get serving(): readonly Machine[] {
    return this.machines.filter(
      ({ process, isAwake }) => isAwake && process?.agent.gate === 'open' && process.server.isWritable,
    );
  }

  #tick(): void {
    this.after(20 + this.random.below(120), () => this.#tick());
    this.group.tick();
    const { serving } = this;
    this.checker.serving(serving);
    for (const machine of serving) this.#read(machine);
    for (const machine of this.machines) {
      this.#write(machine);
      // Standbys lag by different amounts, and some stall.
      if (!this.isFaulty(3)) machine.process?.server.stream(1 + this.random.below(6));
    }
  }

  /** A client reads everything that is visible: the WAL of earlier timelines, and cancelled commits. */
  #read({ data, number }: Machine): void {
    if (data === null) return;
    const [, inherited = 1] = data.history.at(-1) ?? [];
    const record = this.#cancelled;
    this.checker.promise(
      data,
      record !== null && data.at(record.lsn) === record ? Math.max(inherited, record.lsn) : inherited,
      number,
    );
  }

  /** Statements that were sent earlier still execute at a primary whose gate has closed, also while its member is suspended. */
  #write({ process, isAwake, isFull }: Machine): void {
    if (isFull) return;
    if (process === null || !process.server.isWritable || !process.server.isAdmitting || this.random.below(2) === 0)
      return;
    const record = process.server.commit();
    if (!isAwake || !this.isFaulty(30)) return;
    this.#cancelled = record;
    process.agent.hold();
  }
}
