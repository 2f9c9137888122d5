import { expect, test } from 'vitest';
import { groupStatusJson, groupStatusLines } from '../../src/cli/group/group-status.js';
import { rescuePlan } from '../../src/client/group/rescue-plan.js';

const members = ['a', 'b', 'c'].map((replica, i) => ({
  number: i + 1,
  part: 'voter',
  replica,
  address: { host: 'h', port: i + 1 },
}));
const stateOf = (number, more = {}) => ({
  group: 'shop',
  id: 'x',
  number,
  leader: 1,
  members,
  applied: 5_000,
  last: 5_000,
  flushMs: 2,
  progress: [],
  ...more,
});
const leading = stateOf(1, {
  progress: [
    { number: 2, index: 5_000, silentMs: 9 },
    { number: 3, index: 900, silentMs: 70_400 },
  ],
});
const report = (state, ...others) => ({ state, answers: new Map([state, ...others].map((own) => [own.number, own])) });

test('a healthy group is shown with one line per member', () => {
  const state = { ...leading, progress: leading.progress.map((one) => ({ ...one, index: 5_000 })) };
  expect(groupStatusLines(report(state, stateOf(2), stateOf(3)))).toEqual([
    'group shop, applied index 5000',
    '  a  h:1  voter  leads',
    '  b  h:2  voter  match index 5000',
    '  c  h:3  voter  match index 5000',
  ]);
});

test('the JSON says why a group is awake, and names PostgreSQL at any member', () => {
  const state = { ...leading, awakeReason: 'member' };
  expect(groupStatusJson(report(state, stateOf(2)))).toMatchObject({ awakeReason: 'member' });
  const postgres = { role: 'standby', port: 5_432 };
  expect(groupStatusJson(report(state, stateOf(2, { postgres })))).toMatchObject({ awakeReason: 'postgres' });
  expect(groupStatusJson(report({ ...leading, isQuiet: true }))).not.toHaveProperty('awakeReason');
});

test('a leader that does not respond is not called alive while the group is quiet', () => {
  const lines = groupStatusLines(report(stateOf(2, { isQuiet: true }), stateOf(3, { isQuiet: true })));
  expect(lines.at(-1)).toBe('notice  a does not respond at h:1: start it, or check the address and the firewall');
});

test.each([
  [
    'that is away',
    [],
    'c does not respond, last seen 70 s ago: start it, or if it is permanently lost: barista group replace',
  ],
  ['that lost its data', [stateOf(3, { id: null })], 'c has lost its data: barista group replace c --by h:3'],
  ['without room on its disk', [stateOf(3, { fault: 'ERR_STORAGE' })], 'c is inactive because its disk is full'],
  ['without its databases', [stateOf(3, { copying: ['shop', 'till'] })], 'c is copying shop, till from another member'],
  ['with a slow disk', [stateOf(3, { flushMs: 300 })], 'c has a slow disk'],
  ['that is far behind', [stateOf(3)], 'c is 4100 entries behind'],
])('a member %s is named, with what to do', (_, own, notice) => {
  const { notices, waitsFor } = groupStatusJson(report(leading, stateOf(2), ...own));
  expect(notices).toEqual([expect.stringContaining(notice)]);
  expect(waitsFor).toEqual([]);
});

test('a revocation that has not reached the leader is reported with the members that lack it', () => {
  const { members, notices } = groupStatusJson(report(leading, stateOf(2, { revoked: [3] }), stateOf(3)));
  expect(members.map(({ trouble }) => trouble)).toEqual([null, null, 'revoked']);
  expect(notices).toEqual([
    expect.stringContaining('barista group remove c'),
    expect.stringContaining('c may still receive data from a, where'),
  ]);
});

test('a group without a quorum shows which members it waits for, and where to rescue it', () => {
  const alone = stateOf(3, { leader: null });
  const { leader, waitsFor, notices } = groupStatusJson(report(alone));
  expect({ leader, waitsFor }).toEqual({ leader: null, waitsFor: ['a', 'b'] });
  expect(notices[0]).toBe(
    'the group has no quorum and rejects writes: it is waiting for a, b. If a majority is permanently lost: barista group rescue --at h:3',
  );
});

test('a rescue is refused while the group is available, or if another member has a longer log', () => {
  const alone = stateOf(3, { leader: null });
  expect(rescuePlan(alone, report(alone)).plan.join('\n')).toContain('lost: any writes that a and b committed');
  expect(() => rescuePlan(alone, report(alone, stateOf(2, { leader: null })))).toThrow('has a quorum');
  expect(() => rescuePlan(stateOf(3), report(leading, stateOf(3)))).toThrow('has a quorum');
  const five = [...members, { ...members[0], number: 4, replica: 'd' }, { ...members[0], number: 5, replica: 'e' }];
  const low = stateOf(3, { leader: null, members: five, last: 10 });
  const high = stateOf(2, { leader: null, members: five, last: 11 });
  expect(() => rescuePlan(low, report(low, high))).toThrow('b is more up to date than c');
  // A partitioned leader may have a long uncommitted log.
  const later = { ...low, lastEpoch: 2 };
  expect(rescuePlan(later, report(later, { ...high, lastEpoch: 1 })).id).toBe('x');
});
