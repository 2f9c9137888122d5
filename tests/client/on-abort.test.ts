import { getEventListeners } from 'node:events';
import { expect, test } from 'vitest';
import { onAbort } from '../../src/client/on-abort.js';
import { Deadline } from '../../src/client/session/deadline.js';

test('an abort reaches the listeners that were not cancelled', () => {
  const controller = new AbortController();
  const called = [];
  const cancels = [0, 1, 2].map((n) => onAbort(controller.signal, () => called.push(n)));
  cancels[1]();
  controller.abort();
  expect(called).toEqual([0, 2]);
});

test('concurrent calls share one listener on their signal, and remove it', async () => {
  const { signal } = new AbortController();
  const replies = [];
  const calls = Array.from({ length: 64 }, () => new Deadline(60_000, signal).run('put', (done) => replies.push(done)));
  expect(getEventListeners(signal, 'abort')).toHaveLength(1);
  for (const done of replies) done({ ok: true, value: 'stored' });
  expect(await Promise.all(calls)).toEqual(Array(64).fill('stored'));
  expect(getEventListeners(signal, 'abort')).toEqual([]);
});
