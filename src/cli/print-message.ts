import { printableLines } from './printable-lines.js';

/** Prints a message to standard error, leaving standard output for data. */
export function printMessage(text: string): void {
  process.stderr.write(`barista: ${printableLines(text)}\n`);
}
