import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, onTestFinished, test } from 'vitest';
import { SILENT_LOG } from '../../../src/base/log.js';
import { succeed } from '../../../src/base/outcome.js';
import { DatabaseCopier } from '../../../src/group/sqlite/database-copier.js';

/**
 * Makes a member whose file reaches up to an entry take a copy as of entry 7. Returns the contents of the files that
 * remain.
 */
function afterCopy({ reached, isDamaged = false, cut = 0 }) {
  const folder = mkdtempSync(join(tmpdir(), 'barista-copy-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [path, source] = ['data.db', 'source.db'].map((name) => join(folder, name));
  const db = new DatabaseSync(source);
  db.exec('create table t(v); create table u(v)');
  db.close();
  const whole = readFileSync(source);
  const bytes = whole.subarray(0, whole.length - cut);
  writeFileSync(path, 'old');
  let aside = null;
  const setAside = () => {
    renameSync(path, `${path}-aside`);
    aside = readFileSync(`${path}-aside`, 'utf8');
  };
  const copySql = (_request, _from, done) => done(succeed({ copy: 1, index: 7, length: bytes.length, bytes, from: 2 }));
  const system = { timers: { after: () => () => undefined } };
  const writer = { expected: 0, reached, pause: (paused) => paused(), resume: () => undefined };
  const parts = { name: 'shop', path, host: { copySql }, log: SILENT_LOG, system, setAside };
  new DatabaseCopier(parts, writer, { restart: () => undefined }).begin('a test', isDamaged);
  return { file: readFileSync(path).equals(whole) ? 'copy' : readFileSync(path, 'utf8'), aside };
}

test('a copy overwrites only a file that lags behind it, and only if it is complete', () => {
  expect(afterCopy({ reached: 3 })).toEqual({ file: 'copy', aside: null });
  expect(afterCopy({ reached: 3, isDamaged: true })).toEqual({ file: 'copy', aside: 'old' });
  expect(afterCopy({ reached: 9 })).toEqual({ file: 'copy', aside: 'old' });
  expect(afterCopy({ reached: 3, cut: 4096 })).toEqual({ file: 'old', aside: null });
});
