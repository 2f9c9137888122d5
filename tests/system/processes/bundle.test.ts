import { expect, test } from 'vitest';

test('errors of the bundled library go by their own name in a stack trace', async () => {
  const { openReplica } = await import('../../../dist/src/bin/library.js');
  const error = await openReplica({}).catch((thrown) => thrown);
  expect(error.constructor.name).toBe('BaristaError');
});
