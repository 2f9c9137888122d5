import { expect, test } from 'vitest';
import { groupStatusJson, groupStatusLines } from '../../src/cli/group/group-status.js';
import { awaitedBeforeRemoval } from '../../src/client/group/postgres-members.js';
import { checkPostgresVersions } from '../../src/group/host/postgres-command.js';

const members = ['a', 'b', 'c'].map((replica, i) => ({
  number: i + 1,
  part: 'voter',
  replica,
  address: { host: 'h', port: i + 1 },
}));

const SERVES = { port: 5432, epoch: 3, version: 2, hasData: true, role: 'serves' };
const FOLLOWS = { ...SERVES, role: 'follows' };
const PREPARES = { ...SERVES, role: 'prepares' };
const EMPTY = { ...PREPARES, hasData: false };
const DOWN = null;

function reportOf(...states) {
  const state = { group: 'shop', id: 'x', number: 1, leader: 1, members, applied: 9, progress: [] };
  const answers = states.flatMap((postgres, i) =>
    postgres === DOWN ? [] : [[i + 1, { ...state, number: i + 1, postgres }]],
  );
  return { state, answers: new Map(answers) };
}

test.each([
  ['all follow', [SERVES, FOLLOWS, FOLLOWS], []],
  ['it is the primary, and another is copying', [SERVES, FOLLOWS, EMPTY], ['c']],
  ['it is a standby, and another is not following', [FOLLOWS, PREPARES, SERVES], ['b']],
  ['another runs no PostgreSQL', [SERVES, FOLLOWS, undefined], ['c']],
  ['an election is in progress', [PREPARES, PREPARES, PREPARES], ['b', 'c']],
  ['it is of an older version', [{ port: 5432, epoch: 3, role: 'follows' }, SERVES, EMPTY], ['c']],
  ['it is down', [DOWN, SERVES, EMPTY], []],
  ['another is down', [SERVES, FOLLOWS, DOWN], []],
  ['it has no database', [EMPTY, PREPARES, EMPTY], []],
  ['it is not following itself', [PREPARES, SERVES, EMPTY], []],
])('the voters that a removal waits for when %s', (_, states, awaited) => {
  expect(awaitedBeforeRemoval(reportOf(...states), 'a')).toEqual(awaited);
});

test('the status escapes the text that members report', () => {
  const report = reportOf({ ...SERVES, problem: 'x\n\u001b[2J', pendingRestart: ['y\u009b'] }, FOLLOWS, FOLLOWS);
  const notices = groupStatusLines(report).filter((line) => line.startsWith('notice'));
  expect(notices).toEqual([expect.stringContaining('x\\n\\u001b[2J'), expect.stringContaining('y\\u009b')]);
  expect(JSON.stringify(groupStatusJson(report))).toMatch(/^[ -~]*$/);
});

test('commands are refused while a member of version 1 answers', () => {
  expect(() => checkPostgresVersions([['a', SERVES]])).not.toThrow();
  expect(() =>
    checkPostgresVersions([
      ['a', SERVES],
      ['b', { ...FOLLOWS, version: undefined }],
    ]),
  ).toThrow(expect.objectContaining({ code: 'ERR_GROUP' }));
});
