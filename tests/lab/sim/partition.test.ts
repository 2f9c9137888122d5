import { crc32 } from 'node:zlib';
import { afterEach, beforeAll, describe, expect, test, vi } from 'vitest';
import { IncomingSnapshot } from '../../../src/kv/core/anti-entropy/incoming-snapshot.js';
import { LostSenders } from '../../../src/kv/core/anti-entropy/lost-senders.js';
import { WriteLog } from '../../../src/kv/core/log/write-log.js';
import { checkHistory } from '../../../src/lab/check/check.js';
import { generatePlan } from '../../../src/lab/sim/generate.js';
import type { Plan } from '../../../src/lab/sim/plan.js';
import { PlanScript } from '../../../src/lab/sim/script.js';
import { checkPlan, type Verdict } from '../../../src/lab/sim/verdict.js';
import { MERGES } from '../check/story.js';

const history = [];
let verdict: Verdict;
let plan: Plan;

beforeAll(() => {
  // The workload of this seed has every kind of operation.
  plan = generatePlan(83, {
    replicas: 3,
    clients: 4,
    hours: 0.03,
    thinkMs: 1_000,
    reads: 50,
    faults: ['partition-symmetric'],
  });
  verdict = checkPlan(plan, { checksum: (bytes) => crc32(bytes), onHistory: (line) => history.push(line) });
});

test('partitioned replicas stay available, keep every guarantee, and converge', () => {
  expect(plan.actions.some(({ action }) => action.kind === 'cut')).toBe(true);
  expect(verdict.operations.accepted).toBeGreaterThan(100);
  expect(verdict.checked.convergence).toBeGreaterThan(0);
  expect(verdict.checked.availability).toBeGreaterThan(100);
  expect(verdict.violations).toEqual([]);
  expect(verdict.excuses).toEqual({});
});

describe('with transfers that are cut midway, and stay cut', () => {
  // The van is away for a minute. With a horizon it then sends a snapshot, and otherwise its log.
  function play(horizon) {
    const sales = Array.from({ length: 30 }, (_, i) => `at ${1_000 + 100 * i} put driver k${i} ${'x'.repeat(1_000)}`);
    const lines = [
      'at 0 roam driver van',
      'at 0 roam clerk office',
      'at 100 put driver opened yes',
      `at 500 horizon van ${horizon}`,
      'at 500 cut van office',
      'at 500 cut office van',
      ...sales,
      'at 60000 strand van 1 600000',
      'at 60000 mend van office',
      'at 60000 mend office van',
      'at 100000 get clerk k0',
      'at 101000 crash office power',
      'at 102000 start office',
      'at 110000 get clerk k0',
      'at 111000 getMany clerk k0,k1',
    ];
    const script = new PlanScript();
    script.set('durationMs 120000 retryWindowMs 5000 replica van replica office'.split(' '));
    script.set('client driver none client clerk monotonic-reads tries clerk 1'.split(' '));
    for (const [, at, ...words] of lines.map((line) => line.split(' '))) script.add(at, words);
    return checkPlan(script.plan(), { checksum: (bytes) => crc32(bytes) });
  }

  afterEach(() => vi.restoreAllMocks());

  test.each([
    ['never', 'reads-beside-hidden-writes'],
    ['20000', 'reads-beside-staged-pages'],
  ])('a replica serves its own sessions (horizon %s)', (horizon, situation) => {
    const { faults, checked, violations, operations } = play(horizon);
    expect([faults['cut-transfer'], operations.missing, violations]).toEqual([1, 0, []]);
    expect(checked[situation]).toBeGreaterThan(0);
  });

  test('a refusal after a read of an unclaimed write is a violation', () => {
    vi.spyOn(WriteLog.prototype, 'readClaimed').mockImplementation(WriteLog.prototype.read);
    expect(play('never').violations.map(({ check }) => check)).toContain('unavailable-to-its-own-session-office');
  });

  test('a snapshot that is merged in part is a violation', () => {
    vi.spyOn(LostSenders.prototype, 'isLost').mockReturnValue(true);
    vi.spyOn(IncomingSnapshot.prototype, 'endWait').mockReturnValue(undefined);
    expect(play('20000').violations.map(({ check }) => check)).toContain(
      'unavailable-during-a-snapshot-transfer-office',
    );
  });
});

const set = (edit) => (value) => JSON.stringify(edit(JSON.parse(value)));

test.each([
  ['a counter that is far too high', /^n\d/, () => '999999'],
  ['a counter that is one too high', /^n\d/, (value) => `${Number(value) + 1}`],
  ['a counter that is one too low', /^n\d/, (value) => `${Number(value) - 1}`],
  ['a list with a foreign item', 'append', (value) => `${value}?`],
  ['a list with each item twice', 'append', (value) => value + value],
  ['a set with a foreign member', /^s\d/, set((members) => [...members, 'zz'])],
  ['a set that lacks a member', /^s\d/, set((members) => members.slice(1))],
  ['a wrong result of mixed operations', /^m\d/, () => '999999'],
  ['a wrong result of a merge', /^g\d/, () => 'wrong'],
  ['a wrong result of a merge that reads other keys', /^x\d/, () => 'wrong'],
])('in that history, the checker finds one read of %s', (_, kind, corrupt) => {
  const [header, ...events] = history;
  const writes = events.filter((it) => it.type === 'write' && it.change !== undefined);
  const stamps = new Set(
    writes.filter(({ key, change }) => change === kind || kind.test?.(key)).map(({ stamp }) => `${stamp}`),
  );
  const at = events.findLastIndex((it) => it.outcome === 'found' && stamps.has(`${it.stamp}`) && it.value !== '[]');
  expect(at).toBeGreaterThan(0);
  const { violations } = checkHistory(
    { header, events: events.with(at, { ...events[at], value: corrupt(events[at].value) }) },
    MERGES,
  );
  expect(violations.map(({ check }) => check)).toEqual(['changes']);
});
