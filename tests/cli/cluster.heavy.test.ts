import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createConnection, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/library.js';
import { CLI } from '../support/barista.js';
import { runHere } from './here.js';

function cluster(...words) {
  const child = spawn(process.execPath, [CLI, 'cluster', ...words], { stdio: ['ignore', 'pipe', 'pipe'] });
  onTestFinished(() => void child.kill());
  const said = { out: '', error: '' };
  child.stdout.setEncoding('utf8').on('data', (text) => (said.out += text));
  child.stderr.setEncoding('utf8').on('data', (text) => (said.error += text));
  return { child, said, ended: once(child, 'close') };
}

async function isRefused(at) {
  const [host, port] = at.split(':');
  const socket = createConnection({ host, port: Number(port) });
  const refused = await Promise.race([
    once(socket, 'connect').then(() => false),
    once(socket, 'close').then(() => true),
  ]).catch(() => true);
  socket.destroy();
  return refused;
}

test('a cluster replicates writes, and stops with its command however that exits', async () => {
  const { child, said, ended } = cluster('3', '--json');
  await once(child.stdout, 'data');
  const { replicas } = JSON.parse(said.out);
  expect(replicas).toEqual(['1', '2', '3'].map((id) => ({ id, at: expect.stringMatching(/^127\.0\.0\.1:\d+$/) })));
  const [first, , last] = await Promise.all(replicas.map(({ at }) => connect({ endpoints: [at] })));
  const write = await first.session().put('table-4', 'two espressos');
  await write.replicated(3);
  expect(await last.session().get('table-4')).toMatchObject({ kind: 'found', value: 'two espressos' });
  await Promise.all([first.close(), last.close()]);
  child.kill('SIGKILL');
  await ended;
  await expect
    .poll(() => Promise.all(replicas.map(({ at }) => isRefused(at))), { timeout: 30_000 })
    .toEqual([true, true, true]);
});

test('the replicas of a group also answer the clients of metaDR', async () => {
  const { child, said } = cluster('3', '--group', '--metadr', '--json');
  await once(child.stdout, 'data');
  const { replicas, leader } = JSON.parse(said.out);
  const at = expect.stringMatching(/^127\.0\.0\.1:\d+$/);
  expect(replicas).toEqual(['1', '2', '3'].map((id) => ({ id, at, metadr: at })));
  const { metadr } = replicas.find(({ id }) => id === leader);
  const shell = await runHere(['metadr', metadr], { input: 'create /a 1\n' });
  expect(shell.out).toBe('Client Shell\n> CREATED\n> ');
});

test('the printed commands reach the replicas of a group that answer older clients', async () => {
  const { child, said } = cluster('1', '--group', '--sql', '--metadr', '--resqlite');
  await once(child.stdout, 'data');
  const run = (name, input) => {
    const [words = ''] = new RegExp(`(?<= )${name} .*:\\d+$`, 'm').exec(said.out) ?? [];
    return runHere(words.split(' '), { input });
  };
  expect(await run('metadr', 'create /a 1\n')).toMatchObject({ status: 0, out: 'Client Shell\n> CREATED\n> ' });
  expect(await run('resqlite', 'select 7;\n')).toMatchObject({ status: 0, out: expect.stringContaining('\n7\n') });
});

test.each([
  [['--metadr'], '--metadr requires --group'],
  [['--resqlite', '--group'], '--resqlite requires --sql'],
  [['--resqlite', '--group', '--sql', '--tls-cert', '.'], '--resqlite and --tls-cert cannot be used together'],
  [['--metadr', '--group', '--tls-cert', '.'], '--metadr and --tls-cert cannot be used together'],
])('a cluster does not start with %j', async (words, why) => {
  const { said, ended } = cluster('1', ...words);
  expect(await ended).toEqual([2, null]);
  expect(said.error).toContain(why);
});

test('a cluster whose port is in use reports it and leaves nothing behind', async () => {
  const other = createServer().listen(0, '127.0.0.1');
  await once(other, 'listening');
  onTestFinished(() => void other.close());
  const { said, ended } = cluster('1', '--base-port', String(other.address().port));
  expect(await ended).toEqual([1, null]);
  expect(said.out).toBe('');
  expect(said.error).toMatch(/^barista: ERR_PORT_IN_USE: .* is in use\n.*\n$/);
});
