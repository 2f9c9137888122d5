import { openDevice } from '../src/device/node/library.js';
import { type BatchPart, openReplica } from '../src/server/library.js';
import { isSelected, type Row, report } from './measure.js';
import { freshPath } from './scratch.js';

/*
 * The CPU time of a write, by the number of writes that its key has had. The writer and two durable replicas share this
 * process, so each figure includes the replica that receives the write.
 */

const SIZES = (process.env['BARISTA_BENCH_WRITES'] ?? '400,4000,40000').split(',').map(Number);
/** Each figure is the least of these rounds, since a checkpoint or a garbage collection may fall into one. */
const ROUNDS = 3;
const ROUND_WRITES = 30;
const IN_FLIGHT = 2_000;
/** A load whose cost has grown by this factor is not continued. */
const GROWTH_MAX = 4;
const SLOW = { timeoutMs: 600_000 };

type Part = BatchPart<string>;

const key = 'hot';
const KINDS: Readonly<Record<string, (i: number) => Part>> = {
  put: (i) => ({ key, kind: 'put', value: `${i}` }),
  'put with a TTL': (i) => ({ key, kind: 'put', value: `${i}`, ttlMs: 3_600_000 }),
  delete: () => ({ key, kind: 'delete' }),
  putIfAbsent: () => ({ key, kind: 'putIfAbsent', value: 'seed' }),
  increment: () => ({ key, kind: 'increment', by: 1 }),
  append: () => ({ key, kind: 'append', value: 'x' }),
  'set change': (i) => ({ key, kind: i % 3 === 2 ? 'removeFromSet' : 'addToSet', member: `${i % 20}` }),
  patch: (i) => ({ key, kind: 'merge', value: `{"f${i % 20}":${i}}`, procedure: 'json-merge-patch@1', create: true }),
  merge: (i) => ({ key, kind: 'merge', value: `${i}`, procedure: 'highest@1' }),
};
const WRITERS = ['session', 'device', 'backlog'] as const;

async function microsOf(work: () => Promise<void>): Promise<number> {
  const begun = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(begun);
  return user + system;
}

/** The microseconds for a write at each size. For a backlog, that is the mean of the writes since the size before. */
async function costsOf(
  writer: (typeof WRITERS)[number],
  partsOf: (i: number) => readonly [Part, ...Part[]],
  sizes: readonly number[],
): Promise<readonly number[]> {
  const grant = { user: 'ana', read: [''], write: [''] };
  const web = { listen: 0, authorize: () => grant };
  await using a = await openReplica({ id: 'a', dataDir: freshPath('a'), listen: 0, web });
  const peers = [`127.0.0.1:${a.address?.port}`];
  await using _b = await openReplica({ id: 'b', dataDir: freshPath('b'), listen: 0, peers });
  const session = a.session();
  const options = { name: 'pad', user: 'ana', token: 'any', dataDir: freshPath('device'), servers: [a.web as string] };
  const device = await openDevice({ ...options, follow: [writer === 'session' ? 'other' : key] });

  let written = 0;
  const write = (): Promise<unknown> => {
    const parts = partsOf(written++);
    if (writer !== 'session') return device.batch(parts);
    const { key, ...operation } = parts[0];
    return parts.length > 1 ? session.batch(parts) : session.write(key, operation);
  };
  const deliver = async (count: number): Promise<void> => {
    if (writer === 'backlog') device.pause();
    await Promise.all(Array.from({ length: count }, write));
    if (writer === 'backlog') device.resume();
    if (writer !== 'session') await device.synced(SLOW);
    await (await session.collection('').put('delivered', '')).replicated(2, SLOW);
  };
  const deliverRound = async (): Promise<void> => {
    for (let i = 0; i < ROUND_WRITES; i++) {
      await write();
      if (writer === 'device') await device.synced(SLOW);
    }
    await deliver(0);
  };
  const costAt = async (size: number): Promise<number> => {
    const count = size - written;
    if (writer === 'backlog') return (await microsOf(() => deliver(count))) / count;

    while (written < size) await deliver(Math.min(IN_FLIGHT, size - written));
    let least = Number.POSITIVE_INFINITY;
    for (let round = 0; round < ROUNDS; round++) least = Math.min(least, await microsOf(deliverRound));
    return least / ROUND_WRITES;
  };

  await deliver(0);
  const costs: number[] = [];
  for (const size of sizes) {
    costs.push(await costAt(size));
    if (growthOf(costs) > GROWTH_MAX) break;
  }
  await device.close();
  return costs;
}

function growthOf(costs: readonly number[]): number {
  return (costs.at(-1) as number) / (costs[0] as number);
}

const rows: Row[] = [];
for (const writer of WRITERS) {
  for (const [kind, partOf] of Object.entries(KINDS)) {
    for (const isBatch of [false, true]) {
      const measure = `${writer}: ${kind}, ${isBatch ? 'in a batch' : 'alone'}`;
      if (!isSelected(measure)) continue;
      // The order is never overwritten, so no part of its batch can be pruned.
      const partsOf = (i: number): readonly [Part, ...Part[]] =>
        isBatch ? [partOf(i), { key: `order/${i}`, kind: 'put', value: 'espresso' }] : [partOf(i)];

      // Warm up the JIT.
      if (!isBatch || rows.length === 0) await costsOf(writer, partsOf, SIZES.slice(0, 1));
      const costs = await costsOf(writer, partsOf, SIZES);
      const [beside = '', ...later] = costs.map(
        (it, at) => `${it.toFixed(0)} µs at ${SIZES[at]?.toLocaleString('en-US')}`,
      );
      rows.push({ measure, barista: later.join(', '), beside, ratio: growthOf(costs).toFixed(2) });
      console.error(`${measure}: ${[beside, ...later].join(', ')}`);
    }
  }
}
report('one-key', rows);
