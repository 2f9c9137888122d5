import type { ScriptLine } from '../../src/formats/script-source.js';
import { shrink } from '../testing/explore.js';
import { SHRINK_RUNS_MAX } from '../testing/limits.js';
import { type Answered, type Breach, type Command, commandsOf, Dialogue } from './dialogue.js';
import { NAME_KINDS, type PlanStep, renderPlan } from './plan.js';
import { judgeValues, type Rules } from './value-judge.js';

/** How often a shrunk script is run again, to tell whether its failure depends on timing. */
const REPEATS = 5;

/** Runs the program once, and passes it the dialogue's input. Resolves to remarks on how it ended. */
export type RunProgram = (dialogue: Dialogue) => Promise<readonly string[]>;

/** One run of a script by the program. */
export interface Observed {
  readonly commands: readonly Command[];
  readonly answered: readonly Answered[];
  readonly input: string;
  readonly breach: Breach | null;
}

export interface Shrunk {
  readonly observed: Observed;
  /** The number of runs that followed, and of those that failed too. */
  readonly repeats: number;
  readonly failures: number;
}

/** Runs a script. With `rules` its values are judged; without them, only whether it has results. */
export async function observe(commands: readonly Command[], run: RunProgram, rules: Rules | null): Promise<Observed> {
  // A port that is still taken, or a busy machine, is no fault of the store. So results must be missing twice.
  for (let isRetry = false; ; isRetry = true) {
    const dialogue = new Dialogue(commands);
    const remarks = await run(dialogue);
    const { answered, input, gap } = dialogue;
    const breach = rules && judgeValues(answered, rules);
    if (breach !== null || gap === null) return { commands, answered, input, breach };
    if (isRetry) return { commands, answered, input, breach: { ...gap, reasons: [...gap.reasons, ...remarks] } };
  }
}

export function commandsOfPlan(plan: readonly PlanStep[]): readonly Command[] {
  return commandsOf(renderPlan(plan).map((text, i): ScriptLine => ({ kind: 'text', number: i + 1, text })));
}

/**
 * Shrinks a plan whose run has failed, for as long as `hasTime`. It removes the tail, then whole keys, servers and clients,
 * then runs of steps, and merges names. The result is always a run that was observed, never a prediction.
 */
export async function shrinkPlan(
  plan: readonly PlanStep[],
  first: Observed,
  attempt: (plan: readonly PlanStep[]) => Promise<Observed>,
  hasTime: () => boolean,
): Promise<Shrunk> {
  const { rules } = first.breach as Breach;
  const failsAlike = ({ breach }: Observed): boolean => breach?.rules.some((rule) => rules.includes(rule)) === true;
  // A failure that depends on timing gets more chances in each candidate.
  const tries = hasTime() && failsAlike(await attempt(plan)) ? 1 : 3;
  const tried = new Set([renderPlan(plan).join('\n')]);
  let best = { schedule: plan, observed: first };
  const accept = async (schedule: readonly PlanStep[]): Promise<typeof best | null> => {
    const lines = renderPlan(schedule);
    const text = lines.join('\n');
    const isSame = text === renderPlan(best.schedule).join('\n');
    if (isSame && schedule.length < best.schedule.length) best = { ...best, schedule };
    if (isSame) return best.schedule === schedule ? best : null;
    if (tried.has(text) || tried.size > 2 * SHRINK_RUNS_MAX || lines.length > best.observed.commands.length)
      return null;
    tried.add(text);
    for (let left = tries; left > 0 && hasTime(); left--) {
      const observed = await attempt(schedule);
      if (!failsAlike(observed)) continue;
      best = { schedule, observed };
      return best;
    }
    return null;
  };

  for (let size = Number.POSITIVE_INFINITY; best.observed.commands.length < size;) {
    size = best.observed.commands.length;
    const { schedule, observed } = best;
    const end = schedule.findIndex(
      (_, i) => renderPlan(schedule.slice(0, i + 1)).length >= (observed.breach as Breach).line,
    );
    await accept(schedule.slice(0, end + 1));
    for (const name of ['killServer', 'printStore', ...NAME_KINDS.flat()])
      await accept(best.schedule.filter((step) => !step.includes(name)));
    await shrink(best, accept);
    for (const names of NAME_KINDS)
      for (const [i, from] of names.entries())
        for (const to of names.slice(0, i)) await accept(merged(best.schedule, from, to));
  }

  let [repeats, failures] = [0, 0];
  for (; repeats < REPEATS && (repeats === 0 || hasTime()); repeats++)
    if ((await attempt(best.schedule)).breach !== null) failures += 1;
  return { observed: best.observed, repeats, failures };
}

/** Lets `to` take the part of `from`, if the plan has both. */
function merged(plan: readonly PlanStep[], from: string, to: string): readonly PlanStep[] {
  if (!plan.some((step) => step.includes(to))) return plan;
  return plan
    .filter(([command, id]) => id !== from || !command.endsWith('Server'))
    .map(([command, ...args]) => [command, ...args.map((it) => (it === from ? to : it))]);
}
