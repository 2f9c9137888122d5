import { expect, test } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { advisedFor } from '../../src/cli/kv/command-advice.js';

const at = [{ host: '10.0.0.1', port: 7070 }];
const late = new BaristaError('ERR_TIMEOUT', 'set took more than 5000 ms');

test.each([
  ['set', /group status.* may still have been applied: check with `barista tree get "\/table"`/],
  ['get', /^`barista group status` shows which members are unavailable\.$/],
])('the advice for a group timeout in %s points to the group', (subcommand, advice) => {
  expect(advisedFor({ task: { kind: 'tree', subcommand, key: '/table' }, at } as never, late).advice).toMatch(advice);
});
