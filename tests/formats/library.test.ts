import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client/library.js';
import { dumpFile, loadFile, openReplica } from '../../src/server/library.js';

async function shop() {
  const folder = mkdtempSync(join(tmpdir(), 'barista-files-'));
  const replica = await openReplica({ id: 'till', listen: 0 });
  const client = await connect({ endpoints: [`127.0.0.1:${replica.address.port}`] });
  onTestFinished(async () => {
    await client.close();
    await replica.close();
    rmSync(folder, { recursive: true });
  });
  return { folder, replica, client, keys: replica.session().collection('') };
}

test('a load stops at an invalid line, and resumes after it', async () => {
  const { folder, client, keys } = await shop();
  const path = join(folder, 'in.jsonl');
  writeFileSync(path, '{"key":"a","value":"1"}\n{"key":\n');
  await expect(loadFile(client, path)).rejects.toMatchObject({ reason: 'invalid-line' });
  await keys.put('a', 'changed');
  writeFileSync(path, '{"key":"a","value":"1"}\n{"key":"b","value":"2"}\n');
  expect(await loadFile(client, path)).toEqual({ entries: 2, expired: 0 });
  expect([await keys.get('a'), await keys.get('b')]).toEqual(['changed', '2']);
});

test('an aborted dump resumes in the same process, and has each key once', async () => {
  const { folder, client, keys } = await shop();
  const names = Array.from({ length: 200 }, (_, i) => `k${100 + i}`);
  await Promise.all(names.map((key) => keys.put(key, 'x'.repeat(1_000))));
  const [path, aborter] = [join(folder, 'out.jsonl'), new AbortController()];
  const first = dumpFile(client, path, { signal: aborter.signal, onProgress: () => aborter.abort() });
  await expect(first).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  expect(readdirSync(folder)).toEqual(['out.jsonl.part', 'out.jsonl.part.progress']);
  expect((await dumpFile(client, path)).entries).toBe(200);
  const lines = readFileSync(path, 'utf8').trim().split('\n');
  expect(lines.map((line) => JSON.parse(line).key)).toEqual(names);
});

test.each([{ format: 'xml' }, { separator: '"' }, { prefixes: 'a' }])('%o is refused', async (options) => {
  const { folder, client } = await shop();
  await expect(dumpFile(client, join(folder, 'out'), options)).rejects.toMatchObject({ code: 'ERR_OPTION' });
  expect(readdirSync(folder)).toEqual([]);
});

test('an embedded replica loads and dumps a file', async () => {
  const { folder, replica, keys } = await shop();
  writeFileSync(join(folder, 'in.csv'), 'key,value\ntea,12\n');
  await loadFile(replica, join(folder, 'in.csv'));
  expect(await keys.get('tea')).toBe('12');
  await dumpFile(replica, join(folder, 'out.jsonl'));
  expect(JSON.parse(readFileSync(join(folder, 'out.jsonl'), 'utf8'))).toMatchObject({ key: 'tea', value: '12' });
});
