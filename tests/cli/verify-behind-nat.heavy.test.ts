import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { verifyReplicas } from '../../src/client/verify-replicas.js';
import { secureDialer } from '../../src/net/secure-dialer.js';
import { ReplicaConnection } from '../../src/rpc/client.js';
import { openReplica } from '../../src/server/library.js';
import { addressOf, Shop } from '../server/access/shop.js';
import { CLI } from '../support/barista.js';
import { run } from './running.js';

/* `barista verify` at a depot, whose vans can connect to it but cannot be reached. */

const NOWHERE = '127.0.0.1:1';
const PATIENCE = { timeout: 120_000 };

async function open(id, more = {}) {
  const replica = await openReplica({ id, listen: 0, antiEntropyMs: 30, ...more });
  onTestFinished(() => replica.close());
  return replica;
}

async function sell(van) {
  await (await van.session().collection('shop/').put(addressOf(van), 'tea')).replicated(2, { timeoutMs: 60_000 });
}

test.each(['nothing', 'the depot'])('compares two vans at whose address there is %s', PATIENCE, async (what) => {
  const depot = await open('depot');
  const advertise = what === 'nothing' ? NOWHERE : addressOf(depot);
  for (const id of ['north', 'south']) await sell(await open(id, { peers: [addressOf(depot)], advertise }));
  const runs = await Promise.all([1, 2].map(() => execa(process.execPath, [CLI, 'verify', '--at', addressOf(depot)])));
  for (const { exitCode, stdout } of runs) {
    expect([exitCode, stdout.match(/^replica [a-z]+/gm)]).toEqual([
      0,
      ['replica depot', 'replica north', 'replica south'],
    ]);
  }
});

test('does not pass over a van that has gone, although its address leads to another replica', PATIENCE, async () => {
  const depot = await open('depot');
  const till = await open('till', { peers: [addressOf(depot)] });
  const van = await open('van', { peers: [addressOf(depot)], advertise: addressOf(till) });
  for (const replica of [till, van]) await sell(replica);
  await van.close();
  const { status, error } = await run(['verify', '--at', addressOf(depot)]);
  expect([status, error]).toEqual([2, expect.stringContaining('skipped replica van')]);
});

test('compares a van with certificates, and its attachments', PATIENCE, async () => {
  const shop = new Shop();
  const depot = await shop.open('depot');
  const van = await shop.open('van', [depot], { advertise: NOWHERE });
  await van.session().attachments('').put('photo', Buffer.from('a receipt'));
  await sell(van);
  await shop.grant(depot, 'user', 'operator', { grants: { read: [''], admin: [''] } });
  const secure = secureDialer(shop.tls('user', 'operator'));
  const report = await verifyReplicas({
    at: [depot.address],
    timeoutMs: 30_000,
    replicationTimeoutMs: 60_000,
    connect: (address) => new ReplicaConnection({ address, secure }),
    onSkipped: (_where, error) => expect.unreachable(error.message),
  });
  expect(report).toMatchObject({
    replicas: { length: 2 },
    isConclusive: true,
    different: null,
    attachments: 1,
    noContent: [],
  });
});
