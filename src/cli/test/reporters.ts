import { visible } from '../../../master/picture/text.js';
import type { Failure } from '../../../master/testing/judge.js';
import { FAILURES_SHOWN_MAX } from '../../../master/testing/limits.js';
import { formatCount } from '../../base/printable.js';
import { escaped } from '../../lab/html.js';
import { advisedAt } from '../kv/command-advice.js';
import type { TestRequest } from './test-command.js';

export interface Verdict {
  /** `unchecked`: the script has nothing to check, which does not count as passing. */
  readonly status: 'passed' | 'updated' | 'failed' | 'unchecked';
  /** For an updated script, the differences that were accepted. */
  readonly failures: readonly Failure[];
  readonly notes: readonly string[];
  /** True to describe every failure, since none is likely to be a consequence of an earlier one. */
  readonly isComplete?: true;
  /** The number of schedules under which it passed. */
  readonly schedules?: number;
}

export interface Result extends Verdict {
  readonly path: string;
  readonly ms: number;
}

/** Formats a report as lines. The results arrive in the order of the scripts, and `number` counts them from 1. */
export interface Reporter {
  begin(count: number): readonly string[];
  result(result: Result, number: number): readonly string[];
  end(results: readonly Result[], ms: number): readonly string[];
}

export function isPassing({ status }: Verdict): boolean {
  return status === 'passed' || status === 'updated';
}

const LABELS = { passed: 'ok', updated: 'UPDATED', failed: 'FAIL', unchecked: 'UNCHECKED' } as const;

const TEXT: Reporter = {
  begin: () => [],
  result(result) {
    const { status, path, ms, schedules } = result;
    const explored = schedules === undefined ? '' : `${formatCount(schedules)} schedules, `;
    const head = `${LABELS[status].padEnd(4)} ${visible(path)} (${explored}${formatCount(ms)} ms)`;
    return [head, ...detailsOf(result).map((line) => `  ${line}`)];
  },
  end(results, ms) {
    const counts = (['passed', 'updated', 'failed', 'unchecked'] as const)
      .map((status) => [results.filter((result) => result.status === status).length, status] as const)
      .filter(([count, status]) => count > 0 || status === 'passed')
      .map(([count, status]) => `${formatCount(count)} ${status}`);
    return ['', `${counts.join(', ')} in ${(ms / 1000).toFixed(1)} s`];
  },
};

const TAP: Reporter = {
  begin: (count) => ['TAP version 13', `1..${count}`],
  result: (result, number) => [
    // An unescaped `#` could begin a directive, such as SKIP, that hides a failure.
    `${isPassing(result) ? 'ok' : 'not ok'} ${number} - ${visible(result.path).replace(/[\\#]/g, '\\$&')}`,
    ...detailsOf(result).map((line) => `# ${line}`),
  ],
  end: () => [],
};

const JUNIT: Reporter = {
  begin: () => [],
  result: () => [],
  end(results, ms) {
    const failures = results.filter((result) => !isPassing(result)).length;
    const totals = `name="barista test" tests="${results.length}" failures="${failures}" errors="0" time="${seconds(ms)}"`;
    return [
      '<?xml version="1.0" encoding="UTF-8"?>',
      `<testsuites ${totals}>`,
      `  <testsuite ${totals} skipped="0">`,
      ...results.map(testCaseOf),
      '  </testsuite>',
      '</testsuites>',
    ];
  },
};

export const REPORTERS: Readonly<Record<TestRequest['reporter'], Reporter>> = { text: TEXT, tap: TAP, junit: JUNIT };

function testCaseOf(result: Result): string {
  const path = escaped(visible(result.path));
  const open = `    <testcase name="${path}" classname="barista" file="${path}" time="${seconds(result.ms)}"`;
  const details = detailsOf(result).map(escaped);
  if (details.length === 0) return `${open}/>`;
  const text = details.join('\n');
  const body = isPassing(result)
    ? `<system-out>${text}</system-out>`
    : `<failure type="${result.status}" message="${details[0]}">${text}</failure>`;
  return `${open}>\n      ${body}\n    </testcase>`;
}

function seconds(ms: number): string {
  return (ms / 1000).toFixed(3);
}

/** Returns lines without control characters, which neither a terminal nor XML may get. */
function detailsOf({ path, failures, notes, isComplete }: Result): readonly string[] {
  const shown = isComplete === true ? failures : failures.slice(0, FAILURES_SHOWN_MAX);
  const described = shown.flatMap(({ line, message, details, error }) => {
    const advice = error === undefined ? [] : advisedAt('master', error).advice.split('\n');
    const [first, ...rest] = message.split('\n');
    return [
      `${path}${line === null ? '' : `:${line}`}: ${first}`,
      ...[...rest, ...advice, ...details].map((text) => `  ${text}`),
    ];
  });
  const more = failures.length - shown.length;
  return [...described, ...(more > 0 ? [`… and ${formatCount(more)} more`] : []), ...notes].map(visible);
}
