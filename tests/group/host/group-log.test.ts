import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { expect, test } from 'vitest';
import { promised, unwrap } from '../../../src/base/outcome.js';
import { FileLogDirectory } from '../../../src/disk/node/file-log-directory.js';
import { GroupLog } from '../../../src/group/host/group-log.js';
import { FaultyDirectory, PowerLoss } from '../../../src/lab/sim/disk/faulty-directory.js';
import { onlyLong } from '../../support/length.js';

onlyLong('a log is compacted with more remaining entries than fit in one record group', async ({ onTestFinished }) => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-group-log-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const directory = new FileLogDirectory(join(folder, 'log'));
  const members = new Map([[1, { part: 'voter', name: 'a' }]]);
  const state = { epoch: 3, votedFor: null };
  const snapshot = { index: 7, epoch: 2, members };
  const command = new Uint8Array(32 * 1024 * 1024).fill(7);
  const entries = Array.from({ length: 9 }, (_, i) => ({ index: 8 + i, epoch: 3, command, members: null }));
  const { log } = GroupLog.open(directory, crc32);
  await promised((done) => log.begin({ state, snapshot, data: new Uint8Array(3), entries }, done));
  await promised((done) => log.close(done));
  const { found } = GroupLog.open(directory, crc32);
  expect(found.snapshot.index).toBe(7);
  expect(found.entries.map(({ index, command }) => [index, command.length])).toEqual(
    entries.map(({ index }) => [index, command.length]),
  );
});

test('of two concurrent snapshots the last one wins', async ({ onTestFinished }) => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-group-log-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const members = new Map([[1, { part: 'voter', name: 'a' }]]);
  const state = { epoch: 3, votedFor: null };
  const pieces = [7, 20].map((index) => ({
    ...{ snapshot: { index, epoch: 2, members }, offset: 0, bytes: new Uint8Array([index]), isLast: true },
  }));
  const entries = [{ index: 21, epoch: 3, command: new Uint8Array(1), members: null }];
  const { log } = GroupLog.open(new FileLogDirectory(join(folder, 'log')), crc32);
  await promised((done) => log.persist({ state, truncateFrom: null, chunks: pieces, entries }, state, done));
  await promised((done) => log.close(done));
  const { found } = GroupLog.open(new FileLogDirectory(join(folder, 'log')), crc32);
  expect([found.snapshot.index, [...found.data], found.entries.map(({ index }) => index)]).toEqual([20, [20], [21]]);
});

test('a vote survives a crash', () => {
  const directory = new FaultyDirectory(1, { sectorBytes: 512 });
  const snapshot = { index: 0, epoch: 0, members: new Map([[1, { part: 'voter', name: 'a' }]]) };
  const { log } = GroupLog.open(directory, crc32);
  log.begin({ state: { epoch: 1, votedFor: null }, snapshot, data: new Uint8Array(), entries: [] }, unwrap);
  const state = { epoch: 2, votedFor: 3 };
  log.persist({ state, truncateFrom: null, chunks: [], entries: [] }, state, unwrap);
  directory.crash();
  directory.heal();
  expect(GroupLog.open(directory, crc32).found.state).toEqual(state);
});

test('a snapshot that takes several flushes is atomic, whenever the power fails', () => {
  const members = new Map([[1, { part: 'voter', name: 'a' }]]);
  const state = { epoch: 1, votedFor: null };
  const entry = (index) => ({ index, epoch: 1, command: new Uint8Array(300), members: null });
  const recordsAt = (index, bytes) => ({
    state,
    snapshot: { index, epoch: 1, members },
    data: new Uint8Array(bytes),
    entries: [1, 2, 3, 4, 5, 6].slice(index).map(entry),
  });
  const seen = new Set();
  for (let nth = 1; nth < 80; nth++) {
    const directory = new FaultyDirectory(nth, { sectorBytes: 512 });
    const open = () => GroupLog.open(directory, crc32, { pendingBytesMax: 800 });
    const { log } = open();
    log.begin(recordsAt(0, 0), unwrap);
    directory.crashAt(nth);
    try {
      log.begin(recordsAt(2, 3_000), () => undefined);
    } catch (thrown) {
      expect(thrown).toBeInstanceOf(PowerLoss);
    }
    directory.crash();
    directory.heal();
    const batch = { state: null, truncateFrom: null, chunks: [], entries: [entry(7)] };
    open().log.persist(batch, state, unwrap);
    const { snapshot, data, entries } = open().found;
    seen.add(`${snapshot.index} ${data.length} ${entries.map(({ index }) => index)}`);
  }
  expect([...seen].sort()).toEqual(['0 0 1,2,3,4,5,6,7', '2 3000 3,4,5,6,7']);
});
