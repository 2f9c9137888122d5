import { fill, KEY_BYTES, VALUE_BYTES } from './load.js';
import { type Row, report, seconds } from './measure.js';
import { freshPath } from './scratch.js';
import { linkBoth, startServer, statusOf, sync } from './servers.js';
import { startSlowProxy } from './slow-proxy.js';

/*
 * The time for a fresh durable replica to fetch all data over a slow link, with and without latency. The baseline is
 * the time that the keys and values alone need at that rate.
 */

const LINKS = [
  { bytesPerSecond: 2_000, delayMs: 0 },
  { bytesPerSecond: 20_000, delayMs: 0 },
  { bytesPerSecond: 200_000, delayMs: 0 },
  { bytesPerSecond: 20_000, delayMs: 1_000 },
];
/** The transfer time of the keys and values alone. */
const SECONDS = 30;
const BYTES_MIN = KEY_BYTES + VALUE_BYTES + 4;

const rows: Row[] = [];
for (const { bytesPerSecond, delayMs } of LINKS) {
  const writes = Math.round((SECONDS * bytesPerSecond) / BYTES_MIN);
  const source = await startServer({ id: 'a', dataDir: freshPath('a') });
  await fill(source.connection, 'c', 0, writes);
  const replica = await startServer({ id: 'b', dataDir: freshPath('b') });
  const proxy = await startSlowProxy(source.address, bytesPerSecond, delayMs);
  await linkBoth(source, replica, proxy.address);
  const time = await seconds(() => sync(replica, source));
  const [theirs, ours] = [await statusOf(source), await statusOf(replica)];
  if (!ours.seen.dominates(theirs.seen)) throw new Error('the replica is not up to date');
  const delay = delayMs === 0 ? '' : `, ${delayMs} ms each way`;
  rows.push({
    measure: `catch-up over ${bytesPerSecond / 1_000} kB/s${delay}, ${writes.toLocaleString('en')} writes`,
    barista: `${time.toFixed(1)} s`,
    beside: `key + value + 4, at that rate: ${SECONDS} s`,
    ratio: (time / SECONDS).toFixed(2),
  });
  await replica.kill();
  await source.kill();
  proxy.close();
}
report('slow', rows);
