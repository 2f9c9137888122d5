import { once } from 'node:events';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect, onTestFinished, test } from 'vitest';
import { freshFolder } from '../net/tls/certificates.js';
import { run, start } from './running.js';

/* Where `barista server` keeps its data if its operator does not say. */

async function serve(line, cwd, env = {}) {
  const child = start(line.split(' '), { cwd, env });
  const kill = async (signal = 'SIGKILL') => {
    child.kill(signal);
    return `${Buffer.from((await child).stderr)}`;
  };
  onTestFinished(async () => void (await kill()));
  const [first] = await once(createInterface(child.stdout), 'line');
  const said = JSON.parse(first);
  const ask = async (command) => (await run([...command.split(' '), '--at', `127.0.0.1:${said.port}`])).out;
  return { said, kill, ask };
}

test('a write outlasts kill -9 in a directory named after the ID, whose path is logged', async () => {
  const cwd = freshFolder();
  const first = await serve('server --id depot', cwd, { BARISTA_DATA_DIR: '' });
  await first.ask('put sale/1 10');
  expect(await first.ask('status')).not.toContain('memory');
  expect(await first.kill()).toContain(JSON.stringify(join(cwd, 'depot.barista')));
  expect(await (await serve('server --id depot', cwd)).ask('get sale/1')).toBe('10\n');
  expect(await (await serve('server --id till', cwd)).ask('get sale/1')).toBe('');
  expect(readdirSync(cwd).sort()).toEqual(['depot.barista', 'till.barista']);
});

test('an ID cannot lead out of the working directory, or into that of another ID', async () => {
  const cwd = freshFolder();
  for (const id of ['../a', '..%2Fa']) await serve(`server --id ${id}`, cwd);
  expect(readdirSync(cwd).sort()).toEqual(['..%252Fa.barista', '..%2Fa.barista']);
});

test('with --in-memory nothing is stored, and the status and the log say so', async () => {
  const cwd = freshFolder();
  const server = await serve('server --id depot --in-memory', cwd);
  expect(await server.ask('status')).toMatch(/^storage memory/m);
  expect(JSON.parse(await server.ask('status --json'))).toMatchObject({ inMemory: true });
  expect(await server.kill()).toContain('"storage":"memory"');
  expect(readdirSync(cwd)).toEqual([]);
});

test('the later source of settings chooses between a directory and memory', async () => {
  const cwd = freshFolder();
  await serve('server --id a --in-memory', cwd, { BARISTA_DATA_DIR: 'unused' });
  await serve('server --id b --data-dir used', cwd, { BARISTA_IN_MEMORY: 'true' });
  expect(readdirSync(cwd)).toEqual(['used']);
  const both = await run(['server', '--id', 'c', '--data-dir', 'c', '--in-memory'], { cwd });
  expect(both).toMatchObject({ status: 2, error: expect.stringContaining('ERR_OPTION') });
});

test('a default directory that cannot be created is reported with its full path and both options', async () => {
  const cwd = freshFolder();
  writeFileSync(join(cwd, 'depot.barista'), '');
  expect((await serve('server --id depot', cwd)).said).toMatchObject({
    code: 'ERR_STORAGE',
    message: expect.stringContaining(join(cwd, 'depot.barista')),
    advice: expect.stringMatching(/--data-dir.*--in-memory/),
  });
});

test('barista cluster leaves nothing behind', async () => {
  const cwd = freshFolder();
  const cluster = await serve('cluster 2 --json', cwd);
  expect(cluster.said.replicas).toHaveLength(2);
  await cluster.kill('SIGTERM');
  expect(readdirSync(cwd)).toEqual([]);
});
