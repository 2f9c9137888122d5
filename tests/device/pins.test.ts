import { expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { Pins } from '../../src/device/attachments/pins.js';

test('a pinned key that does not fit delays no retry of another', async () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const errors = { film: 'ERR_STORAGE', plan: 'ERR_CONN' };
  const attempts = [];
  const pins = new Pins({
    contents: { ledger: { pins: new Map(Object.keys(errors).map((key) => [key, 'hash'])) } },
    keys: { subscribe() {}, link: { isCaughtUp: true }, readable: [''] },
    changed() {},
    async referenceOf(key) {
      attempts.push(key);
      throw new BaristaError(errors[key], 'the fetch failed');
    },
  });
  pins.activate(true);
  await vi.advanceTimersByTimeAsync(60_000);
  expect(attempts).toEqual(['film', 'plan', 'plan', 'plan']);
  await vi.advanceTimersByTimeAsync(3_600_000);
  expect(attempts.filter((key) => key === 'film')).toHaveLength(2);
  pins.activate(false);
});
