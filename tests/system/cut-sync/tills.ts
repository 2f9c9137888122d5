import { createHash } from 'node:crypto';
import { onTestFinished } from 'vitest';
import { createCluster } from '../../../src/testing/library.js';

/* An office has 200 payments, and a till links with it. */

export const MINUTE = 60_000;
export const DAY = 86_400_000;
/** A call with this timeout does not wait for a replica that is catching up. */
export const AT_ONCE = { timeoutMs: 45 };

export const receipt = (n) => createHash('sha512').update(`${n}`).digest('hex').repeat(16);
export const addressOf = ({ address }) => `${address.host}:${address.port}`;

export function newCluster() {
  const cluster = createCluster({ seed: 1 });
  onTestFinished(() => cluster.close());
  return cluster;
}

export async function pay(replica, prefix = 'paid/') {
  const session = replica.session();
  for (let order = 100; order < 300; order++) await session.put(`${prefix}${order}`, receipt(order));
}

/** Cuts the nodes `away` off once data has arrived at the replica from the peer. */
export async function cutMidway(cluster, replica, peer, away = replica) {
  const hasBegun = async () => (await replica.status()).links.some((it) => it.peer === peer && it.backlog.arrivedAt);
  for (let ms = 0; !(await hasBegun()); ms++) {
    if (ms === 100_000) throw new Error(`nothing arrives from ${peer}`);
    await cluster.advance(1);
  }
  cluster.partition(away);
  await cluster.advance(MINUTE);
}

/** Opens an office whose payments are in its log, or compacted. It has synced with a depot, unless it `isAlone`. */
export async function openOffice(cluster, source = 'log', isAlone = false) {
  const office = await cluster.openReplica({ id: 'office', peers: [] });
  const depot = isAlone ? null : await cluster.openReplica({ id: 'depot', peers: ['office'] });
  await pay(office);
  await cluster.converge();
  if (source === 'snapshot') for (let i = 0; i < 3; i++) await cluster.advance(30 * MINUTE);
  return { office, depot };
}

const outcomeOf = (call) =>
  call.then(() => 'served').catch((error) => (error.code === 'ERR_NODE' ? 'served' : error.code));

/** Whether the replica serves each kind of request. It must have the key `own`. */
export async function serviceAt(replica) {
  const session = replica.session();
  // Both checks fail if they are evaluated, so nothing is written.
  const check = (key) =>
    session.batch(
      [
        { kind: 'check', key, value: 'other' },
        { kind: 'delete', key: 'x' },
      ],
      AT_ONCE,
    );
  return {
    scan: await outcomeOf(session.collection('sale/').scan(AT_ONCE).toArray()),
    ownCheck: await outcomeOf(check('own')),
    absentCheck: await outcomeOf(check('never-written')),
    isCatchingUp: ((await replica.status()).noticeCodes ?? []).includes('catching-up'),
  };
}

export const WHOLE = { scan: 'served', ownCheck: 'served', absentCheck: 'served', isCatchingUp: false };
export const INTERRUPTED = { ...WHOLE, absentCheck: 'ERR_BEHIND', isCatchingUp: true };
export const WAITING = { ...INTERRUPTED, scan: 'ERR_BEHIND', ownCheck: 'ERR_BEHIND' };
