import { BaristaError } from '../../src/base/errors.js';
import type { ScriptLine } from '../../src/formats/script-source.js';
import { restAt } from '../commands/commands.js';
import { EXPECT_CONVERGED, isExpectation } from '../commands/expect-commands.js';
import { lexLine } from '../parsing/script.js';

/** A script, with the results that it must have. */
export interface TestScript {
  readonly path: string;
  /** Its lines, with an empty comment for each `options` line. */
  readonly lines: readonly ScriptLine[];
  /** The words of its `options` lines. */
  readonly options: readonly string[];
  /** The lines of its `.out` file; null if there is none. */
  readonly out: readonly string[] | null;
  /** The lines of its `.err` file; null if there is none. */
  readonly err: readonly string[] | null;
}

/** Returns the path of the file beside a script that has this extension. */
export function besideScript(path: string, extension: '.out' | '.err'): string {
  return path.replace(/(?<=[^/\\])\.[^./\\]*$/, '') + extension;
}

/** Returns the words of a line; null if it is invalid. */
export function wordsIn(line: ScriptLine): readonly string[] | null {
  try {
    return line.kind === 'text' ? lexLine(line.text, restAt) : null;
  } catch (thrown) {
    if (thrown instanceof BaristaError) return null;
    throw thrown;
  }
}

/** Returns the lines that have this command. */
export function linesWith(lines: readonly ScriptLine[], command: string): readonly ScriptLine[] {
  return lines.filter((line) => line.kind === 'text' && line.text.includes(command) && wordsIn(line)?.[0] === command);
}

/** Returns the lines that assert something. The `check` command of a simulation counts as an assertion. */
export function assertionsIn(lines: readonly ScriptLine[]): readonly ScriptLine[] {
  return lines.filter((line) => {
    const [name] = line.kind === 'text' && /expect|check/.test(line.text) ? (wordsIn(line) ?? []) : [];
    return isExpectation(name) || name === EXPECT_CONVERGED.name || name === 'check';
  });
}

/** True if the script asserts something about its results. */
export function hasChecks({ lines, out }: TestScript): boolean {
  if (out !== null) return out.length > 0 || lines.some((line) => wordsIn(line)?.length !== 0);
  return assertionsIn(lines).length > 0;
}
