import { expect, test } from 'vitest';
import { succeed } from '../../../../src/base/outcome.js';
import { Standby } from '../../../../src/group/postgres/failover/standby.js';
import { runTask } from '../../../../src/group/postgres/failover/task.js';

const VIEW = { id: 'group', self: 2 };
const RECORD = { epoch: 3, primary: 1, isReady: true, history: [[1, 100]] };

/** A standby on a stub server. `copies` has, for each copy, its time and whether it has kept the old data. */
function standbyWith(dataStatus, more = {}) {
  const [copies, time] = [[], { ms: 0 }];
  const server = {
    ...{ role: 'standby', hasData: true, fault: null, gap: null, dataStatus, ...more },
    fence: () => undefined,
    save: (next) => Object.assign(server, { dataStatus: next }),
    stop: (_, done) => done(succeed()),
    replayed: (_, done) => done(succeed(server.found ?? null)),
    copy: (_upstream, _status, keepsOld, done) => done(succeed(copies.push([time.ms, keepsOld]))),
  };
  const log = { info: () => undefined, warn: () => undefined };
  const standby = new Standby({ server, clock: { now: () => time.ms }, log });
  const step = (record = RECORD) => runTask(standby.step(record, VIEW), ({ ok }) => expect(ok).toBe(true));
  return { standby, server, copies, time, step };
}

test.for([
  [2, true],
  [3, false],
])('after an interrupted rewind to timeline %i, the old data is kept: %s', ([rewindsTo, isKept]) => {
  const { step, copies } = standbyWith({ followed: 0, counts: false, rewindsTo });
  step();
  expect(copies).toEqual([[0, isKept]]);
});

test('a standby that stays stranded sets data aside less and less often', () => {
  const { step, copies, time } = standbyWith({ followed: 1, counts: true }, { isStranded: true });
  for (; time.ms < 300_000; time.ms += 1_000) step();
  expect(copies).toEqual([0, 30_000, 90_000, 210_000].map((ms) => [ms, true]));
});

test('a standby reports no position until it has replayed beyond a gap', () => {
  const { step, standby, server } = standbyWith({ followed: 1, counts: true, floor: { timeline: 1, lsn: 0 } });
  const reported = (lsn, hasGap) => {
    server.found = { position: { timeline: 1, lsn }, system: null, target: 1, hasGap };
    step({ ...RECORD, primary: null });
    return standby.position?.lsn;
  };
  expect([reported(50, true), reported(50, false), reported(90, false)]).toEqual([undefined, undefined, 90]);
});

test.for([
  ['in an election', { ...RECORD, primary: null }],
  ['under a new primary', RECORD],
])('a gap that shows %s is remembered after a restart', ([, record]) => {
  const dataStatus = { followed: 1, counts: true, floor: { timeline: 1, lsn: 0 } };
  const before = standbyWith(dataStatus, { gap: { timeline: 1, lsn: 50 } });
  before.step(record);

  const { step, standby, server } = standbyWith(before.server.dataStatus);
  server.found = { position: { timeline: 1, lsn: 50 }, system: null, target: 1, hasGap: false };
  step({ ...RECORD, primary: null });
  expect([standby.position, standby.hasLostWal]).toEqual([null, true]);
});
