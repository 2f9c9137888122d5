import { expect, test } from 'vitest';
import { notReadyReason } from '../../../src/server/metrics/readiness.js';

const PEER = {
  peer: 'hub',
  error: null,
  isTried: true,
  pulls: { ended: 1, failed: 0, writes: 0 },
  currentAgoMs: 5,
  left: 0,
  lag: null,
  aheadMs: 0,
};
const REPLICA = { refusal: null, isCatchingUp: false, takesTraffic: true, peers: [PEER] };
const DISK = { free: 2 ** 40, size: 2 ** 41, log: 0, table: 0, refusal: null };
const NEVER = { ...PEER, isTried: false, currentAgoMs: null };

test.each([
  ['all is well', {}, {}, null],
  ['it is alone', { peers: [] }, null, null],
  ['no peer can be reached', { peers: [{ ...NEVER, isTried: true, error: 'ERR_CONN' }] }, {}, null],
  ['one of its peers has answered', { peers: [PEER, { ...NEVER, peer: 'other' }] }, {}, null],
  ['it lacks a little', { peers: [{ ...PEER, left: 10_000 }] }, {}, null],
  ['it has asked nobody yet', { peers: [NEVER] }, {}, 'it has just started, and has not synced with hub yet'],
  [
    'it lacks much',
    { peers: [PEER, { ...PEER, peer: 'far', left: 10_001 }] },
    {},
    'it is catching up: about 10001 writes left from replica far',
  ],
  ['it rejoins', { isCatchingUp: true, takesTraffic: false }, {}, 'it is catching up'],
  ['it was asked to serve during its first sync', { isCatchingUp: true, peers: [{ ...PEER, left: 10_001 }] }, {}, null],
  ['writes fail', { refusal: 'the disk is full' }, {}, 'it rejects writes: the disk is full'],
  ['the disk is nearly full', {}, { free: 5.5 * 2 ** 20 }, 'its disk is full: 5 MiB are free, and it needs 32'],
  ['the disk is read-only', {}, { refusal: 'EROFS' }, 'its data directory is not writable: EROFS'],
])('%s', (_, replica, disk, why) => {
  expect(notReadyReason({ ...REPLICA, ...replica }, disk === null ? null : { ...DISK, ...disk })).toBe(why);
});
