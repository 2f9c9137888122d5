import { createInterface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import { BaristaError } from '../src/base/errors.js';
import type { Cluster } from './cluster.js';
import type { Output } from './command.js';
import { commandNamed, describeCommands, restAt } from './commands.js';
import { complete, PROMPT_WORDS } from './completion.js';
import { Runner } from './runner.js';
import { lexLine } from './script.js';

export interface PromptOptions {
  readonly cluster: Cluster;
  readonly input: Readable;
  /** Shows the prompt and the typed text. */
  readonly screen: Writable;
  /** True if `input` and `screen` are a terminal, with cursor and keys. */
  readonly terminal: boolean;
  readonly output: Output;
  readonly report: (error: BaristaError) => void;
  /** Receives remarks on a line that ran without the effect it may have been meant to have. */
  readonly remark?: (text: string) => void;
  /** The lines that were typed before, oldest first. */
  readonly history: readonly string[];
  /** Saves each line that is typed. */
  readonly remember: (line: string) => void;
}

/** The most lines of history that are kept. */
export const HISTORY_MAX = 1000;

const WELCOME =
  'Barista script prompt. Tab completes commands; the arrow keys browse the history.\nType "help" for ' +
  'commands, and "exit" or Ctrl-D to exit.\n';

/** Runs typed lines one by one until the user leaves. */
export function runPrompt(options: PromptOptions): Promise<void> {
  const { cluster, screen, output, report } = options;
  const runner = new Runner(
    cluster,
    output,
    (_line, error) => report(error),
    (_line, text) => options.remark?.(text),
  );
  const readline = createInterface({
    input: options.input,
    output: screen,
    terminal: options.terminal,
    prompt: 'barista> ',
    history: options.history.toReversed(),
    historySize: HISTORY_MAX,
    removeHistoryDuplicates: false,
    completer: (line: string) => complete(line, cluster.ids()),
  });

  return new Promise((resolve, reject) => {
    // Lines may arrive faster than they run: pasted, or typed during a long command.
    let queue = Promise.resolve(true);
    let waiting = 0;
    let leaving = false;
    let interrupted = false;

    const runLine = async (line: string): Promise<boolean> => {
      const words = wordsOf(line, report);
      if (words[0] === 'help') explain(words[1], screen, report);
      else if (words[0] === 'exit' || words[0] === 'quit') return false;
      else if (words.length > 0) {
        const goesOn = await runner.run(0, line);
        await runner.settle();
        output.flush();
        return goesOn;
      }
      return true;
    };
    const leave = (): void => {
      leaving = true;
      readline.close();
      resolve();
    };

    readline.on('line', (line) => {
      interrupted = false;
      if (line.trim() !== '') options.remember(line);
      waiting++;
      queue = queue.then(async (goesOn) => {
        if (!goesOn) return false;
        if (!(await runLine(line))) {
          leave();
          return false;
        }
        if (--waiting === 0 && !leaving) readline.prompt();
        return true;
      });
      queue.catch(reject);
    });
    readline.on('SIGINT', () => {
      if (interrupted && readline.line === '') {
        screen.write('\n');
        leave();
        return;
      }
      interrupted = true;
      readline.write(null, { ctrl: true, name: 'e' });
      readline.write(null, { ctrl: true, name: 'u' });
      screen.write('\n(press Ctrl-C again, or Ctrl-D, to exit)\n');
      if (waiting === 0) readline.prompt();
    });
    readline.on('close', () => {
      if (leaving) return;
      leaving = true;
      if (options.terminal) screen.write('\n');
      queue.then(() => resolve(), reject);
    });

    screen.write(WELCOME);
    readline.prompt();
  });
}

const HELP =
  '  help [COMMAND]  prints this help, or the help of one command\n  exit, quit      exits\n\nArguments ' +
  'are separated by white space. Quote an argument that contains spaces:\n"..." is a JSON string, and ' +
  "'...' is literal.\n";

/** Splits a line into words. Returns none for a blank line, and for a wrong one, which it reports. */
function wordsOf(line: string, report: PromptOptions['report']): readonly string[] {
  try {
    const words = lexLine(line, restAt);
    const [name] = words;
    if (name !== undefined && !PROMPT_WORDS.includes(name)) commandNamed(name, PROMPT_WORDS);
    return words;
  } catch (thrown) {
    if (!(thrown instanceof BaristaError)) throw thrown;
    report(thrown);
    return [];
  }
}

function explain(name: string | undefined, screen: Writable, report: PromptOptions['report']): void {
  if (name === undefined || PROMPT_WORDS.includes(name)) {
    screen.write(`${describeCommands()}\n${HELP}`);
    return;
  }
  try {
    screen.write(`${describeCommands([commandNamed(name)])}\n`);
  } catch (thrown) {
    if (!(thrown instanceof BaristaError)) throw thrown;
    report(thrown);
  }
}
