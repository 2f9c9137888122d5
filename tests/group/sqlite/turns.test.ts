import { expect, test } from 'vitest';
import { Semaphore } from '../../../src/client/group/semaphore.js';
import { Deadline } from '../../../src/client/session/deadline.js';

test('calls beyond the limit queue in order, and no longer than their timeout', async () => {
  const turns = new Semaphore(2);
  const begun = [];
  const wait = (name, timeoutMs) =>
    turns.wait(name, new Deadline(timeoutMs, undefined)).then(
      () => begun.push(name),
      ({ code }) => begun.push(`${name} ${code}`),
    );
  expect([turns.tryAcquire(), turns.tryAcquire(), turns.tryAcquire()]).toEqual([true, true, false]);
  const calls = [wait('first', 60_000), wait('hurried', 5), wait('second', 60_000)];
  await calls[1];
  turns.release();
  turns.release();
  await Promise.all(calls);
  expect(begun).toEqual(['hurried ERR_TIMEOUT', 'first', 'second']);
  expect(turns.tryAcquire()).toBe(false);
  turns.release();
  turns.release();
  expect([turns.tryAcquire(), turns.tryAcquire(), turns.tryAcquire()]).toEqual([true, true, false]);
});
