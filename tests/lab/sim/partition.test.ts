import { crc32 } from 'node:zlib';
import { beforeAll, expect, test } from 'vitest';
import { checkHistory } from '../../../src/lab/check/check.js';
import { generatePlan } from '../../../src/lab/sim/generate.js';
import type { Plan } from '../../../src/lab/sim/plan.js';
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
  expect(verdict.violations).toEqual([]);
  expect(verdict.excuses).toEqual({});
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
