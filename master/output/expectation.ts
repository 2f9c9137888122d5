import { BaristaError, messageOf } from '../../src/base/errors.js';
import { printable } from '../../src/base/printable.js';
import { meets, partsOf } from '../parsing/expect-line.js';

/** A script line that checks the command before it. */
export interface Expectation {
  readonly line: number;
  readonly text: string;
  /** `exact` and `loose` check the next line of output. `absent` forbids a line, and `remark` requires a remark. */
  readonly kind: 'exact' | 'loose' | 'absent' | 'remark';
  /** Its argument, for a report. */
  describe(): string;
  /** The empty string stands for the end of the output. */
  matches(actual: string): boolean;
}

/** Parses a line with one of the `EXPECTATIONS`. Throws ERR_SYNTAX if it is invalid. */
export function expectationOf(line: number, text: string, name: string, args: readonly string[]): Expectation {
  const literal = { line, text, describe: () => partsOf(text).expected, matches: (it: string) => meets(text, it) };
  if (name === 'expect') return { kind: 'exact', ...literal };
  if (name === 'expectOneOf') {
    const lines = args.map(printable);
    const describe = (): string => `one of ${lines.map((it) => JSON.stringify(it)).join(', ')}`;
    return { kind: 'loose', line, text, describe, matches: (actual) => lines.includes(actual) };
  }
  const { expected } = partsOf(text);
  if (expected === '')
    throw new BaristaError('ERR_SYNTAX', `${name} has an empty argument`, { advice: 'Say what to look for.' });
  if (name === 'expectNot') return { kind: 'absent', ...literal };
  if (name === 'expectRemark') return { kind: 'remark', ...literal, matches: (remark) => remark.includes(expected) };
  const pattern = wholeLinePattern(expected);
  const matches = (actual: string): boolean => actual !== '' && pattern.test(actual);
  return { kind: 'loose', line, text, describe: () => `a match of ${expected}`, matches };
}

function wholeLinePattern(source: string): RegExp {
  try {
    // It is compiled alone first, since `a)|(b` would be valid within the anchors, and escape them.
    return new RegExp(`^(?:${new RegExp(source, 'u').source})$`, 'su');
  } catch (thrown) {
    const advice = 'Write a JavaScript regular expression without slashes. A backslash escapes ( [ { and the like.';
    throw new BaristaError('ERR_SYNTAX', messageOf(thrown), { advice });
  }
}
