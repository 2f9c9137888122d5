import type { Plan } from '../src/lab/sim/plan.js';
import { PlanScript } from '../src/lab/sim/script.js';
import type { Counts, Verdict, Violation } from '../src/lab/sim/verdict.js';

/** Runs a plan to its end and checks the result. */
export type RunAndCheck = (plan: Plan) => Promise<Verdict>;

/** The simulation that a script plans with `simulate` and `at`, and runs with `check`. */
export class Simulation {
  readonly #runAndCheck: RunAndCheck;
  #script = new PlanScript();

  constructor(runAndCheck: RunAndCheck) {
    this.#runAndCheck = runAndCheck;
  }

  set(settings: readonly string[]): void {
    this.#script.set(settings);
  }

  add(at: string, action: readonly string[]): void {
    this.#script.add(at, action);
  }

  /** Runs the simulation to its end. The next line starts a new one, whatever the result. */
  check(): Promise<Verdict> {
    const script = this.#script;
    this.#script = new PlanScript();
    return this.#runAndCheck(script.plan());
  }
}

/** Formats the result for `check`, one fact per line. */
export function describeVerdict({ hash, operations, faults, checked, rounds, violations }: Verdict): readonly string[] {
  const sum = (counts: Counts): number => Object.values(counts).reduce((total, count) => total + count, 0);
  const counts = `${sum(operations)} operations, ${sum(faults)} faults, ${sum(checked)} checks, agreement after ${rounds} rounds`;
  if (violations.length === 0) return [`ok ${hash} ${counts}`];
  return [`failed ${hash}`, ...violations.map(describeViolation)];
}

export function describeViolation({ check, message, count }: Violation): string {
  return `violation ${check}${count > 1 ? `, the first of ${count}` : ''}: ${message}`;
}
