import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { type ConnectionKind, DescriptorBudget } from '../../src/net/descriptors.js';

const LIMIT = 256;
const RESERVE = 64;
let open: number;
let budget: DescriptorBudget;

beforeEach(() => {
  vi.useFakeTimers();
  open = 20;
  budget = new DescriptorBudget({ limit: () => LIMIT, open: () => open });
});
afterEach(() => void vi.useRealTimers());

function fill(kind: ConnectionKind): void {
  while (budget.grant(kind)) open++;
}

/** Adds a listener whose connections were last used at these times, and returns those that are still open. */
function listenerWith(...usedAt: number[]): readonly number[] {
  budget.listeners.add({
    idleSince: () => usedAt[0] ?? null,
    evictIdle: () => {
      usedAt.shift();
      open--;
    },
  });
  return usedAt;
}

test('each kind of connection leaves room for the more important ones, and all for the disk', () => {
  const free = (['session', 'client', 'replica'] as const).map((kind) => {
    fill(kind);
    return LIMIT - open;
  });
  expect(free).toEqual([1.25 * RESERVE, RESERVE, RESERVE / 2]);
});

test('descriptors that were closed are granted again', () => {
  fill('client');
  open -= 1;
  vi.advanceTimersByTime(100);
  expect([budget.grant('client'), budget.grant('client')]).toEqual([true, false]);
});

test('the connection that was idle longest at any listener makes room', () => {
  fill('client');
  const listeners = [listenerWith(2, 4), listenerWith(1, 3)];
  expect(budget.grant('client', 3)).toBe(true);
  expect(listeners).toEqual([[4], []]);
});

test('idle connections restore the reserve when files have taken from it', () => {
  fill('client');
  const idle = listenerWith(1, 2, 3);
  open += 2;
  vi.advanceTimersByTime(1_000);
  expect(idle).toEqual([3]);
});
