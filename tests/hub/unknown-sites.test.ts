import { expect, test, vi } from 'vitest';
import { UnknownSites } from '../../src/hub/worker/unknown-sites.js';

test('a worker records each new reason for refusing a cluster at once, and no repeat', () => {
  const noteUnknown = vi.fn(async () => undefined);
  const sites = new UnknownSites({ noteUnknown }, { warn: vi.fn() });
  const claim = { cluster: 'shop', tokenHash: 'hash', chain: [], shown: null };
  for (const reason of ['an old token', 'an old token', 'a revoked replica']) sites.note(claim, reason);
  expect(noteUnknown.mock.calls).toEqual([
    ['shop', false, 'an old token'],
    ['shop', false, 'a revoked replica'],
  ]);
});
