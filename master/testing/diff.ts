import { diffArrays } from 'diff';
import { formatCount } from '../../src/base/printable.js';
import { asArgument } from '../parsing/expect-line.js';
import { DIFF_LINE_CHARS_MAX, DIFF_LINES_MAX } from './limits.js';

/** The equal lines that are shown around a change. */
const CONTEXT_LINES = 2;
/** The cost of a minimal diff grows with the square of the changes. Beyond this, all lines count as changed. */
const EDITS_MAX = 1_000;

/** Returns the index of the first line that differs; -1 if the lists are equal. */
export function firstDifference(expected: readonly string[], actual: readonly string[]): number {
  const at = expected.findIndex((line, i) => line !== actual[i]);
  return at < 0 && actual.length > expected.length ? expected.length : at;
}

/** Formats the differences: `-` marks a line that was expected, and `+` one that came instead. */
export function diffOf(expected: readonly string[], actual: readonly string[]): readonly string[] {
  const first = Math.max(0, firstDifference(expected, actual));
  const changes = diffArrays([...expected], [...actual], { maxEditLength: EDITS_MAX }) ?? [
    { value: expected.slice(0, first), added: false, removed: false },
    { value: expected.slice(first), added: false, removed: true },
    { value: actual.slice(first), added: true, removed: false },
  ];
  const from = clipFrom(expected[first] ?? '', actual[first] ?? '');
  const marked = (mark: string, lines: readonly string[]): string[] =>
    lines.map((line) => `${mark} ${asArgument(clipped(line, from))}`);
  const lines = changes.flatMap(({ value, added, removed }, i): readonly string[] => {
    if (added || removed)
      return upTo(DIFF_LINES_MAX / 3, value.length, marked(added ? '+' : '-', value.slice(0, DIFF_LINES_MAX)));
    const after = i === 0 ? 0 : CONTEXT_LINES;
    const before = i === changes.length - 1 ? 0 : CONTEXT_LINES;
    if (value.length <= after + before) return marked(' ', value);
    return [...marked(' ', value.slice(0, after)), '  …', ...marked(' ', value.slice(value.length - before))];
  });
  return [...upTo(DIFF_LINES_MAX, lines.length, lines), ...invisibleDifference(expected[first], actual[first])];
}

function upTo(limit: number, count: number, lines: readonly string[]): readonly string[] {
  return count <= limit ? lines : [...lines.slice(0, limit), `  … and ${formatCount(count - limit)} more`];
}

/** Returns the position from which long lines are shown, so that the first difference is in view. */
function clipFrom(a: string, b: string): number {
  let same = 0;
  while (same < a.length && a[same] === b[same]) same++;
  return Math.max(0, same - DIFF_LINE_CHARS_MAX / 2);
}

function clipped(line: string, from: number): string {
  if (line.length <= DIFF_LINE_CHARS_MAX) return line;
  const to = from + DIFF_LINE_CHARS_MAX;
  return `${from > 0 ? '…' : ''}${line.slice(from, to)}${line.length > to ? '…' : ''}`;
}

function invisibleDifference(expected = '', actual = ''): readonly string[] {
  const unspaced = (line: string): string => line.replace(/[\s\u200b]/g, '');
  if (expected.normalize() === actual.normalize()) return ['The lines differ only in their Unicode normalization.'];
  return unspaced(expected) === unspaced(actual) ? ['The lines differ only in white space.'] : [];
}
