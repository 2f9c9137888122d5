import { BaristaError, toBaristaError } from '../../base/errors.js';
import { formatCount, printable } from '../../base/printable.js';
import { SqlError } from '../../client/library.js';
import { QUOTED } from '../../group/machine/split-sql.js';
import { advisedAt } from '../kv/command-advice.js';
import type { TerminalLine } from '../terminal-line.js';
import { commandWithin } from './commands.js';
import { CsvImport, type ImportOptions, SAVEPOINT } from './import.js';
import { partsOf, type TextPart } from './parts.js';

/** The number of characters at which buffered statements are sent. */
const BATCH_CHARS_MAX = 256 * 1024;
/** The maximum number of retries of a transaction. */
const REPEATS_MAX = 5;
/** The longest excerpt of a statement in a message, in characters. */
const EXCERPT_MAX = 200;

const NOTHING_IMPORTED = 'No part of the file was imported.';

/** The statements that return no rows, unless they have `returning`. */
const ROWLESS = /^(?:insert|replace|update|delete|create|drop|alter)\b/i;
const RETURNING = /\breturning\b/i;

export interface Source {
  /** The script's name in messages; null for typed input. */
  readonly name: string | null;
  readonly chunks: AsyncIterable<Uint8Array>;
  /** The script's size; null if unknown. */
  readonly bytes: number | null;
  readonly progress: TerminalLine;
}

/**
 * Executes a script up to the first error, which names the line and statement. Returns false if a command exits the
 * shell.
 */
export async function runSqlScript(shell: ScriptShell, source: Source): Promise<boolean> {
  try {
    return await execute(new ScriptExecutor(shell, source.name, false), source, partsOf);
  } catch (thrown) {
    await shell.close();
    throw thrown;
  }
}

/** Imports the rows of a CSV file into a table atomically. An open transaction stays open. */
export async function importCsv(shell: ScriptShell, source: Source, options: ImportOptions): Promise<CsvImport> {
  const inTransaction = shell.isInTransaction;
  const rows = new CsvImport(shell.query, options);
  try {
    await execute(new ScriptExecutor(shell, source.name, true), source, (chunks) => rows.parts(chunks));
    return rows;
  } catch (thrown) {
    if (inTransaction && shell.isInTransaction) await shell.exec(`ROLLBACK TO ${SAVEPOINT}; RELEASE ${SAVEPOINT};`);
    else await shell.close();
    throw thrown;
  }
}

async function execute(
  executor: ScriptExecutor,
  { name, chunks, bytes, progress }: Source,
  split: (chunks: AsyncIterable<Uint8Array>) => AsyncIterable<readonly TextPart[]>,
): Promise<boolean> {
  let read = 0;
  const counted = async function* (): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      read += chunk.length;
      yield chunk;
    }
  };
  try {
    for await (const parts of split(counted())) {
      for (const part of parts) {
        if (!(await executor.add(part))) return false;
        const share = bytes === null || bytes === 0 ? '' : `, ${Math.floor((100 * read) / bytes)} %`;
        progress.show(() => `line ${formatCount(part.line)}${share}`);
      }
      await executor.flush();
    }
    return true;
  } catch (thrown) {
    const error = toBaristaError(thrown);
    const isPlaced = error instanceof LocatedError || name === null;
    throw error.code === 'ERR_SYNTAX' && !isPlaced ? error.told(`${name}: ${error.message}`) : error;
  } finally {
    progress.clear();
  }
}

/** Statements that were sent together, with their positions in the script. */
interface Step {
  readonly parts: readonly TextPart[];
  readonly text: string;
}

/** Batches statements that return no rows, and retries a transaction that the group has lost. */
class ScriptExecutor {
  readonly #shell: ScriptShell;
  readonly #name: string | null;
  readonly #isImport: boolean;
  #waiting: TextPart[] = [];
  #waitingLength = 0;
  /** True once any statement was executed. */
  #hasExecuted = false;
  /** The line at which the open transaction began; null if it began outside this script. */
  #beginning: number | null = null;

  constructor(shell: ScriptShell, name: string | null, isImport: boolean) {
    this.#shell = shell;
    this.#name = name;
    this.#isImport = isImport;
  }

  /** Returns false for a command that exits the shell. */
  async add(part: TextPart): Promise<boolean> {
    if (!part.isCommand && !this.#shell.isTimed && ROWLESS.test(part.text) && !RETURNING.test(part.text)) {
      this.#waiting.push(part);
      this.#waitingLength += part.text.length;
      if (this.#waitingLength >= BATCH_CHARS_MAX) await this.flush();
      return true;
    }
    await this.flush();
    const step = { parts: [part], text: part.text };
    if (part.isCommand) return this.#located(step, () => this.#shell.command(part.text));
    await this.#send(step, async () => {
      if (this.#isImport) await this.#shell.exec(part.text);
      else await this.#shell.enter(part.text);
    });
    return true;
  }

  async flush(): Promise<void> {
    const parts = this.#waiting;
    if (parts.length === 0) return;
    this.#waiting = [];
    this.#waitingLength = 0;
    const text = parts.map((part) => part.text).join('\n');
    await this.#send({ parts, text }, () => this.#shell.exec(text));
  }

  async #send(step: Step, work: () => Promise<void>): Promise<void> {
    const wasInTransaction = this.#shell.isInTransaction;
    await this.#located(step, async () => {
      for (let repeats = 0; ; repeats++) {
        try {
          if (repeats > 0) await this.#shell.repeatTransaction();
          return await work();
        } catch (thrown) {
          const isLost = thrown instanceof BaristaError && thrown.code === 'ERR_TRANSACTION';
          if (!isLost || !this.#shell.canRepeat || repeats === REPEATS_MAX) throw thrown;
        }
      }
    });
    this.#hasExecuted = true;
    if (!this.#shell.isInTransaction) this.#beginning = null;
    else if (!wasInTransaction) this.#beginning = step.parts[0]?.line ?? null;
  }

  /** Adds the location, and which changes were applied, to an error. */
  async #located<T>({ parts }: Step, work: () => Promise<T>): Promise<T> {
    const inTransaction = this.#shell.isInTransaction;
    try {
      return await work();
    } catch (thrown) {
      const error = advisedAt('sql', toBaristaError(thrown));
      if (error instanceof LocatedError) throw error;
      const isSql = error instanceof SqlError;
      const part = (isSql ? partAt(parts, error.offset) : parts[0]) ?? { text: '', line: 1 };
      const last = isSql ? part.line : (parts.at(-1)?.line ?? 1);
      const lines = part.line === last ? `line ${last}` : `lines ${part.line} to ${last}`;
      const where = this.#name === null ? (last === 1 ? '' : `${lines}: `) : `${this.#name}, ${lines}: `;
      if (this.#isImport && (error.code === 'ERR_ABORTED' || error.code === 'ERR_TRANSACTION')) {
        const what = error.code === 'ERR_ABORTED' ? 'the import was interrupted' : error.message;
        throw new LocatedError(error, `${where}${what}`, NOTHING_IMPORTED);
      }
      const hint = isSql ? hintOn(part.text) : '';
      const applied = isSql ? this.#appliedState(inTransaction, part !== parts[0]) : error.advice;
      throw new LocatedError(error, `${where}${error.message}`, `${excerpt(part.text)}\n${hint}  ${applied}`);
    }
  }

  /** Describes which changes remain applied after an error. */
  #appliedState(inTransaction: boolean, hasMore: boolean): string {
    if (this.#isImport) return NOTHING_IMPORTED;
    if (!inTransaction)
      return this.#hasExecuted || hasMore ? 'All earlier statements were applied.' : 'Nothing was changed.';
    const from = this.#beginning === null ? '' : ` from line ${this.#beginning}`;
    return `The transaction${from} was rolled back.`;
  }
}

/** An error that includes its location in a script. */
class LocatedError extends BaristaError {
  constructor(cause: BaristaError, message: string, advice: string) {
    super(cause.code as 'ERR_INTERNAL', message, { cause, advice });
  }
}

/** Returns a hint about a hard-to-see mistake in a statement that SQLite rejected; empty if there is none. */
function hintOn(statement: string): string {
  const command = commandWithin(statement);
  if (command !== null) return `  Perhaps a semicolon is missing before ${command}.\n`;
  const [sign] = /[\u00a0\u2018-\u201f]/.exec(statement.replace(QUOTED, "''")) ?? [];
  if (sign === undefined) return '';
  return sign === '\u00a0'
    ? '  The statement contains a no-break space, as text copied from web pages often does. Replace it with a space.\n'
    : `  The statement contains the typographic quote ${sign}. Replace it with ' or ".\n`;
}

/** Returns the part at an offset in the joined text of all parts. */
function partAt(parts: readonly TextPart[], offset: number): TextPart | undefined {
  let end = 0;
  return parts.find((part) => {
    end += part.text.length + 1;
    return offset < end;
  });
}

function excerpt(statement: string): string {
  const text = printable(statement.replaceAll(/\s+/g, ' '));
  return text.length <= EXCERPT_MAX ? text : `${text.slice(0, EXCERPT_MAX)}…`;
}

/** The part of the SQL shell that executes a script. */
interface ScriptShell {
  readonly isInTransaction: boolean;
  readonly isTimed: boolean;
  readonly canRepeat: boolean;
  readonly query: ConstructorParameters<typeof CsvImport>[0];
  /** Resolves to false for a command that exits the shell. */
  command(line: string): Promise<boolean>;
  enter(text: string): Promise<unknown>;
  exec(text: string): Promise<void>;
  repeatTransaction(): Promise<unknown>;
  close(): Promise<void>;
}
