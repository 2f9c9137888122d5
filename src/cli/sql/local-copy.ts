import { mkdtempSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { SqlDatabase } from '../../client/library.js';
import { TIMEOUT_MS_MAX } from '../../client/session/limits.js';
import { removeLeftover } from '../../disk/node/remove-leftover.js';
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
    const { DatabaseSync } = await import('@photostructure/sqlite');
    const copy = new DatabaseSync(path, { readOnly: true, enableDoubleQuotedStringLiterals: true });
    try {
      await work(async (statement) => {
        const prepared = copy.prepare(statement);
        prepared.setReadBigInts(true);
        prepared.setReturnArrays(true);
        return { columns: prepared.columns(), rows: prepared.all() };
      });
    } finally {
      copy.close();
      // The file stays open until its statements are garbage-collected. That would keep its space, and on Windows its data.
      truncateSync(path);
    }
  } finally {
    removeLeftover(folder);
  }
}
