import { BaristaError } from '../../base/errors.js';
import { compareKeys } from '../../base/ids.js';
import { assert } from '../../base/outcome.js';
import { entriesAmong } from '../../client/coordination/queue.js';
import type { GroupReadOptions } from '../../client/group/group.js';
import { binary, type Group, type GroupNode, type SqlValue, type Tree } from '../../client/library.js';
import { READ_ONLY, SqlClient } from '../../client/sql/sql-client.js';
import { SqlError } from '../../client/sql/sql-error.js';
import {
  type LockRow,
  type NodeRow,
  PAGE_ROWS,
  type RequestOf,
  type SqlCell,
  type SqlTable,
} from '../../console/calls.js';
import { onDatabase } from '../../server/access/needs.js';
import type { Answers } from './answers.js';
import type { ClusterWatch } from './cluster-watch.js';
import { membersAmong } from './group-view.js';
import type { Probe } from './probe.js';
import { SHOWN_BYTES, valueView } from './views.js';

/** The tree has no index of locks. A search for them visits at most this many nodes, so many at a time. */
const SEARCHED_NODES_MAX = 2_000;
const SEARCHED_TOGETHER = 50;

const SQL_ROWS_MAX = 1_000;
const SQL_CELLS_MAX = 20_000;
const SQL_CELL_LENGTH_MAX = 1_000;
const SQL_MS_MAX = 30_000;

interface Reached {
  readonly probe: Probe;
  readonly group: Group;
  readonly isStale: boolean;
  readonly reading: GroupReadOptions;
}

/** Answers the Group page. */
export function groupAnswers(
  watch: ClusterWatch,
): Answers<'tree' | 'groupKeys' | 'locks' | 'databases' | 'sqlRefusal' | 'sql'> {
  const reach = async (signal: AbortSignal): Promise<Reached> => {
    const [member] = membersAmong(watch.probes);
    if (member === undefined) throw new BaristaError('ERR_CONN', 'no member of a group responds');
    const { probe, state } = member;
    const isStale = state.leader === null;
    const reading = { read: isStale ? 'here' : 'current', timeoutMs: probe.timeoutMs, signal } as const;
    return { probe, group: (await probe.client()).group, isStale, reading };
  };
  return {
    async tree({ path, from }, signal) {
      const { group, isStale, reading } = await reach(signal);
      const tree = group.tree.withCodec(binary);
      const [node, { entries, next = null }] = await Promise.all([
        tree.get(path, reading),
        tree.list(path, { after: from, limit: PAGE_ROWS, values: true, ...reading }),
      ]);
      const rows = entries.map((entry) => nodeRow(entry, SHOWN_BYTES.row));
      return { node: node === undefined ? null : nodeRow(node, SHOWN_BYTES.beside), rows, next, isStale };
    },
    async groupKeys({ prefix, from }, signal) {
      const { group, isStale, reading } = await reach(signal);
      const keys = group.keys.withCodec(binary);
      // A list omits the key that equals its prefix.
      const [exact, { entries, next = null }] = await Promise.all([
        prefix === '' || from !== '' ? undefined : keys.get(prefix, reading),
        keys.list(prefix, { after: from, limit: PAGE_ROWS, values: true, ...reading }),
      ]);
      const rows = entries.map((entry) => nodeRow(entry, SHOWN_BYTES.row));
      return { rows: exact === undefined ? rows : [nodeRow(exact, SHOWN_BYTES.beside), ...rows], next, isStale };
    },
    async locks({ path }, signal) {
      const { group, isStale, reading } = await reach(signal);
      return { isStale, ...(await findLocks(group.tree.withCodec(binary), path, reading)) };
    },
    async databases(_request, signal) {
      const { group, probe } = await reach(signal);
      return group.databases({ timeoutMs: probe.timeoutMs, signal });
    },
    sqlRefusal: async ({ database }, signal) =>
      (await reach(signal)).probe.refusalOf([onDatabase('read', database), onDatabase('write', database)]),
    sql: async (request, signal) => execute((await reach(signal)).group, request, signal),
  };
}

function nodeRow({ path, value, version, session, ttlMs }: GroupNode<Uint8Array>, bytesMax: number): NodeRow {
  return { path, value: valueView(value, bytesMax), version, session, ttlMs: ttlMs ?? null };
}

/** Searches the subtree breadth first for the queues of locks and elections. */
async function findLocks(
  tree: Tree<Uint8Array>,
  top: string,
  reading: GroupReadOptions,
): Promise<{ rows: readonly LockRow[]; isCut: boolean }> {
  const rows: LockRow[] = [];
  const paths = [top];
  const visit = async (path: string): Promise<void> => {
    const names = await tree.list(path, { limit: SEARCHED_NODES_MAX + 1, ...reading });
    const childAt = (name: string): string => `${path === '/' ? '' : path}/${name}`;
    const queue = new Set(entriesAmong(names));
    const [first] = queue;
    for (const name of names) if (!queue.has(name) && paths.length <= SEARCHED_NODES_MAX) paths.push(childAt(name));
    // The holder of a longer queue may be among the names that were not listed.
    if (names.length > SEARCHED_NODES_MAX) isCut = true;
    const holder =
      first === undefined || names.length > SEARCHED_NODES_MAX ? undefined : await tree.get(childAt(first), reading);
    if (holder?.session == null) return;
    const value = valueView(holder.value, SHOWN_BYTES.row);
    rows.push({ path, holder: holder.session, value, fencingToken: holder.created, waiting: queue.size - 1 });
  };
  let isCut = false;
  for (let visited = 0; visited < paths.length; ) {
    const some = paths.slice(visited, visited + SEARCHED_TOGETHER);
    visited += some.length;
    await Promise.all(some.map(visit));
  }
  rows.sort((a, b) => compareKeys(a.path, b.path));
  return { rows, isCut: isCut || paths.length > SEARCHED_NODES_MAX };
}

async function execute(
  group: Group,
  { database, text, mayWrite }: RequestOf<'sql'>,
  signal: AbortSignal,
): Promise<SqlTable> {
  const sql = group.sql(database);
  assert(sql instanceof SqlClient, 'a client has one kind of database');
  const options = { bigints: true, timeoutMs: SQL_MS_MAX, signal };
  let table: SqlTable = { columns: [], rows: [], isCut: false, changes: 0 };
  try {
    for await (const { columns, rows, changes } of mayWrite
      ? sql.pieces(text, [], options)
      : sql.readOnlyPieces(text, options)) {
      const room = Math.min(SQL_ROWS_MAX, Math.floor(SQL_CELLS_MAX / columns.length)) - table.rows.length;
      table = {
        columns: columns.map(({ name }) => name),
        rows: [...table.rows, ...rows.slice(0, room).map((row) => row.map(cellOf))],
        isCut: rows.length > room,
        changes,
      };
      if (table.isCut) break;
    }
  } catch (thrown) {
    if (mayWrite || !(thrown instanceof SqlError) || (thrown.errcode & 0xff) !== READ_ONLY) throw thrown;
    const advice = 'Nothing was changed. Select "Allow writes" to execute it.';
    throw new BaristaError('ERR_SQL', 'the statement is not read-only', { advice });
  }
  return table;
}

function cellOf(value: SqlValue): SqlCell {
  const cut = (text: string): string =>
    text.length > SQL_CELL_LENGTH_MAX ? `${text.slice(0, SQL_CELL_LENGTH_MAX)}…` : text;
  if (value === null) return { kind: 'null', text: 'NULL' };
  if (typeof value === 'string') return { kind: 'text', text: cut(value) };
  if (!(value instanceof Uint8Array)) return { kind: 'number', text: String(value) };
  return { kind: 'blob', text: cut(`0x${Buffer.from(value.subarray(0, SQL_CELL_LENGTH_MAX)).toString('hex')}`) };
}
