import { BaristaError, toBaristaError } from '../../base/errors.js';
import { assert } from '../../base/outcome.js';
import type { Group, SqlResult } from '../../client/library.js';
import { READ_ONLY, SqlClient } from '../../client/sql/sql-client.js';
import { SqlConnection } from '../../client/sql/sql-connection.js';
import { SqlError } from '../../client/sql/sql-error.js';
import type { RequestOf, SqlOutcome, SqlTable } from '../../console/calls.js';
import { type Script, type Statement, scriptOf, UNCHANGED } from './sql-script.js';
import { csvOf, tableOf } from './sql-table.js';

const SQL_MS_MAX = 30_000;
/** A script shows the results of its last statements. */
const TABLES_MAX = 10;

type Execute = (text: string) => AsyncIterable<SqlResult>;

/** Executes a script: as one transaction if it may write, and else a statement at a time on read-only connections. */
export async function runScript(
  group: Group,
  { database, text, mayWrite }: RequestOf<'sql'>,
  gone: AbortSignal,
): Promise<SqlOutcome> {
  const [sql, script] = [databaseOf(group, database), scriptOf(text)];
  const signal = AbortSignal.any([gone, AbortSignal.timeout(SQL_MS_MAX)]);
  if (!mayWrite) return { ...(await runStatements(script, readOnly(sql, signal))), isRepeatable: true, end: 'none' };
  const connection = new SqlConnection(sql, {});
  try {
    for (const setting of script.settings) await connection.query(setting.text, signal);
    if (script.end !== null) await connection.query('begin', signal);
    const outcome = await runStatements(script, (statement) => connection.pieces(statement, signal));
    if (script.end !== null) await connection.query(script.end, gone);
    return { ...outcome, isRepeatable: script.isRepeatable, end: script.end ?? 'commit' };
  } finally {
    await connection.end();
  }
}

export async function exportCsv(
  group: Group,
  { database, text }: RequestOf<'sqlCsv'>,
  signal: AbortSignal,
): Promise<string> {
  return csvOf(readOnly(databaseOf(group, database), signal)(text)).catch((thrown) => {
    if (!isWrite(thrown)) throw thrown;
    const advice = 'It was not executed again. Select the rows with a query, and export that.';
    throw new BaristaError('ERR_SQL', 'the result is incomplete, and its statement writes', { advice });
  });
}

function databaseOf(group: Group, name: string): SqlClient {
  if (name === '') throw new BaristaError('ERR_OPTION', 'the database has no name');
  const sql = group.sql(name);
  assert(sql instanceof SqlClient, 'a client has one kind of database');
  return sql;
}

function readOnly(sql: SqlClient, signal: AbortSignal): Execute {
  return (text) => sql.readOnlyPieces(text, { bigints: true, timeoutMs: SQL_MS_MAX, signal });
}

function isWrite(thrown: unknown): boolean {
  return thrown instanceof SqlError && (thrown.errcode & 0xff) === READ_ONLY;
}

async function runStatements(script: Script, execute: Execute): Promise<Omit<SqlOutcome, 'end' | 'isRepeatable'>> {
  const tables: SqlTable[] = [];
  let [changes, omittedTables] = [0, 0];
  for (const statement of script.statements) {
    const result = await tableOf(statement.text, execute(statement.text)).catch((thrown) =>
      Promise.reject(explained(thrown, statement, script)),
    );
    changes += result.changes;
    if (result.table.columns.length > 0) tables.push(result.table);
    omittedTables += tables.splice(0, tables.length - TABLES_MAX).length;
  }
  return { tables, omittedTables, statements: script.statements.length, changes };
}

function explained(thrown: unknown, { line }: Statement, { statements, end }: Script): BaristaError {
  const [error, place] = [toBaristaError(thrown), statements.length > 1 ? `line ${line}: ` : ''];
  if (isWrite(thrown)) {
    const advice = `${UNCHANGED} Select "Allow writes" to execute it.`;
    return new BaristaError('ERR_SQL', `${place}the statement is not read-only`, { advice });
  }
  if (error.code === 'ERR_ABORTED') {
    const advice = `${UNCHANGED} Run it with barista sql, which has no time limit.`;
    return new BaristaError('ERR_TIMEOUT', `${place}the script took more than ${SQL_MS_MAX / 1_000} s`, { advice });
  }
  if (end === null) return error;
  return BaristaError.of(error.code, place + error.message, {
    advice: `${UNCHANGED} The whole script was rolled back.`,
  });
}
