import { mkdtempSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { SqlDatabase } from '../../client/library.js';
import { TIMEOUT_MS_MAX } from '../../client/session/limits.js';
import { removeLeftover } from '../../disk/node/remove-leftover.js';
import { openSqlite } from '../../disk/node/sqlite.js';
import type { Query } from './schema.js';

/** Runs `work` on a local snapshot of a database, without blocking the group. */
export async function onCopy(
  database: SqlDatabase,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal: AbortSignal },
  work: (query: Query) => Promise<void>,
): Promise<void> {
  const folder = mkdtempSync(join(tmpdir(), 'barista-copy-'));
  try {
    const path = join(folder, 'copy.db');
    // After this linearizable read the member has every acknowledged write. The copy then comes from that member.
    await database.query('select 1', [], { timeoutMs, signal });
    await database.backup(path, { timeoutMs: TIMEOUT_MS_MAX, signal });
    using copy = openSqlite(path, { readOnly: true, enableDoubleQuotedStringLiterals: true });
    await work(async (statement) => {
      const prepared = copy.prepare(statement);
      prepared.setReadBigInts(true);
      prepared.setReturnArrays(true);
      return { columns: prepared.columns(), rows: prepared.all() as never };
    });
  } finally {
    removeLeftover(folder);
  }
}
