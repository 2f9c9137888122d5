import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { fill, keyOf, VALUE_BYTES } from './load.js';
import { type Row, report, seconds } from './measure.js';
import { freshPath } from './scratch.js';
import { type Server, startServer } from './servers.js';

/*
 * The end-to-end time of `barista load` and `barista dump` for a file of many keys, compared with a program that keeps
 * 512 puts in flight.
 */

const KEYS = 500_000;
const CLI = fileURLToPath(new URL('../src/cli/main.js', import.meta.url));

async function timed(server: Server, ...words: readonly string[]): Promise<number> {
  const at = `${server.address.host}:${server.address.port}`;
  return seconds(async () => {
    const { stdout } = await promisify(execFile)(process.execPath, [CLI, ...words, '--at', at]);
    if (!stdout.startsWith(`entries ${KEYS}\n`)) throw new Error(`${words.join(' ')} printed ${stdout}`);
  });
}

const value = 'x'.repeat(VALUE_BYTES);
const keys = Array.from({ length: KEYS }, (_, i) => keyOf(i));
const [lines, table] = [freshPath('keys.jsonl'), freshPath('keys.csv')];
writeFileSync(lines, keys.map((key) => `${JSON.stringify({ key, value })}\n`).join(''));
writeFileSync(table, `key,value\n${keys.map((key) => `${key},"${value}"\n`).join('')}`);

const server = (id: string): Promise<Server> => startServer({ id, dataDir: freshPath(id) });
const [a, b, c] = [await server('a'), await server('b'), await server('c')];
const puts = await seconds(() => fill(a.connection, 'c', 0, KEYS));
const rows = [
  ['load of JSON lines', await timed(b, 'load', lines)],
  ['load of CSV, all values quoted', await timed(c, 'load', table)],
  ['dump as JSON lines', await timed(b, 'dump', freshPath('out.jsonl'))],
].map(
  ([measure, time]): Row => ({
    measure: `${measure}, ${KEYS.toLocaleString('en')} keys, durable`,
    barista: rate(Number(time)),
    beside: `puts, 512 in flight ${rate(puts)}`,
    ratio: (puts / Number(time)).toFixed(2),
  }),
);
report('files', rows);
for (const one of [a, b, c]) await one.kill();

function rate(time: number): string {
  return `${Math.round(KEYS / time).toLocaleString('en')}/s`;
}
