import { execa } from 'execa';
import { expect, test } from 'vitest';

test('a run that skips tests ends with the tools that they lack', async () => {
  const words = ['node_modules/vitest/vitest.mjs', 'run', '--mode', 'compiled', 'tests/playground/browser'];
  const { stdout } = await execa(process.execPath, words, { env: { CI: '', CHROMIUM: '/no/such/browser' } });
  expect(stdout).toMatch(/were skipped:\n {2}Chromium: apt-get install chromium.*$/);
});
