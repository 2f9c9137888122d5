import { expect, test } from 'vitest';
import { GROUP_LIMITS } from '../../../src/group/host/limits.js';
import { IDS, SimMembers } from './sim-members.js';

/* A group that remembers four clients, on virtual time. */

const CLIENTS = 4;
const FORGOTTEN = { result: { kind: 'fault', fault: 'forgotten' } };

class Members extends SimMembers {
  others = 0;

  constructor(limits = {}) {
    super({ ...GROUP_LIMITS, state: { clientsMax: CLIENTS }, ...limits });
  }

  /** A put that is made now, and can be sent at any time. */
  request(client, { path = client, clientTime = 1, answered = clientTime, at = this.leader() } = {}) {
    const changes = [{ kind: 'put', path, value: new Uint8Array(1), version: null }];
    const action = { kind: 'change', space: 'keys', changes };
    return { client, clientTime, answered, action, since: this.stateOf(at).applied, budgetMs: 5_000 };
  }

  /** Fills the cache with other clients. */
  evict(at = this.leader()) {
    for (let i = 0; i < CLIENTS; i++) this.ask(at, 'agree', this.request(`other-${++this.others}`, { at }));
  }

  /** The number of times that a key was put. */
  countOf(path, at = 'a') {
    return this.ask(at, 'readNode', { space: 'keys', path, at: 'current', budgetMs: 5_000 }).node?.version ?? 0;
  }
}

test('a retry gets its result while the client is remembered, and is never executed afterwards', () => {
  const members = new Members();
  const request = members.request('ben');
  const first = members.ask('b', 'agree', request);
  expect(members.ask('c', 'agree', request)).toEqual(first);
  members.evict();
  for (const id of IDS) expect(members.ask(id, 'agree', request)).toMatchObject(FORGOTTEN);
  expect(members.ask('b', 'changeMany', { commands: [request], budgetMs: 5_000 })).toMatchObject([FORGOTTEN]);
  expect(members.countOf('ben')).toBe(1);
});

test('a late duplicate is not executed after a later request has brought its client back', () => {
  const members = new Members();
  const request = members.request('ben');
  members.ask('a', 'agree', request);
  members.evict();
  members.ask('a', 'agree', members.request('ben', { path: 'later', clientTime: 2, answered: 1 }));
  expect(members.ask('a', 'agree', request)).toMatchObject(FORGOTTEN);
  expect([members.countOf('ben'), members.countOf('later')]).toEqual([1, 1]);
});

test('a request is executed if only older results were evicted, or its client has never been', () => {
  const members = new Members();
  members.evict();
  const recent = members.request('ben');
  members.evict();
  members.ask('a', 'agree', recent);
  const slow = members.request('ben', { clientTime: 2 });
  for (let i = 0; i < 3 * CLIENTS; i++) {
    members.ask('a', 'agree', members.request('ben', { path: 'busy', clientTime: 3 + i, answered: 2 }));
    members.ask('a', 'agree', members.request(`short-${i}`));
  }
  members.ask('a', 'agree', slow);
  expect(members.countOf('ben')).toBe(2);
});

test('a refused request is executed with the index of the refusal', () => {
  const members = new Members();
  members.evict();
  const request = { ...members.request('ben'), since: 0 };
  const refusal = members.ask('c', 'agree', request);
  expect([refusal.isStale, members.countOf('ben')]).toEqual([true, 0]);
  members.ask('c', 'agree', { ...request, since: refusal.index });
  expect(members.countOf('ben')).toBe(1);
});

test.each([
  ['the log', {}],
  ['a snapshot', { entriesKept: 2 }],
])('every leader refuses the retry after a restart from %s', (_, limits) => {
  const members = new Members(limits);
  const request = members.request('ben');
  members.ask('a', 'agree', request);
  const leader = members.leader();
  const away = IDS.find((id) => id !== leader);
  members.kill(away);
  members.evict(leader);
  for (let i = 0; i < 20; i++) members.put(leader);
  for (const id of IDS) if (id !== away) members.kill(id);
  for (const id of IDS) members.start(id);
  for (const [i, id] of IDS.entries()) {
    members.world.sleep(5_000);
    if (members.leader() !== id) members.ask(members.leader(), 'handOver', i + 1);
    members.world.sleep(3_000);
    expect(members.leader()).toBe(id);
    expect(members.ask(id, 'agree', request)).toMatchObject(FORGOTTEN);
  }
  expect(members.countOf('ben')).toBe(1);
});

test('a retry does not enter the log behind its original and the entries that evict it', () => {
  const members = new Members();
  const leader = members.leader();
  const request = members.request('ben');
  const others = Array.from({ length: CLIENTS }, (_, i) => members.request(`other-${i}`));
  members.ask(leader, 'changeMany', { commands: [request, ...others, request], budgetMs: 5_000 });
  expect(members.countOf('ben')).toBe(1);
});

test('a rescued group executes a request from the lost part of its log once', () => {
  const members = new Members();
  const leader = members.leader();
  const [survivor, other] = IDS.filter((id) => id !== leader);
  members.kill(survivor);
  for (let i = 0; i < 30; i++) members.put(leader);
  const request = members.request('ben', { at: leader });
  for (const id of [leader, other]) members.kill(id);
  members.start(survivor);
  members.world.sleep(3_000);
  members.ask(survivor, 'rescue', { id: 'x', newId: 'y' });
  expect(members.ask(survivor, 'agree', request).index).toBeGreaterThan(request.since);
  members.evict(survivor);
  expect(members.ask(survivor, 'agree', request)).toMatchObject(FORGOTTEN);
  expect(members.countOf('ben', survivor)).toBe(1);
});
