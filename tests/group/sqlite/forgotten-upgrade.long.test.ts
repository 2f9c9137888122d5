import { join } from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { promised } from '../../../src/base/outcome.js';
import { isLeaderUnavailable } from '../../../src/base/retry/failures.js';
import { retrying } from '../../../src/client/session/retrying.js';
import { encodeParameters } from '../../../src/group/machine/sql-values.js';
import { CLI } from '../../support/barista.js';
import { releaseWithSkips } from '../../system/releases/released.js';
import { Servers } from '../host/servers.js';

/* Real members with the real cache, running release 0.3.0 and the current version. */

const IDS = ['a', 'b', 'c'];
const SLOW = { timeout: 60_000 };
/** So many results of 16,000 bytes fill the cache twice, and the log beyond a snapshot. */
const EVICTING = 4_500;

const barista = (words) => execa(process.execPath, [CLI, ...words], { reject: false, stdin: 'ignore' });

function statement(client, text) {
  const rest = { transaction: 0, at: 'current', after: 0, foreignKeys: true, looseQuotes: false, budgetMs: 60_000 };
  const parameters = encodeParameters([]);
  return { database: 'shop', kind: 'run', text, parameters, client, clientTime: 1, answered: 1, ...rest };
}

/** Sends a request until a leader answers it. */
function ask(connection, request) {
  return retrying(() => promised((done) => connection.call('sql', request, 90_000, done)), {
    attemptsMax: 20,
    pauseMs: 500,
    when: ({ code }) => isLeaderUnavailable(code),
  });
}

test('a forgotten statement is executed again by 0.3.0, and not after an upgrade or a restore', async () => {
  const servers = new Servers('forgotten', IDS, ['--sql']);
  onTestFinished(() => servers.end());
  servers.program = releaseWithSkips();
  await servers.start();
  await servers.found();
  const must = async (...words) => expect(await barista(words)).toMatchObject({ exitCode: 0 });
  let seen = 0;
  const send = async (id, request) => {
    const reply = await ask(servers.connections[IDS.indexOf(id)], { ...request, after: request.isAgain ? 0 : seen });
    seen = Math.max(seen, reply.index);
  };
  let others = 0;
  const evict = async (id) => {
    const large = () => send(id, statement(`other-${++others}`, 'update busy set n = n + 1 returning zeroblob(16000)'));
    for (let i = 0; i < EVICTING; i += 100) await Promise.all(Array.from({ length: 100 }, large));
  };
  const lead = async (id) => {
    await must('group', 'lead', id, '--at', servers.at);
    expect(await servers.leader()).toBe(id);
  };
  const restart = async (id, program) => {
    servers.program = program;
    servers.kill(id);
    await servers.restart(id);
  };
  const order = (what) => statement(what, `insert into orders values ('${what}')`);
  const retry = (id, what) => send(id, { ...order(what), isAgain: true }).catch((error) => error);
  const orders = async () => (await barista(['sql', 'shop', 'select * from orders', '--at', servers.at])).stdout;

  const setup = 'create table orders(what); create table busy(n); insert into busy values (0)';
  await send('a', { ...statement('setup', setup), kind: 'script' });
  for (const what of ['twice', 'old']) await send('a', order(what));
  await evict('a');
  await retry('a', 'twice');
  const before = await orders();
  expect(before.match(/twice|old/g)).toEqual(['twice', 'old', 'twice']);

  // The new leader starts from a snapshot of 0.3.0, and a follower of 0.3.0 forwards the retry.
  await restart('a', CLI);
  await lead('a');
  for (const id of IDS) await expect.poll(async () => (await retry(id, 'old'))?.code, SLOW).toBe('ERR_OUTCOME');

  // A member of 0.3.0 catches up from the new leader's snapshot.
  servers.kill('c');
  await send('a', order('new'));
  await evict('a');
  await evict('a');
  await restart('c', releaseWithSkips());
  await expect.poll(() => lead('c').then(() => true), SLOW).toBe(true);
  const after = await orders();
  expect(after.match(/twice|old|new/g)).toEqual(['twice', 'old', 'twice', 'new']);

  for (const id of ['b', 'c']) await restart(id, CLI);
  for (const id of IDS) {
    await lead(id);
    expect(await retry(id, 'new')).toMatchObject({ code: 'ERR_OUTCOME', reason: 'forgotten' });
  }
  expect(await orders()).toBe(after);

  const file = join(servers.folder, 'all.backup');
  await must('backup', file, '--at', servers.at.split(',')[0]);
  const restored = new Servers('restored', ['a'], ['--sql']);
  onTestFinished(() => restored.end());
  await must('restore', file, '--data-dir', join(restored.folder, 'a'), '--id', 'a');
  await restored.start();
  await must('group', 'init', '--at', restored.at);
  const again = ask(restored.connections[0], { ...order('new'), isAgain: true });
  await expect(again).rejects.toMatchObject({ code: 'ERR_OUTCOME', reason: 'forgotten' });
}, 600_000);
