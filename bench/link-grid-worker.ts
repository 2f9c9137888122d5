import { createCluster } from '../src/testing/library.js';
import { inFlight, KEY_BYTES, keyOf, randomText } from './load.js';
import type { LinkSpeed } from './thin-link.js';
import { serveWorker } from './worker.js';

/** A cell of `link-grid.ts` that runs in simulated time. The answer is its share of the link. */
export interface Simulated extends LinkSpeed {
  readonly kind: 'Replica' | 'Device, down' | 'Device, up';
}

/** The backlog takes this many round trips, and at least this long. */
const ROUND_TRIPS = 150;
const SECONDS_MIN = 10;
/** A device's outbox holds no more. */
const OUTBOX_BYTES = 40e6;
/** Values have 1,000 bytes, or more if there would be more keys than this. */
const KEYS_MAX = 5_000;

serveWorker<Simulated, number>(async ({ kind, bytesPerSecond, roundTripMs }) => {
  const seconds = Math.max((ROUND_TRIPS * roundTripMs) / 1_000, SECONDS_MIN);
  const total = Math.min(seconds * bytesPerSecond, kind === 'Device, up' ? OUTBOX_BYTES : Number.POSITIVE_INFINITY);
  const valueBytes = Math.max(1_000, Math.ceil(total / KEYS_MAX));
  const keys = Math.ceil(total / valueBytes);
  const cluster = createCluster();
  const office = await cluster.openReplica({ id: 'office' });
  const shop = await (kind === 'Replica' ? cluster.openReplica({ id: 'shop' }) : cluster.openDevice({ follow: [''] }));
  await cluster.converge();
  cluster.partition(shop);
  const values = 'session' in shop || kind === 'Device, down' ? office.session().collection('') : shop.collection('');
  await inFlight(keys, 64, (i) => values.put(keyOf(i), randomText(valueBytes)));

  cluster.setLink(shop, { bytesPerSecond, delayMs: roundTripMs / 2 });
  cluster.heal();
  const begunAt = cluster.now;
  const receiver = 'session' in shop ? shop.session({ waitMs: 0 }) : kind === 'Device, up' ? office.session() : shop;
  if (!('session' in shop)) shop.reconnect();
  const stepMs = (1_000 * total) / bytesPerSecond / 200;
  while ((await receiver.collection('').get(keyOf(keys - 1))) === undefined) await cluster.advance(stepMs);
  const took = (cluster.now - begunAt) / 1_000;
  await cluster.close();
  return (keys * (KEY_BYTES + valueBytes)) / took / bytesPerSecond;
});
