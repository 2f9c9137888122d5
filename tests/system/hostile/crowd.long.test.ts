import { expect, onTestFinished, test } from 'vitest';
import { HELD_BYTES_MAX } from '../../../src/net/limits.js';
import { callOnce, fastClients, flood, getFrame, openCrowd } from './crowd-clients.js';
import { GROWTH_MB_MAX, Target } from './target.js';

const HELD_MB_MAX = HELD_BYTES_MAX / 1024 / 1024;

async function startTarget() {
  const target = await Target.start();
  onTestFinished(() => target.stop());
  return target;
}

test('for a minute, fast clients are served beside 2,000 that are slow or silent', async () => {
  const target = await startTarget();
  const crowd = await openCrowd(target.address, 2_000);
  onTestFinished(() => crowd.close());
  // The server accepts connections in order, so the whole crowd is connected once a later one is served.
  await callOnce(target.address, getFrame('small'));
  const { times, failed } = await fastClients(target.address, 32, 20, 60_000);
  expect(failed).toBe(0);
  expect(times.length).toBeGreaterThan(1_000);
  expect(target.grownMb).toBeLessThan(GROWTH_MB_MAX + HELD_MB_MAX);
  crowd.close();
  await target.expectAtRest(GROWTH_MB_MAX + HELD_MB_MAX);
});

test('an overloaded server refuses the excess, and then serves as before', async () => {
  const target = await startTarget();
  const { answered, refused } = await flood(target.address, 30_000, 10_000);
  expect(answered).toBeGreaterThan(100);
  expect(refused).toBeGreaterThan(100);
  await callOnce(target.address, getFrame('key 7'));
  // All that waited was answered, so nothing is left to do.
  expect(await flood(target.address, 20, 2_000)).toMatchObject({ refused: 0 });
  await target.expectAtRest();
});
