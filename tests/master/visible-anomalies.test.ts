import { expect, test } from 'vitest';
import { judged } from './judged.js';

test.each([
  ['a delete of a key that the replica never had', 'put x k 1;delete x k', false],
  ['a delete of a key that the replica has', 'put x k 1;stabilize;delete x k', true],
  ['a put', 'put x k 1', true],
])('a read that misses %s is a visible anomaly only if its result differs', async (_, writes, isVisible) => {
  const script = `joinServers a b;joinClient x a;${writes};breakConnection x a;createConnection x b;get x k`;
  const { anomalies } = await judged(script.split(';'), ['--guarantees', 'none']);
  expect(anomalies).toMatchObject([{ guarantee: 'read-your-writes', isVisible }]);
});
