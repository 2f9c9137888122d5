import { chmodSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { apart, type Build, build, install, uninstall } from './builds.js';
import { type Budget, type Lane, replaySeeds, replayTests, runCheck, type Verdict } from './checks.js';
import { endAll } from './child.js';
import { type Check, type Mutant, readMutants, SEARCHES, type SearchName, searchNamed } from './mutant.js';
import { TestRunner } from './test-runner.js';
import { compile, copyTree, plant, pull } from './tree.js';

/*
 * Plants one bug after the other and says which checks see it:
 * npm run mutants [-- NAME...] [--budget short|long]
 */

const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));
/** So many mutants are tried at a time. */
const LANES = 2;

const BUDGETS: Readonly<Record<string, Budget>> = {
  // Far enough for each bug that is there, and not as far as `npm run test:long`.
  short: {
    seedsMax: {
      simulator: 20,
      schedules: 2_000,
      sessions: 2_000,
      membership: 800,
      batches: 800,
      lives: 500,
      databases: 20,
    },
    secondsMax: 120,
  },
  long: {
    seedsMax: {
      simulator: 10_000,
      schedules: 2_000_000,
      sessions: 200_000,
      membership: 50_000,
      batches: 50_000,
      lives: 100_000,
      databases: 5_000,
    },
    secondsMax: 600,
  },
};
const SIMULATOR = searchNamed('simulator');

interface Trial {
  readonly mutant: Mutant;
  /** What the checks say, up to the first that sees the bug; with a long budget all of them. */
  readonly verdicts: readonly Verdict[];
  /** Why it could not be planted; null if it could. */
  readonly failure: string | null;
}

async function main(): Promise<boolean> {
  const { values, positionals } = parseArgs({
    options: { budget: { type: 'string', default: 'short' } },
    allowPositionals: true,
  });
  const budget = BUDGETS[values.budget];
  const all = readMutants(join(ROOT, 'tests/search/mutants/bugs'));
  const unknown = positionals.filter((name) => !all.some((mutant) => mutant.name === name));
  if (budget === undefined || unknown.length > 0) {
    say('usage: npm run mutants [-- NAME...] [--budget short|long]');
    if (unknown.length > 0) say(`there is no ${unknown.join(', ')}`);
    return false;
  }
  const mutants = positionals.length === 0 ? all : all.filter(({ name }) => positionals.includes(name));
  const isLong = values.budget === 'long';
  const folder = mkdtempSync(join(tmpdir(), 'barista-mutants-'));
  process.on('exit', () => {
    endAll();
    rmSync(folder, { recursive: true, force: true });
  });
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => process.exit(1));
  // Its reader may leave early, as `head` does.
  process.stdout.on('error', () => process.exit(1));

  // What tests leave behind goes with it.
  process.env['TMPDIR'] = folder;
  // A PostgreSQL server that root starts runs as another user, and must reach its data.
  chmodSync(folder, 0o711);
  const lanes = Array.from({ length: LANES }, (_, lane) => {
    const tree = join(folder, `${lane}`);
    copyTree(ROOT, tree);
    return { tree, tests: new TestRunner(tree) };
  });
  await compileAll(lanes);
  const built = await inLanes(apart(mutants), lanes, (group, { tree }) => build(group, ROOT, tree));
  const builds = new Map(built.flat().map((it) => [it.mutant, it]));
  await compileAll(lanes);
  say(`${builds.size} mutants built`);
  const trials = await inLanes(mutants, lanes, (mutant, lane) =>
    tryMutant(builds.get(mutant) as Build, lane, budget, isLong),
  );
  report(trials);
  const isSound = await checkUnmutated(trials, lanes, budget);
  for (const { tests } of lanes) await tests.close();
  return isSound && trials.every(isCaught);
}

/** As they are, without a bug. */
async function compileAll(lanes: readonly Lane[]): Promise<void> {
  for (const { tree } of lanes) {
    const broken = await compile(tree);
    if (broken !== null) throw new Error(broken);
  }
}

/** A check that saw a bug must pass without one, or it would see one anywhere: each of those tests, and each seed. */
async function checkUnmutated(trials: readonly Trial[], lanes: readonly Lane[], budget: Budget): Promise<boolean> {
  const tests = new Map<string, Set<string>>();
  const seeds = new Map<SearchName, Set<number>>();
  for (const { check, caught, seeds: seed, says } of trials.flatMap(({ verdicts }) => verdicts)) {
    if (!caught) continue;
    if (check.kind === 'tests') tests.set(check.file, (tests.get(check.file) ?? new Set()).add(says));
    else if (seed !== null) seeds.set(check.search, (seeds.get(check.search) ?? new Set()).add(seed));
  }
  const replays = [
    ...Array.from(seeds, ([name, own]) => async (lane: Lane) => {
      const verdict = await replaySeeds(name, [...own], lane, budget);
      const isWhole = !verdict.caught && verdict.seeds === [...own].at(-1);
      return isWhole ? null : `${name} says of seed ${verdict.seeds}: ${verdict.says}`;
    }),
    ...Array.from(tests, ([file, own]) => async (lane: Lane) => {
      const { caught, says } = await replayTests(file, [...own], lane, budget);
      return caught || !says.endsWith(' passed') ? `${file} says: ${says}` : null;
    }),
  ];
  const wrong = (await inLanes(replays, lanes, (replay, lane) => replay(lane))).filter((it) => it !== null);
  for (const what of wrong) say(`unmutated, ${what}`);
  return wrong.length === 0;
}

async function tryMutant(made: Build, lane: Lane, budget: Budget, isLong: boolean): Promise<Trial> {
  const { mutant } = made;
  const failure = made.failure ?? plant(mutant, lane.tree);
  const verdicts: Verdict[] = [];
  if (failure === null) {
    install(made, lane.tree);
    lane.tests.noteChanges(mutant.changes);
    for (const check of checksFor(mutant, isLong)) {
      const verdict = await runCheck(check, lane, budget);
      verdicts.push(verdict);
      if (verdict.caught && !isLong) break;
    }
    uninstall(made, ROOT, lane.tree);
    pull(mutant, ROOT, lane.tree);
    lane.tests.noteChanges(mutant.changes);
  }
  const trial = { mutant, verdicts, failure };
  say(`${isCaught(trial) ? 'caught' : 'NOT CAUGHT'}  ${mutant.name}: ${failure ?? verdicts.map(lineOf).join('; ')}`);
  return trial;
}

/** The checks that the patch names; with a long budget also every search, and first the simulator, if the bug is in what they run. */
function checksFor({ checks, isSimulated }: Mutant, isLong: boolean): readonly Check[] {
  if (!isSimulated || !isLong) return checks;
  const named = checks.map((check) => (check.kind === 'search' ? check.search : null));
  const others = SEARCHES.filter((search) => !named.includes(search)).map(searchNamed);
  return [SIMULATOR, ...[...checks, ...others].filter(({ name }) => name !== SIMULATOR.name)];
}

function isCaught({ verdicts }: Trial): boolean {
  return verdicts.some(({ caught }) => caught);
}

/** What each check said, as a table for docs/internals/testing/README.md. */
function report(trials: readonly Trial[]): void {
  say('\n| mutant | simulator | other check | time |\n|---|---|---|---|');
  for (const { mutant, verdicts, failure } of trials) {
    const simulator = verdicts.find(({ check }) => check.name === SIMULATOR.name);
    const others = verdicts.filter((verdict) => verdict !== simulator);
    const other = others.find(({ caught }) => caught) ?? others.at(-1);
    const cells = [simulator, other].map((verdict) => (verdict === undefined ? '' : cellOf(verdict)));
    const seconds = verdicts.reduce((sum, verdict) => sum + verdict.seconds, 0);
    say(`| ${mutant.name} | ${failure ?? cells[0]} | ${cells[1]} | ${seconds.toFixed(1)} s |`);
  }
  const caught = trials.filter(isCaught).length;
  const bySimulator = trials.flatMap(({ verdicts }) => verdicts.filter(({ check }) => check.name === SIMULATOR.name));
  const ofThem = `${bySimulator.filter((verdict) => verdict.caught).length} of the ${bySimulator.length} it was shown`;
  say(
    `\n${caught} of ${trials.length} mutants caught${bySimulator.length === 0 ? '' : `; by the simulator ${ofThem}`}`,
  );
}

function cellOf({ check, caught, seeds, says }: Verdict): string {
  const name = check.name === SIMULATOR.name ? '' : `${check.name}: `;
  if (seeds === null) return `${name}${says}`;
  return caught ? `${name}seed ${seeds}` : `${name}not in ${seeds} seeds`;
}

function lineOf(verdict: Verdict): string {
  const { check, caught, seeds, says } = verdict;
  const what = caught && seeds !== null ? ` (${says.split('\n')[0]?.slice(0, 160)})` : '';
  return `${check.name === SIMULATOR.name ? 'simulator: ' : ''}${cellOf(verdict)}${what}`;
}

/** Works on one item in each lane at a time. The results are in the order of the items. */
async function inLanes<T, R>(
  items: readonly T[],
  lanes: readonly Lane[],
  work: (item: T, lane: Lane) => Promise<R>,
): Promise<readonly R[]> {
  const results: R[] = [];
  let next = 0;
  const goThrough = async (lane: Lane): Promise<void> => {
    for (let at = next++; at < items.length; at = next++) results[at] = await work(items[at] as T, lane);
  };
  await Promise.all(lanes.map(goThrough));
  return results;
}

function say(line: string): void {
  process.stdout.write(`${line}\n`);
}

process.exitCode = (await main()) ? 0 : 1;
