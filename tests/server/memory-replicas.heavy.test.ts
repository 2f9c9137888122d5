import { expect, onTestFinished, test } from 'vitest';
import { replicaIdOf } from '../../src/base/ids.js';
import { promised } from '../../src/base/outcome.js';
import { ReplicaConnection } from '../../src/rpc/client.js';
import { openReplica } from '../../src/server/library.js';
import { runHere } from '../cli/here.js';
import { freshFolder } from '../net/tls/certificates.js';

/* `replicated(k)` at a replica on disk counts only copies on disk. */

const at = (replica) => `127.0.0.1:${replica.address.port}`;
const ids = (origins = []) => origins.map(replicaIdOf).sort();
const onDisk = () => ({ dataDir: freshFolder() });

async function open(id, options) {
  const replica = await openReplica({ id, listen: 0, antiEntropyMs: 50, ...options });
  onTestFinished(() => replica.close());
  return replica;
}

test.each([
  ['a link in both directions', {}],
  ['a link that only the kiosk can dial', { advertise: '127.0.0.1:1' }],
])('a neighbour in memory does not count over %s, and one on disk does', async (_, options) => {
  const till = await open('till', onDisk());
  await open('kiosk', { peers: [at(till)], ...options });
  await expect.poll(async () => (await till.status()).seen.size).toBe(2);
  const write = await till.session().put('sale/1', '10');
  const stable = await write.stable();
  expect([ids(stable.holders), ids(stable.inMemory), stable.waitsFor]).toEqual([['till'], ['kiosk'], []]);
  const timeout = await write.replicated(2, { timeoutMs: 300 }).catch((thrown) => thrown);
  expect(timeout).toMatchObject({ code: 'ERR_TIMEOUT', message: expect.stringContaining('in memory') });
  const command = await runHere(`put sale/2 5 --replicated 2 --replication-timeout 300ms --at ${at(till)}`.split(' '));
  expect(command.error).toContain('in memory');

  await open('depot', { ...onDisk(), peers: [at(till)], ...options });
  expect(ids((await write.replicated(2)).holders)).toEqual(['depot', 'till']);
});

/** A till that hears of a van in memory, and of a depot on disk, only through an office. */
async function chain() {
  const office = await open('office', onDisk());
  const peers = [at(office)];
  const till = await open('till', { ...onDisk(), peers });
  const all = [office, till, await open('van', { peers }), await open('depot', { ...onDisk(), peers })];
  await expect.poll(async () => (await till.status()).seen.size).toBe(4);
  return { write: await till.session().put('sale/1', '10'), all };
}

test('a distant replica in memory does not count when it answers a survey', async () => {
  const state = await (await chain()).write.stable();
  expect([ids(state.holders), ids(state.inMemory)]).toEqual([['depot', 'office', 'till'], ['van']]);
});

test('a distant replica in memory does not count when its attestation arrives', async () => {
  const { write, all } = await chain();
  // Unlike a wait, `state` starts no survey.
  const exchangeReports = async () => {
    for (const { address } of all) {
      const connection = new ReplicaConnection({ address });
      await promised((done) => connection.stabilize({ peers: null, budgetMs: 1_000, compact: true }, 60_000, done));
      connection.close();
    }
    return (await write.state()).waitsFor;
  };
  await expect.poll(exchangeReports).toEqual([]);
  const state = await write.state();
  expect([ids(state.holders), ids(state.inMemory)]).toEqual([['depot', 'office', 'till'], ['van']]);
});

test('a replica in memory counts every copy', async () => {
  const till = await open('till');
  await open('kiosk', { peers: [at(till)] });
  const state = await (await till.session().put('sale/1', '10')).replicated(2);
  expect([ids(state.holders), state.inMemory]).toEqual([['kiosk', 'till'], undefined]);
});
