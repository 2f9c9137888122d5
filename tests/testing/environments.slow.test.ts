import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));

/** A project that has installed Barista, with the tests of the order pad and of the test cluster. */
function project() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-testing-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const installed = join(folder, 'node_modules/barista');
  cpSync(join(ROOT, 'dist/src/bin'), join(installed, 'dist/src/bin'), { recursive: true });
  cpSync(join(ROOT, 'package.json'), join(installed, 'package.json'));
  symlinkSync(join(ROOT, 'node_modules'), join(installed, 'node_modules'));
  mkdirSync(join(folder, 'node_modules/@testing-library'));
  for (const name of ['react', 'react-dom', 'vitest', 'jose', '@testing-library/react'])
    symlinkSync(join(ROOT, 'node_modules', name), join(folder, 'node_modules', name));
  cpSync(join(ROOT, 'examples/order-pad'), folder, { recursive: true });
  cpSync(join(ROOT, 'tests/testing/cluster.heavy.test.ts'), join(folder, 'cluster.heavy.test.ts'));
  return folder;
}

test.each(['jsdom', 'happy-dom'])('the tests of an application pass under %s', async (environment) => {
  const folder = project();
  const args = [
    'run',
    '--environment',
    environment,
    '--testTimeout=60000',
    '--reporter=default',
    '--reporter=json',
    '--outputFile=results.json',
  ];
  const { exitCode, all } = await execa(join(ROOT, 'node_modules/.bin/vitest'), args, {
    cwd: folder,
    all: true,
    reject: false,
  });
  expect(exitCode, all).toBe(0);
  expect(JSON.parse(readFileSync(join(folder, 'results.json'), 'utf8')).testResults).toHaveLength(2);
});
