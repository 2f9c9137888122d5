import { expect, test } from 'vitest';
import { seededRandom } from '../../../src/base/random.js';
import { MULTI_PAXOS, RAFT } from '../../../src/group/raft/election-policy.js';
import { MEMBER_LIMITS } from '../../../src/group/raft/limits.js';
import { Member } from '../../../src/group/raft/member.js';

const MEMBERS = new Map([1, 2, 3].map((number) => [number, { part: 'voter', name: `${number}` }]));
const entry = (index, epoch) => ({ index, epoch, command: new Uint8Array([index]), members: null });

function memberWith(entries, members = MEMBERS, limits = MEMBER_LIMITS, order = RAFT) {
  return new Member({
    self: 1,
    order,
    limits,
    random: seededRandom(1),
    state: { epoch: 1, votedFor: null },
    snapshot: { index: 0, epoch: 0, members },
    entries,
    applied: 0,
    now: 0,
  });
}

/** Does the work of all batches at once, and returns them. */
function work(member) {
  const batches = [];
  for (let batch = member.take(); batch !== null; batch = member.take()) {
    batches.push(batch);
    member.persisted(batch.number);
  }
  return batches;
}

function elected(entries, limits, members = MEMBERS) {
  const member = memberWith(entries, members, limits);
  member.tick(10_000);
  for (const isPreVote of [true, false]) {
    work(member);
    member.receive(2, { kind: 'support', epoch: 2, isPreVote, isGranted: true, last: { index: 0, epoch: 0 } }, 10_000);
  }
  expect(member.isLeader).toBe(true);
  work(member);
  return member;
}

const taken = (index) => ({
  kind: 'appended',
  epoch: 2,
  isAccepted: true,
  index,
  before: index,
  round: 0,
  isWaiting: false,
});

test('an entry of an earlier epoch is committed only with one of the current epoch', () => {
  const member = elected([entry(1, 1)]);
  member.receive(2, taken(1), 10_000);
  expect(member.committed).toBe(0);
  member.receive(2, taken(2), 10_000);
  expect(member.committed).toBe(2);
});

test('a leader counts itself towards a quorum only for entries on its disk', () => {
  const member = elected([]);
  member.receive(2, taken(1), 10_000);
  work(member);
  member.propose(new Uint8Array([7]));
  const batch = member.take();
  member.receive(2, taken(2), 10_000);
  expect(member.committed).toBe(1);
  member.persisted(batch.number);
  expect(member.committed).toBe(2);
});

test('a single member elects itself', () => {
  const member = memberWith([], new Map([[1, { part: 'voter', name: '' }]]));
  member.tick(10_000);
  work(member);
  expect([member.isLeader, member.committed]).toEqual([true, 1]);
  expect(member.propose(new Uint8Array([7]))).toEqual({ index: 2, epoch: 2 });
  expect(work(member).flatMap(({ committed }) => committed)).toMatchObject([
    { index: 2, command: new Uint8Array([7]) },
  ]);
});

test('an entry lost on its way to a follower whose log is unknown is sent again', () => {
  const limits = { ...MEMBER_LIMITS, messagesMax: 1 };
  const member = elected([], limits);
  // The first entry never arrives, and the follower has the start of the log in common with the leader.
  member.tick(10_060);
  member.receive(2, { ...taken(0), round: 1 }, 10_070);
  const brought = work(member).flatMap(({ send }) => send.filter(({ to }) => to === 2));
  expect(brought.flatMap(({ message }) => message.entries ?? [])).toMatchObject([{ index: 1 }]);
});

test('a witness learns of an entry only once it is durable at the leader, which alone can replicate it', () => {
  const witness = { part: 'witness', name: '3' };
  const member = elected([], MEMBER_LIMITS, new Map([...MEMBERS, [3, witness]]));
  for (const number of [2, 3]) member.receive(number, taken(1), 10_000);
  work(member);
  member.propose(new Uint8Array([7]));
  const receivers = ({ send }) => send.filter(({ message }) => message.entries?.length > 0).map(({ to }) => to);
  const batch = member.take();
  expect(receivers(batch)).toEqual([2]);
  member.persisted(batch.number);
  expect(receivers(member.take())).toEqual([3]);
});

test('a late snapshot replaces nothing newer', () => {
  const member = memberWith([]);
  const piece = (index) => ({
    ...{ kind: 'piece', epoch: 2, snapshot: { index, epoch: 1, members: MEMBERS } },
    ...{ offset: 0, bytes: new Uint8Array([1]), isLast: true },
  });
  member.receive(2, piece(10), 1);
  expect(work(member).flatMap(({ chunks }) => chunks)).toHaveLength(1);
  member.receive(2, piece(5), 2);
  expect(work(member).flatMap(({ chunks }) => chunks)).toHaveLength(0);
  expect(member.last.index).toBe(10);
});

test('a membership change waits until the previous one is committed', () => {
  const member = elected([]);
  member.receive(2, taken(1), 10_000);
  const withLearner = new Map([...MEMBERS, [4, { part: 'learner', name: '4' }]]);
  expect(member.proposeMembers(withLearner)?.index).toBe(2);
  expect(member.proposeMembers(MEMBERS)).toBeNull();
  work(member);
  member.receive(2, taken(2), 10_000);
  expect(member.proposeMembers(MEMBERS)?.index).toBe(3);
});

test('a leader that loses its quorum steps down, and fails its reads', () => {
  const member = elected([]);
  member.receive(2, taken(1), 10_000);
  expect(member.read(5)).toBe(true);
  member.tick(12_000);
  member.tick(14_000);
  expect(member.isLeader).toBe(false);
  expect(work(member).flatMap(({ lostReads }) => lostReads)).toEqual([5]);
  expect(member.propose(new Uint8Array())).toBeNull();
});

test('an isolated leader steps down, however often a leadership transfer is requested', () => {
  const member = elected([]);
  for (let now = 10_000; now <= 12_000; now += 25) {
    member.tick(now);
    member.transferLeadership(2);
    work(member);
  }
  expect(member.isLeader).toBe(false);
});

test('a member whose removal is uncommitted is elected again if it alone has the last entries', () => {
  const [, ...others] = MEMBERS;
  const removal = { index: 2, epoch: 1, command: null, members: new Map(others) };
  const member = memberWith([entry(1, 1), removal]);
  member.tick(10_000);
  for (const isPreVote of [true, false]) {
    for (const from of [2, 3]) {
      work(member);
      expect(member.isLeader).toBe(false);
      member.receive(
        from,
        { kind: 'support', epoch: 2, isPreVote, isGranted: true, last: { index: 0, epoch: 0 } },
        10_000,
      );
    }
  }
  expect(member.isLeader).toBe(true);
  work(member);
  for (const from of [2, 3]) member.receive(from, taken(3), 10_000);
  expect([member.committed, member.isLeader]).toEqual([3, false]);
  member.tick(20_000);
  expect(work(member).flatMap(({ responses }) => responses)).toEqual([]);
});

test.each([
  ['an older log cannot keep', 0, true],
  ['the same log keep', 1, false],
])('candidates with %s a voter from campaigning', (_, index, campaigns) => {
  const member = memberWith([entry(1, 1)], MEMBERS, MEMBER_LIMITS, MULTI_PAXOS);
  const sent = [];
  for (let now = 100; now <= 5_000; now += 100) {
    const last = { index, epoch: index };
    const ask = { kind: 'ask', epoch: member.epoch + 1, isPreVote: false, isTransfer: false, last };
    member.receive(now % 200 === 0 ? 2 : 3, ask, now);
    member.tick(now);
    sent.push(...work(member).flatMap(({ responses }) => responses.map(({ message }) => message.kind)));
  }
  expect(sent.includes('ask')).toBe(campaigns);
});
