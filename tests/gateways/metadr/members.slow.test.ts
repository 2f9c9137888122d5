import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client, startGroup } from './servers.js';

let replicas = [];
let clients = [];

beforeAll(async () => {
  replicas = await startGroup(['a', 'b', 'c']);
  clients = replicas.map(({ metadrPort }) => new Client(metadrPort));
});

afterAll(async () => {
  for (const client of clients) client.close();
  for (const { child } of replicas) child.kill('SIGKILL');
  await Promise.all(replicas.map(({ child }) => child));
});

/** Says how each of the members answers. */
async function answers(...words) {
  return (await Promise.all(clients.map((client) => client.call(...words)))).map(String);
}

/**
 * Waits until one member leads and the others say so. Returns the index of the leader. On a busy machine it may change
 * at any time.
 */
async function leader() {
  let at = -1;
  const look = async () => {
    const found = await answers('list', '/');
    at = found.findIndex((answer) => answer !== '6');
    return found.filter((answer) => answer === '6').length;
  };
  await expect.poll(look, { timeout: 20_000 }).toBe(clients.length - 1);
  return at;
}

test('members that do not lead refuse every call, whatever its path', async () => {
  await leader();
  for (const words of [
    ['create', 'malformed', ''],
    ['set', 'malformed', ''],
    ['get', '/a'],
    ['remove', '/a'],
  ]) {
    await expect.poll(async () => (await answers(...words)).filter((answer) => answer === '6')).toHaveLength(2);
  }
});

test('without a quorum nothing is answered or changed, and a new leader has all earlier data', async () => {
  let at = await leader();
  await expect.poll(async () => answers('create', '/kept', 'old'), { timeout: 10_000 }).toContain('1');
  at = await leader();
  const others = replicas.filter((_, i) => i !== at);
  for (const { child } of others) child.kill('SIGSTOP');
  await expect.poll(() => clients[at].call('set', '/kept', 'new'), { timeout: 10_000 }).toBe(7);
  expect(await clients[at].call('get', '/kept')).toBe(7);
  for (const { child } of others) child.kill('SIGCONT');
  at = await leader();
  await expect.poll(() => answers('get', '/kept'), { timeout: 10_000 }).toContain('old');

  replicas[at].child.kill('SIGKILL');
  clients[at].close();
  clients = clients.filter((_, i) => i !== at);
  await leader();
  await expect.poll(() => answers('get', '/kept'), { timeout: 10_000 }).toContain('old');
});
