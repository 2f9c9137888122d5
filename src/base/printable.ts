import { formatInteger } from './checks.js';
import { hidePasswords } from './passwords.js';

// C0, DEL, C1, and the two Unicode separators that some programs treat as line breaks.
// biome-ignore lint/suspicious/noControlCharactersInRegex: these are what is escaped
const CONTROLS = /[\u0000-\u001f\u007f-\u009f\u2028\u2029]/;
const ALL_CONTROLS = new RegExp(CONTROLS.source, 'g');

const SHORT_ESCAPES: ReadonlyMap<string, string> = new Map([
  ['\b', '\\b'],
  ['\f', '\\f'],
  ['\n', '\\n'],
  ['\r', '\\r'],
  ['\t', '\\t'],
]);

/**
 * Escapes control characters as JSON does, so that the string stays on one line and cannot inject terminal escapes.
 * Backslashes are kept, so paths and patterns stay readable. The result is for display and is not reversible.
 */
export function printable(text: string): string {
  if (!CONTROLS.test(text)) return text;
  return text.replace(
    ALL_CONTROLS,
    (control) => SHORT_ESCAPES.get(control) ?? `\\u${control.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

const QUOTED_MAX = 60;

/** Quotes and truncates user input for a message. */
export function quoted(input: string): string {
  const word = hidePasswords(input);
  return printable(JSON.stringify(word.length > QUOTED_MAX ? `${word.slice(0, QUOTED_MAX)}…` : word));
}

/** Formats a number like `1,000,000`. */
export function formatCount(number: number): string {
  return formatInteger(Math.round(number));
}

/** A count with its noun, such as `1 write` or `2 writes`. */
export function plural(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`;
}
