import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { Row } from './measure.js';

/*
 * `npm run bench -- document` writes the latest results into two pages, and leaves tables without results unchanged. In
 * docs/internals/measurements.md each benchmark's table is between `<!-- bench NAME -->` and the next `<!-- end -->`.
 * docs/PERFORMANCE.md has a few rows, after `<!-- headlines -->`, and those of `--quick` after `<!-- targets -->`.
 */

const ALL = fileURLToPath(new URL('../../docs/internals/measurements.md', import.meta.url));
const FEW = fileURLToPath(new URL('../../docs/PERFORMANCE.md', import.meta.url));

/**
 * The rows of docs/PERFORMANCE.md: the label, the benchmark, the prefix of its row, and the prefixes of the peers to
 * compare with.
 */
const HEADLINES: readonly (readonly [label: string, name: string, measure: string, peers: readonly string[]])[] = [
  ['durable puts, 64 in flight', 'durable', 'durable puts, 64 in flight', ['sqlite', 'lmdb']],
  ['durable puts, one at a time', 'durable', 'durable puts, 1 in flight', ['sqlite', 'lmdb']],
  ['embedded gets, 1 million keys', 'durable', 'get in the library', ['lmdb']],
  ['scan of 1 million keys', 'scan', 'scan of 1000000 keys, one state', ['lmdb']],
  ['puts in a group of three, one at a time', 'group', 'agreed put, 1 in flight', ['etcd']],
  ['durable put, until readable at a neighbour', 'latency', 'a durable put here, visible', ['raw']],
  ['durable put, until delivered to 1,000 watchers', 'watch', 'a durable put, told to all', ['as many']],
  ['catch-up of 1 million writes', 'catchup', 'catch-up of a fresh replica, 1,000,000 writes', ['yjs', 'loro']],
  ['catch-up of 500 writes at 2 kB/s', 'slow', 'catch-up over 2 kB/s', ['key']],
  ['sync of 100 new writes, with 1 million shared', 'resync', '100 new writes to a neighbour with 1,000,000', ['with']],
  ['sync after a partition, 100,000 writes per side', 'merge', 'a healed cut, 100,000 writes', []],
  ['disk usage after overwriting every key ten times', 'growth', 'bytes on disk, barista, one client', ['live']],
];

/** The rows of `--quick` in docs/PERFORMANCE.md: the label, the prefix of the row, and its target. */
const TARGETS: readonly (readonly [label: string, measure: string, target: string])[] = [
  ['first 20,000 operations of a script', 'master: operations, the first', '2'],
  ['the same with a `stabilize` every 1,000', 'master: operations, a stabilize', '1.5'],
  ['gets over the network, 64 in flight', 'network: get, 64', '1.3'],
  ['durable puts over the network, 64 in flight', 'network: durable put, 64', '1.3'],
  ['gets over the network, one at a time', 'network: get, 1 ', '1'],
  ['durable puts over the network, one at a time', 'network: durable put, 1 ', '1'],
  ['puts in a group of three, 64 in flight', 'group: agreed put, 64', '0.6'],
  ['puts in a group of three, 1,000 in flight', 'group: agreed put, 1000', '0.6'],
  ['SQL inserts in a group of three, 64 in flight', 'sql: insert, 64', '0.7'],
  ['restart after kill -9 until the first get, 1 million keys', 'opening: open', 'at most 2'],
  ['resident memory after 11 clients have written every key', 'growth: resident memory', 'at most 150 MB'],
];

interface Result {
  readonly date: string;
  readonly machine: string;
  readonly rows: readonly Row[];
}

function pathOf(name: string): string {
  return fileURLToPath(new URL(`../../bench/results/${name}.json`, import.meta.url));
}

function resultOf(name: string): Result {
  return JSON.parse(readFileSync(pathOf(name), 'utf8'));
}

/** Null if there is no result. */
function tableOf(name: string): string | null {
  if (!existsSync(pathOf(name))) return null;
  const { date, machine, rows } = resultOf(name);
  const lines = rows.map(({ measure, barista, beside, ratio }) => `| ${measure} | ${barista} | ${beside} | ${ratio} |`);
  const head = ['| Measure | Barista | Baseline | Ratio |', '|---|---:|---:|---:|'];
  return [`${date.slice(0, 10)}, ${machine}:`, '', ...head, ...lines, '', ''].join('\n');
}

function headlines(): string {
  const lines = HEADLINES.map(([label, name, begin, peers]) => {
    const rows = resultOf(name).rows.filter(({ measure }) => measure.startsWith(begin));
    const beside = peers.flatMap((peer) => rows.filter((row) => row.beside.startsWith(peer)).map((row) => row.beside));
    if (rows[0] === undefined || beside.length !== peers.length) throw new Error(`${name} has no such row: ${begin}`);
    return `| ${label} | ${rows[0].barista} | ${beside.join(', ')} | \`npm run bench -- ${name}\` |`;
  });
  return ['| Measure | Barista | Baseline | Command |', '|---|---:|---:|---|', ...lines, '', ''].join('\n');
}

/** The table of `--quick`; null if there is no result. */
function targets(): string | null {
  if (!existsSync(pathOf('quick'))) return null;
  const { date, machine, rows } = resultOf('quick');
  const lines = TARGETS.map(([label, begin, target]) => {
    const row = rows.find(({ measure }) => measure.startsWith(begin));
    if (row === undefined) throw new Error(`quick has no such row: ${begin}`);
    return `| ${label} | ${row.barista} | ${row.beside} | ${row.ratio} | ${target} |`;
  });
  const head = ['| Measure | Barista | Baseline | Ratio | Target |', '|---|---:|---:|---:|---:|'];
  return [`${date.slice(0, 10)}, ${machine}:`, '', ...head, ...lines, '', ''].join('\n');
}

function rewrite(path: string, pattern: RegExp, table: (name: string) => string | null): void {
  const page = readFileSync(path, 'utf8');
  writeFileSync(
    path,
    page.replace(pattern, (all, begin: string, name: string) => {
      const text = table(name);
      return text === null ? all : `${begin}${text}`;
    }),
  );
}

rewrite(ALL, /(<!-- bench ([\w-]+) -->\n)[\s\S]*?(?=<!-- end -->)/g, tableOf);
rewrite(FEW, /(<!-- targets -->\n)[\s\S]*?(?=<!-- end -->)/g, targets);
rewrite(FEW, /(<!-- headlines -->\n)[\s\S]*?(?=<!-- end -->)/g, headlines);
