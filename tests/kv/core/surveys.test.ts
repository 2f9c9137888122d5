import { describe, expect, test } from 'vitest';
import { type Origin, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { SURVEY_MS, SurveyRelay } from '../../../src/kv/core/membership/survey-relay.js';
import { Surveyor } from '../../../src/kv/core/membership/surveyor.js';
import type { Survey, SurveyState } from '../../../src/kv/core/messages/survey.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';

const [left, right, far] = ['left', 'right', 'far'] as ReplicaId[] as [ReplicaId, ReplicaId, ReplicaId];
const origin = (id: string): Origin => originOf(id as ReplicaId, 1);
const vector = (entries: Record<string, number>): VersionVector =>
  new VersionVector(Object.entries(entries).map(([id, time]) => [origin(id), time] as const));
const standpoint = (id: string, seen: Record<string, number>): SurveyState => ({
  origin: origin(id),
  seen: vector(seen),
  retired: new Set(),
  knowsAll: true,
});
const survey = (id: number, writes = vector({ a: 5 })): Survey => ({ id, writes });

describe('a replica that forwards surveys', () => {
  test('asks each other neighbour once, except those that already have the survey', () => {
    const relay = new SurveyRelay();
    expect(relay.heard(left, { asked: [survey(1)], answers: [] }, [far], 0).all).toBe(true);
    expect([left, right, far].map((peer) => relay.next(peer)?.asked)).toEqual([undefined, [survey(1)], undefined]);
    expect(relay.next(right)).toBeNull();
    expect(relay.heard(right, { asked: [survey(1)], answers: [] }, [], 0).all).toBe(false);
  });

  test('resends everything to a neighbour that may have missed it', () => {
    const relay = new SurveyRelay();
    relay.heard(left, { asked: [survey(1)], answers: [] }, [], 0);
    relay.next(right);
    relay.forget(right);
    expect(relay.next(right)?.asked).toEqual([survey(1)]);
  });

  test('replies once per item when it holds it, to the neighbour that sent the survey', () => {
    const relay = new SurveyRelay();
    relay.heard(left, { asked: [survey(1)], answers: [] }, [], 0);
    expect(relay.answers(standpoint('b', { a: 4 }), [], 1)).toEqual([]);
    const answers = relay.answers(standpoint('b', { a: 7 }), [], 2);
    expect(answers).toEqual([{ survey: 1, member: origin('b'), holds: vector({ a: 5 }) }]);
    expect(relay.take(answers)).toEqual({ parents: new Set([left]), mine: [] });
    expect(relay.answers(standpoint('b', { a: 9 }), [], 3)).toEqual([]);
    expect(relay.next(left)?.answers).toEqual(answers);
    expect(relay.next(right)?.answers).toEqual([]);
  });

  test('keeps 256 at most, each for ten seconds', () => {
    const relay = new SurveyRelay();
    for (let id = 0; id < 1_000; id++) relay.heard(left, { asked: [survey(id)], answers: [] }, [], 0);
    expect(relay.size).toBe(256);
    relay.answers(standpoint('b', {}), [], SURVEY_MS + 1);
    expect(relay.size).toBe(0);
  });
});

describe('a replica that starts a survey', () => {
  const self = standpoint('a', { a: 5, b: 0, c: 0 });
  const awaited = { writes: vector({ a: 5 }), stable: vector({ a: 5 }) };
  const answer = (id: number, member: string, beyond: Record<string, number>) => ({
    survey: id,
    member: origin(member),
    holds: vector({ a: 5 }),
    beyond: vector(beyond),
  });

  test('knows a write to be everywhere once all have answered and nobody holds more', () => {
    const surveyor = new Surveyor();
    const { id } = surveyor.next(awaited, self, 0) as Survey;
    surveyor.take(answer(id, 'b', {}), self);
    expect(surveyor.everywhere).toBeNull();
    expect([...surveyor.holders.keys()]).toEqual([origin('b')]);
    surveyor.take(answer(id, 'c', {}), self);
    expect(surveyor.everywhere).toMatchObject({ time: 5 });
  });

  test('asks again if a member holds more, which may precede the write and not be everywhere', () => {
    const surveyor = new Surveyor();
    const first = surveyor.next(awaited, self, 0) as Survey;
    surveyor.take(answer(first.id, 'b', { b: 4 }), self);
    surveyor.take(answer(first.id, 'c', {}), self);
    expect(surveyor.everywhere).toBeNull();
    const second = surveyor.next(awaited, self, 100) as Survey;
    expect(second.whole?.get(origin('b'))).toBe(4);
    for (const member of ['b', 'c']) surveyor.take(answer(second.id, member, { b: 9 }), self);
    expect(surveyor.everywhere).toMatchObject({ time: 5 });
  });

  test('also waits for a member that only others know', () => {
    const surveyor = new Surveyor();
    const { id } = surveyor.next(awaited, self, 0) as Survey;
    surveyor.take(answer(id, 'c', { d: 0 }), self);
    surveyor.take(answer(id, 'b', {}), self);
    expect(surveyor.everywhere).toBeNull();
    surveyor.take(answer(id, 'd', {}), self);
    expect(surveyor.everywhere?.members.has(origin('d'))).toBe(true);
  });

  test('repeats a survey only after a delay, and starts a different one promptly', () => {
    const surveyor = new Surveyor();
    const more = { writes: vector({ a: 6 }), stable: null };
    const times = [0, 5, 20, 1_000, 2_000, 4_000, 6_000];
    expect(times.filter((now) => surveyor.next(awaited, self, now) !== null)).toEqual([0, 2_000, 6_000]);
    expect([6_005, 6_010].map((now) => surveyor.next(more, self, now) !== null)).toEqual([false, true]);
  });
});
