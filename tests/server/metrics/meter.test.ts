import { beforeEach, expect, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { fail, succeed } from '../../../src/base/outcome.js';
import { BOUNDS_SECONDS, Meter } from '../../../src/server/metrics/meter.js';

let now: number;
let readings: number;
let turn: (() => void)[];
let meter: Meter;

beforeEach(() => {
  [now, readings, turn] = [1_000, 0, []];
  const clock = (): number => {
    readings += 1;
    return now;
  };
  meter = new Meter(clock, (run) => turn.push(run));
});

function endTurn(): void {
  for (const run of turn.splice(0)) run();
}

/** The upper bounds of the classes that have a duration, in seconds. */
function classesOf(method: string): readonly (number | undefined)[] {
  const counts = [...(meter.calls.get(method)?.durations.counts ?? [])];
  return counts.flatMap((count, at) => Array.from({ length: count }, () => BOUNDS_SECONDS[at]));
}

test('calls are counted by method and outcome, and timed from arrival to the end of the turn that answers them', () => {
  const since = meter.now();
  meter.completed('get', succeed({ kind: 'found' }), since);
  meter.completed('get', succeed({ kind: 'missing' }), since);
  meter.completed('get', fail(new BaristaError('ERR_OVERLOADED', 'too much')), since);
  now += 3;
  endTurn();
  now += 1_000;
  meter.completed('put', succeed({ kind: 'accepted' }), since);
  endTurn();
  now += 60_000;
  meter.completed('watch', succeed({}), since);
  endTurn();
  expect(Object.fromEntries(meter.calls.get('get')?.results ?? [])).toEqual({ ok: 1, ERR_DEP: 1, ERR_OVERLOADED: 1 });
  expect([classesOf('get'), classesOf('put'), classesOf('watch')]).toEqual([[0.005, 0.005, 0.005], [2.5], [undefined]]);
  expect(meter.calls.get('put')?.durations.seconds).toBe(1.003);
});

test('a turn reads the clock twice, however many calls it answers', () => {
  for (let i = 0; i < 1_000; i++) meter.completed('get', succeed({}), meter.now());
  endTurn();
  expect(readings).toBe(2);
});
