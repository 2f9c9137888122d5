import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { runHere } from '../../cli/here.js';
import { Daemon } from '../../hub/processes.js';
import { releasedClientLibrary, releaseWithSkips } from './released.js';

/* Conflicts and their cursors between release 0.3.0 and this version. */

async function clientOf(open, { at }) {
  const client = await open({ endpoints: [at] });
  onTestFinished(() => client.close());
  return client;
}

const keysOf = async (conflicts) => (await conflicts.toArray()).map(({ key }) => key);

test('the conflicts and the cursors of 0.3.0 survive the upgrade, and a kill', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-conflicts-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const words = (id) => ['server', '--id', id, '--port', '0', '--data-dir', join(folder, id)];
  const released = await import(releasedClientLibrary());
  const [before, till] = await Promise.all(
    ['office', 'till'].map((id) => new Daemon(words(id), releaseWithSkips()).start()),
  );
  const [atOffice, atTill] = [await clientOf(released.connect, before), await clientOf(released.connect, till)];
  const [ana, ben] = [atOffice.session(), atTill.session()];
  for (const key of ['a', 'b', 'c']) await ana.put(key, 'ana');
  for (const key of ['a', 'b', 'c']) await ben.put(key, 'ben');
  // Ordinary updates, with operations and with clients that take turns.
  const cem = atOffice.session();
  for (const session of [ana, cem, ana, ana, cem, ana]) {
    await session.put('turns', '1');
    await session.put('count', '1');
    await session.increment('count', 1);
  }
  await ana.putIfAbsent('turns', 'late');
  expect((await runHere(['link', `till=${till.at}`, '--at', before.at])).status).toBe(0);
  const all = ['a', 'b', 'c', 'turns'];
  for (const client of [atOffice, atTill])
    await expect.poll(() => keysOf(client.conflicts()), { timeout: 20_000 }).toEqual(all);
  const [begun, ended] = [atOffice.conflicts(), atOffice.conflicts()];
  for await (const _ of begun) break;
  await ended.toArray();
  // A replica of 0.3.0 sends no total.
  expect(await (await clientOf(connect, before)).conflicts().count()).toBe(4);

  await before.kill();
  const office = await new Daemon(words('office')).start();
  const clients = [await clientOf(connect, office), await clientOf(released.connect, office)];
  await clients[0].session().putIfAbsent('a', 'new');
  for (const client of clients) {
    expect(await keysOf(client.conflicts())).toEqual([...all, 'a']);
    expect(await keysOf(client.conflicts({ since: begun.cursor }))).toEqual([...all.slice(1), 'a']);
    expect(await keysOf(client.conflicts({ since: ended.cursor }))).toEqual(['a']);
  }

  await office.kill();
  const { at } = await new Daemon(words('office')).start();
  const run = (...args) => runHere([...args, '--at', at]);
  expect(await run('conflicts', '--count')).toMatchObject({ status: 0, out: '5\n' });
  const pairs = (await run('conflicts', 'a')).out
    .trim()
    .split('\n')
    .flatMap((line) => ['a', line.split(' ')[0]]);
  for (const wrong of [[], ['a'], [...pairs, 'b'], [...pairs, 'b', 'c'], [...pairs, '--prefix', 'a']])
    expect(await run('dismiss', ...wrong)).toMatchObject({ status: 2 });
  expect(await run('dismiss', ...pairs)).toMatchObject({ status: 0, out: '' });
  expect(await run('dismiss', ...pairs)).toMatchObject({
    status: 1,
    error: expect.stringContaining('dismissed 0 of 2'),
  });
  expect(await run('conflicts', '--count', '--json')).toMatchObject({ out: '{"count":3}\n' });
  expect(await run('dismiss', '--prefix', '', '--replicated', '1')).toMatchObject({ status: 0, out: '3\n' });
  expect(await run('conflicts')).toMatchObject({ status: 0, out: '' });
}, 60_000);
