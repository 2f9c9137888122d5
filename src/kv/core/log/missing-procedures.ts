import type { StateMachine } from '../../../base/state-machine.js';

/** The most missing merge procedures that are listed. */
const MISSING_MAX = 64;

/** Tracks the missing merge procedures that operations examined since the start need. */
export class MissingProcedures<Op, Value> {
  readonly #machine: StateMachine<Op, Value>;
  /** By the name of a procedure, an operation that needs it. */
  readonly #operations = new Map<string, Op>();

  constructor(machine: StateMachine<Op, Value>) {
    this.#machine = machine;
  }

  /** Records an operation. True if it needs a missing procedure. */
  note(operation: Op): boolean {
    const lacks = this.#machine.lacks(operation);
    if (lacks !== null && this.#operations.size < MISSING_MAX) this.#operations.set(lacks, operation);
    return lacks !== null;
  }

  /** The sorted names of the procedures that are still missing. */
  names(): readonly string[] {
    if (this.#operations.size === 0) return [];
    for (const [name, operation] of this.#operations) {
      if (this.#machine.lacks(operation) === null) this.#operations.delete(name);
    }
    return [...this.#operations.keys()].sort();
  }
}
