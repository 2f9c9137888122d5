import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { type Item, PAGE, type Records, type Store } from './breadth-records.js';
import { INTERFACES } from './breadth-stores.js';
import { cpuOfAll } from './cpu.js';
import { type CaseRow, isSelected, median, report } from './measure.js';

/* The CPU time of each call through each interface, at two sizes, beside a baseline. The worst ratio comes first. */

const ROUNDS = 3;
const ROUND_MS = 100;
const BATCH = 125;

interface Feature {
  readonly name: string;
  readonly grows: keyof typeof SIZES;
  readonly needs: keyof Records;
  step(records: Records, size: number, turn: number): Promise<unknown>;
}

/** What a size counts: the records of the collection, the fields or revisions of its only record, a file or a script. */
const SIZES = {
  records: [2_000, 20_000],
  fields: [200, 2_000],
  revisions: [20, 200],
  kB: [400, 4_000],
  puts: [1_000, 10_000],
};

const keyOf = (n: number): string => String(n).padStart(8, '0');
const sale = (n: number): Item => ({ till: n % 12, cents: 90 + n, item: `ferry ticket ${n}`, paid: n % 3 === 0 });
const salesFrom = (from: number) => Array.from({ length: BATCH }, (_, n) => [keyOf(from + n), sale(from + n)] as const);
const stock = (fields: number): Item =>
  Object.fromEntries(Array.from({ length: fields }, (_, n) => [`shelf${n}`, { item: `part ${n}`, left: n }]));

const NOISE = randomBytes(4_000_000);

/** The time at which half of the revisions had been written. */
let halfway = new Date();

/** Each turn has other content, since equal files are stored once. */
function file(kB: number, turn: number): Uint8Array<ArrayBuffer> {
  NOISE.writeInt32LE(turn);
  return NOISE.subarray(0, 1_000 * kB);
}

function feature(name: string, grows: Feature['grows'], needs: keyof Records, step: Feature['step']): Feature {
  return { name, grows, needs, step };
}

const FEATURES: readonly Feature[] = [
  feature('get', 'records', 'get', async (all, size, turn) => assert.ok(await all.get(keyOf((turn * 37) % size)))),
  feature('put', 'records', 'put', (all, size, turn) => all.put(keyOf((turn * 37) % size), sale(turn))),
  feature('merge', 'records', 'merge', (all, size, turn) => all.merge(keyOf((turn * 37) % size), { cents: turn })),
  feature('put and delete', 'records', 'delete', async (all, size, turn) => {
    await all.put(keyOf(size + turn), sale(turn));
    await all.delete(keyOf(size + turn));
  }),
  feature(`batch of ${BATCH}`, 'records', 'putAll', (all, size, turn) => all.putAll(salesFrom((turn * BATCH) % size))),
  feature(`getMany of ${BATCH}`, 'records', 'getMany', async (all, size, turn) => {
    const keys = Array.from({ length: BATCH }, (_, n) => keyOf((turn + n * 13) % size));
    assert.equal(await all.getMany(keys), BATCH);
  }),
  feature(`page of ${PAGE}`, 'records', 'scan', async (all) => assert.equal(await all.scan(PAGE), PAGE)),
  feature('scan', 'records', 'scan', async (all, size) => assert.equal(await all.scan(), size)),
  feature('count', 'records', 'count', async (all, size) => assert.equal(await all.count(), size)),
  feature('page by an index', 'records', 'query', async (all, _, turn) =>
    assert.equal(await all.query(turn % 12), PAGE),
  ),
  feature('put with a watch', 'records', 'putWatched', (all, size, turn) =>
    all.putWatched(keyOf(turn % size), sale(turn)),
  ),
  feature('put with a live query', 'records', 'putLive', (all, size, turn) => all.putLive(keyOf(0), sale(size + turn))),
  feature('put with kept history', 'records', 'putKept', (all, size, turn) =>
    all.putKept(keyOf(turn % size), sale(turn)),
  ),
  feature('history', 'revisions', 'history', async (all, size) => assert.equal(await all.history('sale'), size)),
  feature('get as of a time', 'revisions', 'getAsOf', async (all) => assert.ok(await all.getAsOf('sale', new Date()))),
  feature('get as of an earlier time', 'revisions', 'getAsOf', async (all) =>
    assert.ok(await all.getAsOf('sale', halfway)),
  ),
  feature('put of an attachment', 'kB', 'putFile', (all, size, turn) => all.putFile(keyOf(turn), file(size, turn))),
  feature('get of an attachment', 'kB', 'getFile', async (all, size) =>
    assert.equal(await all.getFile('first'), 1_000 * size),
  ),
  feature('script', 'puts', 'script', (all, size) => all.script(size)),
  feature('get of a large record', 'fields', 'get', async (all) => assert.ok(await all.get('stock'))),
  feature('merge and get of a large record', 'fields', 'merge', async (all, _, turn) => {
    await all.merge('stock', { shelf0: { left: turn } });
    assert.deepEqual((await all.get('stock'))?.['shelf0'], { item: 'part 0', left: turn });
  }),
  feature('get and save of a large record', 'fields', 'save', async (all, _, turn) => {
    const opened = (await all.get('stock')) as Item;
    await all.save('stock', opened, { ...opened, shelf0: { item: 'part 0', left: -1 - turn } });
  }),
];

/** Writes what exists before the measurement. */
async function prepare({ records, fill = records.putAll }: Store, { grows }: Feature, size: number): Promise<void> {
  if (grows === 'fields') await fill?.([['stock', stock(size)]]);
  if (grows === 'records') for (let from = 0; from < size; from += BATCH) await fill?.(salesFrom(from));
  for (let n = 0; grows === 'revisions' && n < size; n++) {
    if (n === size / 2) halfway = new Date();
    await records.putKept?.('sale', sale(n));
  }
  if (grows === 'kB') await records.putFile?.('first', file(size, -1));
}

/** The CPU microseconds of one step; null if the interface lacks the feature. */
async function costOf(open: () => Promise<Store>, it: Feature, size: number): Promise<number | null> {
  const store = await open();
  try {
    if (store.records[it.needs] === undefined || store.lacks === it.name) return null;
    await prepare(store, it, size);
    const costs: number[] = [];
    for (let turn = 0; costs.length <= ROUNDS;) {
      const [first, cpu, until] = [turn, cpuOfAll(), performance.now() + ROUND_MS];
      do await it.step(store.records as Records, size, turn++);
      while (performance.now() < until);
      costs.push((1e6 * (cpuOfAll() - cpu)) / (turn - first));
    }
    // The first round builds indexes, and warms up.
    return median(costs.slice(1));
  } finally {
    await store.close();
  }
}

const measured: { readonly worst: number; readonly row: CaseRow }[] = [];
for (const it of FEATURES) {
  const [small, large] = SIZES[it.grows] as [number, number];
  for (const [through, [open, baseline]] of Object.entries(INTERFACES)) {
    const measure = `${through}: ${it.name}`;
    const smallUs = isSelected(measure) ? await costOf(open, it, small) : null;
    if (smallUs === null) continue;
    const smallRatio = smallUs / Number(await costOf(baseline, it, small));
    const largeRatio = Number(await costOf(open, it, large)) / Number(await costOf(baseline, it, large));
    const cells = {
      Size: `${small.toLocaleString('en')} ${it.grows}`,
      'CPU, µs': smallUs.toFixed(0),
      'Times the baseline': smallRatio.toFixed(1),
      'At ten times the size': largeRatio.toFixed(1),
    };
    console.error(`${measure}: ${Object.values(cells).join(' | ')}`);
    measured.push({ worst: Math.max(smallRatio, largeRatio), row: { measure, cells } });
  }
}
report(
  'breadth',
  measured.toSorted((a, b) => b.worst - a.worst).map(({ row }) => row),
);
