import { expect, test } from 'vitest';
import { BaristaError, ERROR_CODES } from '../../src/base/errors.js';
import { failureOf } from '../../src/cli/console/failure.js';

test('every error has advice, and none names the library', () => {
  const errors = [
    ...ERROR_CODES.map((code) => BaristaError.of(code, 'query: failed')),
    new BaristaError('ERR_SQL_BUSY', 'failed', { advice: 'Within a transaction, call tx.run() instead of db.run().' }),
  ];
  for (const error of errors) {
    const { message, advice } = failureOf(error);
    expect([message, advice]).toEqual(['failed', expect.stringMatching(/\w/)]);
    expect(advice).not.toMatch(/\w\(\)|timeoutMs|library|openReplica|procedures\.register/);
  }
});
