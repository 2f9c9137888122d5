import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { makeDirectory } from '../../src/disk/node/directory.js';

test.each([1, 2, 3, 4])(
  'a directory is created although another process creates its parents after attempt %i',
  (turn) => {
    const folder = fs.mkdtempSync(join(tmpdir(), 'barista-directory-'));
    const { mkdirSync } = fs;
    const attempts = vi.spyOn(fs, 'mkdirSync').mockImplementation((path, options) => {
      try {
        return mkdirSync(path, options);
      } finally {
        if (attempts.mock.calls.length === turn) mkdirSync(join(folder, 'data/shop/b'), { recursive: true });
      }
    });
    syncBuiltinESMExports();
    onTestFinished(() => {
      attempts.mockRestore();
      syncBuiltinESMExports();
      fs.rmSync(folder, { recursive: true });
    });

    makeDirectory(join(folder, 'data/shop/a'));
    expect(fs.readdirSync(join(folder, 'data/shop')).sort()).toEqual(['a', 'b']);
  },
);
