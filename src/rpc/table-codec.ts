import type { Origin } from '../base/ids.js';
import { ORIGINS_MAX } from '../base/limits.js';
import { WireType } from '../base/thrift-types.js';
import { malformed } from '../net/field-error.js';
import { DELTA_ROWS_MIN, DELTA_TABLES_MAX } from '../net/limits.js';
import { isCell, type OriginTable, type TableKind } from '../net/origin-table.js';
import type { Codec } from './codec.js';

/** Converts a list with one element per origin to a table, and back. */
interface TableForm<T> {
  readonly kind: TableKind;
  size(value: T): number;
  origins(value: T): readonly Origin[];
  /** The cells, row by row. */
  cells(value: T): readonly number[];
  value(table: OriginTable): T;
}

/** The head of a list of one i32. It replaces a list that is sent as a table, and holds the index of that table. */
const REFERENCE = Uint8Array.of(WireType.i32, 0, 0, 0, 1);

/** Encodes a list as `plain` does, unless it is long and its message may carry deltas (deltas.ts). */
export function tabular<T>(plain: Codec<T>, form: TableForm<T>): Codec<T> {
  return {
    shape: plain.shape,
    wireType: plain.wireType,
    read: (reader) => {
      const { tables } = reader;
      if (tables === null || !reader.skipIfNext(REFERENCE)) return plain.read(reader);
      const index = reader.i32();
      const table = tables[index];
      if (table?.kind !== form.kind) throw malformed(`the message has no unused table ${index} of kind ${form.kind}`);
      // Each table is used once, so that a short message cannot expand to any number of them.
      tables[index] = null;
      return form.value(table);
    },
    write: (writer, value) => {
      const { tables } = writer;
      const table = tables === null || tables.length === DELTA_TABLES_MAX ? null : tableOf(form, value);
      if (tables === null || table === null) return plain.write(writer, value);
      writer.raw(REFERENCE);
      writer.i32(tables.push(table) - 1);
    },
  };
}

/** Returns null for a list that is too short to benefit, or that no table can hold. */
function tableOf<T>(form: TableForm<T>, value: T): OriginTable | null {
  const size = form.size(value);
  if (size < DELTA_ROWS_MIN || size > ORIGINS_MAX) return null;
  const origins = form.origins(value);
  const cells = form.cells(value);
  const isValid = cells.every(isCell) && (form.kind === 'vector' || new Set(origins).size === size);
  return isValid ? { kind: form.kind, origins, cells: new Float64Array(cells) } : null;
}
