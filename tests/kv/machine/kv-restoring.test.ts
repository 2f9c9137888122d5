import { expect, test } from 'vitest';
import { restorable } from '../../../src/kv/machine/kv-restoring.js';

const value = Uint8Array.of(1);

test('a total that expires is restored with the time that it had left, and any other as it is', () => {
  expect(restorable({ kind: 'total', value, expires: 9_000 }, 1_000, 2)).toMatchObject({
    kind: 'put',
    value,
    ttlMs: 4_000,
  });
  expect(restorable({ kind: 'total', value, expires: 9_000 }, 9_500, 2)).toMatchObject({ ttlMs: 1 });
  expect(restorable({ kind: 'total', value }, 1_000, 2)).toEqual({ kind: 'total', value });
});
