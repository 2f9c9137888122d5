import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { expect, onTestFinished, test } from 'vitest';
import { openDevice } from '../../src/device/node/library.js';
import { json, openReplica } from '../../src/server/library.js';
import { CLI } from '../support/barista.js';

/* The procedure of docs/operate/erasure.md. */

const SECRET = '555-0100-secret';
const KEY = 'customer/17';
const PATIENT = { timeout: 90_000, interval: 200 };

/** The directories in `folder` that have a file with this text. */
function holdersOf(folder: string, text: string): string[] {
  const has = (path: string): boolean =>
    statSync(path).isDirectory()
      ? readdirSync(path).some((name) => has(join(path, name)))
      : statSync(path).isFile() && readFileSync(path).includes(text);
  return readdirSync(folder)
    .filter((name) => has(join(folder, name)))
    .sort();
}

test.each([[['a']], [['a', 'b']]])(
  'an erased record is in no file of the replicas %j or their devices',
  async (ids) => {
    const folder = mkdtempSync(join(tmpdir(), 'barista-erasure-'));
    onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
    const closedAtEnd = async <T extends { close(): Promise<void> }>(opening: Promise<T>): Promise<T> => {
      const opened = await opening;
      onTestFinished(() => opened.close());
      return opened;
    };
    const start = (id: string) =>
      closedAtEnd(openReplica({ id, dataDir: join(folder, id), listen: 0, web: 0, retryWindowMs: 1_000 }));

    // The record gets a long history in each table. Its last values at two replicas conflict.
    for (const id of ids) {
      const replica = await start(id);
      await Promise.all(
        Array.from({ length: 500 }, (_, i) =>
          replica.session().put(KEY, JSON.stringify({ phone: SECRET, note: `${i}`.padEnd(150) })),
        ),
      );
      await replica.close();
    }
    const replicas = await Promise.all(ids.map(start));
    const addresses = replicas.map(({ address }) => `127.0.0.1:${address.port}`);
    const barista = async (at: string, ...words: string[]) =>
      (await execa('node', [CLI, ...words, '--at', at, '--timeout', '1m'])).stdout;
    if (ids.length > 1) await barista(addresses[0], 'link', `b=${addresses[1]}`);
    const deviceOf = (user: string) =>
      closedAtEnd(
        openDevice({
          name: 'crm',
          user,
          servers: [replicas[0].web],
          follow: ['customer/'],
          dataDir: join(folder, user),
        }),
      );
    const [writer, reader] = [await deviceOf('writer'), await deviceOf('reader')];
    await (await replicas.at(-1).session().put('linked', 'yes')).stable();
    await writer.synced();
    const customers = writer.collection('customer/', json());
    await customers.put('17', { phone: SECRET });
    await customers.merge('17', { mobile: SECRET });
    await (await customers.put('18', { phone: 'another-number' })).stable();
    await expect.poll(() => reader.collection('customer/').get('17'), PATIENT).toContain('mobile');
    // This moves the record from the device's journal into a page.
    await reader.purge();
    const everyone = [...ids, 'reader', 'writer'];
    expect(holdersOf(folder, SECRET)).toEqual(everyone);

    await barista(addresses[0], 'delete', KEY, '--stable');
    const session = replicas[0].session();
    const conflicts = await session.conflicts({ prefix: KEY }).toArray();
    expect(conflicts.length).toBeGreaterThanOrEqual(ids.length - 1);
    await session.dismiss(conflicts);
    for (const at of addresses) {
      await expect.poll(() => barista(at, 'compact').then(() => barista(at, 'history', KEY)), PATIENT).toBe('');
      expect(await barista(at, 'conflicts', KEY)).toBe('');
    }
    expect(holdersOf(folder, SECRET)).toEqual(everyone);
    for (const at of addresses) await barista(at, 'compact', '--purge');
    for (const device of [writer, reader]) {
      await device.dismiss(device.problems);
      await device.purge();
    }

    expect(holdersOf(folder, SECRET)).toEqual([]);
    expect(holdersOf(folder, 'another-number')).toEqual(everyone);
    await writer.close();
    await (await (await deviceOf('writer')).collection('customer/').put('19', 'new')).stable();
    await replicas[0].close();
    const entries = await (await start('a')).session().collection('customer/').scan().toArray();
    expect(entries.map(({ key }) => key)).toEqual(['18', '19']);
  },
  240_000,
);
