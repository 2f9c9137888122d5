import { expect, onTestFinished, test } from 'vitest';
import { succeed } from '../../../src/base/outcome.js';
import { LocalRoute } from '../../../src/client/session/local-route.js';
import { openSession } from '../../../src/client/session/open-session.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { openReplica } from '../../../src/server/library.js';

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

test('so does a watch', async () => {
  let isReady = false;
  const seen = new VersionVector([['till#1', 1]]);
  const changes = { kind: 'changes', changes: [], cursor: { told: seen, target: seen, store: null }, more: false };
  const replica = {
    watch: (_, done) => done(succeed(isReady ? changes : { kind: 'missing', missing: seen })),
    holds: (_, done) => done(succeed(null)),
  };
  setImmediate(() => {
    isReady = true;
  });
  const watch = openSession(new LocalRoute('shop', replica), {}).watch('cart', { waitMs: 5_000 });
  await expect(watch.begun()).resolves.toBeUndefined();
});

test('so does a wait for a write to replicate', async () => {
  const replica = await openReplica({ id: 'till' });
  onTestFinished(() => replica.close());
  const write = await replica.session().put('cart', 'tea');
  const stop = new AbortController();
  setImmediate(() => stop.abort());
  await expect(write.replicated(2, { timeoutMs: 5_000, signal: stop.signal })).rejects.toMatchObject({
    code: 'ERR_ABORTED',
  });
});
