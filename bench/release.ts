import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { fill, get, keyOf } from './load.js';
import { rateRow, report, seconds } from './measure.js';
import { freshPath } from './scratch.js';
import { linkBoth, startServer, sync } from './servers.js';

/* Puts, gets and catch-up of this checkout beside those of release c795b88, in alternating rounds. */

const ROUNDS = 7;
const KEYS = 100_000;
const READERS = 64;
const MEASURES = ['durable puts', 'gets', 'writes replicated to an empty replica'] as const;

const pathOf = (relative: string): string => fileURLToPath(new URL(relative, import.meta.url));

/** Unpacks the release inside the checkout, where it finds its dependencies. */
function unpackRelease(): string {
  const folder = pathOf('../earlier/bench/');
  mkdirSync(folder, { recursive: true });
  execFileSync('tar', ['-xzf', pathOf('../../tests/system/releases/release-c795b88/barista.tar.gz'), '-C', folder]);
  return `${folder}dist/src/bin/main.cjs`;
}

/** Returns the rate of each measure, per second. */
async function round(program: string): Promise<readonly number[]> {
  const a = await startServer({ id: 'a', dataDir: freshPath('release'), program });
  const b = await startServer({ id: 'b', dataDir: freshPath('release'), program });
  const read = async (first: number): Promise<void> => {
    for (let i = first; i < KEYS; i += READERS) {
      if ((await get(a.connection, keyOf(i))).kind !== 'found') throw new Error(`${keyOf(i)} is missing`);
    }
  };
  const put = await seconds(() => fill(a.connection, 'writer', 0, KEYS));
  const got = await seconds(async () => void (await Promise.all(Array.from({ length: READERS }, (_, i) => read(i)))));
  await linkBoth(a, b);
  const synced = await seconds(() => sync(b, a));
  for (const server of [a, b]) await server.kill();
  return [put, got, synced].map((time) => KEYS / time);
}

const [current, released] = [pathOf('../src/bin/main.cjs'), unpackRelease()];
const ours: (readonly number[])[] = [];
const theirs: (readonly number[])[] = [];
for (let i = 0; i < ROUNDS; i++) {
  ours.push(await round(current));
  theirs.push(await round(released));
}
const column = (rounds: typeof ours, i: number): readonly number[] => rounds.map((rates) => rates[i] as number);
report(
  'release',
  MEASURES.map((measure, i) => rateRow(measure, column(ours, i), 'c795b88', column(theirs, i))),
);
