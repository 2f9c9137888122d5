import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { replaceFile } from '../../dist/src/disk/node/replace-file.js';

test('a file that cannot be replaced stays, and the first failure is the one that is named', () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-replace-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'notes');
  writeFileSync(file, 'old');
  mkdirSync(join(folder, 'notes.new'));
  expect(() => replaceFile(file, 'new')).toThrow(expect.objectContaining({ code: 'ERR_STORAGE' }));
  expect(readFileSync(file, 'utf8')).toBe('old');
});
