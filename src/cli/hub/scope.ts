import { formatCount, printable } from '../../base/printable.js';

/* The output of commands that destroy data: what their arguments match, and then what they have done. */

export function printScope(lines: readonly string[]): void {
  process.stderr.write(textOf(lines));
}

export function printResult(lines: readonly string[]): void {
  process.stdout.write(textOf(lines));
}

export function counted(count: number, noun: string): string {
  return `${formatCount(count)} ${noun}${count === 1 ? '' : 's'}`;
}

function textOf(lines: readonly string[]): string {
  return lines.map((line) => `${printable(line)}\n`).join('');
}
