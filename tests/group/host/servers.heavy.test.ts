import { once } from 'node:events';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { GroupAdmin } from '../../../src/client/group/group-admin.js';
import { runHere } from '../../cli/here.js';
import { CLI } from '../../support/barista.js';
import { Servers } from './servers.js';

/* A group of real processes, driven from a shell as its users do. */

const servers = new Servers('group', ['a', 'b', 'c']);
let at = '';

async function barista(...words) {
  const { status, out, error } = await runHere(words, { env: { BARISTA_AT: at } });
  return status === 0 ? out.replace(/\n$/, '') : `${status} ${error.split('\n')[0]}`;
}

const status = async () => JSON.parse(await barista('group', 'status', '--json'));

beforeAll(async () => {
  await servers.start();
  ({ at } = servers);
});

afterAll(() => servers.end());

test('a group is initialized once, commits, survives its leader, and replaces a member', async () => {
  expect(await barista('tree', 'create', '/config')).toContain('1 barista: ERR_GROUP');
  expect(await barista('group', 'init')).toMatch(/^group shop has 3 members; [abc] leads$/);
  expect(await barista('group', 'init')).toContain('is already initialized');
  expect(await barista('tree', 'create', '/config', 'green')).toBe('');
  expect(await barista('tree', 'set', '/config', 'blue', '--if-version', '7')).toContain('has a different version, 1');

  // A member is removed only if the one that takes its place can be reached, and nobody waits for a group that is not there.
  expect(await barista('group', 'replace', 'a', '--by', '127.0.0.1:1')).toContain('cannot connect to 127.0.0.1:1');
  expect((await status()).members).toHaveLength(3);
  expect(await barista('group', 'remove', 'a', '--at', '127.0.0.1:1')).toContain('cannot connect to 127.0.0.1:1');

  const { leader } = await status();
  servers.kill(leader);
  expect(await barista('tree', 'set', '/config', 'blue', '--if-version', '1')).toBe('');
  expect((await status()).leader).not.toBe(leader);
  expect(await barista('tree', 'get', '/config')).toBe('blue');

  await servers.restart(leader);
  const added = await servers.run('d', 0);
  expect(await barista('group', 'replace', leader, '--by', added)).toContain('replica d joined group shop');
  const { members } = await status();
  expect(members.map(({ id, part }) => `${id} ${part}`).sort()).toEqual(
    ['a', 'b', 'c', 'd'].filter((id) => id !== leader).map((id) => `${id} voter`),
  );
  at = added;
  expect(await barista('tree', 'get', '/config', '--here')).toBe('blue');
});

test('a member whose addition was interrupted counts once it is added again', async () => {
  const address = await servers.run('e', 0);
  const [here, there] = [at, address].map((text) => ({ host: '127.0.0.1', port: Number(text.split(':')[1]) }));
  const work = new GroupAdmin({ at: [here], timeoutMs: 60_000, tls: null });
  vi.spyOn(work, 'promote').mockRejectedValue(new Error('cut short'));
  await expect(work.add(there, 'voter')).rejects.toThrow('cut short');
  work.close();
  const partOf = (members) => members.find(({ id }) => id === 'e').part;
  expect(partOf((await status()).members)).toBe('learner');
  // One slow flush also causes a notice, which only further writes clear.
  const notices = () => barista('group-keys', 'put', 'k', 'v').then(async () => (await status()).notices);
  await expect
    .poll(notices)
    .toEqual([`e is not a voter yet: barista group add ${address} promotes it when it has caught up`]);
  expect(await barista('group', 'add', address)).toBe('replica e joined group shop');
  expect(partOf((await status()).members)).toBe('voter');
  expect(await barista('group', 'add', address)).toContain('replica e is already a member');
  expect(await barista('group', 'remove', 'e')).toContain('was removed');
});

test('a removed member is added again, and its old log is set aside', async () => {
  const address = `127.0.0.1:${servers.running.get('e').port}`;
  expect(await barista('group', 'add', address)).toBe('replica e joined group shop');
  expect(await barista('tree', 'get', '/config', '--here', '--at', address)).toBe('blue');
  expect(
    readdirSync(join(servers.folder, 'e'), { recursive: true }).filter((name) => name.endsWith('member.json')),
  ).toHaveLength(2);
  expect(await barista('group', 'remove', 'e')).toContain('was removed');
});

test('leadership is transferred to a reachable member', async () => {
  const { leader, members } = await status();
  const { id } = members.find((member) => member.id !== leader);
  expect(await barista('group', 'move-leader', id)).toBe(`${id} leads group shop`);
  expect((await status()).leader).toBe(id);
  expect(await barista('group', 'move-leader', 'nobody')).toContain('replica nobody is not a member of group shop');
});

test('a node is held while a command runs, and no longer', async () => {
  await barista('tree', 'create', '/jobs');
  const job = ['tree', 'create', '/jobs/backup'];
  const holder = execa(process.execPath, [CLI, ...job, '--ephemeral'], { reject: false, env: { BARISTA_AT: at } });
  const [path] = await once(createInterface({ input: holder.stdout }), 'line');
  expect(path).toBe('/jobs/backup');
  expect(await barista(...job, '--while', 'echo mine')).toContain('/jobs/backup already exists');
  holder.kill('SIGTERM');
  expect((await holder).exitCode).toBe(143);

  // Everything that the command started exits with it, since a leftover process would keep the output open.
  const words = [...job, '--while', 'echo begun; sleep 1000; echo late'];
  const ended = execa(process.execPath, [CLI, ...words], { reject: false, env: { BARISTA_AT: at }, stdin: 'ignore' });
  await once(createInterface({ input: ended.stdout }), 'line');
  ended.kill('SIGTERM');
  expect((await ended).exitCode).toBe(143);

  const script = 'echo $BARISTA_NODE; test $BARISTA_FENCE -gt 0 || exit 1; exit 7';
  const run = await execa(process.execPath, [CLI, ...job, '--while', script], {
    reject: false,
    env: { BARISTA_AT: at },
  });
  expect(run).toMatchObject({ stdout: '/jobs/backup', exitCode: 7 });
  expect(await barista('tree', 'list', '/jobs')).toBe('');
});

test('a leader whose data directory is removed steps down, and says why', async () => {
  const { members } = await status();
  const { id } = members.find((member) => member.id !== 'd');
  await barista('group', 'move-leader', id);
  rmSync(join(servers.folder, id), { recursive: true });
  const change = async () => {
    await barista('tree', 'set', '/config', 'red');
    return (await status()).notices;
  };
  await expect.poll(change, { timeout: 30_000 }).toContainEqual(expect.stringMatching(`^${id} is inactive`));
  await expect.poll(async () => (await status()).leader, { timeout: 30_000 }).not.toBe(id);
  expect(await barista('tree', 'set', '/config', 'white')).toBe('');
  expect(await barista('tree', 'get', '/config')).toBe('white');
});
