import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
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
    expect(await members.query('a', 'select temporary from pg_replication_slots')).toEqual([[true]]);
    await read(0, 0);
    await read(0, 0);
    await expect(read(0, 0)).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  });
});
