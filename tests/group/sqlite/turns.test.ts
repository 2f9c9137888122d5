import { expect, test } from 'vitest';
import { Turns } from '../../../src/client/group/turns.js';
import { Deadline } from '../../../src/client/session/arguments.js';

test('calls beyond the most wait for their turn, in their order, and no longer than they may', async () => {
  const turns = new Turns(2);
  const begun = [];
  const wait = (name, timeoutMs) =>
    turns.wait(name, new Deadline(timeoutMs, undefined)).then(
      () => begun.push(name),
      ({ code }) => begun.push(`${name} ${code}`),
    );
  expect([turns.begin(), turns.begin(), turns.begin()]).toEqual([true, true, false]);
  const calls = [wait('first', 60_000), wait('hurried', 5), wait('second', 60_000)];
  await calls[1];
  turns.end();
  turns.end();
  await Promise.all(calls);
  expect(begun).toEqual(['hurried ERR_TIMEOUT', 'first', 'second']);
  expect(turns.begin()).toBe(false);
  turns.end();
  turns.end();
  expect([turns.begin(), turns.begin(), turns.begin()]).toEqual([true, true, false]);
});
