import { mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { makeDirectory } from '../../src/disk/node/directory.js';

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-directory-'));
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

test('a directory is created with its parents, and left unchanged if it exists', () => {
  const path = join(folder, 'a', 'b', 'c');
  for (const mode of [0o700, 0o755]) makeDirectory(path, mode);
  for (const made of [path, join(folder, 'a')]) expect(statSync(made).mode & 0o777).toBe(0o700);
  symlinkSync(path, join(folder, 'link'));
  makeDirectory(join(folder, 'link'));
});

test('a directory that cannot be created fails immediately', () => {
  writeFileSync(join(folder, 'file'), '');
  symlinkSync(join(folder, 'unplugged'), join(folder, 'stick'));
  const codeOf = (path: string): unknown => {
    try {
      return makeDirectory(path);
    } catch (thrown) {
      return (thrown as NodeJS.ErrnoException).code;
    }
  };
  expect(['file', 'file/a', 'stick', 'stick/a'].map((name) => codeOf(join(folder, name)))).toEqual([
    'EEXIST',
    'ENOTDIR',
    'ENOENT',
    'ENOENT',
  ]);
  // Nothing can be made there, though the parent exists.
  if (process.platform === 'linux') expect(['/proc/a', '/proc/a/b'].map(codeOf)).toEqual(['ENOENT', 'ENOENT']);
});
