import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { type Client, connect } from 'barista/client';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { leaderOf, runAsLeader } from '../../../examples/groups/leader.js';
import { print } from '../../../examples/groups/lock.js';
import { followSettings } from '../../../examples/groups/settings.js';
import { runHere } from '../../cli/here.js';
import { CLI } from '../../support/barista.js';
import { freePort } from '../../support/ports.js';

/* The examples for groups, over three real processes. In each test the one that leads the group is killed. */

const folder = mkdtempSync(join(tmpdir(), 'barista-group-'));
const servers = new Map();
let client: Client;

async function start(id, port = 0) {
  const words = [
    'server',
    '--id',
    id,
    '--port',
    `${port || (await freePort())}`,
    '--group',
    'shop',
    '--data-dir',
    join(folder, id),
  ];
  const child = execa(process.execPath, [CLI, ...words, '--lifeline'], { reject: false, stdin: 'pipe' });
  const [line] = await once(createInterface({ input: child.stdout }), 'line');
  servers.set(id, { child, port: JSON.parse(line).port });
}

/** Kills the leader of the group, and starts it again once `meanwhile` is done. */
async function withoutLeader(meanwhile) {
  const at = [...servers.values()].map(({ port }) => `127.0.0.1:${port}`).join();
  const { out } = await runHere(['group', 'status', '--json', '--at', at]);
  const { leader } = JSON.parse(out);
  const { child, port } = servers.get(leader);
  child.kill('SIGKILL');
  await child;
  await meanwhile();
  await start(leader, port);
}

beforeAll(async () => {
  await Promise.all(['a', 'b', 'c'].map((id) => start(id)));
  client = await connect({ endpoints: [...servers.values()].map(({ port }) => `127.0.0.1:${port}`) });
  await client.initGroup({ timeoutMs: 60_000 });
});

afterAll(async () => {
  await client?.close();
  for (const { child } of servers.values()) child.kill('SIGKILL');
  await Promise.all([...servers.values()].map(({ child }) => child));
  rmSync(folder, { recursive: true, force: true });
});

test('a lock has one holder at a time, each with a higher fence', async () => {
  const { group } = client;
  const fences = [];
  let holders = 0;
  const onPrint = async (_document, { token: fence }) => {
    expect(++holders).toBe(1);
    fences.push(fence);
    if (fences.length === 1) await withoutLeader(async () => void (await group.tree.get('/printer')));
    holders -= 1;
  };
  await Promise.all([1, 2, 3].map(() => print(group, { print: onPrint }, 'a receipt')));
  expect(fences).toHaveLength(3);
  expect(fences).toEqual([...fences].sort((a, b) => a - b));
});

test('one candidate leads, and another one after it', async () => {
  const { group } = client;
  const terms = [];
  const work = async ({ token: term }) => {
    terms.push(term);
    const leader = await leaderOf(group);
    await withoutLeader(async () => expect(await leaderOf(group)).toBe(leader));
    return leader;
  };
  const led = await Promise.all(['ana', 'ben'].map((name) => runAsLeader(group, name, work)));
  expect(led).toEqual(['ana', 'ben']);
  expect(new Set(terms).size).toBe(2);
  expect(await leaderOf(group)).toBeUndefined();
});

test('services follow the settings', async () => {
  const { tree } = client.group;
  await tree.create('/settings');
  await tree.create('/settings/color', 'green');
  const ending = new AbortController();
  let seen = {};
  const copy = (settings) => {
    seen = Object.fromEntries(settings);
  };
  const following = followSettings(tree, '/settings', copy, ending.signal).catch((error) => error.code);
  await expect.poll(() => seen, { timeout: 30_000 }).toEqual({ color: 'green' });
  await withoutLeader(async () => {
    await tree.set('/settings/color', 'blue');
    await tree.create('/settings/size', 'small');
    await expect.poll(() => seen, { timeout: 30_000 }).toEqual({ color: 'blue', size: 'small' });
  });
  ending.abort();
  expect(await following).toBe('ERR_ABORTED');
});
