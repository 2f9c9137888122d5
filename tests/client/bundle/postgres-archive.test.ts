import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { SectionIndex } from '../../../src/client/bundle/section-index.js';
import { TarPrefixer } from '../../../src/group/postgres/server/tar-prefixer.js';
import { checkArchive, restoreArchive } from '../../../src/server/backup/postgres-archive.js';
import { removeUnfinishedRestore } from '../../../src/server/backup/restore.js';
import { TarError } from '../../../src/server/backup/tar.js';
import { RESTORING_FILE } from '../../../src/server/data.js';

const SEGMENT = 'w'.repeat(1_024);
const FILES = {
  backup_label: 'START WAL LOCATION: 0/2000028 (file 000000010000000000000002)\n',
  PG_VERSION: '15\n',
  'standby.signal': '',
  'notes\\2024.txt': 'a backslash',
  './base/1/2': 'x'.repeat(1_500),
  'global/pg_control': 'control',
  'pg_wal/000000010000000000000002': SEGMENT,
  'pg_wal/000000020000000000000003': SEGMENT,
};

function entry(name, text, type = '0') {
  const header = Buffer.alloc(512);
  header.write(name);
  header.write(text.length.toString(8).padStart(11, '0'), 124);
  header.write(`        ${type}`, 148);
  header.write(`${header.reduce((sum, byte) => sum + byte, 0).toString(8)}\0`.padStart(7, '0'), 148);
  return Buffer.concat([header, Buffer.from(text), Buffer.alloc(-text.length & 511)]);
}

/** An archive of `FILES` with these changes; null removes a file. */
function archive(changes = {}, ...more) {
  const files = Object.entries({ ...FILES, ...changes }).filter(([, text]) => text !== null);
  return Buffer.concat([...files.map(([name, text]) => entry(name, text)), ...more]);
}

async function* chunksOf(bytes, size = 700) {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

function newFolder() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-archive-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

describe("PostgreSQL's archive in a backup", () => {
  test.each([1, 512, 700, 100_000])('is unpacked for its owner only, from chunks of %i bytes', async (size) => {
    const bytes = archive({}, entry('pg_tblspc/', '', '5'), Buffer.alloc(1_024));
    expect(await checkArchive(chunksOf(bytes, size))).toEqual({ version: 15, tablespaces: [] });
    const folder = newFolder();
    await restoreArchive(chunksOf(bytes, size), folder, () => undefined);
    const data = join(folder, 'postgres/data');
    for (const [name, text] of Object.entries(FILES).filter(([one]) => one !== 'standby.signal')) {
      expect(readFileSync(join(data, name), 'utf8')).toBe(text);
    }
    expect(existsSync(join(data, 'standby.signal'))).toBe(false);
    expect(statSync(join(data, 'pg_tblspc')).isDirectory()).toBe(true);
    for (const name of readdirSync(folder, { recursive: true }))
      expect(statSync(join(folder, name)).mode & 0o077).toBe(0);
  });

  test.each([
    ['a path above its folder', archive({ 'base/../../outside': 'x' })],
    ['an absolute path', archive({ '/outside': 'x' })],
    ['a symbolic link', archive({}, entry('link', '', '2'))],
    ['a hard link', archive({}, entry('link', '', '1'))],
    ['a damaged header', archive().fill('!', 3, 4)],
    ['a truncated file', archive().subarray(0, -512)],
    ['a truncated header', archive({}, Buffer.alloc(100))],
  ])('is neither verified nor unpacked with %s', async (_, bytes) => {
    await expect(checkArchive(chunksOf(bytes))).rejects.toThrow(TarError);
    const folder = newFolder();
    await expect(restoreArchive(chunksOf(bytes), folder, () => undefined)).rejects.toThrow(TarError);
    expect(existsSync(join(folder, 'postgres/outside'))).toBe(false);
  });

  test.each([
    ['the control file', { 'global/pg_control': null }],
    ['a readable label', { backup_label: 'other' }],
    ['its first WAL segment', { 'pg_wal/000000010000000000000002': null }],
    ['a later WAL segment', { 'pg_wal/000000020000000000000005': SEGMENT }],
    ['the end of a WAL segment', { 'pg_wal/000000020000000000000003': 'w' }],
  ])('is refused without %s', async (_, changes) => {
    await expect(checkArchive(chunksOf(archive(changes)))).rejects.toThrow(TarError);
  });

  test('is removed with the rest of an interrupted restore', async () => {
    const folder = newFolder();
    writeFileSync(join(folder, RESTORING_FILE), '');
    await restoreArchive(chunksOf(archive()), folder, () => undefined);
    removeUnfinishedRestore(folder);
    expect(readdirSync(folder)).toEqual([]);
  });
});

describe('a tablespace in the archive', () => {
  const FOLDER = 'PG_15_202209061';
  function withTablespace(location, size = 700, name = `${FOLDER}/5/6`) {
    const own = Buffer.concat([entry(`${FOLDER}/`, '', '5'), entry(name, 't'.repeat(900)), Buffer.alloc(1_024)]);
    const prefixer = new TarPrefixer('pg_tblspc/7');
    const moved = [];
    for (let at = 0; at < own.length; at += size) moved.push(prefixer.convert(own.subarray(at, at + size)));
    return Buffer.concat([...moved, archive({ tablespace_map: `7 ${location.replaceAll(/[\\\n]/g, '\\$&')}\n` })]);
  }

  test.each([1, 512, 700, 100_000])('is restored to its location, from chunks of %i bytes', async (size) => {
    const [folder, location] = [newFolder(), join(newFolder(), 'a\\b\nc')];
    const bytes = withTablespace(location, size);
    const { tablespaces } = await checkArchive(chunksOf(bytes));
    expect(tablespaces).toEqual([{ oid: '7', location, folder: FOLDER }]);
    await restoreArchive(chunksOf(bytes), folder, () => undefined, tablespaces);
    expect(readdirSync(join(location, FOLDER))).toEqual(['5']);
    expect(readFileSync(join(folder, 'postgres/data/pg_tblspc/7', FOLDER, '5/6'), 'utf8')).toHaveLength(900);
    expect(existsSync(join(folder, 'postgres/data/tablespace_map'))).toBe(false);
  });

  test('is refused if it is missing, or has files beside its folder', async () => {
    await expect(checkArchive(chunksOf(archive({ tablespace_map: '7 /cold\n' })))).rejects.toThrow('lacks tablespace');
    await expect(checkArchive(chunksOf(withTablespace('/cold', 700, 'other')))).rejects.toThrow('unexpected files');
  });

  test('is refused for files beside its folder under a name that some file systems take for the same', async () => {
    const bytes = Buffer.concat([entry('PG_TBLSPC/7/other', 't'), withTablespace('/cold')]);
    await expect(checkArchive(chunksOf(bytes))).rejects.toThrow('unexpected files');
  });

  test('is removed after an interrupted restore, and nothing beside it', async () => {
    const [folder, location] = [newFolder(), newFolder()];
    mkdirSync(join(location, 'PG_14_202107181'));
    writeFileSync(join(folder, RESTORING_FILE), '');
    const bytes = withTablespace(location);
    const { tablespaces } = await checkArchive(chunksOf(bytes));
    const cut = chunksOf(bytes.subarray(0, -100));
    await expect(restoreArchive(cut, folder, () => undefined, tablespaces)).rejects.toThrow(TarError);
    removeUnfinishedRestore(folder);
    expect([readdirSync(folder), readdirSync(location)]).toEqual([[], ['PG_14_202107181']]);
  });
});

// Each chunk is its offset, its number of bytes, and the length that it states.
test.each([
  ['ends with the chunk that states its length', '0 4 0, 4 4 0, 8 2 10', 10],
  ['may end with an empty chunk', '0 4 0, 4 0 4', 4],
  ['may start again', '0 4 0, 0 3 0, 3 2 5', 5],
  ['is incomplete without its last chunk', '0 4 0, 4 4 0', null],
  ['has no gap', '0 4 0, 5 1 6', null],
  ['has no empty chunk before the last', '0 4 0, 4 0 0, 4 1 5', null],
  ['states no other length', '0 4 0, 4 2 8, 6 2 8', null],
])('a streamed section %s', (_, chunks, expected) => {
  const index = new SectionIndex();
  const isValid = chunks.split(', ').every((chunk) => {
    const [offset, size, length] = chunk.split(' ').map(Number);
    return index.add({ name: 'stream', offset, length, bytes: new Uint8Array(size) }, { at: 0 }) === null;
  });
  expect(isValid && index.unfinished === null ? index.complete.get('stream').length : null).toBe(expected);
});
