import { expect, test } from 'vitest';
import { blocksOf, pageOf, runAsPrinted } from '../../support/as-printed.js';

test('the commands of docs/operate/security.md, including CA rotation, work as printed', async () => {
  const blocks = blocksOf(pageOf('operate/security.md'));
  expect(blocks.join()).toContain('user reissue');
  const { status, errors } = await runAsPrinted(blocks.join('\n'));
  expect(status, errors).toBe(0);
});
