import { describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { openReplica } from '../../../src/server/library.js';

/** A session has written at the till. The depot has no link to it. */
async function apart(way) {
  const [till, depot] = [await openReplica({ id: 'till' }), await openReplica({ id: 'depot', listen: 0 })];
  const client = await connect({ endpoints: [`127.0.0.1:${depot.address.port}`] });
  onTestFinished(() => Promise.all([client.close(), till.close(), depot.close()]));
  const writer = till.session({ guarantees: ['causal'] });
  await writer.put('order/1', 'tea');
  const orders = (options) =>
    (way === 'embedded' ? depot : client).session({ token: writer.token(), ...options }).collection('order/');
  return { depot, orders };
}

const CALLS = {
  get: (orders) => orders.get('1'),
  scan: (orders) => orders.scan().toArray(),
  put: (orders) => orders.put('2', 'soup'),
};

describe.each(['embedded', 'remote'])('a session that the %s replica cannot serve', (way) => {
  test.each(Object.keys(CALLS))('gets ERR_DEP each time that its %s runs out of time', async (call) => {
    const { depot, orders } = await apart(way);
    const attempt = (_, i) => CALLS[call](orders({ timeoutMs: 1_000 + i, waitMs: 1_010 })).catch(({ code }) => code);
    expect(new Set(await Promise.all(Array.from({ length: 20 }, attempt)))).toEqual(new Set(['ERR_DEP']));
    expect(await depot.session().get('order/2')).toEqual({ kind: 'absent' });
  });

  test('can still be aborted', async () => {
    const { orders } = await apart(way);
    const read = orders({}).get('1', { signal: AbortSignal.timeout(50) });
    await expect(read).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  });
});
