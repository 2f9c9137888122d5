import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ResultCache } from '../../../src/group/machine/result-cache.js';

test('results are found and evicted by client time, even if client times are sparse', async () => {
  const time = fc.oneof(fc.nat(40), fc.nat(5_000));
  const step = fc.record({ kind: fc.constantFrom('add', 'add', 'forgetBelow', 'forgetFirst'), time });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 200 }), (steps) => {
      const [answers, model] = [new ResultCache(), new Map()];
      const times = () => [...model.keys()].sort((a, b) => a - b);
      for (const { kind, time } of steps) {
        if (kind === 'add' && !model.has(time)) {
          answers.add(time, `${time}`);
          model.set(time, `${time}`);
        }
        if (kind === 'forgetBelow') {
          const forgotten = [];
          answers.forgetBelow(time, (answer) => forgotten.push(answer));
          expect(forgotten).toEqual(
            times()
              .filter((other) => other < time)
              .map(String),
          );
          for (const other of times()) if (other < time) model.delete(other);
        }
        if (kind === 'forgetFirst' && model.size > 0) {
          const [first] = times();
          expect(answers.forgetFirst()).toEqual({ clientTime: first, answer: `${first}` });
          model.delete(first);
        }
        expect(answers.size).toBe(model.size);
        expect(answers.get(time)).toBe(model.get(time));
      }
      expect(answers.entries()).toEqual(times().map((time) => [time, `${time}`]));
    }),
  );
});
