import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import * as base from '../../src/base/limits.js';
import * as session from '../../src/client/session/limits.js';
import { CORE_LIMITS } from '../../src/kv/core/limits.js';
import { DEFAULT_SETTINGS, RENEWALS_MAX } from '../../src/kv/driver/settings.js';
import * as rpc from '../../src/net/limits.js';

const MIB = 1024 * 1024;
const HOUR_MS = 3_600_000;
const { keyBytesMax, valueBytesMax, memberBytesMax, idBytesMax } = base.DEFAULT_LIMITS;

test.each([
  ['id of a replica', idBytesMax],
  ['key', keyBytesMax / 1024],
  ['value', valueBytesMax / MIB],
  ['member of a set', memberBytesMax / 1024],
  ['time to live', base.TTL_MS_MAX / 365 / 24 / HOUR_MS],
  ['atomic batch', base.BATCH_PARTS_MAX, base.BATCH_BYTES_MAX / MIB],
  ['merge procedure', base.READS_MAX],
  ['replicas in the life', base.ORIGINS_MAX],
  ['links of one replica', DEFAULT_SETTINGS.linksMax],
  ['connections of one server', rpc.CONNECTIONS_MAX, rpc.IDLE_MS_MIN / 1_000],
  ['time that a call waits', rpc.WAIT_MS_MAX / 1_000],
  ['parts of frames', rpc.HELD_BYTES_MAX / MIB],
  ['answers that wait', DEFAULT_SETTINGS.heldAnswersMax, DEFAULT_SETTINGS.heldBytesMax / MIB],
  ['calls that wait', DEFAULT_SETTINGS.waitsMax, DEFAULT_SETTINGS.watchesMax, DEFAULT_SETTINGS.stabilizeCallsMax],
  ['calls of one client', session.CALLS_MAX, session.WATCHES_MAX],
  ['one frame', rpc.FRAME_BYTES_MAX / MIB],
  ['silence that ends', rpc.STALL_BYTES_MIN / 1024, rpc.STALL_MS_MAX / 1_000],
  ['incarnations that a replica takes', RENEWALS_MAX],
  ['tombstones', CORE_LIMITS.tombstonesMax],
  ['conflicts after', CORE_LIMITS.conflictsMax, CORE_LIMITS.conflictBytesMax / MIB],
  ['age of a conflict', CORE_LIMITS.conflictMsMax / 24 / HOUR_MS],
  ['keys that one pull compares', CORE_LIMITS.compareKeys],
])('docs/reference/limits.md has the limits of the code: %s', (name, ...limits) => {
  const page = readFileSync(new URL('../../docs/reference/limits.md', import.meta.url), 'utf8');
  const row = page.split('\n').find((line) => line.startsWith(`| ${name}`));
  const numbers = row?.match(/\d[\d,]*/g)?.map((text) => Number(text.replaceAll(',', '')));
  expect(numbers).toEqual(expect.arrayContaining(limits));
});
