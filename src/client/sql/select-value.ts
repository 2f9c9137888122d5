import type { DatabaseSyncInstance } from '@photostructure/sqlite';

/**
 * Returns the first value of a query on a local database, without a prepared statement. The binding cannot finalize one,
 * so the file would stay open after `close()` until a garbage collection, and Windows could not delete it.
 */
export function selectValue(db: DatabaseSyncInstance, query: string): unknown {
  let selected: unknown;
  db.function('barista_select', (value: unknown) => {
    selected = value;
    return null;
  });
  db.exec(`select barista_select((${query}))`);
  return selected;
}
