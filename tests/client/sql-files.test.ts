import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, onTestFinished, test } from 'vitest';
import { readDatabaseChunks } from '../../src/client/sql/sql-files.js';
import { openFilesOf } from '../support/open-files.js';

test.runIf(process.platform === 'linux')('a database file is closed once it has been read', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-sql-file-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, 'shop.db');
  const db = new DatabaseSync(path);
  db.exec('pragma page_size = 1024; create table t (n); create view v as select n from main.t');
  db.close();
  let bytes = 0;
  await readDatabaseChunks(path, async ({ length }) => {
    bytes += length;
  });
  expect(bytes).toBe(2 * 4096);
  expect(openFilesOf(process.pid)).not.toContain(path);
});
