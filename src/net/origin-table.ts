import { type ByteReader, type ByteWriter, textOf } from '../base/byte-codec.js';
import { checkId } from '../base/checks.js';
import { incarnationOf, type Origin, originOf, type ReplicaId, replicaIdOf } from '../base/ids.js';
import { ORIGINS_MAX } from '../base/limits.js';
import { malformed } from './field-error.js';

/* Tables with one row per origin, and the deltas between them. barista.thrift describes the encoding (VersionVector). */

/** The number of columns of each kind of table. */
export const COLUMNS = { vector: 1, attestations: 4, origins: 0 } as const;

export type TableKind = keyof typeof COLUMNS;

/** An immutable table. Its row order is arbitrary, but the same at both ends of a connection. */
export interface OriginTable {
  readonly kind: TableKind;
  /** The origin of each row. No origin occurs twice. */
  readonly origins: readonly Origin[];
  /** Integers from 0 to 2^53 - 1, row by row. */
  readonly cells: Float64Array;
}

export function emptyTable(kind: TableKind): OriginTable {
  return { kind, origins: [], cells: new Float64Array() };
}

/** The change from one table to another. */
export interface TableDelta {
  /** The removed rows of the base, ascending. */
  readonly removed: readonly number[];
  readonly added: readonly Origin[];
  /** The base after the removals and additions. Added rows hold zeros. */
  readonly reshaped: OriginTable;
  /** The new table, in the row order of `reshaped`. */
  readonly result: OriginTable;
  /** An estimate of the encoded size. */
  readonly bytes: number;
}

const ADDED_ROW_BYTES = 16;
const CHANGED_CELL_BYTES = 4;

/** Compares `table` with `base`. `rows` maps the origins of `table` to its rows. */
export function deltaBetween(base: OriginTable, table: OriginTable, rows: ReadonlyMap<Origin, number>): TableDelta {
  const removed: number[] = [];
  const order: number[] = [];
  for (let at = 0; at < base.origins.length; at++) {
    const row = rows.get(base.origins[at] as Origin);
    if (row === undefined) removed.push(at);
    else order.push(row);
  }
  const added: Origin[] = [];
  if (order.length < rows.size) {
    const kept = new Set(order);
    for (const [origin, row] of rows) {
      if (kept.has(row)) continue;
      added.push(origin);
      order.push(row);
    }
  }
  const reshaped = reshape(base, removed, added);
  const columns = COLUMNS[table.kind];
  const cells = new Float64Array(table.cells.length);
  let changed = 0;
  for (let row = 0, at = 0; row < order.length; row++) {
    for (let column = 0; column < columns; column++, at++) {
      cells[at] = table.cells[(order[row] as number) * columns + column] as number;
      if (cells[at] !== reshaped.cells[at]) changed++;
    }
  }
  const bytes = removed.length + added.length * ADDED_ROW_BYTES + changed * CHANGED_CELL_BYTES;
  return { removed, added, reshaped, result: { ...reshaped, cells }, bytes };
}

function reshape(base: OriginTable, removed: readonly number[], added: readonly Origin[]): OriginTable {
  if (removed.length === 0 && added.length === 0) return base;
  const columns = COLUMNS[base.kind];
  const origins: Origin[] = [];
  const cells = new Float64Array((base.origins.length - removed.length + added.length) * columns);
  for (let row = 0, next = 0; row < base.origins.length; row++) {
    if (row === removed[next]) {
      next++;
      continue;
    }
    for (let column = 0; column < columns; column++) {
      cells[origins.length * columns + column] = base.cells[row * columns + column] as number;
    }
    origins.push(base.origins[row] as Origin);
  }
  return { kind: base.kind, origins: origins.concat(added), cells };
}

/** Writes a delta. Similar numbers are adjacent, so that they compress well. */
export function writeDelta(bytes: ByteWriter, { removed, added, reshaped, result }: TableDelta): void {
  bytes.number(removed.length);
  for (const [i, row] of removed.entries()) bytes.number(row - (removed[i - 1] ?? -1) - 1);
  bytes.number(added.length);
  for (const origin of added) {
    bytes.text(replicaIdOf(origin));
    bytes.number(incarnationOf(origin));
  }
  const columns = COLUMNS[result.kind];
  for (let column = 0; column < columns; column++) {
    const positions: number[] = [];
    const amounts: number[] = [];
    for (let at = column, skipped = 0; at < result.cells.length; at += columns, skipped++) {
      const difference = (result.cells[at] as number) - (reshaped.cells[at] as number);
      if (difference === 0) continue;
      positions.push(2 * skipped + (difference < 0 ? 1 : 0));
      amounts.push(Math.abs(difference));
      skipped = -1;
    }
    bytes.number(positions.length);
    for (const position of positions) bytes.number(position);
    for (const amount of amounts) bytes.number(amount);
  }
}

/** Reads a delta and applies it to `base`. Throws a FieldError if it is invalid, and a RangeError if it is truncated. */
export function readDelta(bytes: ByteReader, base: OriginTable): OriginTable {
  const removed: number[] = [];
  for (let left = bytes.number(), row = -1; left > 0; left--) {
    row += bytes.number() + 1;
    removed.push(checkedRow(row, base));
  }
  const additions = bytes.number();
  if (base.origins.length - removed.length + additions > ORIGINS_MAX) {
    throw malformed(`a delta grows the table beyond ${ORIGINS_MAX} rows`);
  }
  const added = Array.from({ length: additions }, () => readOrigin(bytes));
  const table = reshape(base, removed, added);
  if (additions > 0 && new Set(table.origins).size < table.origins.length) {
    throw malformed('a delta adds a duplicate origin');
  }
  const columns = COLUMNS[table.kind];
  const cells = table.cells.slice();
  for (let column = 0; column < columns; column++) {
    const changes: (readonly [at: number, sign: number])[] = [];
    for (let left = bytes.number(), row = -1; left > 0; left--) {
      const position = bytes.number();
      row += Math.floor(position / 2) + 1;
      changes.push([checkedRow(row, table) * columns + column, position % 2 === 0 ? 1 : -1]);
    }
    for (const [at, sign] of changes) {
      const cell = (cells[at] as number) + sign * bytes.number();
      if (!isCell(cell)) throw malformed('a delta produces a number outside 0 to 2^53 - 1');
      cells[at] = cell;
    }
  }
  return { ...table, cells };
}

export function isCell(number: number): boolean {
  return Number.isSafeInteger(number) && number >= 0;
}

function checkedRow(row: number, { origins }: OriginTable): number {
  if (row >= origins.length) throw malformed(`a delta refers to row ${row} of a table of ${origins.length} rows`);
  return row;
}

function readOrigin(bytes: ByteReader): Origin {
  const id = textOf(bytes.view());
  const incarnation = bytes.number();
  if (id === null || checkId(id) !== null || incarnation < 1) throw malformed('a delta adds an invalid origin');
  return originOf(id as ReplicaId, incarnation);
}
