import { type AsyncCompleter, createInterface, type Interface } from 'node:readline';
import type { Readable, Writable } from 'node:stream';
import type { ReadStream } from 'node:tty';
import { ScriptBytes } from './script-bytes.js';
import type { ScriptLine } from './script-source.js';

/** Reads lines from a terminal or a stream. */
export interface LineInput {
  /** Resolves to the next line; to null at the end. */
  ask(prompt: string): Promise<string | null>;
  close(): void;
}

export interface TerminalOptions {
  readonly input: Readable;
  readonly output: Writable;
  /** False if the streams are not a terminal. Default: true. */
  readonly terminal?: boolean;
  /** The maximum number of lines in the history. Default: 30. */
  readonly historySize?: number;
  /** The lines that were typed before, oldest first. */
  readonly history?: readonly string[];
  readonly completer?: AsyncCompleter;
  /** Called on Ctrl-C, which otherwise ends the input. */
  readonly onInterrupt?: () => void;
}

/** Reads from a terminal, with line editing. Pasted lines are queued until they are requested. */
export class TerminalInput implements LineInput {
  readonly #readline: Interface;
  readonly #lines: string[] = [];
  #waiting: ((line: string | null) => void) | null = null;
  #isClosed = false;

  constructor({
    input,
    output,
    terminal = true,
    history = [],
    historySize = 30,
    completer,
    onInterrupt,
  }: TerminalOptions) {
    const readline = createInterface({
      input,
      output,
      history: history.toReversed(),
      historySize,
      completer,
      terminal,
    });
    this.#readline = readline;
    readline.on('line', (line) => {
      if (this.#waiting === null) this.#lines.push(line);
      else this.#answer(line);
    });
    readline.on('close', () => {
      if (this.#isClosed) return;
      this.#isClosed = true;
      if (terminal) output.write('\n');
      this.#answer(null);
    });
    readline.on('SIGINT', () => (onInterrupt === undefined ? readline.close() : onInterrupt()));
    readline.on('SIGTSTP', () => this.#suspend(input as Partial<ReadStream>));
  }

  /**
   * Handles Ctrl-Z as a terminal does, by stopping the whole job. Readline would stop only this process, so that a parent
   * such as npx keeps the terminal, and it would read no input after `fg`.
   */
  #suspend(input: Partial<ReadStream>): void {
    if (input.setRawMode === undefined) return;
    input.setRawMode(false);
    // The call returns when the job continues.
    process.kill(0, 'SIGTSTP');
    input.setRawMode(true);
    if (this.#waiting !== null) this.#readline.prompt(true);
  }

  /** The text of the line that is being typed. */
  get typed(): string {
    return this.#readline.line;
  }

  ask(prompt: string): Promise<string | null> {
    const [line] = this.#lines.splice(0, 1);
    if (line !== undefined) return Promise.resolve(line);
    if (this.#isClosed) return Promise.resolve(null);
    this.#readline.setPrompt(prompt);
    this.#readline.prompt();
    return new Promise((resolve) => {
      this.#waiting = resolve;
    });
  }

  /** Discards the line being typed. */
  clear(): void {
    this.#readline.write(null, { ctrl: true, name: 'e' });
    this.#readline.write(null, { ctrl: true, name: 'u' });
    this.#answer('');
  }

  /** Discards the queued lines, and returns their number. */
  drop(): number {
    return this.#lines.splice(0).length;
  }

  /** Ends the input as Ctrl-D does. */
  end(): void {
    this.#readline.close();
  }

  close(): void {
    this.#isClosed = true;
    this.#readline.close();
  }

  #answer(line: string | null): void {
    const waiting = this.#waiting;
    this.#waiting = null;
    waiting?.(line);
  }
}

/** The longest line of a stream, in bytes. */
const LINE_BYTES_MAX = 64 * 1024 * 1024;

/**
 * Reads the lines of a stream, in the encoding of its byte-order mark or else UTF-8. Invalid text fails with
 * ERR_SYNTAX.
 */
export class StreamInput implements LineInput {
  readonly #lines: AsyncGenerator<ScriptLine>;
  readonly #show: (prompt: string) => Promise<void>;

  /** `show` prints the prompt before each line is read. */
  constructor(input: Readable, show: (prompt: string) => Promise<void>) {
    this.#lines = new ScriptBytes(input, LINE_BYTES_MAX)[Symbol.asyncIterator]();
    this.#show = show;
  }

  async ask(prompt: string): Promise<string | null> {
    await this.#show(prompt);
    const { done, value: line } = await this.#lines.next();
    if (done === true) return null;
    if (line.kind === 'text') return line.text.replace(/\r$/, '');
    throw line.error.told(`standard input, line ${line.number}: ${line.error.message}`);
  }

  close(): void {}
}
