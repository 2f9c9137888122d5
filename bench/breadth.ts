import assert from 'node:assert/strict';
import { INTERFACES, type Item, type Records, type Store, sqlite } from './breadth-stores.js';
import { type CaseRow, isSelected, median, report } from './measure.js';

/* The CPU time of each call on records, through each interface, at two sizes, beside SQLite. The worst ratio comes first. */

const ROUNDS = 3;
const ROUND_MS = 100;
const BATCH = 125;

interface Feature {
  readonly name: string;
  /** What the size counts: the records of the collection, or the fields of its only record. */
  readonly grows: 'records' | 'fields';
  readonly needs: keyof Records;
  step(records: Required<Records>, size: number, turn: number): Promise<unknown>;
}

const SIZES = { records: [2_000, 20_000], fields: [200, 2_000] };

const keyOf = (n: number): string => String(n).padStart(8, '0');
const sale = (n: number): Item => ({ till: n % 12, cents: 90 + n, item: `ferry ticket ${n}`, paid: n % 3 === 0 });
const salesFrom = (from: number) => Array.from({ length: BATCH }, (_, n) => [keyOf(from + n), sale(from + n)] as const);
const stock = (fields: number): Item =>
  Object.fromEntries(Array.from({ length: fields }, (_, n) => [`shelf${n}`, { item: `part ${n}`, left: n }]));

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
  feature(`batch of ${BATCH}`, 'records', 'getMany', (all, size, turn) => all.putAll(salesFrom((turn * BATCH) % size))),
  feature(`getMany of ${BATCH}`, 'records', 'getMany', async (all, size, turn) => {
    const keys = Array.from({ length: BATCH }, (_, n) => keyOf((turn + n * 13) % size));
    assert.equal(await all.getMany(keys), BATCH);
  }),
  feature('page of 20', 'records', 'scan', async (all) => assert.equal(await all.scan(20), 20)),
  feature('scan', 'records', 'scan', async (all, size) => assert.equal(await all.scan(), size)),
  feature('count', 'records', 'count', async (all, size) => assert.equal(await all.count(), size)),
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

/** The CPU microseconds of one step; null if the interface lacks the feature. */
async function costOf(
  open: () => Promise<Store>,
  { grows, needs, step }: Feature,
  size: number,
): Promise<number | null> {
  const { records, close } = await open();
  try {
    if (records[needs] === undefined) return null;
    if (grows === 'fields') await records.put('stock', stock(size));
    else for (let from = 0; from < size; from += BATCH) await records.putAll(salesFrom(from));
    const costs: number[] = [];
    for (let turn = 0; costs.length < ROUNDS;) {
      const [first, cpu, until] = [turn, process.cpuUsage(), performance.now() + ROUND_MS];
      do await step(records as Required<Records>, size, turn++);
      while (performance.now() < until);
      const { user, system } = process.cpuUsage(cpu);
      costs.push((user + system) / (turn - first));
    }
    return median(costs);
  } finally {
    await close();
  }
}

const measured: { readonly worst: number; readonly row: CaseRow }[] = [];
for (const it of FEATURES.filter(({ name }) => isSelected(name))) {
  const [small, large] = SIZES[it.grows] as [number, number];
  const costs = async (open: () => Promise<Store>) => [await costOf(open, it, small), await costOf(open, it, large)];
  const [smallBase, largeBase] = (await costs(sqlite)) as [number, number];
  for (const [through, open] of Object.entries(INTERFACES)) {
    const [smallUs, largeUs] = await costs(open);
    if (smallUs == null || largeUs == null) continue;
    const cells = {
      Size: `${small.toLocaleString('en')} ${it.grows}`,
      'CPU, µs': smallUs.toFixed(0),
      'Times SQLite': (smallUs / smallBase).toFixed(1),
      'At ten times the size': (largeUs / largeBase).toFixed(1),
    };
    const worst = Math.max(smallUs / smallBase, largeUs / largeBase);
    measured.push({ worst, row: { measure: `${through}: ${it.name}`, cells } });
  }
}
report(
  'breadth',
  measured.toSorted((a, b) => b.worst - a.worst).map(({ row }) => row),
);
