import { crc32 } from 'node:zlib';
import { describe, expect, test } from 'vitest';
import type { HistoryEvent } from '../../../src/lab/check/history.js';
import type { Action } from '../../../src/lab/sim/actions.js';
import type { Plan } from '../../../src/lab/sim/plan.js';
import { checkPlan } from '../../../src/lab/sim/verdict.js';
import { QUIET } from './plans.js';

const DURATION_MS = 30_000;

/** What a client sees when it has seen a value expire and then moves to a replica whose clock is behind. */
function play(read: Extract<Action, { kind: 'get' | 'getMany' }>) {
  const client = 'c1';
  const actions: Plan['actions'] = [
    { at: 0, action: { kind: 'clock', replica: '2', skewMs: -50_000 } },
    { at: 0, action: { kind: 'roam', client, replica: '1' } },
    { at: 10, action: { kind: 'putFor', client, key: 'k', ttlMs: 10_000, value: 'x' } },
    { at: 20, action: { kind: 'batchFor', client, keys: ['l', 'm'], ttlMs: 30_000, value: 'y' } },
    { at: 5_000, action: read },
    { at: 20_000, action: read },
    { at: 20_100, action: { kind: 'roam', client, replica: '2' } },
    { at: 20_200, action: read },
  ];
  const clients = [{ id: client, guarantees: ['read-your-writes', 'monotonic-reads'], tries: 1 }] as const;
  const events: HistoryEvent[] = [];
  const ports = {
    checksum: (bytes: Uint8Array) => crc32(bytes),
    onHistory: (line: object) => events.push(line as HistoryEvent),
  };
  const { violations, checked } = checkPlan(
    { ...QUIET, clients, maxDriftMs: 60_000, durationMs: DURATION_MS, actions },
    ports,
  );
  // At the end each client reads once more, to see whether it is served.
  const reads = events.filter((event) => event.type === 'read' && event.key === 'k' && event.begin < DURATION_MS);
  const shown = reads.map((event) => 'outcome' in event && event.outcome);
  return { violations, shown, looked: checked['expiry'] ?? 0 };
}

describe('a simulated client that has seen a value expire', () => {
  const reads = [
    { kind: 'get', client: 'c1', key: 'k' },
    { kind: 'getMany', client: 'c1', keys: ['k', 'l'] },
  ] as const;

  test.each(reads)('does not see it again where the clock is behind: $kind', (read) => {
    const { violations, shown, looked } = play(read);
    expect({ violations, shown }).toEqual({ violations: [], shown: ['found', 'absent', 'absent'] });
    expect(looked).toBeGreaterThan(3);
  });
});
