import { BaristaError } from '../../src/base/errors.js';
import { printable } from '../../src/base/printable.js';
import { lexLine } from './script.js';

/*
 * The syntax of an `expect` line. Its argument is the rest of the line, as the value of a put is, since output may
 * contain `#`. A `#` between spaces may also begin a comment. The empty argument stands for no output.
 */

/** The number of places at which a comment is tried. */
const COMMENTS_MAX = 8;

function argumentOf(text: string): string | null {
  try {
    return printable(lexLine(text, () => 1)[1] ?? '');
  } catch (thrown) {
    if (thrown instanceof BaristaError) return null;
    throw thrown;
  }
}

/** Returns the positions at which a comment may begin. A `#` within a leading quoted word cannot begin one. */
function commentsIn(text: string): readonly number[] {
  const [{ length: from }] = /^\s*\S+(?:\s+(?:"(?:[^"\\]|\\.)*"|'[^']*')(?=\s|$))?/.exec(text) ?? [''];
  const found = Array.from(text.slice(from).matchAll(/\s#(?=\s|$)/g), ({ index }) => from + index);
  return found.slice(0, COMMENTS_MAX);
}

/** True if the `expect` line accepts this line of output. */
export function meets(text: string, actual: string): boolean {
  return argumentOf(text) === actual || commentsIn(text).some((at) => argumentOf(text.slice(0, at)) === actual);
}

/** Splits an `expect` line at its first possible comment. */
export function partsOf(text: string): { readonly expected: string; readonly comment: string } {
  const [at = text.length] = commentsIn(text);
  const code = text.slice(0, at).trimEnd();
  return { expected: argumentOf(code) ?? code, comment: text.slice(code.length).trimEnd() };
}

/** Returns the argument that expects exactly this line of output: the line itself, or else the line in quotes. */
export function asArgument(actual: string): string {
  const text = `expect ${actual}`;
  return argumentOf(text) === actual && commentsIn(text).length === 0 ? actual : JSON.stringify(actual);
}
