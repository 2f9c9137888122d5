import { expect, test } from 'vitest';
import { seededRandom } from '../../dist/src/base/random.js';
import { RingMap } from '../../dist/src/base/ring-map.js';
import { searchLength } from '../support/length.js';

test('a ring map behaves like a Map, with a few long-lived entries among many short-lived ones', () => {
  for (let seed = 1; seed <= searchLength('BARISTA_RING_MAPS', 3, 20); seed++) {
    const random = seededRandom(seed);
    const [ring, map] = [new RingMap(), new Map()];
    const mostAtOnce = [3, 100, 2_000][seed % 3] as number;
    for (let key = random.below(100_000), steps = 0; steps < 2_000; steps++) {
      if (map.size < random.below(mostAtOnce)) {
        key += 1 + random.below(3);
        ring.add(key, { key });
        map.set(key, { key });
      } else {
        // Mostly the oldest one but for those that stay.
        const keys = map.keys();
        let taken = keys.next().value ?? 0;
        for (let skipped = random.below(4); skipped > 0; skipped--) taken = keys.next().value ?? taken;
        expect(ring.get(taken)).toEqual(map.get(taken));
        expect(ring.take(taken)).toEqual(map.get(taken));
        map.delete(taken);
        expect(ring.take(taken)).toBeUndefined();
      }
      expect(ring.size).toBe(map.size);
    }
    expect(ring.entries()).toEqual([...map]);
    ring.clear();
    expect([ring.size, ring.entries()]).toEqual([0, []]);
  }
});
