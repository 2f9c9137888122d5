import { randomInt } from 'node:crypto';
import { checkScript } from '../../../master/check-script.js';
import { STEPS_MAX } from '../../../master/picture/limits.js';
import { type Breach, commandsOf, ScriptMistake } from '../../../master/program/dialogue.js';
import { describeBreach, drawObserved, judgeExpectations } from '../../../master/program/explanation.js';
import { type PlanStep, planOf, TRIVIAL_PLAN } from '../../../master/program/plan.js';
import { commandsOfPlan, type Observed, observe, type RunProgram, shrinkPlan } from '../../../master/program/search.js';
import { whyUnjudged } from '../../../master/program/value-judge.js';
import { type Failure, failureOf } from '../../../master/testing/judge.js';
import { sourceOf } from '../../../master/testing/play.js';
import { hasChecks } from '../../../master/testing/test-script.js';
import { BaristaError } from '../../base/errors.js';
import { formatCount, plural } from '../../base/printable.js';
import { settingsOf } from '../lab/script-options.js';
import { printMessage } from '../print-message.js';
import { FailureFolder, failedWith } from './failure-folder.js';
import { runProgram } from './program-process.js';
import type { Verdict } from './reporters.js';
import type { LoadedScript } from './script-files.js';
import type { TestRequest } from './test-command.js';

const PROGRESS_MS = 5_000;
/** No further candidate is tried after this long, since each run of a stalling program takes the whole time limit. */
const SHRINK_MS_MAX = 180_000;
const SEEDS = 1_000_000_000;

/** Tests another store's master, which `--program` names. Only one run is active at a time: such programs use fixed ports. */
export class ProgramTester {
  readonly #request: TestRequest;
  readonly #stop: AbortSignal;
  readonly #folder: FailureFolder;
  readonly #run: RunProgram;

  constructor(program: string, request: TestRequest, stop: AbortSignal) {
    this.#request = request;
    this.#stop = stop;
    this.#folder = new FailureFolder(request.failures);
    this.#run = (dialogue) => runProgram(program, dialogue, request.timeLimit, stop);
  }

  /** Throws ERR_OPTION if the program cannot run a trivial script. That is no verdict on its protocol. */
  async checkFormat(): Promise<void> {
    const observed = await observe(commandsOfPlan(TRIVIAL_PLAN), this.#run, null);
    const [get, store] = observed.answered.slice(-2).map(({ answers }) => answers);
    const isStoreUnread = get?.[0]?.value === 'v1' && store?.length === 0;
    const reasons = ['printStore must print one line KEY:VALUE for each key.'];
    const breach = observed.breach ?? (isStoreUnread ? { rules: [], line: TRIVIAL_PLAN.length, reasons } : null);
    if (breach === null) return;
    const { details } = describeBreach(observed, breach);
    const advice = [
      'It must read a script from standard input, and print each result as a line KEY:VALUE.',
      ...details,
    ];
    throw new BaristaError('ERR_OPTION', 'the program cannot run a trivial script', { advice: advice.join('\n  ') });
  }

  /** Runs generated scripts up to the first that fails, and shrinks that one. */
  async search(): Promise<Verdict> {
    const { scripts, seed: first = randomInt(SEEDS) } = this.#request;
    printMessage(`testing with ${plural(scripts, 'script')} from --seed ${first}`);
    let [doing, runs] = ['', 0];
    const progress = setInterval(() => printMessage(`${doing}, ${plural(runs, 'run')} so far`), PROGRESS_MS);
    using _ = { [Symbol.dispose]: () => clearInterval(progress) };
    const attempt = (plan: readonly PlanStep[]): Promise<Observed> => {
      runs += 1;
      return observe(commandsOfPlan(plan), this.#run, this.#request);
    };
    for (let seed = first; seed < first + scripts; seed++) {
      const which = `script ${formatCount(seed - first + 1)} of ${formatCount(scripts)}`;
      doing = `running ${which}`;
      const plan = planOf(seed);
      const found = await attempt(plan);
      if (found.breach === null) continue;

      doing = `shrinking ${which}, which fails`;
      const until = performance.now() + SHRINK_MS_MAX;
      const { observed, repeats, failures } = await shrinkPlan(plan, found, attempt, () => performance.now() < until);
      const notes = [
        `Found by ${which} (--seed ${seed}), and shrunk from ${found.commands.length} to ${observed.commands.length} lines.`,
        `It failed again in ${failures} of ${plural(repeats, 'run')}${failures < repeats ? ', so it depends on timing' : ''}.`,
      ];
      // The report has no file to which the line could refer.
      const failure = describeBreach(observed, observed.breach as Breach);
      const described = { ...failure, line: null, message: `line ${failure.line} ${failure.message}` };
      return failedWith([described], notes, this.#stop, async () => {
        const name = this.#folder.nameFor('generated', `seed-${seed}`);
        const script = observed.commands.map(({ text }) => `${text}\n`).join('');
        return [`replay: ${this.#folder.write(`${name}.txt`, script)}`, ...(await this.#save(name, observed, []))];
      });
    }
    return { status: 'passed', failures: [], notes: [`${plural(scripts, 'script')} from --seed ${first}`] };
  }

  /** Runs a script, and checks its expectations. One without any is judged by its values. */
  async test(script: LoadedScript): Promise<Verdict> {
    const notes =
      script.options.length > 0 ? ["the options lines are Barista's own, and the program does not get them"] : [];
    try {
      const commands = commandsOf(script.lines);
      const isByValues = !hasChecks(script);
      if (isByValues) {
        const unjudged = whyUnjudged(commands);
        const why = unjudged && `in line ${unjudged.line}, ${unjudged.reason}`;
        const isSilent = !commands.some(({ name }) => name === 'get' || name === 'printStore');
        const size = commands.length > STEPS_MAX ? `it has more than ${plural(STEPS_MAX, 'command')}` : null;
        const obstacle = size ?? why ?? (isSilent ? 'it prints nothing' : null);
        if (obstacle !== null)
          return {
            status: 'unchecked',
            failures: [],
            notes: [`its values cannot be judged: ${obstacle}. Add expect lines`],
          };
        await this.#checkNames(script);
      }

      const observed = await observe(commands, this.#run, isByValues ? this.#request : null);
      const { breach, answered } = observed;
      const unmet = breach === null && !isByValues ? judgeExpectations(script, answered) : [];
      const failures = breach === null ? unmet : [describeBreach(observed, breach)];
      if (failures.length === 0) return { status: 'passed', failures, notes };
      const save = (): Promise<readonly string[]> =>
        this.#save(this.#folder.nameFor(script.path, 'failed'), observed, unmet);
      return await failedWith(failures, notes, this.#stop, save);
    } catch (thrown) {
      if (!(thrown instanceof ScriptMistake)) throw thrown;
      return { status: 'failed', failures: [failureOf(thrown.line, thrown.error)], notes };
    }
  }

  /** The judge relies on the script's IDs and links, so a typo must not count against the program. */
  async #checkNames({ lines }: LoadedScript): Promise<void> {
    const mistakes: ScriptMistake[] = [];
    const source = sourceOf(lines, () => this.#stop.aborted || mistakes.length > 0);
    await checkScript(source, 'simulated', settingsOf([], {}).cluster, (line, error) =>
      mistakes.push(new ScriptMistake(line, error)),
    );
    if (mistakes[0] !== undefined) throw mistakes[0];
  }

  /** Writes the program's exact input, and the picture of the run. Returns notes on them. */
  async #save(name: string, observed: Observed, unmet: readonly Failure[]): Promise<readonly string[]> {
    const notes = [`input: ${this.#folder.write(`${name}.input`, observed.input)}`];
    if (!this.#request.pictures) return notes;
    const { breach } = observed;
    const marks =
      breach === null
        ? unmet.map(({ line, message, details }) => ({ line: line ?? 0, reasons: [message, ...details] }))
        : [{ line: breach.line, reasons: [`violates ${breach.rules.join(' or ')}`, ...breach.reasons] }];
    const page = await drawObserved(`barista test --program, ${name}`, observed, marks);
    return [...notes, `picture: ${this.#folder.write(`${name}.html`, page)}`];
  }
}
