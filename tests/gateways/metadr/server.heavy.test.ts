import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, expect, test } from 'vitest';
import { runHere } from '../../cli/here.js';
import { CLI } from '../../support/barista.js';
import { isLong, onlyShort } from '../../support/length.js';
import { freePort } from '../../support/ports.js';
import { Client } from './servers.js';

const folder = mkdtempSync(join(tmpdir(), 'barista-metadr-server-'));
const servers = new Map();

afterAll(async () => {
  for (const child of servers.values()) child.kill('SIGKILL');
  await Promise.all(servers.values());
  rmSync(folder, { recursive: true, force: true });
});

test('servers with three configuration files initialize a group, and a restarted one rejoins', async () => {
  const first = await freePort(6);
  const ports = Array.from({ length: 6 }, (_, i) => first + i);
  const [clientPorts, replicationPorts] = [ports.slice(0, 3), ports.slice(3)];
  const start = (n, recovering) => {
    const path = join(folder, `${n}.cfg`);
    const endPoints = replicationPorts.map((port) => `localhost:${port}`).join();
    writeFileSync(
      path,
      `${n === 1 ? '\ufeff' : ''}ClientPort = ${clientPorts[n]} \nReplicationPort = ${replicationPorts[n]}\nEndPoints = ${endPoints}\nRecovering = ${recovering}\n`,
    );
    servers.set(n, execa(process.execPath, [CLI, 'metadr-server', path], { reject: false }));
  };
  const end = async (n) => {
    servers.get(n).kill('SIGKILL');
    await servers.get(n);
  };
  const ask = async (n, ...words) => {
    const client = new Client(clientPorts[n]);
    const answer = await client.call(...words);
    client.close();
    return String(answer);
  };
  const settled = (words, wanted) =>
    expect
      .poll(async () => (await Promise.all([0, 1, 2].map((n) => ask(n, ...words)))).sort(), { timeout: 40_000 })
      .toEqual(wanted);

  for (const n of [0, 1, 2]) start(n, false);
  // Replica 0 leads first.
  await expect.poll(() => ask(0, 'create', '/a', 'kept'), { timeout: 40_000 }).toBe('0');
  await settled(['get', '/a'], ['6', '6', 'kept']);
  await end(0);
  await settled(['get', '/a'], ['6', 'closed', 'kept']);
  start(0, true);
  await settled(['get', '/a'], ['6', '6', 'kept']);
  // The one that came back counts: another may go.
  const leader = (await ask(1, 'get', '/a')) === 'kept' ? 1 : 2;
  await expect
    .poll(
      async () => {
        const { out } = await runHere(['group', 'status', '--json', '--at', `127.0.0.1:${replicationPorts[leader]}`]);
        return out === ''
          ? []
          : JSON.parse(out)
              .members.map(({ id, part }) => `${id} ${part}`)
              .sort();
      },
      { timeout: 40_000 },
    )
    .toEqual(['0 voter', '1 voter', '2 voter']);
  const status = await runHere(['group', 'status', '--json', '--at', `127.0.0.1:${replicationPorts[leader]}`]);
  expect(JSON.parse(status.out).order).toBe('vr');
  await end(leader);
  await settled(['get', '/a'], ['6', 'closed', 'kept']);
  if (!isLong) return;

  // Two have lost their data: the third has it, and continues.
  start(leader, true);
  await settled(['get', '/a'], ['6', '6', 'kept']);
  await Promise.all([end(0), end(1)]);
  start(0, false);
  start(1, true);
  await settled(['get', '/a'], ['6', '6', 'kept']);

  // All have lost it, and none knows: they start from scratch.
  await Promise.all([end(0), end(1), end(2)]);
  for (const n of [0, 1, 2]) start(n, true);
  await settled(['get', '/a'], ['2', '6', '6']);
});

onlyShort('a server without a usable file says why, with status 1', async () => {
  const { exitCode, stderr, stdout } = await execa(process.execPath, [CLI, 'metadr-server'], { reject: false });
  expect([exitCode, stderr, stdout]).toEqual([1, 'Please provide config file', '']);
  const missing = await execa(process.execPath, [CLI, 'metadr-server', join(folder, 'missing')], { reject: false });
  expect([missing.exitCode, missing.stderr]).toEqual([1, expect.stringContaining('no such file')]);
});
