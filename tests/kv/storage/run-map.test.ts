import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { SortedMap } from '../../../src/base/maps.js';
import { afterTime, compareRunPositions } from '../../../src/kv/core/model/write.js';
import { RunMap } from '../../../src/kv/storage/run-map.js';

const step = fc.record({
  kind: fc.constantFrom('set', 'set', 'set', 'delete', 'delete', 'take', 'peek', 'open', 'open after time'),
  acceptTime: fc.integer({ min: 0, max: 5 }),
  // The last two have another order in UTF-16.
  key: fc.constantFrom('a', 'b', 'c', '\uffff', '\u{10000}'),
});

test('a run map and its open cursor behave like a sorted map of positions', async () => {
  const steps = fc.array(step, { maxLength: 120, size: 'max' });
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 6 }), steps, (chunkLength, all) => {
      const map = new RunMap(chunkLength);
      const model = new SortedMap(compareRunPositions);
      let passed = afterTime(0);
      let cursor = map.cursor(passed);
      for (const [value, { kind, acceptTime, key }] of all.entries()) {
        const position = { acceptTime, key };
        const expected = model.cursor(passed);
        expect(map.has(acceptTime, key)).toBe(model.get(position) !== undefined);
        if (kind === 'set') {
          expect(map.set(acceptTime, key, value)).toBe(model.get(position));
          model.set(position, value);
        } else if (kind === 'delete') expect(map.delete(acceptTime, key)).toBe(model.delete(position));
        else if (kind === 'peek') expect(cursor.key()).toEqual(expected.key());
        else if (kind === 'take') {
          passed = expected.key() ?? passed;
          expect(cursor.take()).toBe(expected.take());
        } else {
          passed = kind === 'open' ? position : afterTime(acceptTime);
          cursor = map.cursor(passed);
        }
      }

      const visited = [];
      map.visit(1, 4, (acceptTime, key, value) => visited.push([{ acceptTime, key }, value]));
      expect(visited).toEqual([...model.entries()].filter(([{ acceptTime }]) => acceptTime > 1 && acceptTime <= 4));
    }),
  );
});
