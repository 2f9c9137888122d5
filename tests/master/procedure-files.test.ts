import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { loadProcedures } from '../../src/client/session/procedure-files.js';

const folder = mkdtempSync(join(tmpdir(), 'barista-procedures-'));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const MODULE = "export default { name: 'greet', version: 1, merge: () => 'é' };\n";

test.each<readonly [string, Uint8Array]>([
  ['utf8', Buffer.from(MODULE)],
  ['utf8-with-a-mark', Buffer.from(`\ufeff${MODULE}`)],
])('merge procedures are read as %s', async (name, bytes) => {
  const path = join(folder, `${name}.mjs`);
  writeFileSync(path, bytes);
  const [greet] = await loadProcedures([path]);
  expect(greet?.merge({ value: '', expected: undefined, current: undefined, reads: [], spend: () => undefined })).toBe(
    'é',
  );
});

test.each<readonly [string, Uint8Array]>([
  ['latin1', Buffer.from(MODULE, 'latin1')],
  ['utf16le', Buffer.from(`\ufeff${MODULE}`, 'utf16le')],
])('merge procedures in %s are refused, not read with question marks', async (name, bytes) => {
  const path = join(folder, `${name}.mjs`);
  writeFileSync(path, bytes);
  await expect(loadProcedures([path])).rejects.toMatchObject({
    code: 'ERR_OPTION',
    message: expect.stringContaining('not valid UTF-8'),
    advice: expect.stringContaining('UTF-8'),
  });
});
