import type { Readable, Writable } from 'node:stream';
import { BaristaError } from '../src/base/errors.js';
import { TerminalInput } from '../src/formats/line-input.js';
import type { Cluster } from './cluster/cluster.js';
import type { Output } from './commands/command.js';
import { commandNamed, describeCommands, restAt } from './commands/commands.js';
import { complete, PROMPT_WORDS } from './completion.js';
import { lexLine } from './parsing/script.js';
import { type NewRunner, newRunner } from './runner.js';

export interface PromptOptions {
  readonly cluster: Cluster;
  readonly input: Readable;
  /** Shows the prompt and the typed text. */
  readonly screen: Writable;
  /** True if `input` and `screen` are a terminal, with cursor and keys. */
  readonly terminal: boolean;
  readonly output: Output;
  readonly report: (error: BaristaError) => void;
  /** Receives remarks on a line that ran, but perhaps without the intended effect. */
  readonly remark?: (text: string) => void;
  readonly newRunner?: NewRunner | undefined;
  /** The lines that were typed before, oldest first. */
  readonly history: readonly string[];
  /** Saves each line that is typed. */
  readonly remember: (line: string) => void;
}

/** The maximum number of history lines. */
export const HISTORY_MAX = 1000;

const PROMPT = 'barista> ';

const WELCOME =
  'Barista script prompt. Tab completes commands; the arrow keys browse the history.\nType "help" for ' +
  'commands, and "exit" or Ctrl-D to exit.\n';

/** Runs typed lines one by one until the user exits. */
export async function runPrompt(options: PromptOptions): Promise<void> {
  const { cluster, screen, output, report } = options;
  const runner = (options.newRunner ?? newRunner)(
    cluster,
    output,
    (_line, error) => report(error),
    (_line, text) => options.remark?.(text),
  );
  let isInterrupted = false;
  let hasLeft = false;
  let commands = 0;
  const { promise: left, resolve: leave } = Promise.withResolvers<void>();
  const input = new TerminalInput({
    input: options.input,
    output: screen,
    terminal: options.terminal,
    history: options.history,
    historySize: HISTORY_MAX,
    completer: (line, done) => done(null, complete(line, cluster.ids())),
    onInterrupt: () => {
      if (cluster.wake()) return void screen.write('\n');
      if (isInterrupted && input.typed === '') {
        // A running command does not delay the exit.
        hasLeft = true;
        input.end();
        return leave();
      }
      isInterrupted = true;
      input.clear();
      screen.write('\n(press Ctrl-C again, or Ctrl-D, to exit)\n');
    },
  });
  const runLines = async (): Promise<void> => {
    for (let line = await input.ask(PROMPT); line !== null && !hasLeft; line = await input.ask(PROMPT)) {
      if (line.trim() === '') continue;
      isInterrupted = false;
      options.remember(line);
      const words = wordsOf(line, report);
      if (words[0] === 'exit' || words[0] === 'quit') return;
      if (words[0] === 'help') explain(words[1], screen, report);
      else if (words.length > 0) {
        const continues = await runner.run(++commands, line);
        await runner.settle();
        output.flush();
        if (!continues) return;
      }
    }
  };
  screen.write(WELCOME);
  try {
    await Promise.race([runLines(), left]);
  } finally {
    input.close();
  }
}

const HELP =
  '  help [COMMAND]  prints this help, or the help of one command\n  exit, quit      exits\n\nArguments ' +
  'are separated by white space. Quote an argument that contains spaces:\n"..." is a JSON string, and ' +
  "'...' is literal.\n";

/** Splits a line into words. Returns none for a blank line or an invalid one, which it reports. */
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
