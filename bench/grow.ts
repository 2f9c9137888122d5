import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect } from '../src/client/library.js';
import { besideUploads } from './grow-attachments.js';
import { conflictsAmong } from './grow-conflicts.js';
import { besidePendingPatches, besidePendingWrites, besideProblems } from './grow-device.js';
import { besideNodes, putBesideSessions, putBesideWatches } from './grow-group.js';
import { KEY_BYTES } from './load.js';
import { type Row, report } from './measure.js';
import { bytesOnDisk, freshPath } from './scratch.js';
import { linkBoth, type Server, startServer } from './servers.js';

/*
 * Scaling: each operation at one size and at ten times that size, on an otherwise idle replica. If its cost does not
 * depend on the size, the ratio per write, read or page is near 1.
 */

const DOCUMENT_BYTES = 100_000;
const PUTS = 200;
const HISTORY_WRITES = 5_000;
const CONFLICT_KEYS = 100_000;
const RING = 3;
const RING_WRITES = 20;
/** The total value bytes for each value length, and the maximum number of keys. */
const STORED_BYTES = 100_000_000;
const STORED_KEYS = 100_000;
/** The interval at which another client reads a small key meanwhile. */
const READ_MS = 5;

const rows: Row[] = [];

/** A row with the figure at both sizes, and their ratio. */
function row(measure: string, small: number, large: number, unit: string): void {
  const show = (value: number): string => `${value < 10 ? value.toFixed(2) : value.toFixed(0)} ${unit}`;
  rows.push({ measure, barista: show(large), beside: show(small), ratio: (large / small).toFixed(2) });
}

async function withClient<T>(servers: readonly Server[], work: (client: Client) => Promise<T>): Promise<T> {
  const client = await connect({
    endpoints: servers.map(({ address: { host, port } }) => `${host}:${port}`),
    attemptMs: 30_000,
  });
  try {
    return await work(client);
  } finally {
    await client.close();
  }
}

/** The 99th percentile latency of another client's reads while `work` runs, in milliseconds. */
async function beside<T>(
  server: Server,
  work: () => Promise<T>,
): Promise<{ readonly value: T; readonly slowMs: number }> {
  return withClient([server], async (client) => {
    const session = client.session({ timeoutMs: 60_000 });
    await session.put('small', 'x');
    let isOver = false;
    const times: number[] = [];
    const reading = (async () => {
      while (!isOver) {
        const begun = performance.now();
        await session.get('small');
        times.push(performance.now() - begun);
        await sleep(READ_MS);
      }
    })();
    const value = await work();
    isOver = true;
    await reading;
    times.sort((a, b) => a - b);
    return { value, slowMs: times[Math.floor(times.length * 0.99)] ?? 0 };
  });
}

/** A document that one session rewrites repeatedly. */
async function rewritten(puts: number): Promise<{ disk: number; memory: number; slowMs: number }> {
  const dataDir = freshPath('document');
  const server = await startServer({ id: 'a', dataDir });
  const text = randomBytes(DOCUMENT_BYTES).toString('hex');
  const { slowMs } = await beside(server, () =>
    withClient([server], async (client) => {
      for (let i = 0; i < puts; i++) await client.session().put('document', text.slice(i, i + DOCUMENT_BYTES));
    }),
  );
  const { rss } = await server.memory();
  await server.end();
  return { disk: bytesOnDisk(dataDir), memory: rss, slowMs };
}

/** The history and conflicts of one key with `writes` writes, each from its own session. */
async function told(writes: number) {
  const server = await startServer({ id: 'a', dataDir: null });
  await withClient([server], async (client) => {
    for (let i = 0; i < writes; i += 50) {
      await Promise.all(Array.from({ length: 50 }, () => client.session().put('hot', 'value')));
    }
  });
  const timed = async (work: (client: Client) => Promise<void>) => {
    const { value, slowMs } = await beside(server, async () => {
      const begun = performance.now();
      await withClient([server], work);
      return performance.now() - begun;
    });
    return { ms: value, slowMs };
  };
  const history = await timed(async (client) => {
    const session = client.session({ timeoutMs: 60_000 });
    for (let page = await session.history('hot'); page.kind === 'history' && page.cursor !== null;) {
      page = await session.history('hot', { after: page.cursor });
    }
  });
  const conflicts = await timed(async (client) => {
    for await (const _ of client.conflicts({ prefix: 'hot', timeoutMs: 60_000 }));
  });
  await server.kill();
  return { history, conflicts };
}

/** The time until a write is known to be on every replica of a ring. */
async function replicated(replicas: number): Promise<number> {
  const ring = await Promise.all(
    Array.from({ length: replicas }, (_, i) => startServer({ id: `r${i}`, dataDir: null, antiEntropy: '1s' })),
  );
  for (const [i, server] of ring.entries()) await linkBoth(server, ring[(i + 1) % replicas] as Server);
  const [first] = ring as [Server];
  const ms = await withClient([first], async (client) => {
    const session = client.session({ timeoutMs: 60_000 });
    const once = async (i: number): Promise<void> => {
      const write = await session.put(`k${i}`, 'v');
      if (write.kind === 'accepted') await write.replicated(replicas, { timeoutMs: 60_000 });
    };
    await once(0);
    const begun = performance.now();
    for (let i = 1; i <= RING_WRITES; i++) await once(i);
    return (performance.now() - begun) / RING_WRITES;
  });
  for (const server of ring) await server.kill();
  return ms;
}

/**
 * Bytes on disk per byte of keys and values: the peak while all keys are written and overwritten in random order, and
 * after a clean shutdown.
 */
async function stored(valueBytes: number): Promise<{ readonly most: number; readonly atEnd: number }> {
  const dataDir = freshPath('keys');
  const server = await startServer({ id: 'a', dataDir });
  const text = randomBytes(valueBytes).toString('hex');
  const keys = Math.min(Math.ceil(STORED_BYTES / valueBytes), STORED_KEYS);
  let most = 0;
  const look = setInterval(() => {
    try {
      most = Math.max(most, bytesOnDisk(dataDir));
    } catch {
      // A file was removed meanwhile.
    }
  }, 50);
  await withClient([server], async (client) => {
    const session = client.session({ timeoutMs: 60_000 });
    const put = (i: number) =>
      session.put(`key-${(i * 7_919) % keys}`.padEnd(KEY_BYTES), text.slice(i % valueBytes).slice(0, valueBytes));
    for (let i = 0; i < 2 * keys; i += 50) await Promise.all(Array.from({ length: 50 }, (_, j) => put(i + j)));
  });
  clearInterval(look);
  await server.end();
  const live = keys * (KEY_BYTES + valueBytes);
  return { most: most / live, atEnd: bytesOnDisk(dataDir) / live };
}

const idle = await startServer({ id: 'a', dataDir: null });
const { slowMs: idleMs } = await beside(idle, () => sleep(2_000));
await idle.kill();
const [few, many] = [await rewritten(PUTS), await rewritten(10 * PUTS)];
row(`disk, a document of 100 kB written ${PUTS} and ${10 * PUTS} times`, few.disk / 1e6, many.disk / 1e6, 'MB');
rows.push({
  measure: 'slowest hundredth of a client’s reads, nothing else to do',
  barista: `${idleMs.toFixed(2)} ms`,
  beside: '',
  ratio: '',
});
row('  memory of the replica', few.memory / 1e6, many.memory / 1e6, 'MB');
row('  slowest hundredth of another client’s reads', few.slowMs, many.slowMs, 'ms');

const [short, long] = [await told(HISTORY_WRITES), await told(10 * HISTORY_WRITES)];
for (const what of ['history', 'conflicts'] as const) {
  row(`${what} of a key with ${HISTORY_WRITES} and ${10 * HISTORY_WRITES} writes`, short[what].ms, long[what].ms, 'ms');
  row('  slowest hundredth of another client’s reads', short[what].slowMs, long[what].slowMs, 'ms');
}

const [fewKeys, manyKeys] = [await conflictsAmong(CONFLICT_KEYS), await conflictsAmong(10 * CONFLICT_KEYS)];
row(
  `a page of conflicts and their total, among ${CONFLICT_KEYS} and ${10 * CONFLICT_KEYS} keys`,
  fewKeys.running,
  manyKeys.running,
  'ms',
);
row('  the same, first after a restart', fewKeys.restarted, manyKeys.restarted, 'ms');

row(`replicated(k) in a ring of ${RING} and ${10 * RING}`, await replicated(RING), await replicated(10 * RING), 'ms');
for (const valueBytes of [100, 1_000, 4_096, 10_000, 100_000]) {
  const { most, atEnd } = await stored(valueBytes);
  const measure = `disk for each byte, values of ${valueBytes} B, while written twice and at the end`;
  rows.push({ measure, barista: most.toFixed(2), beside: atEnd.toFixed(2), ratio: (most / atEnd).toFixed(2) });
}

const [trickle, flood] = [await besideUploads(300), await besideUploads(30_000)];
row('device: a put of an attachment beside 300 and 30,000 uploads', trickle.put, flood.put, 'µs');
row('  a read of one', trickle.read, flood.read, 'µs');
row('  an upload of one', trickle.upload, flood.upload, 'µs');

row('group: a put beside 0 and 500 idle watches', await putBesideWatches(0), await putBesideWatches(500), 'µs');
row('group: a put beside 0 and 20,000 sessions', await putBesideSessions(0), await putBesideSessions(20_000), 'µs');
const [sparse, dense] = [await besideNodes(10_000), await besideNodes(100_000)];
row('group: keys.list of one key beside 10,000 and 100,000 others', sparse.keys, dense.keys, 'µs');
row('  a page of 10 of as many children', sparse.children, dense.children, 'µs');
row('  a session with one node, from open to close', sparse.session, dense.session, 'µs');

// The first round compiles the code.
await besidePendingWrites(3_000);
const [light, heavy] = [await besidePendingWrites(300), await besidePendingWrites(30_000)];
row('device: each of 300 and 30,000 concurrent puts, CPU time', light.import, heavy.import, 'µs');
row('  a put beside as many pending writes', light.put, heavy.put, 'µs');
row('  a scan of 20 of them', light.scan, heavy.scan, 'µs');
const patches = [await besidePendingPatches(300), await besidePendingPatches(30_000)] as const;
row('  a patch and a read beside as many pending patches of the key', ...patches, 'µs');
const [calm, troubled] = [await besideProblems(300), await besideProblems(30_000)];
row('  dismissing one of as many problems', calm.dismiss, troubled.dismiss, 'µs');
row('  an accepted put beside 100 and 9,000 problems', calm.put, troubled.put, 'µs');
report('grow', rows);
