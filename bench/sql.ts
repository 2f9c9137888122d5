import { randomUUID } from 'node:crypto';
import { statSync } from 'node:fs';
import { hostname } from 'node:os';
import { DatabaseSync } from 'node:sqlite';
import { setTimeout as delay } from 'node:timers/promises';
import { BaristaError } from '../src/base/errors.js';
import { connect } from '../src/client/connect.js';
import type { SqlDatabase } from '../src/client/sql/sql.js';
import { encodeSqlCommit } from '../src/group/machine/sql-commit.js';
import { encodeParameters, type SqlParams } from '../src/group/machine/sql-values.js';
import { Database } from '../src/group/sqlite/process/database.js';
import type { Report } from '../src/group/sqlite/process/messages.js';
import { median, type Row, rateRows, report, seconds } from './measure.js';
import { IS_QUICK } from './quick.js';
import { startRaw } from './raw-server.js';
import { type Call, roundTripRates, roundTrips } from './round-trips.js';
import { freshPath } from './scratch.js';
import { type Server, startServer } from './servers.js';

/*
 * An SQL database on three durable members, compared with plain SQLite in this process, which also syncs each
 * transaction. With concurrent clients, SQLite gets one transaction for all of them. Sequential inserts are also
 * compared with three processes that only append the bytes, sync them, and forward them to a follower.
 */

const IN_FLIGHT = IS_QUICK ? [64] : [1, 64, 1_000];
/** With one insert in flight, JIT warm-up takes thousands of them. */
const WARM_UP_MS = IS_QUICK ? 2_000 : 5_000;
/** The approximate sizes of an insert's log entry and of its reply. */
const INSERT_BYTES = [1_400, 60] as const;
/** The rows inserted before measuring, to warm up the JIT in all processes. */
const WARM_UP_ROWS = 30_000;
const DUMP_ROWS = 200_000;
const LOAD = 15_000;
const LOGGED_ROWS = 20_000;
const ROUNDS = 5;
/** The milliseconds within which followers have written the pages of the last change. */
const REST_MS = 1_000;
/** A dump is sent in parts of about this many characters. */
const PART_LENGTH = 1_000_000;
const PATIENT = { timeoutMs: 600_000 };

const TABLE = 'create table item(id integer primary key, name text, price real)';
const SCHEMA = `${TABLE}; create index by_name on item(name)`;
const INSERT = 'insert into item(name, price) values (?, ?)';

const nameOf = (number: number): string => `item ${(number * 7_919) % 1_000_003}`;

interface Sides {
  readonly db: SqlDatabase;
  readonly plain: InstanceType<typeof DatabaseSync>;
  /** Stores the bytes of an insert at three raw processes. */
  readonly bare: Call;
}

function inserts({ db, plain }: Sides, inFlight: number): Readonly<Record<'barista' | 'sqlite', Call>> {
  let next = 0;
  const statement = plain.prepare(INSERT);
  let waiting: (() => void)[] = [];
  const commit = (): void => {
    const done = waiting;
    waiting = [];
    if (inFlight > 1) plain.exec('begin');
    for (const _ of done) statement.run(nameOf(next++), 1.5);
    if (inFlight > 1) plain.exec('commit');
    for (const answer of done) answer();
  };
  return {
    barista: (done) => void db.run(INSERT, [nameOf(next++), 1.5], PATIENT).then(done),
    sqlite: (done) => {
      if (waiting.length === 0) setImmediate(commit);
      waiting.push(done);
    },
  };
}

async function insertRows(sides: Sides, inFlight: number): Promise<readonly Row[]> {
  const { barista, sqlite } = inserts(sides, inFlight);
  const beside = inFlight === 1 ? 'sqlite' : 'sqlite, one transaction for all that wait,';
  const calls = new Map([
    ['barista', barista],
    [beside, sqlite],
  ]);
  if (inFlight === 1) calls.set('three processes that do nothing else', sides.bare);
  return rateRows(`insert, ${inFlight} in flight`, await roundTripRates(calls, inFlight, WARM_UP_MS));
}

/** A dump as sqlite3 writes it, without its header and trailer. */
function dump(): readonly string[] {
  const parts = ['create table dumped(id integer primary key, name text, note text);\n'];
  for (let i = 0; i < DUMP_ROWS; i++) {
    const line = `INSERT INTO dumped VALUES(${i},'${nameOf(i)}','a note of some length about item number ${i}');\n`;
    if ((parts.at(-1) as string).length + line.length > PART_LENGTH) parts.push('');
    parts[parts.length - 1] += line;
  }
  // V8 flattens a concatenated string on first use, which must not count against either side.
  return parts.map((part) => Buffer.from(part).toString());
}

function dumpRow({ db, plain }: Sides): Promise<Row> {
  const parts = dump();
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  // Each round fills a table of its own, on pages that the database did not have.
  const partsOf = (round: number): readonly string[] => [...parts, `alter table dumped rename to dumped_${round}`];
  const ours = (round: number): Promise<void> =>
    db.transaction(async (transaction) => {
      for (const part of partsOf(round)) await transaction.exec(part);
    }, PATIENT);
  return timeRow(`a dump of ${Math.round(length / 1e6)} MB`, ours, (round) => {
    for (const part of ['begin', ...partsOf(round), 'commit']) plain.exec(part);
  });
}

/** The time of the first run in which the group keeps its leader. A busy machine may cause an election. */
async function secondsOfOne(work: () => Promise<void>): Promise<number> {
  for (;;) {
    try {
      return await seconds(work);
    } catch (thrown) {
      if (!(thrown instanceof BaristaError) || thrown.code !== 'ERR_TRANSACTION') throw thrown;
    }
  }
}

/** A mix of statements, of which `writes` percent write. */
function loadRow({ db, plain }: Sides, name: string, writes: number): Promise<Row> {
  const statements = Array.from({ length: LOAD }, (_, i) =>
    i % 100 < writes
      ? `insert into item(name, price) values ('${nameOf(i)}', 2.5);`
      : `select * from item where id = ${i + 1};`,
  );
  const text = `begin; ${statements.join('\n')} commit;`;
  const ours = (): Promise<void> => db.exec(text, PATIENT);
  return timeRow(`${LOAD.toLocaleString('en')} statements, ${name}`, ours, () => plain.exec(text));
}

/** Times both sides in turn, each after the members are idle. */
async function timeRow(
  measure: string,
  ours: (round: number) => Promise<void>,
  theirs: (round: number) => void,
): Promise<Row> {
  const [here, there]: [number[], number[]] = [[], []];
  for (let round = 0; round < ROUNDS; round++) {
    await delay(REST_MS);
    here.push(await secondsOfOne(() => ours(round)));
    await delay(REST_MS);
    there.push(await seconds(async () => theirs(round)));
  }
  const ms = (times: readonly number[]): string => `${Math.round(1000 * median(times)).toLocaleString('en')} ms`;
  const ratio = median(here.map((time, i) => (there[i] as number) / time)).toFixed(2);
  return { measure, barista: ms(here), beside: `sqlite ${ms(there)}`, ratio };
}

/** The bytes of the group's log for a single-row insert, compared with those of SQLite's WAL. */
function logRow(table: string, schema: string): Row {
  const path = freshPath('logged');
  const database = Database.open(path) as Database;
  const carryOut = (text: string, params: SqlParams | null): Report => {
    const statement = { text, isScript: params === null, parameters: encodeParameters(params ?? []) };
    return database.execute([{ kind: 'run', id: 1, foreignKeys: true, looseQuotes: false, ...statement }]);
  };
  carryOut(schema, null);
  const client = `${hostname()}/${process.pid}/${randomUUID()}`;
  let bytes = 0;
  for (let row = 1; row <= LOGGED_ROWS; row++) {
    const { done, changes } = carryOut(INSERT, [nameOf(row), 1.5]);
    const outcomes = done.map(({ answer }) => ({ client, clientTime: row, answered: row, answer }));
    const commit = { database: 'bench', isFirst: true, isLast: true, outcomes, changes: Buffer.concat(changes) };
    bytes += encodeSqlCommit(commit).length;
  }
  const own = statSync(`${path}-wal`).size;
  database.close();
  const each = (all: number): string => `${Math.round(all / LOGGED_ROWS).toLocaleString('en')} B`;
  const measure = `log for each row, ${table}`;
  return { measure, barista: each(bytes), beside: `sqlite ${each(own)}`, ratio: (own / bytes).toFixed(2) };
}

async function main(): Promise<void> {
  const start = (id: string): Promise<Server> =>
    startServer({ id, dataDir: freshPath(id), options: ['--group', 'bench', '--sql'] });
  const servers = await Promise.all(['a', 'b', 'c'].map(start));
  const client = await connect({ endpoints: servers.map(({ address: { host, port } }) => `${host}:${port}`) });
  await client.initGroup();
  const db = client.group.sql('bench');
  const plain = new DatabaseSync(freshPath('plain'));
  plain.exec('pragma journal_mode = wal; pragma synchronous = full');
  const followers = await Promise.all([1, 2].map((i) => startRaw(...INSERT_BYTES, freshPath(`raw-${i}`), true)));
  const ports = followers.map(({ port }) => port);
  const raw = await startRaw(...INSERT_BYTES, freshPath('raw'), true, ports);
  const sides = { db, plain, bare: raw.call };
  await db.exec(SCHEMA, PATIENT);
  plain.exec(SCHEMA);
  const rows: Row[] = [];
  await roundTrips(WARM_UP_ROWS, 64, inserts(sides, 64).barista);
  for (const inFlight of IN_FLIGHT) rows.push(...(await insertRows(sides, inFlight)));
  if (!IS_QUICK) {
    rows.push(await dumpRow(sides));
    rows.push(await loadRow(sides, 'only writes', 100));
    rows.push(await loadRow(sides, 'mostly writes', 90));
    rows.push(await loadRow(sides, 'mostly reads', 10));
    rows.push(await loadRow(sides, 'only reads', 0));
    rows.push(logRow('an integer key', TABLE), logRow('an index too', SCHEMA));
  }
  await client.close();
  plain.close();
  for (const server of [raw, ...followers]) await server.close();
  for (const server of servers) await server.kill();
  report('sql', rows);
}

await main();
