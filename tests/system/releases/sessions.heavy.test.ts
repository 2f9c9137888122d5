import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/library.js';
import { runHere } from '../../cli/here.js';
import { Daemon } from '../../hub/processes.js';
import { releasedClientLibrary, releaseWithSkips } from './released.js';

/* Sessions that move between release 0.3.0 and this version, in clients and in replicas. */

async function clientOf(open, { at }) {
  const client = await open({ endpoints: [at] });
  onTestFinished(() => client.close());
  return client;
}

async function run({ at }, ...words) {
  const { status, error } = await runHere([...words, '--at', at]);
  expect(status, error).toBe(0);
}

test('tokens pass between 0.3.0 and this version, and a replica of 0.3.0 honours a delete that was read', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'barista-sessions-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const words = (id) => ['server', '--id', id, '--port', '0', '--data-dir', join(folder, id)];
  const [old, released] = [releaseWithSkips(), await import(releasedClientLibrary())];
  const [before, till] = await Promise.all(['office', 'till'].map((id) => new Daemon(words(id), old).start()));
  await run(before, 'put', 'k', 'v');
  await run(till, 'link', `office=${before.at}`);
  const plain = (await clientOf(connect, till)).session({ guarantees: [] });
  await expect.poll(() => plain.get('k'), { timeout: 20_000 }).toMatchObject({ value: 'v' });
  await run(till, 'unlink', 'office');
  await run(before, 'delete', 'k');
  const writer = (await clientOf(released.connect, before)).session();
  await writer.put('own', 'x');
  // A replica of 0.3.0 does not name the delete.
  expect(await (await clientOf(connect, before)).session().get('k')).toEqual({ kind: 'absent' });

  await before.kill();
  const office = await new Daemon(words('office')).start();
  const oldAtOffice = (await clientOf(released.connect, office)).session({ token: writer.token() });
  expect(await oldAtOffice.get('k')).toEqual({ kind: 'absent' });
  expect([...(await oldAtOffice.getMany(['k', 'own'])).values.keys()]).toEqual(['own']);
  expect(await oldAtOffice.collection('').scan().toArray()).toMatchObject([{ key: 'own' }]);
  expect(await oldAtOffice.history('k')).toMatchObject({ kind: 'history' });

  const reader = (await clientOf(connect, office)).session({ token: writer.token() });
  expect(await reader.get('k')).toEqual({ kind: 'absent' });
  const clients = [await clientOf(connect, till), await clientOf(released.connect, till)];
  const readAtTill = async (token) => {
    const sessions = clients.map((client) => client.session({ token, onMissing: 'report' }));
    const reads = await Promise.all(sessions.flatMap((session) => [session.get('k'), session.get('own')]));
    return reads.map((read) => read.value ?? read.kind);
  };
  expect(await readAtTill(writer.token())).toEqual(['v', 'missing', 'v', 'missing']);
  expect(await readAtTill(reader.token())).toEqual(['missing', 'missing', 'missing', 'missing']);
  await run(till, 'link', `office=${office.at}`);
  await expect.poll(() => readAtTill(reader.token()), { timeout: 20_000 }).toEqual(['absent', 'x', 'absent', 'x']);
}, 60_000);
