import { RETRY_WINDOW_MS_DEFAULT } from '../../src/base/limits.js';
import { printable } from '../../src/base/printable.js';
import type { ScriptLine } from '../../src/formats/script-source.js';
import type { ClusterOptions } from '../cluster/cluster.js';
import { findCommand } from '../commands/commands.js';
import { isExpectation } from '../commands/expect-commands.js';
import { WRITE_COMMANDS } from '../commands/write-commands.js';
import { partsOf } from '../parsing/expect-line.js';
import { assertionsIn, linesWith, wordsIn } from './test-script.js';

/* Finds the parts of a script that look like a test of something, and cannot be one. */

/** The options that a simulation takes from its own `simulate` lines instead. */
const NOT_FOR_SIMULATIONS = /^--(?!world|procedures)/;

interface IdleLine {
  readonly line: number;
  readonly message: string;
}

/** `lastLine` is the last command that ran, and `failed` has the lines of those that failed. */
export function idleLines(
  lines: readonly ScriptLine[],
  lastLine: number,
  failed: ReadonlySet<number>,
): readonly IdleLine[] {
  const ran = (command: string): readonly number[] =>
    linesWith(lines, command)
      .map(({ number }) => number)
      .filter((number) => number <= lastLine);
  const found: IdleLine[] = [];
  const skipped =
    ran('done').includes(lastLine) && !failed.has(lastLine)
      ? assertionsIn(lines).find(({ number }) => number > lastLine)
      : undefined;
  if (skipped !== undefined) {
    const message = `this expectation is never checked, because the script ends at line ${lastLine}`;
    found.push({ line: skipped.number, message });
  }
  const lastCheck = ran('check').at(-1) ?? 0;
  const planned = [...ran('simulate'), ...ran('at')].find((number) => number > lastCheck && !failed.has(number));
  if (planned !== undefined) found.push({ line: planned, message: 'this simulation never runs: add check after it' });
  for (const line of linesWith(lines, 'expectNot')) {
    const why = line.kind === 'text' ? whyNeverPrinted(partsOf(line.text).expected, commandBefore(lines, line)) : null;
    if (why !== null) found.push({ line: line.number, message: `this expectation cannot fail, because ${why}` });
  }
  return found;
}

function commandBefore(lines: readonly ScriptLine[], { number }: ScriptLine): readonly string[] {
  for (let at = number - 2; at >= 0; at--) {
    const words = wordsIn(lines[at] as ScriptLine) ?? [''];
    if (words.length > 0 && !isExpectation(words[0])) return words;
  }
  return [];
}

function whyNeverPrinted(output: string, [name = '', , key = '']: readonly string[]): string | null {
  const command = findCommand(name);
  if (command === undefined) return null;
  if (name === 'batch' && output.endsWith(':ERR_NODE')) return null;
  if (WRITE_COMMANDS.includes(command)) return output.endsWith(':ERR_DEP') ? null : `${name} prints only KEY:ERR_DEP`;
  if (command.prints === null) return output.startsWith('ERR_') ? null : `${name} prints nothing`;
  const prefix = `${printable(key)}:`;
  if (name.startsWith('get') && !output.startsWith(prefix)) return `the output of ${name} begins with ${prefix}`;
  return /^(?:KEY|PATH):/.test(command.prints) && !output.includes(':') ? `${name} prints KEY:VALUE` : null;
}

/** Describes each of the options that has no effect on this script. `cluster` has the settings that result from them. */
export function idleOptions(
  lines: readonly ScriptLine[],
  options: readonly string[],
  cluster: ClusterOptions,
): readonly string[] {
  const clients = linesWith(lines, 'joinClient');
  const has = (command: string): boolean => linesWith(lines, command).length > 0;
  const onlySimulates = has('simulate') && !has('joinServer') && !has('joinServers');
  const whyIdle = (option: string): string | null => {
    if (onlySimulates && NOT_FOR_SIMULATIONS.test(option)) return 'a simulation takes its settings from simulate';
    if (option === '--max-drift' && cluster.clock === 'logical') return 'it requires --clock hybrid';
    if (option === '--update-notices' && cluster.antiEntropyMs === null) return 'it requires --anti-entropy';
    const isOverridden = option === '--guarantees' && clients.every((line) => wordsIn(line)?.length === 4);
    return isOverridden ? 'it applies only to a joinClient without guarantees of its own' : null;
  };
  return [...new Set(options)].flatMap((option) => {
    const why = whyIdle(option);
    return why === null ? [] : [`${option} has no effect: ${why}`];
  });
}

/** Describes a `compact` that the default retry window keeps from doing more than `stabilize`. */
export function idleCompactions(
  lines: readonly ScriptLine[],
  { clock, retryWindowMs }: ClusterOptions,
): readonly string[] {
  const [first] = linesWith(lines, 'compact');
  if (first === undefined || retryWindowMs < RETRY_WINDOW_MS_DEFAULT) return [];
  const sleptMs = linesWith(lines, 'sleep').reduce((sum, line) => sum + Number(wordsIn(line)?.[1]), 0);
  if (clock === 'hybrid' && (sleptMs >= retryWindowMs || linesWith(lines, 'setClock').length > 0)) return [];
  return [
    `line ${first.number}: compact keeps the writes that a client can still retry: add options --retry-window 0ms`,
  ];
}

/** Returns the options without the idle ones, which would fail a replay. */
export function withoutIdle(
  options: readonly string[],
  lines: readonly ScriptLine[],
  cluster: ClusterOptions,
): readonly string[] {
  let isIdle = false;
  return options.filter((word) => {
    if (word.startsWith('--')) isIdle = idleOptions(lines, [word], cluster).length > 0;
    return !isIdle;
  });
}
