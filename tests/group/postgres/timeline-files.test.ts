import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { formatLsn } from '../../../src/group/postgres/failover/timeline.js';
import { WalTimelineFiles } from '../../../src/group/postgres/server/timeline-files.js';

const SEGMENT_BYTES = 2 ** 20;
const START = 2 ** 32 + 7 * SEGMENT_BYTES;
const [PARENT, FIRST] = ['000000040000000100000007', '000000090000000100000007'];
const FORK = 100_000;

/** A segment that is full of WAL. */
function segmentAt(start, pageBytes = 8_192) {
  const bytes = new Uint8Array(SEGMENT_BYTES).fill(1);
  for (let at = 0; at < SEGMENT_BYTES; at += pageBytes)
    new BigUint64Array(bytes.buffer)[at / 8 + 1] = BigInt(start + at);
  new Uint32Array(bytes.buffer)[9] = pageBytes;
  return bytes;
}

const upTo = (end) => segmentAt(START).fill(0, end);

function recycled(end) {
  const bytes = segmentAt(START - 3 * SEGMENT_BYTES);
  bytes.set(segmentAt(START).subarray(0, end));
  return bytes;
}

/** Returns what `pg_wal` holds after `trimUnreached`, if timeline 9 forks from 4 at the offset `fork` of `first`. */
function afterTrim({ first, fork = FORK, replayed = 4, hasParent = true }) {
  const data = mkdtempSync(join(tmpdir(), 'barista-timelines-'));
  onTestFinished(() => rmSync(data, { recursive: true }));
  const wal = join(data, 'pg_wal');
  mkdirSync(wal);
  writeFileSync(join(wal, '00000009.history'), `1\t0/3000000\tpromotion\n4\t${formatLsn(START + fork)}\tpromotion\n`);
  writeFileSync(join(wal, FIRST), first);
  if (hasParent) writeFileSync(join(wal, PARENT), upTo(fork));
  new WalTimelineFiles({ data }).trimUnreached(replayed);
  return readdirSync(wal).sort();
}

test.for([
  ['ends with the segment', { room: 64, length: 64 }, false],
  ['continues in the next segment', { room: 64, length: 65 }, true],
  ['continues there because of a page header', { room: 8_200, length: 8_190 }, true],
  [
    'is left over in a recycled segment',
    { room: 16_000, length: 99_999, bytes: recycled(SEGMENT_BYTES - 16_000) },
    false,
  ],
])('a last record that %s', ([, { room, length, bytes = segmentAt(START) }, isTorn]) => {
  const data = mkdtempSync(join(tmpdir(), 'barista-timelines-'));
  onTestFinished(() => rmSync(data, { recursive: true }));
  mkdirSync(join(data, 'pg_wal'));
  new Uint32Array(bytes.buffer)[(SEGMENT_BYTES - room) / 4] = length;
  writeFileSync(join(data, 'pg_wal', PARENT), bytes);
  const [files, position] = [new WalTimelineFiles({ data }), { timeline: 4, lsn: START + SEGMENT_BYTES - room }];
  expect(files.isTornAt(position)).toBe(isTorn);
  const received = [0, length - 1, length + 1_000];
  expect(received.map((more) => files.hasGapAt(position, position.lsn + more))).toEqual([false, false, true]);

  const hasGapWithForkAt = (lsn) => {
    writeFileSync(join(data, 'pg_wal', '00000009.history'), `4\t${formatLsn(lsn)}\tpromotion\n`);
    return files.hasGapAt(position, position.lsn + length + 1_000);
  };
  expect([position.lsn, position.lsn + length + 500].map(hasGapWithForkAt)).toEqual([false, true]);
});

test.for([
  ['is empty', { first: upTo(0) }],
  ['ends some pages before the fork', { first: upTo(16_384) }],
  ['ends within the page of the fork', { first: upTo(FORK - 1_000) }],
  ['ends at a fork between two pages', { first: upTo(16_384), fork: 16_384 }],
  ['has lost a page before the fork', { first: upTo(FORK + 100).fill(0, 8_192, 16_384) }],
  ['is recycled, and has only old pages', { first: recycled(0) }],
  ['is recycled, and has old pages before the fork', { first: recycled(16_384) }],
])('a new timeline is set aside if its first segment %s', ([, state]) => {
  expect(afterTrim(state)).toEqual([PARENT, `${FIRST}.unused`]);
});

test.for([
  ['has a record', { first: upTo(FORK + 48) }],
  ['is recycled, and has a record', { first: recycled(FORK + 48) }],
  ['has larger pages', { first: segmentAt(START, 32_768) }],
  ['starts at the fork', { first: upTo(100), fork: 0 }],
  ['was damaged after its replay', { first: upTo(0), replayed: 9 }],
  ['has the only copy of the WAL before the fork', { first: upTo(16_384), hasParent: false }],
])('a new timeline stays if its first segment %s', ([, state]) => {
  expect(afterTrim(state)).toEqual(expect.arrayContaining(['00000009.history', FIRST]));
});
