import { execFileSync, spawnSync } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import type { ClientId, Origin } from '../../../src/base/ids.js';
import { promised } from '../../../src/base/outcome.js';
import { type KvOperation, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { encodeMeta, NO_CHECKPOINT } from '../../../src/kv/storage/checkpoint-meta.js';
import { DataDirectory, type Identity } from '../../../src/kv/storage/node/data-directory.js';
import { LmdbTable } from '../../../src/kv/storage/node/lmdb-table.js';
import { hasTool } from '../../support/tools.js';

const IDENTITY: Identity = {
  id: 'a',
  cluster: 'test',
  tieBreak: 'higher',
  clock: 'logical',
  retryWindowMs: 600_000,
};

let folder: string;
let path: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-directory-'));
  path = join(folder, 'data');
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

type Data = DataDirectory<KvOperation>;

function open(at = path, change: Partial<Identity> = {}, incarnation = 9, takeNew = false): Data {
  return DataDirectory.open(at, { ...IDENTITY, ...change }, incarnation, kvOperationCodec, () => undefined, takeNew);
}

async function close(data: Data): Promise<void> {
  await promised<void>((done) => data.close(done));
}

/** Opens and closes; gives the incarnation. */
async function visit(...args: Parameters<typeof open>): Promise<number> {
  const data = open(...args);
  await close(data);
  return data.incarnation;
}

async function put(data: Data, acceptTime: number): Promise<void> {
  const write = {
    origin: `a#${data.incarnation}` as Origin,
    acceptTime,
    client: 'c' as ClientId,
    clientTime: acceptTime,
    key: `k${acceptTime}`,
    operation: { kind: 'put', value: new Uint8Array(100) } as const,
  };
  data.storage.insert(write, 0);
  await promised<void>((done) => data.storage.flush(done));
}

describe('the space of deleted large values is reclaimed', () => {
  const MIB = 2 ** 20;
  const tableBytes = (): number => statSync(join(path, 'table', 'data.mdb')).size;

  async function filled(count: number): Promise<Data> {
    const data = open();
    for (let n = 1; n <= count; n++) {
      const stamp = { origin: 'a#9' as Origin, acceptTime: n, client: 'c' as ClientId, clientTime: n };
      data.storage.insert(
        { ...stamp, key: `k${n}`, operation: { kind: 'put', value: new Uint8Array(MIB).fill(n) } },
        0,
      );
    }
    await close(data);
    expect(tableBytes()).toBeGreaterThan(count * MIB);
    return open();
  }

  test('while the replica runs, and the other values stay', async () => {
    const data = await filled(40);
    for (let n = 1; n <= 20; n++) data.storage.remove(`k${n}`, 0);
    await promised<void>((done) => data.storage.flush(done));
    await expect.poll(tableBytes, { timeout: 30_000 }).toBeLessThan(22 * MIB);
    await close(data);
    const reopened = open();
    expect([...reopened.storage.keys()]).toHaveLength(20);
    const { operation } = reopened.storage.history('k40')[0] ?? {};
    expect(operation?.kind === 'put' && Buffer.alloc(MIB, 40).equals(operation.value)).toBe(true);
    await close(reopened);
  });

  test('at a shutdown, if they are too few for a checkpoint', async () => {
    const data = await filled(8);
    for (let n = 1; n <= 8; n++) data.storage.remove(`k${n}`, 0);
    await close(data);
    expect(tableBytes()).toBeLessThan(MIB);
  });

  test('at a start, if an earlier process left the file large', async () => {
    await visit();
    const table = new LmdbTable(join(path, 'table'));
    const meta = encodeMeta(NO_CHECKPOINT);
    for (const entry of [{ bytes: new Uint8Array(8 * MIB), start: 0, end: 8 * MIB }, null]) {
      await promised<void>((done) => table.commit({ entries: (put) => put('k', entry), runs: [], meta }, done));
    }
    await promised<void>((done) => table.close(done));
    expect(tableBytes()).toBeGreaterThan(8 * MIB);
    const data = open();
    await expect.poll(tableBytes, { timeout: 30_000 }).toBeLessThan(MIB);
    await close(data);
  });
});

function refusal(code: string, message: string | RegExp) {
  const expected = typeof message === 'string' ? message : expect.stringMatching(message);
  return expect.objectContaining({ code, message: expected });
}

function editIdentity(change: (stored: Record<string, unknown>) => unknown): void {
  const file = join(path, 'replica.json');
  writeFileSync(file, JSON.stringify(change(JSON.parse(readFileSync(file, 'utf8')) as Record<string, unknown>)));
}

describe('a data directory', () => {
  test('keeps the incarnation it was made under', async () => {
    expect(await visit(path, {}, 7)).toBe(7);
    expect(await visit(path, {}, 9)).toBe(7);
  });

  test.each([
    [{ id: 'b' }, 'ERR_IDENTITY', 'id a, not b'],
    [{ cluster: 'other' }, 'ERR_CLUSTER_MISMATCH', 'cluster test, not other'],
    [{ tieBreak: 'lower' }, 'ERR_TIE_BREAK_MISMATCH', 'tieBreak higher, not lower'],
    [{ clock: 'hybrid' }, 'ERR_CLOCK_MISMATCH', 'clock logical, not hybrid'],
    [{ retryWindowMs: 1 }, 'ERR_RETRY_WINDOW_MISMATCH', 'retryWindowMs 600000, not 1'],
    [{ history: 'whole' }, 'ERR_HISTORY_MISMATCH', 'history pruned, not whole'],
  ] as const)('is refused to a replica with %j', async (change, code, what) => {
    await visit();
    for (const takeNew of [false, true]) {
      expect(() => open(path, change, 9, takeNew)).toThrow(refusal(code, `${path} belongs to a replica with ${what}`));
    }
  });

  test('is given a new incarnation on demand, higher than any before', async () => {
    await visit(path, {}, 7);
    expect(await visit(path, {}, 100, true)).toBe(100);
    expect(await visit(path, {}, 50, true)).toBe(101);
    expect(await visit()).toBe(101);
  });

  test('takes a new incarnation while it is open', async () => {
    const data = open(path, {}, 7);
    data.renew(12);
    expect([data.incarnation, data.founded]).toEqual([12, 7]);
    expect(() => data.renew(12)).toThrow('12 is not greater than 12');
    await close(data);
    const again = open();
    expect([again.incarnation, again.founded]).toEqual([12, 7]);
    await close(again);
  });

  test.each(['', '{', 'null', '{"format":2}', '{"format":2,"id":"a","incarnation":1}'])(
    'is damaged if its identity reads %j',
    async (text) => {
      await visit();
      writeFileSync(join(path, 'replica.json'), text);
      const message = `${join(path, 'replica.json')} is corrupt`;
      expect(() => open()).toThrow(refusal('ERR_CORRUPT', message));
    },
  );

  test('gives each process a higher number than the one before, also if the clock was set back', async () => {
    const lives: number[] = [];
    for (const now of [1_000, 2_000, 500, 500, 3_000]) {
      const data = open();
      lives.push(data.beginRun(now));
      await close(data);
    }
    expect(lives).toEqual([1_000, 2_000, 2_001, 2_002, 3_000]);
  });

  test.each([2, 3, 4, 5, 6])(
    'of format %i opens under its incarnation, and is marked so that earlier versions refuse it',
    async (format) => {
      const incarnation = await visit();
      editIdentity((stored) => ({ ...stored, format }));
      const data = open();
      data.beginRun(1);
      await close(data);
      expect(data.incarnation).toBe(incarnation);
      expect(JSON.parse(readFileSync(join(path, 'replica.json'), 'utf8'))).toMatchObject({ format: 7 });
    },
  );

  test('of another version says which', async () => {
    await visit();
    editIdentity((stored) => ({ ...stored, format: 1 }));
    expect(() => open()).toThrow(refusal('ERR_CORRUPT', /replica\.json has format 1, but this version reads 7$/));
  });

  test('of a later version is not taken for damage', async () => {
    await visit();
    editIdentity((stored) => ({ ...stored, format: 8 }));
    expect(() => open()).toThrow(expect.objectContaining({ advice: expect.stringMatching(/^A later version/) }));
  });

  test('names the file and the place of damage in its log', async () => {
    const data = open();
    await put(data, 1);
    await put(data, 2);
    await close(data);
    const file = join(path, 'log', 'log-00000001');
    const bytes = readFileSync(file);
    bytes.writeUInt8(bytes.readUInt8(60) ^ 1, 60);
    writeFileSync(file, bytes);
    expect(() => open()).toThrow(refusal('ERR_CORRUPT', new RegExp(`^${file}, offset 28: `)));
    // It is released, so that it can be repaired.
    expect(() => open()).toThrow(refusal('ERR_CORRUPT', new RegExp(`^${file}, offset 28: `)));
  });

  test('names a table whose file is not an LMDB file', async () => {
    await visit();
    writeFileSync(join(path, 'table', 'data.mdb'), Buffer.alloc(16_384, 7));
    expect(() => open()).toThrow(refusal('ERR_CORRUPT', new RegExp(`^${join(path, 'table', 'data.mdb')}, offset 0: `)));
  });
});

describe('a copy of a data directory', () => {
  const copied = (at: string) =>
    refusal('ERR_COPIED', new RegExp(`^${at} is a copy of the data directory of replica a#7`));

  beforeEach(async () => {
    const data = open(path, {}, 7);
    await put(data, 1);
    await close(data);
  });

  const copy = join('..', 'copy');
  const shell = (command: string): void => void execFileSync('sh', ['-ec', command], { cwd: path });

  test.each([
    ['cp -r', () => shell(`cp -r . ${copy}`)],
    ['cp -a', () => shell(`cp -a . ${copy}`)],
    ['tar', () => shell(`mkdir ${copy} && tar cf - . | tar xf - -C ${copy}`)],
    ['Node', () => cpSync(path, join(path, copy), { recursive: true, preserveTimestamps: true })],
  ])('by %s is refused, and opens under a new incarnation with its data', async (_tool, make) => {
    make();
    const at = join(folder, 'copy');
    expect(() => open(at)).toThrow(copied(at));
    expect(() => open(at, { id: 'b' })).toThrow(copied(at));
    expect(() => open(at, { cluster: 'other' }, 9, true)).toThrow(refusal('ERR_CLUSTER_MISMATCH', /other/));
    const data = open(at, {}, 20, true);
    expect(data.incarnation).toBe(20);
    expect(data.storage.size).toBe(1);
    await close(data);
    // From now on it is no copy any more, and the original is what it was.
    expect(await visit(at)).toBe(20);
    expect(await visit()).toBe(7);
  });

  test('may become the directory of another replica', async () => {
    shell(`cp -r . ${copy}`);
    const at = join(folder, 'copy');
    expect(await visit(at, { id: 'b' }, 20, true)).toBe(20);
    expect(await visit(at, { id: 'b' })).toBe(20);
    expect(() => open(at)).toThrow(refusal('ERR_IDENTITY', /belongs to a replica with id b, not a$/));
  });

  test('that was made while the original was in use is not locked by it', async () => {
    const data = open();
    shell(`cp -r . ${copy}`);
    const at = join(folder, 'copy');
    expect(() => open(at)).toThrow(copied(at));
    expect(() => open()).toThrow(refusal('ERR_LOCKED', /locked by this process$/));
    await close(data);
  });

  test('is detected at the path of the original', () => {
    shell('tar cf ../backup.tar .');
    rmSync(path, { recursive: true });
    mkdirSync(path);
    shell('tar xf ../backup.tar');
    expect(() => open()).toThrow(copied(path));
  });

  test('is detected when it was restored over the original', async () => {
    shell('tar cf ../backup.tar .');
    const data = open();
    await put(data, 2);
    await close(data);
    shell('tar xf ../backup.tar');
    expect(() => open()).toThrow(copied(path));
    const renewed = open(path, {}, 20, true);
    expect([renewed.incarnation, renewed.storage.size]).toEqual([20, 1]);
    await close(renewed);
  });

  test.for([
    ['cp -a', 'cp -a ../backup/. .'],
    ['cp -r', 'cp -r ../backup/. .'],
    ['rsync -a', 'rsync -a ../backup/ .'],
    ['tar', 'tar cf - -C ../backup . | tar xf -'],
  ])('is detected when it was restored in place by %s, whoever owns it now', async ([tool, restore], { skip }) => {
    if (tool === 'rsync -a' && !hasTool(spawnSync('rsync', ['--version']).status === 0, 'rsync: apt install rsync'))
      skip();
    const data = open();
    data.beginRun(1);
    shell('cp -a . ../backup');
    await put(data, 2);
    await close(data);
    shell('chmod -R u+rwX . && chown -R "$(id -u)" .');
    expect(await visit()).toBe(7);
    shell(restore);
    expect(() => open()).toThrow(copied(path));
    expect(await visit(path, {}, 20, true)).toBe(20);
    expect(await visit()).toBe(20);
  });

  test('is detected after an upgrade from a version that made no link', async () => {
    editIdentity(({ mark, ...stored }) => ({ ...stored, mark: { ...(mark as object), link: undefined } }));
    rmSync(join(path, 'mark-link'));
    const data = open();
    data.beginRun(1);
    await close(data);
    expect(await visit()).toBe(7);
    shell('cp -a . ../backup && cp -a ../backup/. .');
    expect(() => open()).toThrow(copied(path));
  });

  test('is detected without the marker', () => {
    rmSync(join(path, 'mark'));
    expect(() => open()).toThrow(copied(path));
  });

  test('is not confused with a directory that was renamed, or opened many times', async () => {
    for (let round = 0; round < 3; round++) expect(await visit()).toBe(7);
    const moved = join(folder, 'elsewhere', 'data');
    mkdirSync(join(folder, 'elsewhere'));
    renameSync(path, moved);
    expect(await visit(moved)).toBe(7);
    appendFileSync(join(moved, 'mark'), 'more');
    expect(await visit(moved)).toBe(7);
  });

  test('is detected by its inode alone if there is no birth time', async () => {
    editIdentity((stored) => ({ ...stored, mark: { ...(stored['mark'] as object), bornNs: '0' } }));
    expect(await visit()).toBe(7);
    shell(`cp -a . ${copy}`);
    expect(() => open(join(folder, 'copy'))).toThrow(copied(join(folder, 'copy')));
  });

  test('is detected by its birth time if it reuses the inode of the original', () => {
    editIdentity((stored) => ({ ...stored, mark: { ...(stored['mark'] as object), bornNs: '1' } }));
    expect(() => open()).toThrow(copied(path));
  });

  test('that is refused is left as it is', () => {
    shell(`cp -a . ${copy}`);
    const at = join(folder, 'copy');
    const before = readFileSync(join(at, 'replica.json'), 'utf8');
    expect(() => open(at)).toThrow();
    expect(readFileSync(join(at, 'replica.json'), 'utf8')).toBe(before);
    expect(readdirSync(join(at, 'log'))).toEqual(['log-00000001']);
  });
});
