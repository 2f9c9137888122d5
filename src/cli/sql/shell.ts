import { homedir } from 'node:os';
import { BaristaError } from '../../base/errors.js';
import { printable } from '../../base/printable.js';
import type { Group, SqlDatabase } from '../../client/library.js';
import { TIMEOUT_MS_MAX } from '../../client/session/limits.js';
import { SqlConnection } from '../../client/sql/sql-connection.js';
import { binaryOutputPath, inputPath } from '../file-argument.js';
import { type CommandName, commandNamed, HELP } from './commands.js';
import { draw, loadCharacterWidths, Renderer, type Screen, safe } from './draw.js';
import { dumpLines } from './dump.js';
import { importCsv, runSqlScript, type Source } from './file.js';
import { onCopy } from './local-copy.js';
import { type Form, formOf, type Mode, modeNamed } from './modes.js';
import type { DecimalMark } from './numbers.js';
import { Output } from './output.js';
import { ReplayLog } from './replay-log.js';
import { indexesOf, type Query, schemaOf, tableNamesOf } from './schema.js';

export interface ShellOptions {
  readonly group: Pick<Group, 'sql' | 'databases'>;
  readonly database: SqlDatabase;
  readonly timeoutMs: number;
  /** True to treat a double-quoted identifier that matches nothing as a string, as older dumps require. */
  readonly looseQuotes: boolean;
  readonly mode: Mode;
  readonly screen: Screen;
  /** Resolves when the text is flushed. */
  readonly print: (text: string) => Promise<void>;
  /** Prints a message separately from the results. */
  readonly note: (text: string) => void;
  readonly open: (path: string) => Source;
  /** Throws if a command may not read this path. */
  readonly checkInput?: (path: string) => void;
}

/** The options of `.import`, which may come before or after its arguments. */
const SKIP = /(?<!\S)--?skip\s+(\d+)(?!\S)/;
const DECIMAL = /(?<!\S)--?decimal[\s=]+(\S+)/;
const CSV = /(?<!\S)--?csv(?!\S)/;

/** Executes statements and dot commands, and prints their results. */
export class SqlShell {
  readonly #options: ShellOptions;
  readonly #connection: SqlConnection;
  readonly #output: Output;
  readonly #replayLog = new ReplayLog();
  #form: Form;
  #isTimed = false;
  /** Aborts the current command. */
  #current = new AbortController();

  constructor(options: ShellOptions) {
    const { database, mode } = options;
    this.#options = options;
    this.#connection = new SqlConnection(database, options);
    this.#output = new Output(options.screen, options.print);
    this.#form = formOf(mode);
  }

  get isInTransaction(): boolean {
    return this.#connection.isInTransaction;
  }

  /** True if each statement is executed separately, and its duration printed. */
  get isTimed(): boolean {
    return this.#isTimed;
  }

  /**
   * Disables the automatic retry of the open transaction, since the user may have acted on the rows that it returned.
   */
  refuseRepeat(): void {
    if (this.isInTransaction) this.#replayLog.disable();
  }

  /** False if the open transaction was too long to record, or must not be retried. */
  get canRepeat(): boolean {
    return this.#replayLog.isComplete;
  }

  readonly query: Query = (statement) => this.#connection.query(statement);

  /** Executes one statement and prints its rows. Returns the number of changed rows; null if it has result columns. */
  async enter(statement: string): Promise<number | null> {
    const since = performance.now();
    let hasAllRows = false;
    try {
      const changes = await this.#record(statement, 'query', () => this.#printRows(statement));
      hasAllRows = changes === null;
      return changes;
    } finally {
      this.#output.endResult(hasAllRows);
      if (this.#isTimed) this.#options.note(`${((performance.now() - since) / 1_000).toFixed(3)} s\n`);
    }
  }

  /** Executes statements that return no rows. */
  exec(text: string): Promise<void> {
    return this.#record(text, 'exec', () => this.#connection.exec(text));
  }

  /** Silently replays a transaction that the group has lost. */
  repeatTransaction(): Promise<void> {
    return this.#replayLog.replay();
  }

  /** Executes a dot command such as `.tables`. Returns false if it exits the shell. */
  async command(line: string): Promise<boolean> {
    const [, word = '', rest = ''] = /^([^\s;]+)\s*(.*)$/s.exec(line.trim()) ?? [];
    const name = commandNamed(word);
    if (name === '.quit' || name === '.exit') return false;
    this.#current = new AbortController();
    await this.#execute(name, unquoted(name === '.separator' ? rest : rest.replace(/\s*;$/, '')));
    if (name !== '.once') this.#output.endResult(false);
    return true;
  }

  /** Stops waiting for the current statement or command. */
  interrupt(): void {
    this.#current.abort();
    this.#connection.interrupt();
  }

  /** Rolls back the open transaction, if any. */
  close(): Promise<void> {
    return this.#connection.close();
  }

  /** Like `close`, and also frees the temporary objects. */
  end(): Promise<void> {
    return this.#connection.end();
  }

  async #execute(name: Exclude<CommandName, '.quit' | '.exit'>, word: string): Promise<void> {
    const { database, group, timeoutMs, open } = this.#options;
    const { signal } = this.#current;
    switch (name) {
      case '.tables': {
        const like = word === '' ? /./ : likePattern(word);
        const names = (await tableNamesOf(this.query)).filter((one) => like.test(one));
        return this.#print(names.map((one) => `${printable(one)}\n`).join(''));
      }
      case '.schema':
        return this.#print((await schemaOf(this.query, word || null)).map((sql) => `${sql}\n`).join(''));
      case '.indexes':
        return this.#print((await indexesOf(this.query, word || null)).map((one) => `${printable(one)}\n`).join(''));
      case '.import':
        return this.#import(word);
      case '.read':
        return void (await runSqlScript(this, open(pathIn(name, word))));
      case '.mode': {
        const [, mode = '', table] = /^(\S+)\s*(.*)$/s.exec(word) ?? [];
        const { headers, nullText } = this.#form;
        this.#form = { ...formOf(modeNamed(mode)), headers, nullText, table: unquoted(table || 'table') };
        return;
      }
      case '.headers':
        this.#form = { ...this.#form, headers: isOn(name, word) };
        return;
      case '.nullvalue':
        this.#form = { ...this.#form, nullText: word };
        return;
      case '.separator':
        this.#form = { ...this.#form, separator: given(name, word, 'TEXT').replaceAll('\\t', '\t') };
        return;
      case '.once':
        return this.#output.toFile(pathIn(name, word), true);
      case '.output':
        return word === '' || word === 'stdout'
          ? this.#output.toScreen()
          : this.#output.toFile(pathIn(name, word), false);
      case '.print':
        return this.#print(`${word}\n`);
      case '.timer':
        this.#isTimed = isOn(name, word);
        return;
      case '.bail': {
        if (isOn(name, word)) return;
        const advice = 'Remove it. Only the interactive prompt continues after an error.';
        throw new BaristaError('ERR_OPTION', 'a script always stops at its first error', { advice });
      }
      case '.dump':
        return onCopy(database, { timeoutMs, signal }, async (query) => {
          for await (const text of dumpLines(query, word === '' ? null : likePattern(word))) await this.#print(text);
        });
      case '.backup':
        return database.backup(binaryOutputPath(pathIn(name, word), 'a database'), {
          timeoutMs: TIMEOUT_MS_MAX,
          signal,
        });
      case '.restore':
        this.#rejectInTransaction(name);
        this.#options.checkInput?.(pathIn(name, word));
        return database.restore(inputPath(pathIn(name, word)), { timeoutMs: TIMEOUT_MS_MAX, signal });
      case '.databases': {
        const databases = await group.databases({ timeoutMs, signal });
        const columns = ['name', 'bytes'].map((column) => ({ name: column, type: null }));
        const rows = databases.map((one) => [one.name, BigInt(one.bytes)]);
        await this.#loadCharacterWidths();
        for (const text of draw({ columns, rows }, this.#form, this.#output.screen)) await this.#output.print(text);
        return;
      }
      case '.drop': {
        this.#rejectInTransaction(name);
        if (await group.sql(given(name, word, 'DATABASE')).drop({ timeoutMs, signal })) return;
        const advice = '.databases lists the existing databases.';
        throw new BaristaError('ERR_OPTION', `database ${JSON.stringify(word)} does not exist`, { advice });
      }
      case '.help':
        return this.#print(HELP);
    }
  }

  /** Throws inside a transaction, which the command would wait for. */
  #rejectInTransaction(name: string): void {
    if (!this.isInTransaction) return;
    const advice = 'End it first: COMMIT; or ROLLBACK;';
    throw new BaristaError('ERR_OPTION', `${name} cannot be used inside a transaction`, { advice });
  }

  async #import(words: string): Promise<void> {
    const { open, note, screen } = this.#options;
    const skip = Number(SKIP.exec(words)?.[1] ?? 0);
    const rest = words.replace(SKIP, '').replace(DECIMAL, '').replace(CSV, '').trim();
    // The last word is the table, since file names contain spaces more often.
    const [, path, table] = /^(-|[^-].*)\s+("[^"]+"|'[^']+'|[^\s'"]+)$/.exec(rest) ?? [];
    if (path === undefined || table === undefined) throw missingArgument('.import', 'FILE TABLE');
    const { separator } = this.#form;
    const rows = await importCsv(this, open(pathIn('.import', unquoted(path))), {
      table: unquoted(table),
      separator,
      skip,
      decimal: decimalMarkOf(DECIMAL.exec(words)?.[1]),
    });
    if (screen.width !== null) note(rows.outcome);
    note(rows.warning);
  }

  async #printRows(statement: string): Promise<number | null> {
    await this.#loadCharacterWidths();
    const renderer = new Renderer(this.#form, this.#output.screen);
    let changes: number | null = null;
    for await (const chunk of this.#connection.pieces(statement)) {
      for (const text of renderer.add(chunk)) await this.#output.print(text);
      changes = chunk.columns.length > 0 ? null : Number(chunk.changes);
    }
    await this.#output.print(renderer.end());
    return changes;
  }

  async #loadCharacterWidths(): Promise<void> {
    if (this.#form.mode === 'table' || this.#form.mode === 'markdown') await loadCharacterWidths();
  }

  /** Executes a step, and records it if it is inside a transaction. */
  async #record<T>(text: string, how: 'query' | 'exec', work: () => Promise<T>): Promise<T> {
    if (!this.isInTransaction) this.#replayLog.clear();
    const done = await work();
    if (this.isInTransaction) this.#replayLog.add(text.length, () => this.#connection[how](text));
    return done;
  }

  /** Prints user data, with control characters escaped in a terminal. */
  #print(text: string): Promise<void> {
    return this.#output.print(safe(text, this.#output.screen));
  }
}

/** Returns a command's required argument. */
function given(command: string, word: string, what: string): string {
  if (word !== '') return word;
  throw missingArgument(command, what);
}

/** Returns a command's file argument, with a leading tilde expanded. */
function pathIn(command: string, word: string): string {
  return given(command, word, 'FILE').replace(/^~(?=\/)/, homedir);
}

function decimalMarkOf(word: string | undefined): DecimalMark | null {
  if (word === undefined) return null;
  if (['comma', ','].includes(unquoted(word))) return ',';
  if (['point', 'dot', '.'].includes(unquoted(word))) return '.';
  throw new BaristaError('ERR_OPTION', `--decimal takes comma or point, not ${word}`, {
    advice: 'Usage: .import --decimal comma FILE TABLE',
  });
}

function isOn(command: string, word: string): boolean {
  if (/^(?:on|yes|true|1)$/i.test(word)) return true;
  if (/^(?:off|no|false|0)$/i.test(word)) return false;
  throw new BaristaError('ERR_OPTION', `${command} takes on or off`, { advice: `Usage: ${command} on` });
}

function unquoted(word: string): string {
  return word.replace(/^(['"])([^'"]*)\1$/s, '$2');
}

function missingArgument(command: string, what: string): BaristaError {
  return new BaristaError('ERR_OPTION', `${command} requires ${what}`, { advice: `Usage: ${command} ${what}` });
}

/** Converts an SQL `like` pattern to a regular expression. */
function likePattern(pattern: string): RegExp {
  const escaped = pattern.replace(/[^%_]+/g, (text) => RegExp.escape(text));
  return new RegExp(`^${escaped.replaceAll('%', '.*').replaceAll('_', '.')}$`, 'is');
}
