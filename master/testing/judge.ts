import type { BaristaError } from '../../src/base/errors.js';
import { meets, partsOf } from '../expect-line.js';
import type { Checked } from '../expectations.js';
import { diffOf, firstDifference } from './diff.js';
import { DIFF_LINE_CHARS_MAX, DIFF_LINES_MAX } from './limits.js';
import type { Played } from './play.js';
import { besideScript, linesWith, type TestScript } from './test-script.js';

/** One reason why a script fails. */
export interface Failure {
  /** The line of the script; null if it concerns no line. */
  readonly line: number | null;
  readonly message: string;
  readonly details: readonly string[];
  /** Set if the failure is an error, and not a difference. */
  readonly error?: BaristaError;
  /** True if it is a difference that an update may accept. A new error never is, since it may come from a typo. */
  readonly isUpdatable: boolean;
}

export function failureOf(line: number | null, error: BaristaError): Failure {
  return { line, message: `${error.code}: ${error.message}`, details: [], error, isUpdatable: false };
}

/** Compares a run with the expectations of its script. Returns no failure if it passes. */
export function judge(script: TestScript, played: Played): readonly Failure[] {
  // The results of a run that was cut short would differ in everything that follows.
  if (played.incidents.length > 0) return played.incidents.map((error) => failureOf(null, error));
  if (script.out !== null)
    return [...judgeErrors(script, script.out, played), ...judgeOutput(script, script.out, played)];
  return [...played.failed.flatMap((checked) => judgeCommand(script, checked)), ...unreached(script, played)];
}

function judgeCommand(script: TestScript, checked: Checked): readonly Failure[] {
  const { line, actual, error, status, expects, unmet, isTruncated } = checked;
  if (expects.length === 0) return [failedCommand(script, checked)];
  if (unmet === null) return [];
  const expected = expects
    .map(({ text }, i) => (meets(text, actual[i] ?? '') ? (actual[i] ?? '') : partsOf(text).expected))
    .filter((text) => text !== '');
  const details = isTruncated
    ? ['The output is too long for expect lines. Check it with a .out file.']
    : firstDifference(expected, actual) < 0
      ? ['An expect without a line means that there is no further output. Remove it.']
      : diffOf(expected, actual);
  return [
    ...(error === null ? [] : [failureOf(line, error)]),
    {
      line: unmet,
      message: `unexpected output of ${commandAt(script, line)}`,
      details,
      isUpdatable: status === 0 && !isTruncated,
    },
  ];
}

function failedCommand(script: TestScript, { line, error, actual }: Checked): Failure {
  if (error !== null) return failureOf(line, error);
  return {
    line,
    message: `${commandAt(script, line)} failed`,
    details: actual.slice(0, DIFF_LINES_MAX),
    isUpdatable: false,
  };
}

/** An `expect` line after `done` would pass without being checked. */
function unreached({ lines }: TestScript, { lastLine }: Played): readonly Failure[] {
  if (!linesWith(lines, 'done').some(({ number }) => number === lastLine)) return [];
  const skipped = linesWith(lines, 'expect').find(({ number }) => number > lastLine);
  if (skipped === undefined) return [];
  const message = `this expectation is never checked, because the script ends at line ${lastLine}`;
  return [{ line: skipped.number, message, details: [], isUpdatable: false }];
}

function judgeErrors(script: TestScript, out: readonly string[], { failed, problems }: Played): readonly Failure[] {
  if (script.err === null) {
    // A failure that is part of the output, such as that of a read without a link, is expected if the file has it.
    const printed = new Set(failed.length === 0 ? [] : out);
    const isExpected = ({ error, actual }: Checked): boolean =>
      error === null && actual.every((line) => printed.has(line));
    return failed.filter((checked) => !isExpected(checked)).map((checked) => failedCommand(script, checked));
  }
  const at = firstDifference(script.err, problems);
  if (at < 0) return [];
  const line = problems[at] === undefined ? null : Number.parseInt(problems[at], 10);
  const message = `the errors differ from ${besideScript(script.path, '.err')}`;
  return [{ line, message, details: diffOf(script.err, problems), isUpdatable: true }];
}

function judgeOutput(script: TestScript, out: readonly string[], { output, printedBy }: Played): readonly Failure[] {
  const at = firstDifference(out, output);
  if (at < 0) return [];
  const message = `the output differs from ${besideScript(script.path, '.out')}, first in line ${at + 1} of the output`;
  return [{ line: printedBy[at] ?? null, message, details: diffOf(out, output), isUpdatable: true }];
}

function commandAt({ lines }: TestScript, number: number): string {
  const line = lines[number - 1];
  const text = line?.kind === 'text' ? line.text.trim().replace(/\s{2,}#.*/s, '') : `line ${number}`;
  return `"${text.slice(0, DIFF_LINE_CHARS_MAX)}"`;
}
