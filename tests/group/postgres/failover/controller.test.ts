import { expect, test } from 'vitest';
import { seededRandom } from '../../../../src/base/random.js';
import { FailoverController } from '../../../../src/group/postgres/failover/controller.js';

const HOLDER = { port: 1, epoch: 4, role: 'prepares', version: 2, hasData: true };
const EMPTY = { ...HOLDER, hasData: false };
const at = (timeline, lsn) => ({ ...HOLDER, position: { timeline, lsn } });

/** Returns the record that member 1 writes as the leader, long after its election; null if it writes none. */
function decision(record, states, voters = states.map((_, i) => i + 1)) {
  let [written, now] = [null, 0];
  const group = {
    ask: (number, done) =>
      done(states[number - 1] === null ? 'silent' : { state: states[number - 1], hasLeader: true }),
    write: (_, next) => {
      written = next;
    },
  };
  const controller = new FailoverController({ group, clock: { now: () => now }, random: seededRandom(1), log: {} });
  const members = states.map((_, i) => i + 1);
  const view = { id: 'group', self: 1, isLeader: true, voters, members, hasFault: false };
  for (now of [0, 60_000]) controller.tick(view, record, states[0]);
  return written;
}

function vacant(voters, more) {
  const secret = { secret: 's', secretHolders: voters };
  return {
    epoch: 4,
    primary: null,
    leased: [],
    isFounded: true,
    established: 3,
    group: 'group',
    voters,
    ...secret,
    ...more,
  };
}

test.for([
  ['several members have one', [HOLDER, HOLDER, EMPTY], undefined],
  ['a learner has one too', [HOLDER, HOLDER], [1]],
  ['a member that may have one is silent', [HOLDER, EMPTY, null], undefined],
  ['a learner is silent', [EMPTY, null], [1]],
])('no database is adopted or created while %s', ([, states, voters]) => {
  expect(decision(null, states, voters)).toBeNull();
});

test('the only database is adopted', () => {
  expect(decision(null, [EMPTY, HOLDER, EMPTY])).toMatchObject({ adopter: 2 });
});

test('a timeline that no primary began is not elected, even if a member of an earlier version reports it', () => {
  expect(decision(vacant([1, 2, 3]), [at(3, 90), at(4, 10), null])).toBeNull();
  expect(decision(vacant([1, 2, 3]), [at(3, 90), at(4, 10), at(3, 80)])).toMatchObject({ primary: 1 });
});

test.for([
  [1, 'they are settled', { epoch: 3, voters: [1, 2] }],
  [undefined, 'it has just joined', { epoch: 3, voters: [2] }],
  [undefined, 'a primary of an earlier version has served since they were settled', { epoch: 2, voters: [1, 2] }],
])('the survivor of two voters makes the primary %s if %s', ([primary, , settled]) => {
  expect(decision(vacant([1, 2], { settled }), [at(3, 90), EMPTY])?.primary).toBe(primary);
});

const full = (lsn) => ({ ...at(3, lsn), fault: 'the disk is full', lacksSpace: true });

test.for([
  [2, 'the others are a quorum', [full(90), at(3, 80), at(3, 70)]],
  [2, 'another has as much WAL', [full(90), at(3, 90), null]],
  [1, 'it may have the only reported copy of a commit', [full(90), at(3, 80), null]],
])('member 1 has a fault, and member %i is elected if %s', ([primary, , states]) => {
  expect(decision(vacant([1, 2, 3]), states).primary).toBe(primary);
});

test('after a rescue, the most WAL wins despite a fault', () => {
  expect(decision(vacant([1, 2, 3], { group: 'former' }), [full(90), at(3, 80), at(3, 70)]).primary).toBe(1);
});

test('a record without a secret gets one although members are silent, and one with a secret keeps it', () => {
  const states = [at(3, 90), null, null];
  expect(decision(vacant([1, 2, 3], { secret: undefined }), states).secret).toMatch(/^[0-9a-f]{64}$/);
  expect(decision(vacant([1, 2, 3]), states)).toBeNull();
});
