import type { Checked } from '../output/expectations.js';
import { asArgument, meets, partsOf } from '../parsing/expect-line.js';
import type { TextFile } from './text-file.js';

/**
 * Returns the lines of a script, with its unmet `expect` lines replaced by the actual output. All other lines stay as
 * they are, and so does every comment.
 */
export function withActualOutput(file: TextFile, commands: readonly Checked[]): readonly string[] {
  const lines = [...file.lines];
  for (const { actual, expects, unmet } of commands) {
    if (unmet === null) continue;
    const wanted = actual.length === 0 ? [''] : actual;
    for (const [i, { line, text }] of expects.entries()) {
      const old = lines[line - 1] as string;
      const [ending = ''] = /\r?\n$|\r$/.exec(old) ?? [];
      const indent = text.slice(0, text.length - text.trimStart().length);
      const added = i === expects.length - 1 ? wanted.slice(i + 1) : [];
      const replaced = [
        ...replacementOf(old.slice(0, old.length - ending.length), indent, wanted[i]),
        ...added.map((more) => expectLine(indent, more)),
      ];
      lines[line - 1] = replaced.length === 0 ? '' : replaced.join(ending || file.ending) + ending;
    }
  }
  return lines;
}

/** Returns the lines of an `.err` file, with the numbers that their commands have in the result of `withActualOutput`. */
export function renumbered(problems: readonly string[], rewritten: readonly string[]): readonly string[] {
  const numbers = [0, 1];
  for (const lines of rewritten) numbers.push((numbers.at(-1) as number) + (lines.match(/\r?\n|\r/g)?.length ?? 0));
  return problems.map((problem) => problem.replace(/^\d+/, (line) => `${numbers[Number(line)]}`));
}

/** Returns the line that takes the place of an `expect` line, if any. `actual` is undefined if the output has ended. */
function replacementOf(text: string, indent: string, actual: string | undefined): readonly string[] {
  if (actual !== undefined && meets(text, actual)) return [text];
  const comment = commentOf(text, actual ?? '');
  if (actual !== undefined) return [expectLine(indent, actual) + comment];
  return comment === '' ? [] : [indent + comment.trimStart()];
}

/** A `#` without a space after it begins no comment. Unless the output has one too, it was probably meant to. */
function commentOf(text: string, actual: string): string {
  const { comment } = partsOf(text);
  if (comment !== '' || actual.includes('#')) return comment;
  const [, meant] = /\s#(\S.*)$/s.exec(text.trim().replace(/^\S+\s+/, '')) ?? [];
  return meant === undefined ? '' : ` # ${meant}`;
}

function expectLine(indent: string, actual: string): string {
  return actual === '' ? `${indent}expect` : `${indent}expect ${asArgument(actual)}`;
}
