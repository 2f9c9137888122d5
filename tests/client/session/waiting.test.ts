import { expect, test } from 'vitest';
import { succeed } from '../../../src/base/outcome.js';
import { LocalRoute } from '../../../src/client/session/local-route.js';
import { openSession } from '../../../src/client/session/replica-session.js';
import { VersionVector } from '../../../src/kv/core/version-vector.js';

test('a call that an embedded replica cannot serve yet lets its timers run', async () => {
  let isReady = false;
  const missing = { kind: 'missing', missing: new VersionVector([['till#1', 1]]) };
  const replica = {
    read: (_, done) => done(succeed(isReady ? { kind: 'absent' } : missing)),
    // It has the writes, and awaits something else.
    holds: (_, done) => done(succeed(null)),
  };
  const session = openSession(new LocalRoute('shop', replica), { onMissing: 'wait', waitMs: 5_000 });
  setImmediate(() => {
    isReady = true;
  });
  expect(await session.get('cart')).toEqual({ kind: 'absent' });
});
