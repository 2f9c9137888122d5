import { expect, test } from 'vitest';
import { AddressBook, membersOf } from '../../../src/group/host/address-book.js';
import { GROUP_LIMITS } from '../../../src/group/host/limits.js';
import { Reachability } from '../../../src/group/host/reachability.js';
import { ORDER_NAMES } from '../../../src/group/raft/election-policy.js';
import { IDS, SimMembers } from './sim-members.js';

function expectCurrentAddresses(members, ids = IDS) {
  for (const id of ids) {
    expect(members.stateOf(id).members.map(({ address }) => address)).toEqual(IDS.map((one) => members.addressOf(one)));
  }
}

test('after all members move, two that were never linked form a quorum, also after a restart', () => {
  const members = new SimMembers();
  for (const id of IDS) members.kill(id);
  for (const id of IDS) members.move(id);
  members.links = new Map([
    ['b', ['a']],
    ['c', ['a']],
  ]);
  for (const id of IDS) members.start(id);
  members.world.sleep(10_000);
  members.put('b', 'moved');
  expectCurrentAddresses(members);

  for (const id of IDS) members.kill(id);
  members.links = new Map();
  for (const id of ['b', 'c']) members.start(id);
  members.put('b', 'restarted');
  expect(members.keys('c')).toEqual(['k', 'moved', 'restarted']);
  expectCurrentAddresses(members, ['b', 'c']);
});

test('members that move one at a time while running need no links, and may move twice', () => {
  const members = new SimMembers();
  for (const id of [...IDS, ...IDS]) {
    members.move(id);
    members.world.sleep(15_000);
    members.put(id);
    expectCurrentAddresses(members);
  }
});

test.each(ORDER_NAMES)(
  'with %s a leader that accepts no connections hands over, and keeps up as a follower',
  (order) => {
    const members = new SimMembers(GROUP_LIMITS, order);
    const { network } = members.world;
    const hidden = members.leader();
    const other = IDS.find((id) => id !== hidden);
    network.hide(network.host(hidden));
    members.world.sleep(15_000);
    const { leader } = members.stateOf(other);
    expect(IDS[leader - 1]).not.toBe(hidden);
    for (let i = 0; i < 20; i++) {
      members.put(other);
      members.world.sleep(1_000);
    }
    const { applied, progress, leader: still } = members.stateOf(IDS[leader - 1]);
    expect(still).toBe(leader);
    expect(progress.map(({ index }) => index)).toEqual([applied, applied]);
  },
);

const address = (host) => ({ host, port: 7070 });
const listed = IDS.map((replica, i) => ({
  number: i + 1,
  part: 'voter',
  replica,
  address: address(`${replica}.shop`),
}));
const logged = membersOf(listed);
const bookOf = (stored = []) =>
  new AddressBook(
    stored,
    () => null,
    () => undefined,
  );

test('leadership does not circle because one follower reaches nobody', () => {
  const reachability = new Reachability(1);
  for (let round = 0; round < 20; round++) {
    reachability.reported(2, []);
    reachability.reported(3, [1, 2]);
    reachability.nextRound(logged);
    expect(reachability.takeSuccessor(logged, () => true)).toBeNull();
  }
});

test('a host name stays in use, and in the log, when its member announces an IP address', () => {
  const book = bookOf();
  book.merge([{ replica: 'b', address: address('10.0.0.2'), moves: 1 }], logged, logged.get(1));
  expect(book.resolve(logged.get(2)).address).toEqual(address('b.shop'));
  expect(book.alternative(logged.get(2))).toEqual(address('10.0.0.2'));
  book.use(logged.get(2), address('10.0.0.2'));
  const shown = listed.map((member) => ({ ...member, ...book.resolve(logged.get(member.number)) }));
  expect(book.toLog(shown, logged)).toEqual(logged);
});

test('a member behind a forwarded port announces nothing until its listen address changes', () => {
  const book = bookOf();
  expect(book.locate(logged.get(1), address('172.17.0.2'), true)).toBe(false);
  const restarted = bookOf(book.stored(logged));
  expect(restarted.locate(logged.get(1), address('172.17.0.2'), false)).toBe(false);
  expect(restarted.gossip(logged)).toEqual([]);
  expect(restarted.locate(logged.get(1), address('172.17.0.9'), false)).toBe(true);
});

test('a member restored from an older copy supersedes the moves that it has forgotten', () => {
  const book = bookOf();
  book.locate(logged.get(1), address('new'), false);
  book.merge([{ replica: 'a', address: address('forgotten'), moves: 5 }], logged, logged.get(1));
  expect(book.gossip(logged)).toEqual([{ replica: 'a', address: address('new'), moves: 6 }]);
});
