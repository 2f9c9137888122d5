import { printable } from '../../src/base/printable.js';
import { escaped } from '../../src/lab/html.js';
import { TEXT_MAX } from './limits.js';

/** Characters that XML forbids, beyond those that `printable` escapes, and those that reorder the text around them. */
const UNSAFE = /[\p{Surrogate}\ufffe\uffff\u202a-\u202e\u2066-\u2069]/gu;
const WIDE =
  /[\u1100-\u115f\u2e80-\ua4cf\uac00-\ud7a3\uf900-\ufaff\ufe30-\ufe6f\uff00-\uff60\u{20000}-\u{3ffff}\p{Emoji_Presentation}]/u;
/** The position between a right-to-left ID and its incarnation. */
const AFTER_RTL_ID = /(?<=[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc][\d_.-]*)(?=#\d)/g;
const NARROW = /^[ -~]*$/;

/** Returns the text on one line, with JSON escapes for the characters that cannot be shown. */
export function visible(text: string): string {
  return printable(text).replace(UNSAFE, (unit) => `\\u${unit.charCodeAt(0).toString(16)}`);
}

/** Like `visible`. It also keeps the numbers of a stamp or vector to the right of a right-to-left ID. */
export function displayed(text: string): string {
  return visible(text).replace(AFTER_RTL_ID, '\u200e');
}

/** Returns the text as the content of an element or attribute, in XML or HTML. */
export function markup(text: string): string {
  return escaped(displayed(text));
}

/** Truncates a text for the recording. The result does not keep a long original in memory. */
export function clipped(text: string): string {
  if (text.length <= TEXT_MAX) return text;
  return `${Array.from(text.slice(0, TEXT_MAX + 1))
    .slice(0, -1)
    .join('')}…`;
}

/** Returns the width of a text in cells of a monospaced font. */
export function cellsOf(text: string): number {
  if (NARROW.test(text)) return text.length;
  let cells = 0;
  for (const character of text) cells += WIDE.test(character) ? 2 : 1;
  return cells;
}

/** Breaks a text into at most `linesMax` lines of `cellsMax` cells, at spaces if possible. Marks a truncation with `…`. */
export function wrapped(text: string, cellsMax: number, linesMax: number): string[] {
  const lines: string[] = [];
  let rest = visible(text);
  while (cellsOf(rest) > cellsMax) {
    if (lines.length === linesMax - 1) return [...lines, `${prefixOf(rest, cellsMax - 1)}…`];
    const prefix = prefixOf(rest, cellsMax);
    // A break between two vectors, or before the source of a write, keeps each of them whole.
    const clause = Math.max(rest.lastIndexOf(' → ', prefix.length), rest.lastIndexOf(' (line ', prefix.length));
    const space = clause > prefix.length / 3 ? clause : rest.lastIndexOf(' ', prefix.length);
    const isAtSpace = space > prefix.length / 3;
    lines.push(isAtSpace ? rest.slice(0, space) : prefix);
    rest = rest.slice(isAtSpace ? space + 1 : prefix.length);
  }
  return [...lines, rest];
}

export function prefixOf(text: string, cellsMax: number): string {
  let prefix = '';
  let cells = 0;
  for (const character of text) {
    cells += cellsOf(character);
    if (cells > cellsMax) break;
    prefix += character;
  }
  return prefix;
}
