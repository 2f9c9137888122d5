import { execa } from 'execa';
import { expect, test } from 'vitest';
import { CLI } from '../../support/barista.js';

test('sim --small-limits plays seeds with limits that are reached', async () => {
  const { stdout } = await execa(process.execPath, [CLI, 'sim', '--small-limits', '--seeds', '2', '--hours', '0.05']);
  expect(stdout).toContain('\nfailed none\n');
});
