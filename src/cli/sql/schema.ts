import type { SqlResult, SqlValue } from '../../client/library.js';

/** Executes a statement, and returns integers as `bigint`. */
export type Query = (statement: string) => Promise<Pick<SqlResult, 'columns' | 'rows'>>;

export interface Table {
  readonly name: string;
  /** True if the rows have no rowid. */
  readonly isKeyed: boolean;
  readonly columns: readonly Column[];
}

export interface Column {
  readonly name: string;
  /** The declared type; empty if there is none. */
  readonly type: string;
  /** The position in the primary key, from 1; 0 for other columns. */
  readonly key: number;
}

/** Excludes SQLite's internal tables and the shadow tables of virtual tables. */
const OWN = `from pragma_table_list as list where list.schema = 'main' and list.type <> 'shadow'
  and list.name not like 'sqlite\\_%' escape '\\'`;

/** Also includes the connection's temporary tables. */
const VISIBLE = OWN.replace(`list.schema = 'main'`, `list.schema in ('main', 'temp')`);

/** Returns the names of the tables and views, even if one is broken, such as a view of a dropped table. */
export async function tableNamesOf(query: Query): Promise<readonly string[]> {
  const { rows } = await query(
    `select iif(list.schema = 'temp', 'temp.', '') || list.name as name ${VISIBLE} order by 1`,
  );
  return rows.map(([name]) => `${name}`);
}

/** Returns the tables and views, sorted by name, with their writable columns. */
export function tablesOf(query: Query): Promise<readonly Table[]> {
  return tablesFrom(query, OWN);
}

/** Resolves a table or view name as a statement would, temporary ones first; null if there is none. */
export async function tableNamed(query: Query, name: string): Promise<Table | null> {
  const first = `select * from pragma_table_list(${literalOf(name)}) order by schema <> 'temp' limit 1`;
  const [table = null] = await tablesFrom(query, `from (${first}) as list where true`);
  return table;
}

async function tablesFrom(query: Query, from: string): Promise<readonly Table[]> {
  const joined = from.replace(
    ' as list where',
    () => ' as list, pragma_table_xinfo(list.name, list.schema) as info where',
  );
  const { rows } = await query(
    `select list.name, list.wr, info.name, info.pk, info.type ${joined} and info.hidden = 0 order by list.name, info.cid`,
  );
  const tables = new Map<string, Table & { readonly columns: Column[] }>();
  for (const [name, isKeyed, column, key, type] of rows) {
    const table = tables.get(`${name}`) ?? { name: `${name}`, isKeyed: isKeyed === 1n, columns: [] };
    tables.set(table.name, table);
    table.columns.push({ name: `${column}`, type: `${type}`, key: Number(key) });
  }
  return [...tables.values()];
}

/** Returns the CREATE statements of a table with its indexes and triggers; of all tables if `like` is null. */
export async function schemaOf(query: Query, like: string | null): Promise<readonly string[]> {
  const wanted = like === null ? '' : `and tbl_name like ${literalOf(like)}`;
  const { rows } = await query(
    `select sql from sqlite_schema where sql is not null and tbl_name in (select list.name ${OWN}) ${wanted}
     order by tbl_name, type <> 'table', rowid`,
  );
  return rows.map(([sql]) => `${sql};`);
}

/** Returns the names of the indexes of a table; of all tables if `like` is null. */
export async function indexesOf(query: Query, like: string | null): Promise<readonly string[]> {
  const wanted = like === null ? '' : `and tbl_name like ${literalOf(like)}`;
  const { rows } = await query(
    `select name from sqlite_schema where type = 'index' and tbl_name in (select list.name ${OWN}) ${wanted} order by name`,
  );
  return rows.map(([name]) => `${name}`);
}

export function nameInSql(name: string): string {
  return `"${name.replaceAll('"', '""')}"`;
}

/** Formats a value as an SQL literal that round-trips. */
export function literalOf(value: SqlValue): string {
  if (value === null) return 'NULL';
  if (value instanceof Uint8Array) return `X'${Buffer.from(value).toString('hex')}'`;
  if (typeof value === 'bigint') return `${value}`;
  if (typeof value === 'string') return `'${value.replaceAll("'", "''").replaceAll('\0', "'||char(0)||'")}'`;
  if (!Number.isFinite(value)) return `${value < 0 ? '-' : ''}9e999`;
  return finiteReal(value);
}

/** Formats a finite REAL so that it does not look like an INTEGER. */
export function finiteReal(value: number): string {
  return /^-?\d+$/.test(`${value}`) ? `${value}.0` : `${value}`;
}
