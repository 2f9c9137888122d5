import { mkdirSync, writeFileSync } from 'node:fs';
import { cpus, loadavg, release, type } from 'node:os';
import { fileURLToPath } from 'node:url';
import type { Round } from './cpu.js';
import { IS_QUICK } from './quick.js';

/** One result row: a figure, its baseline, and their ratio. */
export interface Row {
  readonly measure: string;
  readonly barista: string;
  readonly beside: string;
  readonly ratio: string;
  /** The CPU time of an operation in all processes: Barista's, then the baseline's. */
  readonly cpu?: string;
  /** Likewise, the 99th percentile of the latency, and the anonymous resident memory of the largest server. */
  readonly p99?: string;
  readonly memory?: string;
  readonly disk?: string;
  /** For a sync: the time until its first write is readable, and how often its data has crossed the link. */
  readonly first?: string;
  readonly crossings?: string;
  /** For a metered link: its traffic in a month while idle, at two rates of puts, and for each sale of a backlog. */
  readonly idleMb?: string;
  readonly slowMb?: string;
  readonly busyMb?: string;
  readonly saleBytes?: string;
}

/** A row of a table that compares cases with each other. `cells` has its columns by their headings. */
export interface CaseRow {
  readonly measure: string;
  readonly cells: Readonly<Record<string, string>>;
}

const HEADINGS: Required<Row> = {
  measure: 'Measure',
  barista: 'Barista',
  beside: 'Baseline',
  ratio: 'Ratio',
  cpu: 'CPU time',
  p99: '99th percentile',
  memory: 'Memory',
  disk: 'Disk',
  first: 'First write',
  crossings: 'Crossings',
  idleMb: 'Idle, MB a month',
  slowMb: 'A put a minute',
  busyMb: 'A put in 10 s',
  saleBytes: 'Backlog, bytes a sale',
};

/** The headings and the cells of a table, without the columns that no row has. */
export function cellsOf(table: readonly (Partial<Row> | CaseRow)[]): readonly (readonly string[])[] {
  const cases = table.filter((row) => 'cells' in row).map(({ measure, cells }) => ({ Measure: measure, ...cells }));
  if (cases[0] !== undefined) return [Object.keys(cases[0]), ...cases.map((row) => Object.values(row))];
  const rows = table as readonly Partial<Row>[];
  const columns = (Object.keys(HEADINGS) as (keyof Row)[]).filter((it) => rows.some((row) => row[it] !== undefined));
  return [HEADINGS, ...rows].map((row) => columns.map((column) => row[column] ?? ''));
}

/** A regular expression that selects rows, in the benchmarks that support it. Nothing is stored then. */
const SELECTED = process.env['BENCH_ROWS'];

export function isSelected(measure: string): boolean {
  return new RegExp(SELECTED ?? '').test(measure);
}

/** The load average before the first benchmark, and the most that an idle machine shows after the build. */
const [LOAD = 0] = loadavg();
const IDLE_LOAD_MAX = 1.5;

export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b);
  const middle = sorted.length >> 1;
  const upper = sorted[middle] ?? Number.NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2;
}

/** Compares rates that were measured in alternating rounds, each per `unit` of time. It shows the baseline's spread. */
export function rateRow(
  measure: string,
  ours: readonly number[],
  name: string,
  theirs: readonly number[],
  unit = 's',
): Row {
  const ratio = median(ours.map((value, i) => value / (theirs[i] as number))).toFixed(2);
  const spread = [Math.min(...theirs), Math.max(...theirs)]
    .map((it) => Math.round(it).toLocaleString('en'))
    .join(' to ');
  return { measure, barista: rate(ours, unit), beside: `${name} ${rate(theirs, unit)} (${spread})`, ratio };
}

/** Like `rateRow`, with the CPU times if the system reports them. */
export function roundsRow(measure: string, ours: readonly Round[], name: string, theirs: readonly Round[]): Row {
  const row = rateRow(measure, ratesOf(ours), name, ratesOf(theirs));
  const times = [ours, theirs].map((rounds) => median(rounds.map(({ cpuUs }) => cpuUs)));
  return times.includes(0) ? row : { ...row, cpu: times.map((us) => `${us.toFixed(us < 100 ? 1 : 0)} µs`).join(' / ') };
}

function ratesOf(rounds: readonly Round[]): readonly number[] {
  return rounds.map((round) => round.rate);
}

function rate(values: readonly number[], unit: string): string {
  return `${Math.round(median(values)).toLocaleString('en')}/${unit}`;
}

/** The rate of `barista` beside a peer that is missing. */
export function loneRow(measure: string, measured: ReadonlyMap<string, readonly Round[]>, missing: string): Row {
  return { measure, barista: rate(ratesOf(measured.get('barista') ?? []), 's'), beside: missing, ratio: '' };
}

/** Compares the rates of `barista` with those of every other side. */
export function rateRows(measure: string, measured: ReadonlyMap<string, readonly Round[]>): readonly Row[] {
  const { barista: ours = [], ...others } = Object.fromEntries(measured);
  return Object.entries(others).map(([name, theirs]) => roundsRow(measure, ours, name, theirs));
}

export async function seconds(work: () => Promise<void>): Promise<number> {
  const start = process.hrtime.bigint();
  await work();
  return Number(process.hrtime.bigint() - start) / 1e9;
}

export function printRows(rows: readonly (Partial<Row> | CaseRow)[]): void {
  const all = cellsOf(rows);
  const width = (column: number): number => Math.max(...all.map((row) => row[column]?.length ?? 0));
  for (const row of all) {
    const cells = row.map((cell, at) => (at === 0 ? cell.padEnd(width(at)) : cell.padStart(width(at))));
    console.log(cells.join('  ').trimEnd());
  }
}

const quickRows: (Partial<Row> | CaseRow)[] = [];

/** Prints the rows and saves them. Those of a quick run are saved together, by `saveQuick`. */
export function report(name: string, rows: readonly (Partial<Row> | CaseRow)[]): void {
  printRows(rows);
  if (IS_QUICK) quickRows.push(...rows.map((row) => ({ ...row, measure: `${name}: ${row.measure}` })));
  else if (SELECTED === undefined) save(name, rows);
}

export function saveQuick(): void {
  save('quick', quickRows);
}

/** Saves the rows with the date and the machine in bench/results/. */
function save(name: string, rows: readonly (Partial<Row> | CaseRow)[]): void {
  const load = LOAD > IDLE_LOAD_MAX ? `, shared with other work (load average ${LOAD.toFixed(1)})` : '';
  const machine = `${cpus().length} x ${cpus()[0]?.model ?? 'unknown'}, ${type()} ${release()}, Node ${process.version}${load}`;
  const folder = fileURLToPath(new URL('../../bench/results/', import.meta.url));
  mkdirSync(folder, { recursive: true });
  writeFileSync(
    `${folder}${name}.json`,
    `${JSON.stringify({ date: new Date().toISOString(), machine, rows }, null, 2)}\n`,
  );
}
