import { expect, onTestFinished, test } from 'vitest';
import { openReplica } from '../../src/server/library.js';
import { caller, running } from './running.js';

const keyOf = (n) => `order/${String(n).padStart(7, '0')}`;

test('keys and conflicts are found among a million keys', async ({ annotate }) => {
  const replica = await openReplica({ id: 's', listen: 0 });
  onTestFinished(() => replica.close());
  const session = replica.session();
  for (let n = 0; n < 1_000_000; n += 100)
    await session.batch(Array.from({ length: 100 }, (_, i) => ({ kind: 'put', key: keyOf(n + i), value: 'tea' })));
  await session.put('stock/tea', '1');
  await replica.session().putIfAbsent(keyOf(999_999), 'coffee');
  // The replica pauses for over a second at this size, and for much longer on a busy machine.
  const args = ['console', '--at', `127.0.0.1:${replica.address.port}`, '--timeout', '2m'];
  const call = await caller((await running(args)).first.console);
  const keysOf = async (name, prefix, from = '') => {
    const began = performance.now();
    const { rows, next } = await call(name, { at: 's', prefix, from, folders: true });
    await annotate(`${name} of "${prefix}": ${Math.round(performance.now() - began)} ms`);
    return { keys: rows.map(({ key }) => key), next };
  };
  const page = (first) => Array.from({ length: 50 }, (_, i) => keyOf(first + i));

  expect(await keysOf('keys', '')).toEqual({ keys: ['order/', 'stock/'], next: null });
  expect(await keysOf('keys', 'order/')).toEqual({ keys: page(0), next: keyOf(50) });
  expect(await keysOf('keys', 'order/05')).toEqual({ keys: page(500_000), next: keyOf(500_050) });
  expect(await keysOf('keys', 'order/', keyOf(999_950))).toEqual({ keys: page(999_950), next: null });
  const count = (isFull) => call('keyCount', { at: 's', prefix: 'order/', isFull });
  expect(await count(false)).toEqual({ count: 100_000, isCut: true });
  expect(await count(true)).toEqual({ count: 1_000_000, isCut: false });
  expect(await keysOf('conflicts', '')).toEqual({ keys: [keyOf(999_999)], next: null });
});
