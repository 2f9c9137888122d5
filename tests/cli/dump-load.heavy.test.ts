import { once } from 'node:events';
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createConnection, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished } from 'vitest';
import { BaristaError } from '../../src/base/errors.js';
import { lockFile } from '../../src/disk/node/file-lock.js';
import { chunksOf } from '../../src/formats/dump-chunks.js';
import { onlyLong, onlyShort } from '../support/length.js';
import { done, jsonIn, replica, run, start } from './running.js';

/* Files with many keys, against real replicas. */

function folder() {
  const path = mkdtempSync(join(tmpdir(), 'barista-files-'));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

const lines = (count, value = 'v') =>
  Array.from({ length: count }, (_, i) => `{"key":"k${i}","value":"${value}${i}"}\n`).join('');

onlyShort('a dump that is loaded into an empty replica gives the same store', async () => {
  const [a, b, c] = await Promise.all([replica(), replica(), replica()]);
  const cwd = folder();
  await run(['put', 'bytes', '-', '--at', a], { input: Uint8Array.of(0xff, 0) });
  await run(['put', 'largest', '-', '--at', a], { input: Buffer.alloc(2 ** 20, 'é"\n') });
  await run(['put', 'a:b', ' c;,"\r\n', '--at', a]);
  await run(['increment', 'stock', '12', '--at', a]);
  await run(['add-to-set', 'waiting', 'ana', '--at', a]);
  await run(['put', 'lock', 'ana', '--ttl', '1h', '--at', a]);
  const store = (await run(['store', '--json', '--at', a])).out;
  expect(jsonIn(store)).toHaveLength(6);

  const { out } = await run(['dump', 'all.csv', '--at', a], { cwd });
  expect(out).toBe(`entries 6\nbytes ${statSync(join(cwd, 'all.csv')).size}\n`);
  // Excel recognizes UTF-8 by the byte-order mark; programs that read a pipe would treat it as part of the header.
  expect(readFileSync(join(cwd, 'all.csv'), 'utf8')).toMatch(/^\ufeffkey,value,/);
  expect((await run(['dump', '--format', 'csv', '--at', a], { cwd })).out).toMatch(/^key,value,/);
  expect(await run(['load', 'all.csv', '--at', b], { cwd })).toEqual(done('entries 6\n'));
  expect((await run(['store', '--json', '--at', b])).out).toBe(store);

  const { out: input } = await run(['dump', '--at', a]);
  expect(await run(['load', '--at', c], { input })).toEqual(done('entries 6\n'));
  expect((await run(['store', '--json', '--at', c])).out).toBe(store);
  const left = async (at) => Date.parse(jsonIn((await run(['get', 'lock', '--json', '--at', at])).out)[0].until);
  expect(Math.abs((await left(a)) - (await left(c)))).toBeLessThan(60_000);
  expect(existsSync(join(cwd, 'all.csv.progress'))).toBe(false);
});

onlyShort('a load that met a bad line goes on there once it is mended', async () => {
  const [at, other] = await Promise.all([replica(), replica()]);
  const cwd = folder();
  const file = join(cwd, 'shop.jsonl');
  writeFileSync(file, `${lines(300)}{"key":"late"\n${lines(2, 'w')}`);
  const cut = await run(['load', 'shop.jsonl', '--at', at], { cwd });
  expect(cut).toMatchObject({ status: 1, out: '' });
  expect(cut.error).toMatch(/^barista: ERR_SYNTAX: shop.jsonl, line 301: it is not valid JSON\n/);
  expect(cut.error).toContain('Loaded 300 entries (through line 300). Run the command again to resume.');

  // Another client changes a loaded key; that is not undone.
  await run(['put', 'k9', 'changed', '--at', at]);
  writeFileSync(file, readFileSync(file, 'utf8').replace('"late"', '"late","value":"x"}'));
  const rest = await run(['load', 'shop.jsonl', '--at', at], { cwd });
  expect(rest).toMatchObject({ status: 0, out: 'entries 303\n' });
  expect(rest.error).toContain('300 entries were already loaded');
  const value = async (key) => (await run(['get', key, '--at', at])).out;
  expect([await value('k9'), await value('late'), await value('k0')]).toEqual(['changed\n', 'x\n', 'w0\n']);

  // Entries that were loaded elsewhere are not left out here.
  writeFileSync(file, `${lines(300)}{"key":"late"\n`);
  await run(['load', 'shop.jsonl', '--at', at], { cwd });
  const elsewhere = await run(['load', 'shop.jsonl', '--at', other], { cwd });
  expect(elsewhere.error).toContain('the replica does not have the loaded entries: starting over');
  expect((await run(['keys', '--at', other])).out.split('\n')).toHaveLength(301);
  // Nor is what was changed in the file.
  writeFileSync(file, lines(300, 'new'));
  expect((await run(['load', 'shop.jsonl', '--at', other], { cwd })).error).toContain('the file has changed');
  expect((await run(['get', 'k0', '--at', other])).out).toBe('new0\n');
});

onlyShort('of standard input a line says where to go on', async () => {
  const at = await replica();
  const cut = await run(['load', '--at', at], { input: 'key,value\na,1\nb,"2\n2"\nc\n' });
  expect(cut.error).toContain('standard input, line 5: it has no value');
  expect(cut.error).toContain('run the command again with --from-line 4.');
  const rest = await run(['load', '--from-line', '4', '--at', at], { input: 'key,value\na,0\nb,"0\n0"\nc,3\n' });
  expect(rest.status).toBe(0);
  expect((await run(['store', '--at', at])).out).toBe('a:1\nb:2\\n2\nc:3\n');
});

onlyShort('the last of several lines with one key stands, and what has expired is passed over', async () => {
  const at = await replica();
  const input = `${lines(1_000)}${lines(1_000, 'w')}{"key":"old","value":"x","until":"2020-01-01T00:00:00Z"}\n`;
  expect(await run(['load', '--at', at], { input })).toEqual(done('entries 2001\nexpired 1\n'));
  const store = jsonIn((await run(['store', '--json', '--at', at])).out);
  expect(store).toHaveLength(1_000);
  expect(store.filter(({ value }) => !value.startsWith('w'))).toEqual([]);
  expect(
    await run(['load', '--if-absent', '--at', at], { input: 'key,value\nk0,no\nnew,first\nnew,second\n' }),
  ).toMatchObject({ status: 0 });
  expect((await run(['get', 'k0', '--at', at])).out).toBe('w0\n');
  expect((await run(['get', 'new', '--at', at])).out).toBe('first\n');
});

onlyLong('a killed dump resumes where it stopped', async () => {
  const at = await replica();
  const cwd = folder();
  const value = 'x'.repeat(100_000);
  const input = Array.from({ length: 1_000 }, (_, i) => `{"key":"${i}","value":"${value}"}\n`).join('');
  await run(['load', '--at', at], { input });
  const progress = join(cwd, 'all.jsonl.part.progress');
  const dumping = start(['dump', 'all.jsonl', '--at', at], { cwd });
  while (!existsSync(progress) && dumping.nodeChildProcess.exitCode === null)
    await new Promise((resolve) => setTimeout(resolve, 5));
  dumping.kill('SIGKILL');
  await dumping;
  const wasCut = !existsSync(join(cwd, 'all.jsonl'));
  const rest = await run(['dump', 'all.jsonl', '--at', at], { cwd });
  expect(rest.status).toBe(0);
  if (wasCut && existsSync(progress)) expect(rest.error).toContain('resuming after');
  expect(jsonIn(readFileSync(join(cwd, 'all.jsonl'), 'utf8')).map(({ key }) => key)).toEqual(
    Array.from({ length: 1_000 }, (_, i) => `${i}`).sort(),
  );
  expect(existsSync(progress)).toBe(false);
});

/** A proxy to the replica that stops working after the given number of bytes. */
async function reachedUntil(at, bytesMax) {
  const [host, port] = at.split(':');
  const sockets = [];
  let sent = 0;
  const relay = createServer((near) => {
    const far = createConnection(Number(port), host);
    sockets.push(near, far);
    for (const socket of [near, far]) socket.on('error', () => undefined);
    near.pipe(far);
    far.on('data', (bytes) => {
      sent += bytes.length;
      if (sent <= bytesMax) return near.write(bytes);
      relay.close();
      for (const socket of sockets) socket.destroy();
    });
  });
  await once(relay.listen(0, '127.0.0.1'), 'listening');
  return `127.0.0.1:${relay.address().port}`;
}

onlyShort('a dump whose replica went away has all of it when it goes on', async () => {
  const cwd = folder();
  const at = await replica();
  const value = 'x'.repeat(1_000);
  const input = Array.from({ length: 6_000 }, (_, i) => `{"key":"${i}","value":"${value}"}\n`).join('');
  await run(['load', '--at', at], { input });
  const away = await reachedUntil(at, 3_000_000);
  const cut = await start(['dump', 'all.jsonl', '--timeout', '500ms', '--at', away], { cwd });
  expect(Buffer.from(cut.stderr).toString()).toMatch(/entries. Run the command again to resume\.\n$/);
  const rest = await run(['dump', 'all.jsonl', '--at', at], { cwd });
  expect(rest.error).toContain('resuming after');
  const keys = jsonIn(readFileSync(join(cwd, 'all.jsonl'), 'utf8')).map(({ key }) => key);
  expect(keys).toEqual(Array.from({ length: 6_000 }, (_, i) => `${i}`).sort());
});

onlyShort('two dumps do not write one file', async () => {
  const at = await replica();
  const cwd = folder();
  const lock = lockFile(join(cwd, 'all.csv.part'));
  const refused = await run(['dump', 'all.csv', '--at', at], { cwd });
  expect(refused).toMatchObject({ status: 1, error: expect.stringContaining('another dump is writing') });
  lock.release();
  expect(await run(['dump', 'all.csv', '--at', at], { cwd })).toMatchObject({ status: 0 });
});

onlyShort('a dump outlasts the state that it began with', async () => {
  /** Returns some keys, and then loses its state. */
  const scanOf = (keys, isLost) => ({
    kind: 'scan',
    cursor: '',
    async *[Symbol.asyncIterator]() {
      for (const key of keys) {
        this.cursor = key;
        yield { key, value: Buffer.from('v') };
      }
      if (isLost) throw new BaristaError('ERR_SNAPSHOT', 'the state is not held any more');
    },
  });
  const asked = [];
  const session = {
    async scan({ cursor }) {
      asked.push(cursor);
      return asked.length === 1 ? scanOf(['c'], true) : scanOf(['d', 'e'], false);
    },
  };
  const chunks = [];
  const warnings = [];
  const layout = { hasExpiry: true, text: (key, value) => `${key},${value},,\n` };
  for await (const chunk of chunksOf(session, scanOf(['a', 'b'], true), layout, { after: null }, (text) =>
    warnings.push(text),
  ))
    chunks.push(chunk);
  expect(chunks.map(({ text }) => text).join('')).toBe('a,v,,\nb,v,,\nc,v,,\nd,v,,\ne,v,,\n');
  expect(chunks.map(({ cursor, entries }) => [cursor, entries])).toEqual([
    ['b', 2],
    ['c', 1],
    ['e', 2],
  ]);
  expect(asked).toEqual(['b', 'c']);
  expect(warnings).toHaveLength(2);
});

onlyShort.each([
  [['load', 'missing.csv'], 2, 'missing.csv'],
  [['load', '.'], 2, 'it is a directory'],
  [['load', ''], 2, 'the file name is empty'],
  [['dump', '/dev/null/x'], 1, 'a component of the path is not a directory'],
  [['dump', '.'], 2, '. is not a file'],
  [['dump', 'no/such/folder'], 1, 'directory no/such does not exist'],
  [['load', '--encoding', 'latin-x'], 2, 'windows-1252'],
  [['load', '--separator', 'ab'], 2, 'Expected one character'],
])('invalid arguments are refused: %j', async (words, status, error) => {
  const at = await replica();
  const ended = await run([...words, '--at', at], { cwd: folder(), input: '' });
  expect(ended.status).toBe(status);
  expect(ended.error).toContain(error);
});
