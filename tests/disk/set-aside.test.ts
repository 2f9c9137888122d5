import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { setAside } from '../../src/disk/node/set-aside.js';

test('a folder that is set aside never replaces an earlier one', () => {
  const root = mkdtempSync(join(tmpdir(), 'barista-aside-'));
  onTestFinished(() => rmSync(root, { recursive: true }));
  const folder = join(root, 'group');
  const paths = ['first', 'second', 'third'].map((text) => {
    mkdirSync(folder);
    writeFileSync(join(folder, 'data'), text);
    return setAside(folder);
  });
  expect(paths).toEqual([`${folder}-before`, `${folder}-before-2`, `${folder}-before-3`]);
  expect(paths.map((path) => readFileSync(join(path, 'data'), 'utf8'))).toEqual(['first', 'second', 'third']);
});
