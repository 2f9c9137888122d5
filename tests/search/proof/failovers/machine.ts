import { Agent, TICK_MS } from '../../../../src/group/postgres/failover/agent.js';
import type { DataStatus, Group } from '../../../../src/group/postgres/failover/ports.js';
import type { Environment } from './environment.js';
import { ModelServer } from './model-server.js';
import type { Database } from './wal.js';

/** The environment of a machine, with the consensus group that its process joins. */
interface GroupEnvironment extends Environment<Machine> {
  readonly group: {
    portOf(machine: Machine, process: Process): Group;
    snapshotIndex(applied: number): number;
  };
}

/** One run of a member's process, from its start to its crash. */
export class Process {
  readonly server: ModelServer;
  readonly agent: Agent;
  /** The last index that it has applied, and the member that it believes to be the leader. */
  applied: number;
  leader: number | null = null;
  readonly #world: GroupEnvironment;
  readonly #machine: Machine;

  constructor(world: GroupEnvironment, machine: Machine, applied: number) {
    this.#world = world;
    this.#machine = machine;
    this.applied = applied;
    this.server = new ModelServer(world, machine);
    const say = (_: unknown, message: string): void => world.trace(`member ${machine.number}: ${message}`);
    this.agent = new Agent({
      group: world.group.portOf(machine, this),
      server: this.server,
      clock: { now: () => world.now * machine.clockRate },
      random: world.random,
      log: { info: say, warn: say },
      port: 1,
      hasDirectClients: world.isDirect,
      endSessions: () => undefined,
    });
    this.#tick();
  }

  /** Runs `run` later, unless the process has exited by then. A suspended process runs it when it resumes. */
  after(ms: number, run: () => void): void {
    const machine = this.#machine;
    this.#world.after(ms, () => {
      if (machine.process !== this) return;
      if (machine.isAwake) run();
      else this.after(machine.suspendedUntil - this.#world.now, run);
    });
  }

  #tick(): void {
    this.after(TICK_MS + this.#world.random.below(2 * TICK_MS), () => {
      this.agent.tick();
      this.#tick();
    });
  }
}

/** A member's machine: its disk, and the process that runs on it. */
export class Machine {
  readonly number: number;
  /** The speed of its clock. The lease tolerates 5 % between two members. */
  readonly clockRate: number;
  data: Database | null = null;
  dataStatus: DataStatus | null = null;
  /** The current stamp of its data, which is stored elsewhere. */
  stamp = 0;
  /** A copy of its data directory that an operator has taken. */
  backup: Pick<Machine, 'data' | 'dataStatus'> | null = null;
  process: Process | null = null;
  suspendedUntil = 0;
  /** True while PostgreSQL cannot start. */
  hasBadSetting = false;
  /** True while the disk of PostgreSQL is full. */
  isFull = false;
  readonly #world: GroupEnvironment;
  #applied = 0;

  constructor(world: GroupEnvironment, number: number) {
    this.#world = world;
    this.number = number;
    this.clockRate = world.clockRate * (0.98 + world.random.below(41) / 1_000);
  }

  get isAwake(): boolean {
    return this.process !== null && this.#world.now >= this.suspendedUntil;
  }

  start(): void {
    if (this.process !== null) return;
    this.suspendedUntil = 0;
    this.process = new Process(this.#world, this, this.#world.group.snapshotIndex(this.#applied));
  }

  crash(): void {
    this.#applied = this.process?.applied ?? this.#applied;
    this.process?.server.crash(true);
    this.process = null;
  }
}
