import { expect, test } from 'vitest';
import { promised, succeed } from '../../../src/base/outcome.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { withoutReserved } from '../../../src/server/access/reserved.js';

test.each(['scan', 'watch'])('a %s does not reveal the name of a deleted reserved key', async (call) => {
  const basis = new VersionVector([['a#1', 1]]);
  const absent = ['\u0000access/user/ann', 'order/1'].map((key) => ({ key, basis }));
  const reply = { kind: call === 'scan' ? 'page' : 'changes', entries: [], changes: [], upTo: null, absent };
  const service = withoutReserved(new Proxy({}, { get: () => (_, done) => done(succeed(reply)) }));
  const request = { range: { from: null, before: null }, reverse: false, prefix: '' };
  expect((await promised((done) => service[call](request, done))).absent).toEqual([{ key: 'order/1', basis }]);
});
