import { setTimeout as pause } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { anySignal } from '../../src/client/any-signal.js';

test('a timeout that nothing else refers to fires after a garbage collection', async () => {
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc');
  const signal = anySignal([AbortSignal.timeout(500), new AbortController().signal]);
  // A weak reference keeps its target alive until the current task ends.
  await pause(0);
  collect();
  await expect.poll(() => signal.reason?.name, { timeout: 30_000 }).toBe('TimeoutError');
});
