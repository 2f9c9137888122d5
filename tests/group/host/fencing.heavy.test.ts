import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { merged, supersedes } from '../../../src/group/host/lineage.js';
import { openReplica } from '../../../src/server/library.js';
import { runHere } from '../../cli/here.js';

/* A restored group beside the returning members of the old one. */

const SLOW = { timeoutMs: 60_000 };
const FENCED = { code: 'ERR_GROUP', message: expect.stringContaining('is fenced') };
let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'barista-fencing-'));
  return () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
});

async function open(id, name = id, listen = 0, options = {}) {
  const replica = await openReplica({ id, listen, group: 'g', dataDir: join(folder, name), ...options });
  onTestFinished(() => replica.close());
  const { port } = replica.address;
  const again = (more = {}) => open(id, name, port, more);
  return Object.assign(replica, { port, at: `127.0.0.1:${port}`, again });
}

const at = (...replicas) => ['--at', replicas.map((replica) => replica.at).join(), '--timeout', '60s'];

async function must(...words) {
  const { status, out, error } = await runHere(words.flat());
  expect(status, error).toBe(0);
  return out;
}

/** Initializes a group, backs it up, writes once more, and stops it. */
async function lostGroup(...ids) {
  const members = await Promise.all(ids.map((id) => open(id)));
  await must('group', 'init', at(...members));
  await must('backup', join(folder, 'backup'), at(members[0]));
  await members[0].group.keys.put('late', 'write', SLOW);
  for (const member of members) await member.close();
  return members;
}

async function restored(name, port = 0, ...words) {
  await must('restore', join(folder, 'backup'), '--data-dir', join(folder, name), ...words);
  const member = await open('a', name, port);
  await must('group', 'init', at(member));
  return member;
}

/** Reads locally, so that only the members themselves can have caused the fence. */
const untilFenced = (member) =>
  expect
    .poll(() => member.group.keys.get('late', { read: 'here', timeoutMs: 200 }).catch((error) => error))
    .toMatchObject(FENCED);

test('old members that meet the restored group are fenced durably, and rejoin as status advises', async () => {
  const [oldA, oldB, oldC] = await lostGroup('a', 'b', 'c');
  const a = await restored('new', oldA.port);
  let b = await oldB.again();
  await untilFenced(b);
  await Promise.all([a.close(), b.close()]);
  // Only the fenced member can tell this one.
  b = await b.again();
  const c = await oldC.again();
  await untilFenced(c);
  await expect(b.group.keys.put('lock', 'mine', { timeoutMs: 500 })).rejects.toMatchObject(FENCED);
  expect(await must('group', 'status', at(b, c))).toMatch(/replaced by a restore.*is fenced.*group add/s);
  expect((await runHere(['group', 'init', ...at(b, c)])).error).toContain('is fenced');
  expect((await runHere(['group', 'rescue', '--yes', ...at(b)])).status).toBe(1);

  const leader = await a.again();
  const advice = new RegExp(`barista (group add ${b.at})`).exec(await must('group', 'status', at(leader, b)))[1];
  await must(advice.split(' '), at(leader));
  expect(await must('group', 'status', at(leader, b))).not.toContain('restore');
  expect(await b.group.keys.get('late', SLOW)).toBeUndefined();
  expect(existsSync(join(folder, 'b/group-before'))).toBe(true);
});

test('a member that was added after the restore fences too', async () => {
  const [, oldB, oldC] = await lostGroup('a', 'b', 'c');
  const a = await restored('new');
  const b = await open('b', 'new-b', oldB.port);
  await must('group', 'add', b.at, at(a));
  await Promise.all([a.close(), b.close()]);
  await b.again();
  await untilFenced(await oldC.again());
});

test('an old member is fenced when the restored group calls it', async () => {
  const [oldA] = await lostGroup('a');
  const a = await restored('new');
  const b = await open('b', 'new-b', oldA.port);
  await must('group', 'add', b.at, at(a));
  await b.close();
  await untilFenced(await oldA.again());
});

test('a client of both groups fences the old one, and writes only to the restored one', async () => {
  const [lost] = await lostGroup('a');
  const [a, old] = [await restored('new'), await lost.again()];
  expect((await old.group.keys.get('late', SLOW)).value).toBe('write');
  await using client = await connect({ endpoints: [old.at, a.at] });
  await client.group.keys.get('first', SLOW);
  await untilFenced(old);
  await client.group.keys.put('lock', 'mine', SLOW);
  expect((await a.group.keys.get('lock', SLOW)).value).toBe('mine');
});

test('a later restore fences an earlier one, a clone fences nothing, and an operator can return to fenced data', async () => {
  const [lost] = await lostGroup('a');
  const [old, clone] = [await lost.again(), await restored('clone', 0, '--clone')];
  await must('group', 'status', at(old, clone));
  await old.group.keys.put('still', 'serving', SLOW);
  const [first, second] = [await restored('first'), await restored('second')];
  await must('group', 'status', at(old, clone, first, second));
  for (const member of [old, first]) await untilFenced(member);
  for (const member of [clone, second]) await member.group.keys.put('still', 'serving', SLOW);

  await old.close();
  const back = await old.again({ newIncarnation: true });
  await must('group', 'init', at(back));
  await must('group', 'status', at(second, back));
  await untilFenced(second);
  expect((await back.group.keys.get('late', SLOW)).value).toBe('write');
});

test('only a later generation with a common ancestor supersedes a group', () => {
  const restoredGroup = { id: 'r', generation: 9, ancestors: ['g'] };
  const others = [
    { id: 'g', generation: 0, ancestors: [] },
    { id: 'rescued', generation: 0, ancestors: ['g'] },
    { id: 'unrelated', generation: 0, ancestors: [] },
    { id: 'r', generation: 1, ancestors: ['g'] },
    { id: 'later', generation: 10, ancestors: ['g'] },
  ];
  expect(others.filter((other) => supersedes(restoredGroup, other)).map(({ id }) => id)).toEqual(['g', 'rescued']);
  const many = merged(Array.from({ length: 100 }, (_, i) => `${i}`));
  expect([many.length, many[0], many.at(-1)]).toEqual([32, '0', '99']);
});
