import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** The number in the last eight bytes of a sequence's page, and the length of the row before them. */
const SEQUENCE_MAGIC = 0x1717;
const SEQUENCE_ROW_BYTES = 24;

/**
 * True if a recovery would reset an unlogged table or sequence that is in use. Each has an `_init` fork, which replaces
 * its content then. That of a table is empty.
 */
export function hasUnloggedData(data: string): boolean {
  const tablespaces = entriesOf(join(data, 'pg_tblspc')).flatMap((link) => entriesOf(link, /^PG_/));
  return [join(data, 'base'), ...tablespaces]
    .flatMap((folder) => entriesOf(folder, /^\d+$/))
    .flatMap((database) => entriesOf(database, /^\d+_init$/))
    .some((init) => {
      const [initial, main] = [readFileSync(init), init.slice(0, -'_init'.length)];
      if (!existsSync(main)) return false;
      if (initial.length === 0) return statSync(main).size > 0;
      const end = initial.length - 8;
      if (![initial.readUInt32LE(end), initial.readUInt32BE(end)].includes(SEQUENCE_MAGIC)) return false;
      const rowOf = (page: Buffer): Buffer => page.subarray(end - SEQUENCE_ROW_BYTES, end);
      return !rowOf(readFileSync(main)).equals(rowOf(initial));
    });
}

function entriesOf(folder: string, pattern = /./): readonly string[] {
  const names = existsSync(folder) ? readdirSync(folder) : [];
  return names.filter((name) => pattern.test(name)).map((name) => join(folder, name));
}
