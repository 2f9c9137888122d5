import { expect, test } from 'vitest';
import { blocksOf, pageOf, runAsPrinted } from '../support/as-printed.js';

/* The procedures of docs/operate/clusters.md, run as they are printed, but on ports that are free. */

test('each procedure for operators works as printed', async () => {
  const blocks = blocksOf(pageOf('operate/clusters.md'));
  expect(blocks.length).toBeGreaterThan(8);
  const { status, errors } = await runAsPrinted(blocks.join('\n'));
  expect(status, errors).toBe(0);
});
