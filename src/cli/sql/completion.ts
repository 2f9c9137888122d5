import { readdirSync } from 'node:fs';
import { homedir } from 'node:os';
import { COMMANDS } from './commands.js';
import { MODES } from './modes.js';
import type { Query, Table } from './schema.js';
import { tablesOf } from './schema.js';

/** The SQL keywords to complete. */
const WORDS =
  `abort add after all alter analyze and as asc autoincrement before begin between blob by cascade case cast check collate
  column commit conflict constraint create cross current_date current_time current_timestamp default deferrable deferred delete desc
  distinct drop each else end escape except exclusive exists explain fail filter first following for foreign from full generated glob
  group having if ignore immediate in index indexed inner insert instead integer intersect into is isnull join key last left like limit
  match materialized natural no not nothing notnull null nulls of offset on or order outer over partition plan pragma preceding primary
  query raise range real recursive references regexp reindex release rename replace restrict returning right rollback row rows savepoint
  select set strict table temporary text then ties to transaction trigger unbounded union unique update using vacuum values view virtual
  when where window with without`.split(/\s+/);

/** The keywords that a table name follows. */
const TABLES_FOLLOW = /\b(?:from|join|into|update|table|references|on)\s+["\w]*$/i;

/** Completes keywords, tables and columns. The schema is loaded on first use. */
export class SqlCompletion {
  readonly #query: Query;
  #tables: Promise<readonly Table[]> | null = null;

  constructor(query: Query) {
    this.#query = query;
  }

  /** Invalidates the cached schema, since a statement may have changed it. */
  invalidate(): void {
    this.#tables = null;
  }

  /** Returns the candidates, and the part of the line that they replace. */
  async complete(line: string): Promise<[string[], string]> {
    if (/^\.\w*$/.test(line)) return [COMMANDS.map(({ name }) => name).filter((name) => name.startsWith(line)), line];
    if (line.startsWith('.')) return this.#completeCommand(line);
    const [word] = /[\w.]*$/.exec(line) ?? [''];
    const [, table, typed = ''] = /^(?:(\w+)\.)?(\w*)$/.exec(word) ?? [];
    const tables = await this.#known();
    const of = (some: readonly Table[]): readonly string[] =>
      some.flatMap(({ columns }) => columns.map(({ name }) => name));
    const names = tables.map(({ name }) => name);
    const begins = (name: string): boolean => name.toLowerCase().startsWith(typed.toLowerCase());
    if (table !== undefined) {
      const columns = of(tables.filter(({ name }) => name.toLowerCase() === table.toLowerCase()));
      return [columns.filter(begins).map((name) => `${table}.${name}`), word];
    }
    if (TABLES_FOLLOW.test(line)) return [names.filter(begins), word];
    // Match the case of the typed prefix.
    const words = /^[A-Z]+$/.test(typed) ? WORDS.map((one) => one.toUpperCase()) : WORDS;
    return [[...new Set([...names, ...of(tables), ...(typed === '' ? [] : words)].filter(begins))], word];
  }

  /** Completes a dot command's arguments, according to their names in its help. */
  async #completeCommand(line: string): Promise<[string[], string]> {
    const [command = '', ...typed] = line.split(/\s+/);
    const wanted = COMMANDS.find(({ name }) => name === command)?.words.replace(/[[\]]/g, '') ?? '';
    const kind = wanted.split(' ')[typed.length - 1];
    const word = typed.at(-1) ?? '';
    if (kind === 'FILE') return [filesAt(word), word];
    const tables = kind === 'TABLE' || kind === 'LIKE' ? (await this.#known()).map(({ name }) => name) : [];
    const words = kind === 'MODE' ? MODES : kind === 'on|off' ? ['on', 'off'] : tables;
    return [words.filter((one) => one.startsWith(word)), word];
  }

  #known(): Promise<readonly Table[]> {
    this.#tables ??= tablesOf(this.#query).catch(() => []);
    return this.#tables;
  }
}

/** Returns the files and directories whose paths start with `path`. */
function filesAt(path: string): string[] {
  const folder = path.slice(0, path.lastIndexOf('/') + 1);
  try {
    return readdirSync(folder.replace(/^~(?=\/)/, homedir) || '.', { withFileTypes: true })
      .map((entry) => `${folder}${entry.name}${entry.isDirectory() ? '/' : ''}`)
      .filter((name) => name.startsWith(path) && (path !== folder || !name.slice(folder.length).startsWith('.')));
  } catch {
    return [];
  }
}
