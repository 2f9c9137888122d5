import type { ReadStream, WriteStream } from 'node:tty';
import { toBaristaError } from '../../base/errors.js';
import { formatCount, printable } from '../../base/printable.js';
import { SqlError, type SqlPart, splitSql } from '../../client/library.js';
import { TerminalInput } from '../../formats/line-input.js';
import { describeFailure } from '../failure.js';
import { advisedAt } from '../kv/command-advice.js';
import type { History } from '../lab/history.js';
import type { TerminalLine } from '../terminal-line.js';
import { commandWithin } from './commands.js';
import { SqlCompletion } from './completion.js';
import type { SqlShell } from './shell.js';

/** The delay before the prompt shows that it is waiting for a statement, and the update interval, in milliseconds. */
const SHOW_WAITING_MS = 3_000;
const COUNT_MS = 1_000;

/** The statements that change rows. After any other, SQLite reports the count of an earlier one. */
const CHANGING = /^(?:insert|replace|update|delete|with)\b/i;

export interface PromptOptions {
  readonly shell: SqlShell;
  readonly name: string;
  readonly input: ReadStream;
  readonly output: WriteStream;
  readonly history: History;
  /** Shows that a statement is still running. Further output clears it. */
  readonly progress: Pick<TerminalLine, 'show' | 'clear'>;
}

/** Executes typed input until the user exits. */
export async function runPrompt(options: PromptOptions): Promise<void> {
  const { shell, name, input, output, history, progress } = options;
  const say = (text: string): void => {
    progress.clear();
    output.write(text);
  };
  const completion = new SqlCompletion(shell.query);
  let text = '';
  let isLeaving = false;
  let isRunning = false;
  let isInterrupted = false;
  const lines: TerminalInput = new TerminalInput({
    input,
    output,
    history: history.lines,
    completer: (line, done) => void completion.complete(line).then((found) => done(null, found)),
    onInterrupt: () => {
      if (isRunning) {
        isInterrupted = true;
        return shell.interrupt();
      }
      if (isLeaving && text === '' && lines.typed === '') return lines.end();
      isLeaving = true;
      text = '';
      say('\n(press Ctrl-C again, or Ctrl-D, to exit)\n');
      lines.clear();
    },
  });
  say(`Connected to database ${printable(name)}. Type ".help" for commands, or Ctrl-D to exit.\n`);
  try {
    for (;;) {
      const sign = shell.isInTransaction ? '*' : '';
      const prompt = `${printable(name)}${sign}> `;
      const line = await lines.ask(text === '' ? prompt : '...> '.padStart(prompt.length));
      if (line === null) break;
      if (line.trim() === '') continue;
      isLeaving = false;
      history.add(line);
      // A command inside quotes is part of the string.
      if (commandWithin(`\n${line}`) !== null && splitSql(`${text}\n;`).some((part) => part.isComplete)) {
        say('The statement has no semicolon yet. Type ; to execute it, or Ctrl-C to discard it.\n');
        continue;
      }
      const command = text === '' ? commandIn(line) : null;
      const typed = command === null ? `${text}${line}\n` : '';
      const parts = splitSql(typed);
      text = '';
      isRunning = true;
      isInterrupted = false;
      const wasInTransaction = shell.isInTransaction;
      const since = performance.now();
      const counting = setInterval(() => {
        const ms = performance.now() - since;
        if (ms >= SHOW_WAITING_MS)
          progress.show(() => `waiting for ${Math.round(ms / 1_000)} s; press Ctrl-C to cancel`);
      }, COUNT_MS);
      try {
        if (command !== null && !(await shell.command(command))) break;
        for (const part of parts) {
          if (!part.isComplete) break;
          const changes = await shell.enter(part.text);
          shell.refuseRepeat();
          if (changes !== null && changes > 0 && CHANGING.test(part.text))
            say(`${formatCount(changes)} ${changes === 1 ? 'row' : 'rows'} changed\n`);
        }
        text = unfinished(typed, parts);
      } catch (thrown) {
        const error = advisedAt('sql', toBaristaError(thrown));
        say(error instanceof SqlError ? `Error: ${printable(error.message)}\n` : describeFailure('', error));
        // Lines pasted after it may belong to the same transaction, and would otherwise autocommit one by one.
        const dropped = isInterrupted || (wasInTransaction && !shell.isInTransaction) ? lines.drop() : 0;
        if (dropped > 0)
          say(`  ${dropped === 1 ? 'The next line was' : `The next ${dropped} lines were`} not executed.\n`);
      } finally {
        completion.invalidate();
        clearInterval(counting);
        progress.clear();
        isRunning = false;
      }
    }
  } finally {
    lines.close();
  }
}

/** Returns the unfinished end of the input: a statement without its semicolon, or an open comment. */
function unfinished(text: string, parts: readonly SqlPart[]): string {
  const last = parts.at(-1);
  if (last?.isComplete === false) return last.text;
  // Inside a comment, another word does not start a statement.
  const isComment = splitSql(`${text}word`).length === parts.length;
  return isComment ? text.slice(last === undefined ? 0 : last.offset + last.text.length) : '';
}

/** Returns the dot command of a line; null if it is SQL. The help and exit words of other shells work too. */
function commandIn(line: string): string | null {
  const word = /^\s*(help|exit|quit|\\q)\s*;?\s*$/i.exec(line)?.[1]?.toLowerCase();
  if (word !== undefined) return word === 'help' ? '.help' : '.quit';
  return line.trimStart().startsWith('.') ? line.trimStart() : null;
}
