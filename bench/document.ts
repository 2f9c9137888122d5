import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { type CaseRow, cellsOf, type Row } from './measure.js';

/*
 * `npm run bench -- document` writes the stored results into the pages, each between a comment that names it and the
 * next `<!-- end -->`. A table without a result stays as it is. With `--check` it only fails if a page is out of date.
 */

/** The rows of `--quick` in docs/PERFORMANCE.md: the label, and the prefix of the row. */
const HEADLINES = {
  'durable puts in process, 64 in flight': 'durable: durable puts, 64',
  'durable puts over the network, 64 in flight': 'network: durable put, 64',
  'durable puts over the network, one at a time': 'network: durable put, 1 ',
  'gets over the network, 64 in flight': 'network: get, 64',
  'gets over the network, one at a time': 'network: get, 1 ',
  'puts in a group of three, 64 in flight': 'group: agreed put, 64',
  'puts in a group of three, 1,000 in flight': 'group: agreed put, 1000',
  'SQL inserts in a group of three, 64 in flight': 'sql: insert, 64',
  'first 20,000 operations of a script': 'master: operations, the first',
  'the same with a `stabilize` every 1,000': 'master: operations, a stabilize',
  'restart after kill -9 until the first get, 1 million keys': 'opening: open',
} as const;

interface Result {
  readonly date: string;
  readonly machine: string;
  readonly rows: readonly Row[];
}

function pathOf(fromRoot: string): string {
  return fileURLToPath(new URL(`../../${fromRoot}`, import.meta.url));
}

function resultOf(name: string): Result | null {
  const path = pathOf(`bench/results/${name}.json`);
  return existsSync(path) ? JSON.parse(readFileSync(path, 'utf8')) : null;
}

function tableOf({ date, machine, rows }: Result): string {
  const [headings = [], ...cells] = cellsOf(rows);
  const line = (row: readonly string[]): string => `| ${row.join(' | ')} |`;
  const head = [line(headings), `|---|${'---:|'.repeat(headings.length - 1)}`];
  const lines = cells.map(line);
  return [`${date.slice(0, 10)}, ${machine}:`, '', ...head, ...lines, '', ''].join('\n');
}

function headline({ rows }: Result, label: keyof typeof HEADLINES): Row {
  const row = rows.find(({ measure }) => measure.startsWith(HEADLINES[label]));
  if (row === undefined) throw new Error(`the quick run has no such row: ${HEADLINES[label]}`);
  return { ...row, measure: label };
}

function headlines(quick: Result): string {
  const labels = Object.keys(HEADLINES) as (keyof typeof HEADLINES)[];
  return tableOf({ ...quick, rows: labels.map((label) => headline(quick, label)) });
}

/** Barista's rate, rounded to two digits. */
function about({ barista }: Row): string {
  return Number(barista.replace(/\D/g, '')).toLocaleString('en', { maximumSignificantDigits: 2 });
}

/** The README's rates. */
function throughput(quick: Result): string {
  const replicated = resultOf('ycsb')?.rows.find(({ measure }) => measure === 'A, lasting sessions');
  if (replicated === undefined) throw new Error('there is no result of YCSB A');
  const alone = about(headline(quick, 'durable puts over the network, 64 in flight'));
  const group = about(headline(quick, 'puts in a group of three, 64 in flight'));
  return `about ${about(replicated)} requests/s on three durable replicas, half of them puts of 1 kB. With values of 100 bytes, one server takes ${alone} durable puts/s, and a group of three ${group}`;
}

/** The README's share of a link. */
function linkShare({ rows }: Result): string {
  const row = (rows as readonly unknown[] as readonly CaseRow[]).find(({ measure }) => measure === '250 kB/s, log');
  if (row === undefined) throw new Error('there is no result for a satellite link');
  return `${Math.round(100 * Number(row.cells['Fresh']))}%`;
}

/** The README's cost of a trickle. */
function trickleCost({ rows }: Result): string {
  const row = rows.find(({ measure }) => measure === 'replica behind NAT');
  if (row === undefined) throw new Error('there is no result for a replica behind NAT');
  return `${row.slowMb} MB`;
}

/** Replaces what follows each match of `begin`, whose group names the result if it is not that of the quick run. */
function rewrite(page: string, begin: string, render: (result: Result) => string): void {
  const before = readFileSync(pathOf(page), 'utf8');
  const after = before.replace(new RegExp(`(${begin})[\\s\\S]*?(?=<!-- end -->)`, 'g'), (all, start: string, name) => {
    const result = resultOf(typeof name === 'string' ? name : 'quick');
    return result === null ? all : `${start}${render(result)}`;
  });
  if (after === before) return;
  if (process.argv.includes('--check')) throw new Error(`${page} is out of date: run \`npm run bench -- document\``);
  writeFileSync(pathOf(page), after);
}

rewrite('docs/PERFORMANCE.md', '<!-- bench ([\\w-]+) -->\\n', tableOf);
rewrite('docs/PERFORMANCE.md', '<!-- headlines -->\\n', headlines);
rewrite('README.md', '<!-- share (link-stories) -->', linkShare);
rewrite('README.md', '<!-- throughput -->', throughput);
rewrite('README.md', '<!-- trickle (traffic) -->', trickleCost);
