import { fstatSync } from 'node:fs';
import { TOO_LONG } from '../base/checks.js';
import { BaristaError } from '../base/errors.js';
import { fileError } from '../base/file-error.js';
import { DEFAULT_LIMITS } from '../base/limits.js';
import { formatCount } from '../base/printable.js';
import { describeFailure } from './failure.js';
import { resultsBeside } from './file-argument.js';
import { formatForTerminal } from './kv/client-format.js';
import { printableLines } from './printable-lines.js';

/** Prints a value and a line end. A pipe or a file gets the exact bytes. */
export function showValue(value: Uint8Array): Promise<void> {
  return show(process.stdout.isTTY ? `${formatForTerminal(value)}\n` : Buffer.concat([value, Buffer.from('\n')]));
}

/** Prints the output of a command about the nodes of a group: lines, or one value. */
export function showNodes(output: string | Uint8Array): Promise<void> {
  return typeof output === 'string' ? show(printableLines(output)) : showValue(output);
}

/** Returns the bytes of an argument, or of standard input for `-`. */
export async function valueFrom(word: string): Promise<Uint8Array> {
  return word !== '-'
    ? new TextEncoder().encode(word)
    : readStandardInput(DEFAULT_LIMITS.valueBytesMax, `That is the maximum size of a value. ${TOO_LONG}`);
}

export async function readStandardInput(bytesMax: number, advice: string): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  try {
    // Node treats a directory as an empty stream.
    if (fstatSync(process.stdin.fd).isDirectory())
      throw fileError('ERR_OPTION', null, 'read', 'standard input', 'EISDIR');
    for await (const chunk of process.stdin as AsyncIterable<Uint8Array>) {
      chunks.push(chunk);
      bytes += chunk.length;
      // Stop reading, since the input may be endless.
      if (bytes > bytesMax) break;
    }
  } catch (thrown) {
    throw fileError('ERR_OPTION', thrown, 'read', 'standard input');
  }
  if (bytes <= bytesMax) return Buffer.concat(chunks);
  throw new BaristaError('ERR_INVALID_VALUE', `standard input has more than ${formatCount(bytesMax)} bytes`, {
    advice,
  });
}

/** Thrown on a broken standard output pipe, which is not reported as a failure. */
class PipeClosed extends Error {}

/** Also true for an error that wraps a broken pipe with its location in a script. */
export function isPipeClosed(thrown: unknown): boolean {
  return thrown instanceof PipeClosed || (thrown instanceof Error && isPipeClosed(thrown.cause));
}

/** Prints lines with their control characters escaped. That also suits JSON, in which DEL and C1 may be raw. */
export async function showLines(lines: readonly string[]): Promise<void> {
  if (lines.length > 0) await show(printableLines(`${lines.join('\n')}\n`));
}

/** Prints the results of a command that wrote `path`. If that is standard output, they go to standard error. */
export async function showLinesBeside(path: string, lines: readonly string[]): Promise<void> {
  if (resultsBeside(path) === process.stdout) return showLines(lines);
  process.stderr.write(printableLines(`${lines.join('\n')}\n`));
}

/** Prints text, and resolves when it is flushed, so that output for a slow reader does not accumulate. */
export function show(text: string | Uint8Array): Promise<void> {
  return new Promise((resolve, reject) => {
    process.stdout.write(text, (error) => {
      if (error === null || error === undefined) return resolve();
      if ('code' in error && error.code === 'EPIPE') return reject(new PipeClosed());
      reject(fileError('ERR_OUTPUT', error, 'write to', 'standard output'));
    });
  });
}

export function printFailure(failure: Parameters<typeof describeFailure>[1]): void {
  process.stderr.write(describeFailure('barista: ', failure));
}
