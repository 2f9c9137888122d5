import { expect, test } from 'vitest';
import { BaristaError } from '../../../../src/base/errors.js';
import { fail, succeed } from '../../../../src/base/outcome.js';
import { runTask } from '../../../../src/group/postgres/failover/task.js';
import { Term } from '../../../../src/group/postgres/failover/term.js';

/** The only member, whose server has been restarted in place. */
function restarted() {
  const view = { id: 'x', self: 1, voters: [1], members: [1] };
  const record = { epoch: 2, established: 2, isReady: true, port: 5, voters: [1], leased: [], xid: 900 };
  const state = { events: [], hasQuorum: true, now: 0, xid: 1_000, rate: 0 };
  const server = {
    primaryStatus(_config, flushes, done) {
      if (flushes) state.events.push('commit');
      done(succeed({ isConfigured: true, flushed: 1, standbys: new Map(), xid: state.xid }));
    },
    skipXids(_xid, done) {
      state.events.push('skip');
      state.xid += 20_000;
      done(succeed(state.xid));
    },
  };
  const group = {
    write(_before, next, done) {
      if (!state.hasQuorum) return done(fail(new BaristaError('ERR_NO_MAJORITY', 'no quorum')));
      Object.assign(record, next);
      done(succeed(true));
    },
  };
  const term = new Term({ server, group, clock: { now: () => state.now }, port: 5 }, { epoch: 2, since: 0 });
  const steps = (count) => {
    for (let i = 0; i < count; i++) {
      state.now += 2_000;
      state.xid += 2 * state.rate;
      term.renew(state.now);
      runTask(term.step({ ...record }, view), () => undefined);
    }
  };
  return { term, record, state, steps };
}

test('a primary skips IDs once, and commits nothing until the record has them', () => {
  const { term, record, state, steps } = restarted();
  state.hasQuorum = false;
  steps(10);
  expect([state.events, term.hasSkippedXids, term.gate]).toEqual([['skip'], false, 'held']);
  state.hasQuorum = true;
  steps(3);
  expect([state.events, record.xid, term.gate]).toEqual([['skip', 'commit'], 21_000, 'open']);

  term.restarted();
  steps(3);
  expect([state.events.slice(2), record.xid]).toEqual([['skip', 'commit'], 41_000]);
});

test('held responses are released under a load that updates the record at each step', () => {
  const { term, record, state, steps } = restarted();
  steps(3);
  state.rate = 50_000;
  term.hold();
  steps(1);
  expect(term.gate).toBe('open');
  expect(record.xid).toBeGreaterThan(state.xid);
});
