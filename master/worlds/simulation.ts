import { type Action, isGroupAction, isSqlAction } from '../../src/lab/sim/actions.js';
import type { Plan } from '../../src/lab/sim/plan.js';
import { PlanScript } from '../../src/lab/sim/script.js';
import type { Counts, Verdict, Violation } from '../../src/lab/sim/verdict.js';
import type { Remarks } from '../cluster/results.js';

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
  async check(): Promise<{ readonly verdict: Verdict; readonly remarks: Remarks }> {
    const script = this.#script;
    this.#script = new PlanScript();
    const plan = script.plan();
    return { verdict: await this.#runAndCheck(plan), remarks: remarksOn(plan) };
  }
}

/** Names the actions that the simulator skips whatever its state, once for each kind. */
function remarksOn({ actions, group, sql }: Plan): Remarks {
  const whyIdle = (action: Action): string | null => {
    if (isSqlAction(action) && sql !== 'on') return 'requires simulate sql on';
    const needsGroup =
      isGroupAction(action) || isSqlAction(action) || action.kind === 'member' || action.kind === 'lead';
    if (needsGroup && group === 'none') return 'requires simulate group';
    return action.kind === 'cut' && action.from === action.to ? 'names one replica twice' : null;
  };
  if (actions.length === 0) return ['the simulation has no actions: schedule some with at'];
  const idle = actions.filter(({ action }) => whyIdle(action) !== null);
  return [...new Set(idle.map(({ action }) => `no effect: ${action.kind} ${whyIdle(action)}`))];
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
