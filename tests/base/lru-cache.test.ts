import { expect, test } from 'vitest';
import { LruCache } from '../../src/base/lru-cache.js';
import { seededRandom } from '../../src/base/random.js';

test('a cache holds the most recently used values that fit, and always the last', () => {
  const random = seededRandom(1);
  const cache = new LruCache(100);
  let model = [];
  const bytesOfModel = () => model.reduce((sum, { bytes }) => sum + bytes, 0);
  for (let value = 0; value < 2_000; value++) {
    const [key, bytes] = [random.below(10), random.below(20) === 0 ? 150 : random.below(40)];
    const known = model.find((it) => it.key === key);
    const others = model.filter((it) => it !== known);
    const action = random.below(5);
    if (action === 0) {
      cache.set(key, value, bytes);
      model = [...others, { key, value, bytes }];
    } else if (action === 1) {
      expect(cache.get(key)).toBe(known?.value);
      if (known) model = [...others, known];
    } else if (action === 2) {
      cache.resize(key, bytes);
      if (known) known.bytes = bytes;
    } else if (action === 3 && bytes < 10) {
      cache.delete(key);
      model = others;
    } else expect(cache.peek(key)).toBe(known?.value);

    while (bytesOfModel() > 100 && model.length > 1) model.shift();
    expect([...cache.keys()].sort()).toEqual(model.map((it) => it.key).sort());
    expect(cache.bytes).toBe(bytesOfModel());
  }
});
