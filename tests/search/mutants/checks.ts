import { type Ended, run } from './child.js';
import { type Check, type SearchName, searchNamed } from './mutant.js';
import type { Found } from './search.js';
import type { TestRunner } from './test-runner.js';

export interface Verdict {
  readonly check: Check;
  readonly caught: boolean;
  /** How many seeds were played, from 1 on; null if the check has none. */
  readonly seeds: number | null;
  readonly seconds: number;
  /** What it found, or why it found nothing. */
  readonly says: string;
}

export interface Budget {
  readonly seedsMax: Readonly<Record<SearchName, number>>;
  /** Processor time for a search. A test that takes this long in wall time counts as hung. */
  readonly secondsMax: number;
}

/** The wall time allowed per second of processor time before a check is killed: for load, and its last seed. */
const CLOCK_RATIO_MAX = 5;
const GRACE_SECONDS = 30;

/** A copy of the source tree in which one mutant at a time is tried. */
export interface Lane {
  readonly tree: string;
  readonly tests: TestRunner;
}

export function runCheck(check: Check, lane: Lane, budget: Budget): Promise<Verdict> {
  if (check.kind === 'tests') return runTests(check, lane, budget);
  const { search, seed } = check;
  const all = `1-${budget.seedsMax[search]}`;
  return runSearch(search, seed === null ? all : `${seed},${all}`, lane, budget);
}

/** Plays only these seeds, up to the first that fails. */
export function replaySeeds(name: SearchName, seeds: readonly number[], lane: Lane, budget: Budget): Promise<Verdict> {
  return runSearch(name, seeds.join(), lane, budget);
}

async function runSearch(name: SearchName, seeds: string, { tree }: Lane, { secondsMax }: Budget): Promise<Verdict> {
  const args = ['dist/tests/search/mutants/search.js', name, seeds, `${secondsMax}`];
  const ended = await run(process.execPath, args, tree, CLOCK_RATIO_MAX * secondsMax + GRACE_SECONDS);
  const verdict = { check: searchNamed(name), seconds: ended.seconds } as const;
  if (ended.status !== 0) return { ...verdict, caught: false, seeds: null, says: failure(ended) };
  const { seed, wrong } = JSON.parse(ended.output.trim().split('\n').at(-1) ?? '') as Found;
  return { ...verdict, caught: wrong !== null, seeds: seed, says: wrong ?? 'nothing' };
}

async function runTests(check: Check & { kind: 'tests' }, { tests }: Lane, { secondsMax }: Budget): Promise<Verdict> {
  const begun = performance.now();
  // The test should report a hang before it is killed here.
  const reply = await tests.run(check.file, check.only, secondsMax, CLOCK_RATIO_MAX * secondsMax + GRACE_SECONDS);
  const verdict = { check, seeds: null, seconds: (performance.now() - begun) / 1_000 } as const;
  if (typeof reply === 'string') return { ...verdict, caught: false, says: reply };
  const { failed, errors } = reply;
  if (failed !== null) return { ...verdict, caught: true, says: failed };
  if (reply.passed === 0)
    return { ...verdict, caught: false, says: `no test of ${check.name} ran ${errors.join(' ')}`.trim() };
  return { ...verdict, caught: false, says: passed(reply.passed) };
}

/** Runs these tests of a file, by their full names; or the whole file, in case one depends on earlier tests. */
export async function replayTests(
  file: string,
  names: readonly string[],
  lane: Lane,
  budget: Budget,
): Promise<Verdict> {
  const only = `^(${names.map((name) => name.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')).join('|')})$`;
  const check = { kind: 'tests', name: file, file } as const;
  const alone = await runTests({ ...check, only }, lane, budget);
  return alone.says === passed(names.length) ? alone : runTests({ ...check, only: '' }, lane, budget);
}

function passed(tests: number): string {
  return `${tests} tests passed`;
}

function failure({ timedOut, seconds, output }: Ended): string {
  if (timedOut) return `ended at its time limit, after ${Math.round(seconds)} s`;
  return `did not run: ${output.trim().split('\n').slice(-3).join(' ')}`;
}
