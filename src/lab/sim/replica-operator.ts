import type { BaristaError } from '../../base/errors.js';
import type { Random } from '../../base/random.js';
import { namesForeign } from './foreign-cluster.js';
import type { Recorder } from './recorder.js';
import type { Scheduler } from './scheduler.js';
import type { SimMachine } from './sim-machine.js';

/** The longest time, in milliseconds, until the operator reacts to a problem. */
const OPERATOR_MS_MAX = 20_000;

interface ReplicaOperatorParts {
  readonly scheduler: Scheduler;
  readonly recorder: Recorder;
  readonly random: Random;
  /** The error codes that the faults of the plan explain. */
  readonly expected: ReadonlySet<string>;
  readonly start: (machine: SimMachine) => void;
  readonly end: (machine: SimMachine, how: 'kill' | 'power') => void;
  /** Records that the machine's data is lost, or is about to be. */
  readonly lose: (machine: SimMachine) => void;
  /** Called when the operator has started a machine under a new incarnation. */
  readonly onStarted: (machine: SimMachine) => void;
}

/** The simulated operator of the replicas. It reacts to logged errors and failed starts, after a random delay. */
export class ReplicaOperator {
  /** The time at which the operator last reacted to a problem. */
  actedAt = 0;
  readonly #parts: ReplicaOperatorParts;
  /** Machines whose replica was fenced as a copy. The operator is about to restart them. */
  readonly #fenced = new Set<SimMachine>();

  constructor(parts: ReplicaOperatorParts) {
    this.#parts = parts;
  }

  /** Handles an error that an operator would read in the log. */
  onLoggedError(machine: SimMachine, code: string, message: string): void {
    // Related replicas must never refuse each other.
    const isExpected = this.#parts.expected.has(code) || (code === 'ERR_CLUSTER_MISMATCH' && namesForeign(message));
    if (!isExpected) this.#parts.recorder.failed(`${machine.id} met ${code}: ${message}`);
    // The replica logs the error before it is fenced, in the same step.
    this.#parts.scheduler.after(0, () => this.#handleFenced(machine));
  }

  #handleFenced(machine: SimMachine): void {
    if (machine.replica?.incarnation.copied == null || this.#fenced.has(machine)) return;
    this.#parts.recorder.fault('condemned');
    this.#fenced.add(machine);
    this.later(() => {
      this.#fenced.delete(machine);
      if (machine.isRunning && machine.replica?.incarnation.copied == null) return;
      this.#parts.end(machine, 'kill');
      this.#startNewIncarnation(machine);
    });
  }

  /** Schedules the operator's response to a failed start. */
  handleFailedStart(machine: SimMachine, failure: BaristaError): void {
    this.#parts.recorder.code(failure.code);
    if (failure.code === 'ERR_COPIED') {
      this.#parts.recorder.fault('copy-noticed');
      this.later(() => this.#startNewIncarnation(machine));
    } else if (failure.code === 'ERR_CORRUPT') {
      if (!this.#parts.expected.has('ERR_CORRUPT'))
        this.#parts.recorder.failed(`${machine.id} cannot be opened: ${failure.message}`);
      this.#parts.recorder.fault('damage-noticed');
      this.later(() => this.#repair(machine));
    } else {
      this.later(() => this.#parts.start(machine));
    }
  }

  #repair(machine: SimMachine): void {
    if (machine.isRunning) return;
    this.#parts.lose(machine);
    const isRepaired = this.#parts.random.below(2) === 0 && machine.data.disk.repair();
    this.#parts.recorder.fault(isRepaired ? 'repair' : 'wiped-for-damage');
    if (isRepaired) this.#startNewIncarnation(machine);
    else {
      machine.data.wipe();
      this.#parts.start(machine);
    }
  }

  #startNewIncarnation(machine: SimMachine): void {
    if (machine.isRunning) return;
    const failure = machine.start(true);
    if (failure !== null) this.handleFailedStart(machine, failure);
    else if (machine.isRunning) this.#parts.onStarted(machine);
  }

  later(act: () => void): void {
    this.#parts.scheduler.after(1_000 + this.#parts.random.below(OPERATOR_MS_MAX - 1_000), () => {
      this.actedAt = this.#parts.scheduler.now;
      act();
    });
  }
}
