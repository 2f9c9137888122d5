import { expect, test } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { failure } from '../../src/rpc/failure-codec.js';
import { decode, encode } from './wire.js';

const received = (code, message, reason?) =>
  decode(failure, encode(failure, BaristaError.of(code, message, { reason })));

test('a reason crosses the wire, whatever the message says', () => {
  expect(received('ERR_SQL_BUSY', 'reworded', 'still-executing').reason).toBe('still-executing');
  expect(received('ERR_SQL_BUSY', 'the statement takes longer than it may', 'locked').reason).toBe('locked');
});

test('a permanent limit keeps its own advice', () => {
  const sent = new BaristaError('ERR_OVERLOADED', 'full', { reason: 'limit-reached', advice: 'Drop one.' });
  expect(decode(failure, encode(failure, sent))).toMatchObject({ reason: 'limit-reached', advice: 'Drop one.' });
});

test('a reason of a later release is ignored', () => {
  const error = received('ERR_SQL_BUSY', 'busy', 'from-the-future');
  expect([error.code, error.reason]).toEqual(['ERR_SQL_BUSY', undefined]);
});

test('a reason survives new advice and a new message', () => {
  const error = new BaristaError('ERR_SQL_BUSY', 'busy', { reason: 'locked' });
  expect(error.advised('Wait.').told('get: busy').reason).toBe('locked');
});
