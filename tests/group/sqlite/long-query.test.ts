import { expect, onTestFinished, test } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { fail, succeed } from '../../../src/base/outcome.js';
import { EndpointPool } from '../../../src/client/endpoint-pool.js';
import { SqlClient } from '../../../src/client/sql/sql-client.js';
import { encodeAnswer, NO_COUNTS, TAKES_LONGER } from '../../../src/group/machine/sql-values.js';

/* A query that takes longer than one request, at fake members. After each request another one is nearest. */

const ROWS = succeed({ index: 1, answer: encodeAnswer([{ name: 'n', type: null }], [[7n]], () => NO_COUNTS, 1024) });
const NOT_YET = fail(new BaristaError('ERR_SQL_BUSY', TAKES_LONGER, { reason: 'still-executing' }));
const GONE = fail(new BaristaError('ERR_CONN', 'nobody listens there'));

/** Returns who was asked, in turn. `outcomes` are the answers, whoever is asked. */
async function askedFor(outcomes) {
  const ids = ['a', 'b', 'c'];
  const addresses = ids.map(() => ({ host: '127.0.0.1', port: 0 }));
  const pool = new EndpointPool({ addresses, secure: undefined, cluster: null, attemptMs: 1_000 });
  onTestFinished(() => pool.close());
  const asked = [];
  for (const [i, endpoint] of pool.endpoints.entries()) {
    Object.defineProperty(endpoint, 'id', { value: ids[i] });
    Object.defineProperty(endpoint, 'roundTripMs', { get: () => (i === asked.length % ids.length ? 1 : 2) });
    endpoint.connection.call = (name, _request, _timeoutMs, done) =>
      done(name === 'groupState' ? succeed({ id: 'group' }) : outcomes[asked.push(ids[i]) - 1]);
  }
  expect(await new SqlClient(pool, 'shop').get('select count(*) as n from orders')).toEqual({ n: 7 });
  return asked;
}

test('a long query stays with the member that executes it, even if another becomes nearer', async () => {
  expect(await askedFor([NOT_YET, NOT_YET, NOT_YET, NOT_YET, ROWS])).toEqual(['a', 'a', 'a', 'a', 'a']);
});

test('a long query restarts elsewhere if its member is lost, and stays there', async () => {
  expect(await askedFor([NOT_YET, GONE, NOT_YET, NOT_YET, ROWS])).toEqual(['a', 'a', 'b', 'b', 'b']);
});
