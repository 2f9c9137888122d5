import { BaristaError } from '../base/errors.js';
import { isStandardInput, isStandardOutput, STANDARD_INPUT, STANDARD_OUTPUT } from '../client/files/paths.js';

/* The file arguments of commands, where `-` is standard input or standard output. */

export function inputPath(word: string): string {
  return word === '-' ? STANDARD_INPUT : word;
}

export function outputPath(word: string): string {
  return word === '-' ? STANDARD_OUTPUT : word;
}

/** Like `outputPath`, for data that is not text. Throws ERR_OPTION if it would be printed to a terminal. */
export function binaryOutputPath(word: string, what: string): string {
  const path = outputPath(word);
  if (process.stdout.isTTY !== true || !isStandardOutput(path)) return path;
  const advice = 'Specify a file, or redirect the output.';
  throw new BaristaError('ERR_OPTION', `${what} is not printed to a terminal`, { advice });
}

/** Throws ERR_OPTION if two arguments of a command would read standard input. */
export function checkOneInput(...words: readonly (string | null | undefined)[]): void {
  if (words.filter((word) => word != null && isStandardInput(inputPath(word))).length < 2) return;
  const advice = 'Pass one of them as a file or a pipe, such as <(COMMAND).';
  throw new BaristaError('ERR_OPTION', 'only one argument can be read from standard input', { advice });
}

/** Returns the stream for a command's results: standard error if one of its files is standard output. */
export function resultsBeside(...words: readonly (string | null | undefined)[]): NodeJS.WriteStream {
  return words.some((word) => word != null && isStandardOutput(outputPath(word))) ? process.stderr : process.stdout;
}
