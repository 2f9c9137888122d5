import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { runProgram } from '../../src/cli/program.js';
import { connect, Election, Lock } from '../../src/client/library.js';
import { openReplica } from '../../src/server/library.js';
import { runHere } from './here.js';
import { start } from './running.js';

/* Every renamed public name still works under its old name. */

async function member() {
  const replica = await openReplica({ id: 'a', listen: 0, group: 'g' });
  onTestFinished(() => replica.close());
  return `127.0.0.1:${replica.address.port}`;
}

async function group(init = 'initGroup') {
  const client = await connect({ endpoints: [await member()] });
  onTestFinished(() => client.close());
  await client[init]();
  return client.group;
}

async function replicationTimeoutOf(words, env = {}) {
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
  const client = vi.fn(async () => 0);
  const screen = { out: expect.unreachable, error: expect.unreachable };
  await runProgram(['put', 'k', 'v', '--stable', '--at', '127.0.0.1:1', ...words], { client }, screen);
  return client.mock.calls[0][0].goal.replicationTimeoutMs;
}

test.each(['replication-timeout', 'patience'])('%s works as a flag, a setting and a variable', async (name) => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-names-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'barista.yaml');
  writeFileSync(file, `${name}: 4s\n`);
  const env = { [`BARISTA_${name.toUpperCase().replace('-', '_')}`]: '5s' };
  expect(await replicationTimeoutOf(['--config', file])).toBe(4_000);
  expect(await replicationTimeoutOf(['--config', file], env)).toBe(5_000);
  expect(await replicationTimeoutOf([`--${name}`, '3s', '--config', file], env)).toBe(3_000);
});

test.each([
  ['init', 'move-leader', '--sequential'],
  ['found', 'lead', '--numbered'],
])('group %s, group %s and tree create %s work', async (init, moveLeader, sequential) => {
  const env = { BARISTA_AT: await member() };
  expect(await runHere(['group', init], { env })).toMatchObject({ status: 0 });
  expect(await runHere(['group', moveLeader, 'a'], { env })).toMatchObject({ status: 0 });
  expect((await runHere(['tree', 'create', '/n', sequential], { env })).out).toMatch(/^\/n\d{10}\n$/);
});

test.each(['initGroup', 'foundGroup'])('%s works in a script and in the library', async (name) => {
  const input = `joinServer a\n${name} a\njoinClient c a\ncreateNode c /n v\ngetNode c /n\n`;
  expect((await start(['master', '--world', 'simulated'], { input, encoding: 'utf8' })).stdout).toBe('/n:v\n');
  expect(await (await group(name)).tree.list('/')).toEqual([]);
});

test.each([
  ['sequential', 'recursive', 'cursor', 'read', 'ttlMs'],
  ['numbered', 'deep', 'place', 'at', 'silenceMs'],
])('%s, %s, %s, %s and %s work in the library', async (sequential, recursive, cursor, read, ttlMs) => {
  const shared = await group();
  const { tree } = shared;
  const parent = await tree.create('/q');
  const watch = tree.watch('/q', { [recursive]: true });
  await watch.begun();
  expect(watch[cursor]).toBeGreaterThanOrEqual(parent.index);
  const { path } = await tree.create('/q/n', 'v', { [sequential]: true });
  expect(path).toMatch(/^\/q\/n\d{10}$/);
  for await (const event of watch) {
    expect(event.path).toBe(path);
    break;
  }
  const [part] = await tree.batch([{ kind: 'create', path: '/q/n', [sequential]: true }]);
  expect(part.path).toMatch(/^\/q\/n\d{10}$/);

  expect((await tree.get(path, { [read]: 'here' })).value).toBe('v');
  await expect(tree.get(path, { [read]: 'nowhere' })).rejects.toMatchObject({ code: 'ERR_OPTION' });

  await (await shared.session({ [ttlMs]: 5_000 })).close();
  const tooShort = { [ttlMs]: 1 };
  await expect(shared.session(tooShort)).rejects.toMatchObject({ code: 'ERR_OPTION' });
  await expect(new Lock(shared, '/l', tooShort).acquire()).rejects.toMatchObject({ code: 'ERR_OPTION' });
  await expect(new Election(shared, '/e', tooShort).campaign('v')).rejects.toMatchObject({ code: 'ERR_OPTION' });
});

test('help, completion and messages omit the old names', async () => {
  const old = /patience|numbered|foundGroup|silenceMs|^ *(found|lead)\b/m;
  for (const command of ['put', 'verify', 'group', 'tree']) {
    expect((await runHere([command, '--help'])).out).not.toMatch(old);
    for (const typed of ['', '--'])
      expect((await runHere(['complete', 'bash', '--', command, typed])).out).not.toMatch(old);
  }
  expect((await runHere(['master', '--help'])).out).not.toContain('foundGroup');
  const error = await (await group()).session({ unknown: 1 }).catch((thrown) => thrown);
  expect(error.message).toContain('ttlMs');
  expect(error.message).not.toMatch(old);
});
