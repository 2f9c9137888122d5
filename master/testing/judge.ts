import type { BaristaError } from '../../src/base/errors.js';
import { describeAnomaly } from '../../src/lab/check/script-report.js';
import { breachOf, type Checked, expectsFailure } from '../output/expectations.js';
import { diffOf, firstDifference } from './diff.js';
import { idleLines } from './idle.js';
import { DIFF_LINE_CHARS_MAX, DIFF_LINES_MAX } from './limits.js';
import type { Played } from './play.js';
import { besideScript, type TestScript } from './test-script.js';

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
  /** Set for a refusal or remark, which fails only a test. `barista master` ends with status 0. */
  readonly benign?: 'refusal' | 'remark';
}

export function failureOf(line: number | null, error: BaristaError): Failure {
  return { line, message: `${error.code}: ${error.message}`, details: [], error, isUpdatable: false };
}

/** A failure that no update may accept. */
export function mistakeAt(line: number | null, message: string, details: readonly string[] = []): Failure {
  return { line, message, details, isUpdatable: false };
}

/** Returns the line at which a picture of the failures opens; 0 if none has a line. */
export function firstLineOf(failures: readonly Failure[]): number {
  return failures.find(({ line }) => line !== null)?.line ?? 0;
}

/** Returns the lines whose commands failed, and so changed nothing. */
export function failedLines({ failed }: Played): ReadonlySet<number> {
  return new Set(failed.filter(({ status }) => status > 0).map(({ line }) => line));
}

/** Compares a run with the expectations of its script. Returns no failure if it passes. */
export function judge(script: TestScript, played: Played): readonly Failure[] {
  // The results of a run that was cut short would differ in everything that follows.
  if (played.incidents.length > 0) return played.incidents.map((error) => failureOf(null, error));
  const { out, err } = script;
  const printed = new Set(played.failed.length === 0 ? [] : out);
  const { violations = [], report } = played.judged ?? {};
  return [
    ...violations.map(({ check, message }) => mistakeAt(null, `violation ${check}: ${message}`)),
    ...(report?.anomalies ?? []).map((it) => mistakeAt(it.line, describeAnomaly(it))),
    ...played.failed.flatMap((checked) =>
      checked.unmet === null ? unexpected(script, checked, printed) : unmetBy(script, checked),
    ),
    ...(err === null
      ? Array.from(played.warnings, (it): Failure => ({ benign: 'remark', ...mistakeAt(null, it, [ACCEPT_WARNING]) }))
      : judgeErrors(script, err, played)),
    ...(out === null ? [] : judgeOutput(script, out, played)),
    ...idleLines(script.lines, played.lastLine, failedLines(played)).map(({ line, message }) =>
      mistakeAt(line, message),
    ),
    // In a search for anomalies, a refusal is a guarantee at work.
  ].filter(({ benign }) => benign !== 'refusal' || report === undefined);
}

const NO_LINK =
  'The client has no link to a replica that responds. Add one with createConnection, or resume its replica.';
const ACCEPT_WARNING = "If that is intended, list this line in the script's .err file.";

/** Returns the failure, refusal and remarks of a command that nothing expects. `printed` has the lines of the `.out` file. */
function unexpected(script: TestScript, checked: Checked, printed: ReadonlySet<string>): readonly Failure[] {
  const { line, actual, error, status, isRefused, expects, conditions } = checked;
  if (error !== null) {
    const isListed = script.err !== null && error.code !== 'ERR_EXPECT';
    return isListed || expectsFailure(checked) ? [] : [failureOf(line, error)];
  }
  const shown = actual.slice(0, DIFF_LINES_MAX);
  if (status > 0) {
    // A failure that is part of the output, such as that of a read without a link, is expected if the file has it.
    const isListed = script.out !== null && (script.err !== null || actual.every((it) => printed.has(it)));
    const details = actual.at(-1)?.endsWith(':ERR_CONN') === true ? [...shown, NO_LINK] : shown;
    return isListed || expectsFailure(checked) ? [] : [mistakeAt(line, `${commandAt(script, line)} failed`, details)];
  }
  if (isRefused && script.out === null && expects.length + conditions.length === 0) {
    return [
      {
        benign: 'refusal',
        ...mistakeAt(line, `${commandAt(script, line)} was refused`, [
          ...shown,
          'If that is intended, expect this output.',
        ]),
      },
    ];
  }
  return unexpectedRemarks(script, checked);
}

function unexpectedRemarks({ err }: TestScript, { line, remarks, conditions }: Checked): readonly Failure[] {
  return (err === null ? remarks : [])
    .filter((remark) => !conditions.some(({ kind, matches }) => kind === 'remark' && matches(remark)))
    .map((remark) => ({
      benign: 'remark',
      ...mistakeAt(line, remark, [`If that is intended, add: expectRemark ${remark.split(': ')[0]}`]),
    }));
}

function unmetBy(script: TestScript, checked: Checked): readonly Failure[] {
  const { line, actual, error, status, expects, conditions, unmet, isTruncated } = checked;
  const message = `unexpected output of ${commandAt(script, line)}`;
  const others = [...(error === null ? [] : [failureOf(line, error)]), ...unexpectedRemarks(script, checked)];
  const breaches = conditions.flatMap((condition) => {
    const breach = breachOf(condition, checked);
    return breach === null ? [] : [mistakeAt(condition.line, message, [breach])];
  });
  if (breaches.length > 0) return [...others, ...breaches];
  const expected = expects
    .map(({ matches, describe }, i) => (matches(actual[i] ?? '') ? (actual[i] ?? '') : describe()))
    .filter((text) => text !== '');
  const details = isTruncated
    ? ['The output is too long for expect lines. Check it with a .out file.']
    : firstDifference(expected, actual) < 0
      ? ['An expect without a line means that there is no further output. Remove it.']
      : diffOf(expected, actual);
  // An update must not replace a guarantee with the output that breaks it.
  const isUpdatable = status === 0 && !isTruncated && expects.every(({ kind }) => kind === 'exact');
  return [...others, { line: unmet, message, details, isUpdatable }];
}

function judgeErrors({ path }: TestScript, err: readonly string[], { problems }: Played): readonly Failure[] {
  const at = firstDifference(err, problems);
  if (at < 0) return [];
  const line = Number.parseInt(problems[at] ?? '', 10) || null;
  const message = `the errors differ from ${besideScript(path, '.err')}`;
  return [{ line, message, details: diffOf(err, problems), isUpdatable: true }];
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
