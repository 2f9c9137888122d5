import { BaristaError } from '../../base/errors.js';
import { splitSql } from '../../client/library.js';
import { literalOf, nameInSql, type Query, type Table, tableNamed, tableNamesOf } from './schema.js';

/** The number of rows per query. */
const PAGE = 500;
const ROWIDS = ['rowid', '_rowid_', 'oid'];
/** The name of the module in the definition of a virtual table. */
const MODULE =
  /^create\s+virtual\s+table\s+(?:"(?:[^"]|"")*"|'(?:[^']|'')*'|`[^`]*`|\[[^\]]*\]|\S+)\s*using\s*["'`[]?(\w+)/i;
/** Modules whose tables are views of other data, and store nothing. */
const DERIVED = ['fts5vocab', 'fts4aux', 'fts3tokenize', 'dbstat'];
/** Modules whose tables are rebuilt by inserting their rows. */
const REBUILT = ['fts3', 'fts4', 'fts5', 'rtree', 'rtree_i32', 'geopoly'];
/** Options with which a full-text index stores more than its visible rows. */
const NOT_IN_ROWS = /\b(?:content|languageid|locale)\s*=/i;

/** A row of `sqlite_schema`. */
interface Definition {
  readonly type: string;
  /** The table or view that it belongs to. */
  readonly table: string;
  readonly sql: string;
}

/**
 * Yields the statements that recreate the tables, in the format of sqlite3's dumps. If `like` is null, all tables are
 * dumped.
 */
export async function* dumpLines(query: Query, like: RegExp | null): AsyncGenerator<string, undefined> {
  const names = (await tableNamesOf(query)).filter((name) => like === null || like.test(name));
  if (like !== null && names.length === 0) {
    throw new BaristaError('ERR_OPTION', 'no such table', { advice: 'Type: .tables' });
  }
  const { rows } = await query(`select type, tbl_name, sql from sqlite_schema where sql is not null order by rowid`);
  const definitions = rows.map(([type, table, sql]) => ({ type: `${type}`, table: `${table}`, sql: `${sql}` }));
  // A trigger records the name of its table as it was typed.
  const lower = new Set(names.map((name) => name.toLowerCase()));
  const wanted = definitions.filter(({ table }) => lower.has(table.toLowerCase()));
  yield 'PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\n';
  for (const definition of wanted) if (definition.type === 'table') yield* tableLines(query, definition, definitions);
  if (like === null) yield* ownTables(query);
  for (const { type, sql } of wanted) if (type !== 'table') yield terminated(sql);
  yield 'COMMIT;\n';
  return undefined;
}

async function* tableLines(
  query: Query,
  { table, sql }: Definition,
  all: readonly Definition[],
): AsyncGenerator<string> {
  const isVirtual = /^create\s+virtual\b/i.test(sql);
  const module = MODULE.exec(sql)?.[1]?.toLowerCase() ?? '';
  if (DERIVED.includes(module)) return yield terminated(sql);
  if (isVirtual && (!REBUILT.includes(module) || NOT_IN_ROWS.test(sql)))
    return yield* storageOf(query, table, sql, all);
  yield terminated(sql);
  if (module === 'fts5') yield* fullTextOptions(query, table);
  yield* rowsOf(query, table, isVirtual);
}

/**
 * Dumps a virtual table as sqlite3 does: its schema entry and its shadow tables. Those of a module that is not built in
 * count as ordinary tables.
 */
async function* storageOf(query: Query, name: string, sql: string, all: readonly Definition[]): AsyncGenerator<string> {
  const entry = ['table', name, name, 0n, sql].map(literalOf).join(',');
  yield `PRAGMA writable_schema=ON;\nINSERT INTO sqlite_schema(type,name,tbl_name,rootpage,sql) VALUES(${entry});\n`;
  const { rows } = await query(`select name from pragma_table_list where type = 'shadow'`);
  for (const { type, table, sql: create } of all) {
    const isOwn = type === 'table' && table.slice(0, table.lastIndexOf('_')) === name;
    if (!isOwn || !rows.some(([shadow]) => shadow === table)) continue;
    yield terminated(create);
    yield* rowsOf(query, table, false);
  }
  // Reloads the schema, including the new entry.
  yield 'PRAGMA writable_schema=RESET;\n';
}

/** Yields the options of an FTS5 table that were set after its creation, such as `rank`. */
async function* fullTextOptions(query: Query, name: string): AsyncGenerator<string> {
  const { rows } = await query(`select k, v from ${nameInSql(`${name}_config`)} where k <> 'version'`);
  const target = nameInSql(name);
  for (const row of rows) yield `INSERT INTO ${target}(${target}, rank) VALUES(${row.map(literalOf).join(',')});\n`;
}

/** Adds the semicolon to a definition. That of a view or index may end in a comment. */
function terminated(sql: string): string {
  const ending = [';', '\n;', '*/;'].find((end) => splitSql(`${sql}${end}`)[0]?.isComplete === true);
  return `${sql}${ending ?? ';'}\n`;
}

/** Yields the rows of a table, paginated by its key. */
async function* rowsOf(query: Query, name: string, isVirtual: boolean): AsyncGenerator<string> {
  const { isKeyed, columns } = (await tableNamed(query, name)) as Table;
  const names = columns.map((column) => column.name);
  const rowid = ROWIDS.find((word) => !names.some((column) => column.toLowerCase() === word)) ?? 'rowid';
  const keys = isKeyed ? columns.filter(({ key }) => key > 0).sort((a, b) => a.key - b.key) : [{ name: rowid, key: 1 }];
  const key = keys.map((column) => nameInSql(column.name)).join(', ');
  const target = nameInSql(name);
  // Preserve the rowid of a virtual table, since other tables may refer to it.
  const into = isVirtual ? `${target}(${[rowid, ...names].map(nameInSql).join(', ')})` : target;
  for (let after = ''; ;) {
    const { rows } = await query(
      `select ${key}, ${names.map(nameInSql).join(', ')} from ${target} ${after} order by ${key} limit ${PAGE}`,
    );
    const lines = rows.map((row) => {
      const values = isVirtual ? row : row.slice(keys.length);
      return `INSERT INTO ${into} VALUES(${values.map(literalOf).join(',')});\n`;
    });
    yield lines.join('');
    const last = rows.at(-1);
    if (last === undefined || rows.length < PAGE) return;
    after = `where (${key}) > (${last.slice(0, keys.length).map(literalOf).join(', ')})`;
  }
}

/** Yields the rows of `sqlite_sequence`, the only internal table that a dump preserves. */
async function* ownTables(query: Query): AsyncGenerator<string> {
  const { rows: tables } = await query(`select name from sqlite_schema where name = 'sqlite_sequence'`);
  if (tables.length === 0) return;
  const { rows } = await query('select name, seq from sqlite_sequence');
  yield 'DELETE FROM sqlite_sequence;\n';
  for (const row of rows) yield `INSERT INTO sqlite_sequence VALUES(${row.map(literalOf).join(',')});\n`;
}
