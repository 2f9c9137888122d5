import { BaristaError } from '../../src/base/errors.js';
import { formatCount } from '../../src/base/printable.js';
import { asArgument } from '../parsing/expect-line.js';
import type { Expectation } from './expectation.js';

/** The output of one command that is kept for its `expect` lines. */
const KEPT_LINES_MAX = 100_000;
const KEPT_CHARS_MAX = 32 * 1024 * 1024;
/** A longer line is shown only around its first difference. */
const SHOWN_CHARS_MAX = 200;

/** 0: all commands ran. 1: one failed, or an expectation did. 2: one is unknown. */
export type ExitStatus = 0 | 1 | 2;

/** A command that has completed, with the `expect` lines that follow it. */
export interface Checked {
  readonly line: number;
  /** The lines that it printed, and then the code of its error, if it has one. */
  readonly actual: string[];
  /** True if it printed more than `actual` has. */
  isTruncated: boolean;
  error: BaristaError | null;
  /** The exit status that it causes, unless its failure is expected. */
  status: ExitStatus;
  /** True if it printed a refusal, such as ERR_DEP. */
  isRefused: boolean;
  readonly remarks: string[];
  /** The expectations for the lines of `actual`, in order. */
  readonly expects: Expectation[];
  /** Those that take no line: `expectNot` and `expectRemark`. */
  readonly conditions: Expectation[];
  /** The line of the first expectation that it does not meet; null if there is none. */
  unmet: number | null;
}

/** True if the expectations accept the command's failure. A pattern such as `.*` does not: it must name the code. */
export function expectsFailure({ expects, actual }: Checked): boolean {
  const [code = 'violation'] = /ERR_[A-Z_]+$/.exec(actual.at(-1) ?? '') ?? [];
  const last = expects[actual.length - 1];
  return last !== undefined && (last.kind === 'exact' || last.describe().includes(code));
}

/** Explains how a command breaks an `expectNot` or `expectRemark` line; null if it does not. */
export function breachOf({ kind, matches, describe }: Expectation, { actual, remarks }: Checked): string | null {
  if (kind === 'absent')
    return actual.some(matches) ? `it must not print: ${describe().slice(0, SHOWN_CHARS_MAX)}` : null;
  return remarks.some(matches) ? null : `it has no remark with: ${describe().slice(0, SHOWN_CHARS_MAX)}`;
}

/**
 * Compares the output of each command with the `expect` lines after it, and derives the exit status. The caller reports
 * everything in line order. A wrong line is reported immediately, and a surplus line when the next command begins.
 */
export class Expectations {
  readonly #report: (line: number, error: BaristaError) => void;
  /** Receives each command once no further `expect` line can follow it. */
  onChecked: ((checked: Checked) => void) | null = null;
  #current: Checked | null = null;
  #keptChars = 0;
  #status: ExitStatus = 0;

  constructor(report: (line: number, error: BaristaError) => void) {
    this.#report = report;
  }

  /** The worst status so far. */
  get status(): ExitStatus {
    const current = this.#current;
    if (current === null || current.status <= this.#status) return this.#status;
    return current.unmet === null && expectsFailure(current) ? this.#status : current.status;
  }

  /** Begins the results of the command on this line. */
  begin(line: number): void {
    this.end();
    this.#current = {
      line,
      actual: [],
      isTruncated: false,
      error: null,
      status: 0,
      isRefused: false,
      remarks: [],
      expects: [],
      conditions: [],
      unmet: null,
    };
    this.#keptChars = 0;
  }

  printed(text: string): void {
    const current = this.#current;
    if (current === null) return;
    this.#keptChars += text.length;
    if (current.actual.length < KEPT_LINES_MAX && this.#keptChars <= KEPT_CHARS_MAX) current.actual.push(text);
    else current.isTruncated = true;
  }

  /** Records that the command failed. `error` is null if its output says so. */
  failed(error: BaristaError | null): void {
    const current = this.#current;
    if (current === null) return;
    current.status = error?.code === 'ERR_UNKNOWN_COMMAND' ? 2 : 1;
    if (error === null) return;
    current.error = error;
    this.printed(error.code);
    this.#report(current.line, error);
  }

  refused(): void {
    if (this.#current !== null) this.#current.isRefused = true;
  }

  remarked(text: string): void {
    this.#current?.remarks.push(text);
  }

  expect(expectation: Expectation): void {
    const { line, kind, matches, describe } = expectation;
    const current = this.#current;
    if (current === null) {
      this.begin(line);
      const advice = 'Put it after the command whose output it checks.';
      this.failed(new BaristaError('ERR_SYNTAX', 'there is no command before expect', { advice }));
      return this.end();
    }
    if (kind === 'absent' || kind === 'remark') {
      current.conditions.push(expectation);
      const breach = breachOf(expectation, current);
      if (breach !== null) this.#unmet(current, line, breach);
      else if (kind === 'absent' && current.isTruncated) this.#refuseLength(current, line);
      return;
    }
    const actual = current.actual[current.expects.length];
    current.expects.push(expectation);
    if (actual === undefined && current.isTruncated) this.#refuseLength(current, line);
    else if (!matches(actual ?? '')) this.#unmet(current, line, differenceOf(describe(), actual ?? ''));
  }

  /** Ends the results of the current command. */
  end(): void {
    const current = this.#current;
    if (current === null) return;
    const last = current.expects.at(-1);
    if (last !== undefined) {
      const surplus = current.actual[current.expects.length];
      if (surplus !== undefined) this.#unmet(current, last.line, differenceOf('', surplus));
      else if (current.isTruncated) this.#refuseLength(current, last.line);
    }
    this.#status = this.status;
    this.#current = null;
    this.onChecked?.(current);
  }

  #refuseLength(current: Checked, line: number): void {
    const limit = `${formatCount(KEPT_LINES_MAX)} lines or ${formatCount(KEPT_CHARS_MAX)} characters`;
    this.#unmet(current, line, `It has more than ${limit}. Check it with a .out file.`);
  }

  #unmet(current: Checked, line: number, advice: string): void {
    // One missing line shifts all later ones, so only the first difference is reported.
    if (current.unmet !== null) return;
    current.unmet = line;
    if (this.#status === 0) this.#status = 1;
    this.#report(line, new BaristaError('ERR_EXPECT', `unexpected output of line ${current.line}`, { advice }));
  }
}

/** Shows two lines below each other. The empty string stands for the end of the output. */
function differenceOf(expected: string, actual: string): string {
  let same = 0;
  while (same < expected.length && expected[same] === actual[same]) same++;
  const isLong = Math.max(expected.length, actual.length) > SHOWN_CHARS_MAX;
  const from = isLong ? Math.max(0, same - SHOWN_CHARS_MAX / 2) : 0;
  const to = from + SHOWN_CHARS_MAX;
  const shown = (text: string): string =>
    text === ''
      ? '(end of output)'
      : asArgument(`${from > 0 ? '…' : ''}${text.slice(from, to)}${text.length > to ? '…' : ''}`);
  return `expected: ${shown(expected)}\n  actual:   ${shown(actual)}`;
}
