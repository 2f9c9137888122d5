import { expect, test } from 'vitest';
import { stepFailureOf } from '../../src/base/step-error.js';
import { revoked } from '../../src/server/access/refusals.js';

test('a replica that is denied gets advice on the permissions of replicas, not of users', () => {
  const { step, text } = stepFailureOf(revoked('till'));
  expect([step, text]).toEqual(['admission', expect.stringContaining('barista limit')]);
  expect(text).not.toContain('barista user');
});
