import { expect, test } from 'vitest';
import { issue } from '../../../src/net/tls/issue.js';
import { hashOfKey, ReplicaKeys } from '../../../src/net/tls/replica-keys.js';

const DAY = 86_400_000;

test('a replacement revokes the listed keys of its replica, and the unlisted ones that are older', () => {
  const until = Date.now() + DAY;
  const authority = issue('shop', { kind: 'authority', name: 'shop' }, until, null);
  const issued = (name: string, daysAgo: number) =>
    issue('shop', { kind: 'replica', name }, until, authority, Date.now() - daysAgo * DAY).certificate;
  const replacement = issued('till', 2);
  const listed = issued('till', 1);
  const keys = new ReplicaKeys();
  keys.replace([{ by: replacement, keys: [hashOfKey(listed)] }]);

  const verdict = (shown) => keys.refusalOf(shown, null)?.code ?? 'admitted';
  expect([listed, issued('till', 3)].map(verdict)).toEqual(['ERR_TLS', 'ERR_TLS']);
  expect([replacement, issued('till', 1), issued('van', 3)].map(verdict)).toEqual(['admitted', 'admitted', 'admitted']);
});
