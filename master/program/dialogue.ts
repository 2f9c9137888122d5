import { stripVTControlCharacters } from 'node:util';
import { BaristaError } from '../../src/base/errors.js';
import { compareKeys } from '../../src/base/ids.js';
import { printable } from '../../src/base/printable.js';
import type { ScriptLine } from '../../src/formats/script-source.js';
import { argumentsOf, findCommand, restAt } from '../commands/commands.js';
import { EXPECT_CONVERGED, isExpectation } from '../commands/expect-commands.js';
import { layoutOf } from '../commands/link-commands.js';
import { type Expectation, expectationOf } from '../output/expectation.js';
import { idsOf } from '../parsing/argument-syntax.js';
import { asWord, lexLine } from '../parsing/script.js';
import { Stage } from '../picture/stage.js';
import { DIFF_LINE_CHARS_MAX } from '../testing/limits.js';

/*
 * A program prints log lines between its results, and nothing after an empty store. So each command that may print is
 * followed by a fence: an additional client gets a key that nobody writes. All results before the fence's are that
 * command's. The fence has a client of its own, since a get may change what a session requires.
 */

const PRINTING: ReadonlySet<string> = new Set(['get', 'put', 'printStore']);
/** After these, the named server no longer answers. */
const SILENCING: ReadonlySet<string> = new Set(['killServer', 'retireServer', 'pause']);
/** These check Barista's own state. */
const UNCHECKABLE: ReadonlySet<string> = new Set([EXPECT_CONVERGED.name, 'expectRemark', 'check']);
/** A prompt has no line ending, so those of the silent commands precede the next result. */
const PROMPTS = /^(?:\w{0,16}[>$] ?)+/;
/** Course projects commonly number their clients from here. */
const FIRST_CLIENT = 5;

export interface Command {
  readonly line: number;
  readonly text: string;
  readonly name: string;
  readonly args: readonly string[];
  readonly expects: Expectation[];
}

/** A printed line `key:value`. The value may be the code of an error. */
export interface Answer {
  readonly key: string;
  readonly value: string;
}

export interface Answered extends Command {
  readonly answers: readonly Answer[];
}

/** A rule that the program has broken, with the sentences that show it. */
export interface Breach {
  /** Several if the output contradicts them together, so that any of them may be at fault. */
  readonly rules: readonly string[];
  readonly line: number;
  readonly reasons: readonly string[];
}

/** A mistake in a script, which no program could run. */
export class ScriptMistake extends Error {
  readonly line: number;
  readonly error: BaristaError;

  constructor(line: number, error: BaristaError) {
    super(error.message);
    this.line = line;
    this.error = error;
  }
}

/** Returns the commands of a script. It may have some that only the program knows. Throws `ScriptMistake`. */
export function commandsOf(lines: readonly ScriptLine[]): readonly Command[] {
  const commands: Command[] = [];
  const stage = new Stage();
  for (const line of lines) {
    try {
      if (line.kind === 'refused') throw line.error;
      const words = lexLine(line.text, restAt);
      const [name, ...args] = words;
      if (name === undefined) continue;
      if (name === 'done') break;
      const known = findCommand(name);
      if (known !== undefined) argumentsOf(known, words);
      if (UNCHECKABLE.has(name)) throw mistake(`${name} cannot check a program`, 'Use printStore, with expect lines.');
      // This throws for an invalid range or partition.
      stage.apply(name, args);
      const last = commands.at(-1);
      // A value is the rest of its line, so it is passed on as it was written.
      const text = name === 'put' ? line.text.trim() : words.map(asWord).join(' ');
      if (!isExpectation(name)) commands.push({ line: line.number, text, name, args, expects: [] });
      else if (last === undefined) throw mistake('there is no command before expect', 'Put it after a command.');
      else last.expects.push(expectationOf(line.number, line.text, name, args));
    } catch (thrown) {
      throw thrown instanceof BaristaError ? new ScriptMistake(line.number, thrown) : thrown;
    }
  }
  return commands;
}

function mistake(message: string, advice: string): BaristaError {
  return new BaristaError('ERR_SYNTAX', message, { advice });
}

export function formatAnswer({ key, value }: Answer): string {
  return `${key}:${value}`;
}

/** One run of a script by a program: the text that the program gets, and the results in what it prints. */
export class Dialogue {
  readonly #commands: readonly Command[];
  readonly #input: string[] = [];
  /** Each fence's key, and the number of commands before it. */
  readonly #fences: { readonly key: string; readonly after: number }[] = [];
  readonly #keys: ReadonlySet<string>;
  /** The values of the script, by the forms in which they may be printed. */
  readonly #values = new Map<string, string>();
  #passed = 0;
  #pending: Answer[] = [];
  #unreadable: Breach | null = null;
  /** The commands that the program has completed. */
  readonly answered: Answered[] = [];

  constructor(commands: readonly Command[]) {
    this.#commands = commands;
    const isOwn = ({ name }: Command): boolean => name === 'get' || name === 'put';
    this.#keys = new Set(commands.filter(isOwn).map(({ args }) => args[1] as string));
    for (const { name, args } of commands) {
      const value = name === 'put' ? args[2] : undefined;
      if (value !== undefined) this.#values.set(value, value).set(printable(value), value);
    }
    this.#write();
  }

  /** The script with its fences, in the basic commands. */
  get input(): string {
    return this.#input.map((line) => `${line}\n`).join('');
  }

  /** True once further output cannot matter. */
  get isOver(): boolean {
    return this.#unreadable !== null || this.#passed === this.#fences.length;
  }

  /** Why the results end early; null if they are complete. */
  get gap(): Breach | null {
    const fence = this.#fences[this.#passed];
    if (this.#unreadable !== null || fence === undefined) return this.#unreadable;
    const [first, last] = [this.#commands[this.answered.length], this.#commands[fence.after - 1]] as [Command, Command];
    const where = first === last ? `line ${last.line}` : `lines ${first.line} to ${last.line}`;
    return { rules: ['no-answer'], line: last.line, reasons: [`The program did not complete ${where}.`] };
  }

  /** Takes a line of the program's output. */
  take(line: string): void {
    const fence = this.#fences[this.#passed];
    if (fence === undefined || this.isOver) return;
    const text = stripVTControlCharacters(line).trim();
    const answer = this.#answerIn(text, fence.key) ?? this.#answerIn(text.replace(PROMPTS, ''), fence.key);
    if (answer === null) return;
    if (answer.key !== fence.key) return void this.#pending.push(answer);
    const commands = this.#commands.slice(this.answered.length, fence.after);
    const last = commands.pop() as Command;
    const answers = resultsOf(last, this.#pending);
    for (const command of commands) this.answered.push({ ...command, answers: [] });
    if (answers === null) {
      const printed = this.#pending.map(formatAnswer).join(' ').slice(0, DIFF_LINE_CHARS_MAX) || 'none';
      const reason = `A get must print one line ${last.args[1]}:VALUE. Its results were: ${printed}`;
      this.#unreadable = { rules: ['unreadable'], line: last.line, reasons: [reason] };
    } else this.answered.push({ ...last, answers });
    this.#pending = [];
    this.#passed += 1;
  }

  /** Null for a log line. A key may contain colons, and so may a value. */
  #answerIn(line: string, fenceKey: string): Answer | null {
    for (const { index } of line.slice(0, DIFF_LINE_CHARS_MAX).matchAll(/:/g)) {
      const [key, printed] = [line.slice(0, index).trimEnd(), line.slice(index + 1).trimStart()];
      if (key !== fenceKey && !this.#keys.has(key)) continue;
      const value = this.#values.get(printed) ?? (/^\S+$/.test(printed) ? printed : null);
      if (value !== null) return { key, value };
    }
    return null;
  }

  #write(): void {
    const stage = new Stage();
    const ids = new Set(this.#commands.filter(({ name }) => name.startsWith('join')).flatMap(joinedBy));
    let client = FIRST_CLIENT;
    while (ids.has(`${client}`)) client += 1;
    let stem = 'end';
    while (this.#keys.values().some((key) => key.startsWith(stem))) stem += 'x';

    /** The server of the fences' client; null after it has left one, and undefined before it has joined. */
    let at: string | null | undefined;
    for (const [i, command] of this.#commands.entries()) {
      const { name, args, expects } = command;
      if (SILENCING.has(name) && args[0] === at) {
        this.#input.push(`breakConnection ${client} ${at}`);
        at = null;
      }
      this.#input.push(...basicLinesOf(command, stage));
      if (!PRINTING.has(name) && expects.length === 0 && i < this.#commands.length - 1) continue;
      const server = at ?? stage.lanes.find(({ id, role }) => role === 'replica' && stage.isRunning(id))?.id;
      if (server === undefined && !PRINTING.has(name) && expects.length === 0) continue;
      if (server === undefined)
        throw new ScriptMistake(
          command.line,
          mistake('no server is running', 'Keep one, so that results can be read.'),
        );
      if (server !== at)
        this.#input.push(`${at === undefined ? 'joinClient' : 'createConnection'} ${client} ${server}`);
      at = server;
      const key = `${stem}${this.#fences.length + 1}`;
      this.#fences.push({ key, after: i + 1 });
      this.#input.push(`get ${client} ${key}`);
    }
  }
}

function joinedBy({ name, args }: Command): readonly string[] {
  return name === 'joinServers' ? idsOf(args) : args.slice(0, 1);
}

/** Applies a command to the stage, and returns its lines. Barista's shorthands become the commands that they stand for. */
function basicLinesOf(command: Command, stage: Stage): readonly string[] {
  const { name, args, text } = command;
  const links = (): Set<string> => new Set(stage.links.filter(([a, b]) => a < b).map((pair) => pair.join(' ')));
  const before = layoutOf(name, args) === null ? null : links();
  stage.apply(name, args);
  if (before === null) return name === 'joinServers' ? joinedBy(command).map((id) => `joinServer ${id}`) : [text];
  const after = links();
  return [
    ...Array.from(before.difference(after), (pair) => `breakConnection ${pair}`),
    ...Array.from(after.difference(before), (pair) => `createConnection ${pair}`),
  ];
}

/** Returns a command's results as Barista would print them; null if a get has no single result. */
function resultsOf({ name, args: [, key] }: Command, printed: readonly Answer[]): readonly Answer[] | null {
  if (name === 'printStore') return printed.toSorted((a, b) => compareKeys(a.key, b.key));
  // A put may repeat its value.
  if (name === 'put') return printed.filter((it) => it.key === key && it.value.startsWith('ERR_'));
  if (name !== 'get') return printed;
  // Both a client and its server may print the result.
  const [first, ...more] = printed.filter((it) => it.key === key);
  return first !== undefined && more.every(({ value }) => value === first.value) ? [first] : null;
}
