import { printable } from '../base/printable.js';

/** Escapes control characters that a terminal would interpret, except newlines and tabs. */
export function printableLines(text: string): string {
  return text.replace(/[^\n\t]+/g, printable);
}
