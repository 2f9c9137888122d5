import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { runHere } from '../../cli/here.js';
import { Client, startGroup } from './servers.js';

const folder = mkdtempSync(join(tmpdir(), 'barista-metadr-'));
let replicas = [];
let at = '';

beforeAll(async () => {
  replicas = await startGroup(['only']);
  at = `127.0.0.1:${replicas[0].metadrPort}`;
});

afterAll(async () => {
  for (const { child } of replicas) child.kill('SIGKILL');
  await Promise.all(replicas.map(({ child }) => child));
  rmSync(folder, { recursive: true, force: true });
});

async function shell(words, input = '') {
  const { status, bytes, error } = await runHere(['metadr', ...words], { input });
  const said = Buffer.from(bytes).toString('latin1');
  return error === '' ? [status, said] : [status, said, error];
}

function script(text) {
  const path = join(folder, 'script.tst');
  writeFileSync(path, text, 'latin1');
  return path;
}

const HELP = `create     Create a node
echo       Echo arguments
exit       Exit shell
get        Get a node
help       Display the list of commands
remove     Remove a node
set        Set a node
`;

test('a script prints what its commands say, and nothing else', async () => {
  const commands = [
    ['create /a xy', 'CREATED\n'],
    ['create /a xy', 'KEY ALREADY EXISTS\n'],
    ['create /a/b 1', 'CREATED\n'],
    ['create /n/b 1', 'NO PARENT\n'],
    ['create /a-b 1', 'MALFORMED KEY\n'],
    ['create /a x y', 'Usage: create PATH VALUE\n'],
    ['create /c', 'Usage: create PATH VALUE\n'],
    ['get /a', 'xy\n'],
    ['set /a \xff\x00', ''],
    ['get /a', '\xff\x00\n'],
    ['set /a ', ''],
    ['get /a', '\n'],
    ['set  /a x', 'Usage: set PATH VALUE\n'],
    ['set /n x', 'KEY NOT FOUND\n'],
    ['get /a b', 'Usage: get PATH\n'],
    ['get /a\r', 'MALFORMED KEY\n'],
    ['list /', 'a\n'],
    ['list /a/b', ''],
    ['list', 'Usage: list PATH\n'],
    ['remove /a', 'HAS CHILDREN\n'],
    ['remove /a/b', 'REMOVED\n'],
    ['remove /a/b', 'KEY NOT FOUND\n'],
    ['remove', 'Usage: remove PATH\n'],
    ['remove /a', 'REMOVED\n'],
    ['echo a  b c d e f', 'a  b c d e f \n'],
    ['echo', '\n'],
    ['# create /a 1', ''],
    ['#create /a 1', "Unknown command '#create'\n"],
    ['', ''],
    [' get /a', ''],
    [`echo ${'x'.repeat(5000)}`, `${'x'.repeat(5000)} \n`],
    ['help', HELP],
    [`get /${'a'.repeat(600)}`, 'KEY NOT FOUND\n'],
    [`set /${'a'.repeat(600)} 1`, 'The server refused the command: a key has at most 512 bytes, and a value 1048576\n'],
    ['exit', ''],
  ];
  const path = script(`${commands.map(([line]) => line).join('\n')}\necho not reached\n`);
  expect(await shell([at, path])).toEqual([0, commands.map(([, said]) => said).join('')]);
  expect(await shell([at, script('echo without an end')])).toEqual([0, 'without an end \n']);
});

test('a script saved on Windows is read, and an unreadable one is named', async () => {
  const lines = 'create /w v\r\nget /w\r\n\r\n# done\r\nremove /w\r\nexit\r\necho not reached';
  const path = script('');
  for (const content of [lines, `\ufeff${lines}`, Buffer.from(`\ufeff${lines}`, 'utf16le')]) {
    writeFileSync(path, content);
    expect(await shell([at, path])).toEqual([0, 'CREATED\nv\nREMOVED\n']);
  }
  expect(await shell([at], lines)).toEqual([0, 'Client Shell\n> CREATED\n> v\n> > > REMOVED\n> ']);
  expect(await shell([at, folder])).toEqual([1, `${folder}: Illegal operation on a directory\n`]);
  writeFileSync(path, gzipSync(lines));
  expect(await shell([at, path])).toEqual([1, `${path}: it is compressed with gzip\n`]);
});

test('the prompt is printed for each line, even when the input is not interactive', async () => {
  expect(await shell([at], 'create /t 1\nlist /\n\nremove /t\n')).toEqual([
    0,
    'Client Shell\n> CREATED\n> t\n> > REMOVED\n> ',
  ]);
  expect(await shell([at], 'echo a\nexit\necho b\n')).toEqual([0, 'Client Shell\n> a \n> ']);
  // Without the end of the last line, there is no last prompt.
  expect(await shell([at], 'echo a\necho b')).toEqual([0, 'Client Shell\n> a \n> b \n']);
});

test('a shell that cannot start says why, with status 1', async () => {
  const closed = await new Promise((resolve) => {
    const server = createServer().listen(0, '127.0.0.1', () => {
      const { port } = server.address();
      server.close(() => resolve(port));
    });
  });
  expect(await shell([])).toEqual([1, 'Usage: shell HOST [SCRIPT]\n']);
  expect(await shell(['a', 'b', 'c'])).toEqual([1, 'Usage: shell HOST [SCRIPT]\n']);
  const refused = 'Connection failed!\nException: connect: Connection refused\n';
  expect(await shell([`127.0.0.1:${closed}`])).toEqual([1, refused]);
  expect(await shell([`localhost:${closed}`])).toEqual([1, refused]);
  expect(await shell(['localhost'])).toEqual([
    1,
    'Connection failed!\nException: localhost\n',
    'Endpoint, localhost should be provided in hostIp:portNum format\n',
  ]);
  const missing = join(folder, 'missing.tst');
  expect(await shell([at, missing])).toEqual([1, `${missing}: No such file or directory\n`]);
});

test('a port with another service on it is reported', async () => {
  for (const said of ['HTTP/1.1 400 Bad Request\r\n\r\n', '\x80\x01\x00\x03', 'N']) {
    const server = createServer((socket) => socket.once('data', () => socket.end(said, 'latin1')));
    onTestFinished(() => void server.close());
    await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
    const [status, last] = await shell([`127.0.0.1:${server.address().port}`, script('get /a\necho not reached\n')]);
    expect([status, last]).toEqual([1, expect.stringMatching(/^The server .*: is this its ClientPort\?\n$/)]);
  }
});

test('a connection that is lost ends the shell with status 1', async () => {
  const server = createServer((socket) => socket.once('data', () => socket.end())).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await new Promise((resolve) => server.once('listening', resolve));
  const lost = await shell([`127.0.0.1:${server.address().port}`, script('get /a\necho not reached\n')]);
  expect(lost).toEqual([1, 'The server closed the connection without an answer: is this its ClientPort?\n']);
});

test('abandoned connections cost the others nothing', async () => {
  const idle = Array.from({ length: 200 }, () => new Client(replicas[0].metadrPort));
  for (const client of idle) client.socket.write(Buffer.from('8000', 'hex'));
  expect(await shell([at, script('list /\necho done\n')])).toEqual([0, 'done \n']);
  for (const client of idle) client.close();
});
