import { isUtf8 } from 'node:buffer';
import { getSystemErrorMap } from 'node:util';
import { messageOf } from '../../base/errors.js';
import { type LineInput, StreamInput, TerminalInput } from '../../formats/line-input.js';
import { readUtf8 } from '../../formats/text-encoding.js';
import { runShell } from '../../gateways/resqlite/shell.js';
import { exitWhenOutputFails } from '../failure.js';
import { inputPath } from '../file-argument.js';
import { printableLines } from '../printable-lines.js';
import { forStandardOutput } from '../terminal-output.js';

const FILE_BYTES_MAX = 256 * 1024 * 1024;

/** Runs ReSqlite's prompt on the standard streams. Returns the exit status. */
export async function runResqlite(words: readonly string[]): Promise<number> {
  const { stdin, stdout, stderr } = process;
  exitWhenOutputFails();
  const out = (text: string): Promise<void> =>
    new Promise((resolve) => {
      // Control characters in rows must not reach a terminal.
      stdout.write(forStandardOutput(text), () => resolve());
    });
  // Exiting discards a partly typed line, and closes the connection so that the server stops waiting.
  const interrupt = (): void => process.exit(0);
  const open = (): LineInput => {
    process.once('SIGINT', interrupt);
    if (!stdin.isTTY || !stdout.isTTY) return new StreamInput(stdin, out);
    const onInterrupt = (): void => {
      terminal.end();
      interrupt();
    };
    const terminal: TerminalInput = new TerminalInput({ input: stdin, output: stdout, onInterrupt });
    return terminal;
  };
  // The terminal is opened at the first prompt. Until then, Ctrl-C interrupts a batch file with the default handler.
  let lines = null as LineInput | null;
  try {
    return await runShell(words, {
      ask: (prompt) => {
        lines ??= open();
        return lines.ask(prompt);
      },
      out,
      error: (text) => void stderr.write(printableLines(text)),
      read,
    });
  } finally {
    process.off('SIGINT', interrupt);
    lines?.close();
  }
}

/** Reads a text file. Errors are worded as in Go: `open FILE: no such file or directory`. */
async function read(path: string): Promise<string> {
  try {
    const text = await readUtf8(inputPath(path), FILE_BYTES_MAX);
    if (!isUtf8(text)) throw new Error('it is not valid UTF-8');
    return text.toString();
  } catch (thrown) {
    const { errno, syscall } = thrown as { readonly errno?: number; readonly syscall?: string };
    const [, reason] = getSystemErrorMap().get(errno ?? 0) ?? ['', messageOf(thrown)];
    throw new Error(syscall === undefined ? `${path}: ${reason}` : `${syscall} ${path}: ${reason}`);
  }
}
