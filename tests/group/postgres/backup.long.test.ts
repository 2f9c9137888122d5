import {
  chmodSync,
  chownSync,
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { promised } from '../../../src/base/outcome.js';
import { ReplicaSource } from '../../../src/server/backup/replica-source.js';
import { runHere } from '../../cli/here.js';
import { MISSING } from './installed.js';
import { Members } from './members.js';

const SENDERS = "from pg_stat_replication where application_name = 'barista backup'";

describe.skipIf(MISSING !== null)('the base backup of a member', () => {
  let members: Members;
  const read = (copy, offset) => {
    const request = { database: null, isPostgres: true, copy, offset };
    return promised((done) => members.connections[0].call('backup', request, 120_000, done));
  };
  const interrupt = () => members.query('a', `select pg_terminate_backend(pid) ${SENDERS}`);

  beforeAll(async () => {
    members = new Members(['a']);
    await members.begin();
  });
  afterAll(() => members.end());

  test('starts again after its connection to the primary breaks', async () => {
    const options = { timeoutMs: 60_000, isStoreOnly: false, onProgress: () => undefined };
    const source = new ReplicaSource(members.connections[0], options);
    let starts = 0;
    for await (const { name, offset } of source.sections) {
      if (name === 'group/postgres' && offset === 0 && ++starts === 1) await interrupt();
    }
    expect([starts, source.postgres]).toEqual([2, 'confirmed']);
  });

  test('can be verified', async () => {
    const file = join(members.folder, 'all.backup');
    expect(await runHere(['backup', file, '--at', members.at, '--timeout', '60s'])).toMatchObject({
      status: 0,
      error: '',
    });
    expect((await runHere(['backup', file, '--verify'])).out).toMatch(/^postgres \d+ \d+$/m);
  });

  test('repeats its last chunk, retains its WAL, and is one of at most three', async () => {
    const { copy, bytes } = await read(0, 0);
    const [second, again] = await Promise.all([read(copy, bytes.length), read(copy, bytes.length)]);
    expect(Buffer.compare(second.bytes, again.bytes)).toBe(0);
    await expect(read(copy, 0)).rejects.toMatchObject({ code: 'ERR_SNAPSHOT' });
    await expect(read(copy + 1, 0)).rejects.toMatchObject({ code: 'ERR_SNAPSHOT' });
    expect(
      await members.query('a', "select temporary from pg_replication_slots where slot_name <> 'barista_wal'"),
    ).toEqual([[true]]);
    await read(0, 0);
    await read(0, 0);
    await expect(read(0, 0)).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  });
});

test.skipIf(MISSING !== null)('a backup restores tablespaces, and a damaged page makes it partial', async () => {
  const [old, restored] = [new Members(['a']), new Members(['a'])];
  const folder = mkdtempSync(join(tmpdir(), 'barista-tablespaces-'));
  onTestFinished(async () => {
    await Promise.all([old.end(), restored.end()]);
    rmSync(folder, { recursive: true });
  });
  chmodSync(folder, 0o755);
  await old.begin();
  const data = join(old.folder, 'a/postgres/data');
  const { uid, gid } = statSync(data);
  const [cold, warm, file] = ['cold', 'warm', 'backup'].map((name) => join(folder, name));
  for (const [name, location] of Object.entries({ cold, warm })) {
    mkdirSync(location);
    chownSync(location, uid, gid);
    await old.query('a', `create tablespace ${name} location '${location}'`);
    await old.query('a', `create table ${name} tablespace ${name} as select generate_series(1, 50000) n`);
  }
  writeFileSync(join(data, 'notes\\2024'), '');
  const backUp = () => runHere(['backup', file, '--at', old.at, '--timeout', '60s']);
  expect(await backUp()).toMatchObject({ status: 0, out: expect.stringContaining(`tablespace ${cold}\n`) });

  const complete = readFileSync(file);
  await old.query('a', 'create table broken as select 1');
  await old.query('a', 'checkpoint');
  const [[relation]] = await old.query('a', "select pg_relation_filepath('broken')");
  const page = openSync(join(data, relation), 'r+');
  writeSync(page, 'XXXX', 5_000);
  closeSync(page);
  expect(await backUp()).toMatchObject({ status: 3, out: expect.stringMatching(/^damaged PostgreSQL/m) });
  expect(readFileSync(file).equals(complete)).toBe(true);
  expect((await runHere(['backup', `${file}.partial`, '--verify'])).status).toBe(3);

  const restore = (...words) =>
    runHere(['restore', `${file}.partial`, '--data-dir', join(restored.folder, 'a'), ...words]);
  const moved = (location) => ['--tablespace', `${location}=${location}-2/new`];
  // The original server still uses both directories.
  expect(await restore(...moved(cold))).toMatchObject({ status: 2, error: expect.stringContaining(`${warm}=DIR`) });
  expect(existsSync(`${cold}-2`)).toBe(false);
  expect((await restore(...moved(cold), ...moved(warm))).status).toBe(0);
  await restored.begin();
  await restored.query('a', 'insert into cold values (0)');
  const counts = 'select (select count(*)::int from cold), (select count(*)::int from warm)';
  expect([await restored.query('a', counts), await old.query('a', counts)]).toEqual([
    [[50_001, 50_000]],
    [[50_000, 50_000]],
  ]);
});
