import { expect, test } from 'vitest';
import { type Origin, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { seededRandom } from '../../../src/base/random.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';

type Model = Map<Origin, number>;

const ORIGINS = Array.from({ length: 9 }, (_, i) => originOf(`r${i}` as ReplicaId, 1));

function expectSame(vector: VersionVector, model: Model): void {
  expect([...vector.entries()].sort()).toEqual([...model].sort());
  expect(vector.size).toBe(model.size);
  const wrong = ORIGINS.filter(
    (origin) => vector.has(origin) !== model.has(origin) || vector.get(origin) !== (model.get(origin) ?? 0),
  );
  expect(wrong).toEqual([]);
}

const isCovered = (model: Model, [origin, time]: [Origin, number]): boolean => (model.get(origin) ?? 0) >= time;

test('cloned vectors change independently, and behave like maps', () => {
  for (let seed = 1; seed <= 30; seed++) {
    const random = seededRandom(seed);
    const pick = <T>(from: readonly T[]): T => from[random.below(from.length)] as T;
    const pairs: [VersionVector, Model][] = Array.from({ length: 4 }, () => [new VersionVector(), new Map()]);
    for (let step = 0; step < 100; step++) {
      const place = random.below(pairs.length);
      const [vector, model] = pairs[place] as [VersionVector, Model];
      const [other, otherModel] = pick(pairs);
      const [origin, time] = [pick(ORIGINS), random.below(2) === 0 ? random.below(5) : 2 ** 50 + random.below(5)];
      const known = model.get(origin);
      switch (random.below(5)) {
        case 0:
          pairs[place] = [other.clone(), new Map(otherModel)];
          break;
        case 1:
          vector.merge(other);
          for (const [from, at] of otherModel) model.set(from, Math.max(at, model.get(from) ?? 0));
          break;
        case 2:
          expect(vector.lower(origin, time)).toBe((known ?? 0) > time);
          if ((known ?? 0) > time) model.set(origin, time);
          break;
        default:
          expect(vector.raise(origin, time)).toBe(known === undefined || known < time);
          model.set(origin, Math.max(time, known ?? 0));
      }
      const lacking = [...otherModel].filter((entry) => !isCovered(model, entry));
      const [now] = pairs[place] as [VersionVector, Model];
      if (now === vector) {
        const missing = [...(vector.missing(other)?.entries() ?? [])];
        expect(missing.sort()).toEqual(lacking.sort());
        expect(vector.dominates(other)).toBe(lacking.length === 0);
        const isSame = model.size === otherModel.size && [...model].every(([from, at]) => otherModel.get(from) === at);
        expect(vector.equals(other)).toBe(isSame);
        expect(vector.sizeWith(other)).toBe(new Set([...model.keys(), ...otherModel.keys()]).size);
      }
      for (const [each, itsModel] of pairs) expectSame(each, itsModel);
    }
  }
});

test('an origin that is given twice appears once, with its last time', () => {
  const [a, b] = ORIGINS as [Origin, Origin];
  const twice: [Origin, number][] = [
    [a, 3],
    [b, 4],
    [a, 2],
  ];
  expect(`${new VersionVector(twice)}`).toBe(`${a}:2 ${b}:4`);
});

test('forget removes one entry, and leaves clones unchanged', () => {
  const [a, b] = ORIGINS;
  const vector = new VersionVector([
    [a, 1],
    [b, 2],
  ]);
  const clone = vector.clone();
  vector.forget(a);
  vector.raise(b, 3);
  expect([`${vector}`, `${clone}`]).toEqual([`${b}:3`, `${a}:1 ${b}:2`]);
});
