import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough } from 'node:stream';
import { execa } from 'execa';
import { afterAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { SILENT_LOG } from '../../../src/base/log.js';
import { runResqlite } from '../../../src/cli/gateways/resqlite-run.js';
import { ResqliteClient } from '../../../src/gateways/resqlite/client.js';
import { listenToResqlite } from '../../../src/gateways/resqlite/listener.js';
import { serveGrpc } from '../../../src/gateways/resqlite/server.js';
import { runHere } from '../../cli/here.js';
import { slowLink } from '../../rpc/slow-link.js';
import { CLI } from '../../support/barista.js';
import { inOnePiece, PlainDatabase } from '../../support/plain-database.js';
import { field } from './caller.js';

const folder = mkdtempSync(join(tmpdir(), 'barista-resqlite-'));
let listener = null;
let server = '';

beforeEach(async () => {
  listener = await listenToResqlite({ host: '127.0.0.1', port: 0 }, new PlainDatabase(), SILENT_LOG);
  server = `-server=127.0.0.1:${listener.address.port}`;
  return () => listener.close();
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** The exit status, and what was printed. */
async function shell(words, input = '') {
  const { status, out, error } = await runHere(['resqlite', ...words], { input });
  return error === '' ? [status, out] : [status, out, error];
}

function file(content) {
  const path = join(folder, 'batch.txt');
  writeFileSync(path, content);
  return path;
}

const progress = (count) =>
  `Have num SQL commands to process: ${count}\n${count > 0 ? `Processing command 1 of ${count}\n` : ''}`;

test('the prompt prints progress lines, and the rows of queries', async () => {
  expect(await shell([server], 'create table t(v);\ninsert into t values(5);\nselect * from t;\n')).toEqual([
    0,
    `resqlite> Have num SQL commands to process: 1
Processing command 1 of 1
resqlite> Have num SQL commands to process: 1
Processing command 1 of 1
resqlite> Have num SQL commands to process: 1
Processing command 1 of 1
5
resqlite> `,
  ]);
});

test('a line may hold several statements, and a statement several lines', async () => {
  const one = progress(1);
  expect(await shell([server], 'select 1; select 2;\nselect 3\nas b;\n\nvalues (4);')).toEqual([
    0,
    `resqlite> ${progress(2)}1\n2\nresqlite>      ...> ${one}3\nresqlite> resqlite> ${one}4\nresqlite> `,
  ]);
  // An error stops the line, and takes the place of its rows.
  expect(await shell([server], 'select 1; select * from nope; create table t(v);\nselect * from t;\n')).toEqual([
    0,
    `resqlite> ${progress(3)}no such table: nope\nresqlite> ${one}no such table: t\nresqlite> `,
  ]);
});

test('complete statements before an unfinished one are executed at the end of the input', async () => {
  expect(await shell([server], 'select 1')).toEqual([0, `resqlite>      ...> ${progress(0)}`]);
  expect(await shell([server], 'select 1; select 2;\nselect 3; select')).toEqual([
    0,
    `resqlite> ${progress(2)}1\n2\nresqlite>      ...> ${progress(1)}3\n`,
  ]);
});

test('the prompt refuses what the original refuses, in its words', async () => {
  const refused = {
    '.tables;': 'sqlite3 .* syntax not supported.',
    'select 1; select Random();': 'random() or other non-determinstic commands not supported.',
    "select datetime('now');": 'now or other non-determinstic commands not supported.',
    "select strftime('%s', 'now');": 'now or other non-determinstic commands not supported.',
    'begin transaction;': 'transactions not supported.',
    'Rollback Transaction;': 'transactions not supported.',
  };
  const said = Object.values(refused).map((message) => `resqlite> ${message}\n${progress(0)}`);
  expect(await shell([server], Object.keys(refused).join('\n'))).toEqual([0, `${said.join('')}resqlite> `]);
});

test('input from other platforms is accepted, and text that would be corrupted is refused', async () => {
  const text = "select 'ä';\r\nselect 2;";
  const said = `resqlite> ${progress(1)}ä\nresqlite> ${progress(1)}2\nresqlite> `;
  expect(await shell([server], `\ufeff${text}`)).toEqual([0, said]);
  expect(await shell([server], Buffer.from(`\ufeff${text}`, 'utf16le'))).toEqual([0, said]);
  expect(await shell([server], Buffer.from(`select 1;\n${text}`, 'latin1'))).toEqual([
    1,
    `resqlite> ${progress(1)}1\nresqlite> `,
    expect.stringContaining('standard input, line 2: the line is not UTF-8'),
  ]);
});

test('Ctrl-C exits the prompt, even while a statement executes', async () => {
  const asked = [];
  const slow = { pieces: inOnePiece((statement) => new Promise(() => void asked.push(statement))) };
  const { address, close } = await listenToResqlite({ host: '127.0.0.1', port: 0 }, slow, SILENT_LOG);
  const [input, output] = [new PassThrough(), new PassThrough()].map((stream) =>
    Object.assign(stream, { isTTY: true }),
  );
  output.resume();
  const exit = vi.spyOn(process, 'exit').mockReturnValue(undefined);
  const spies = [
    vi.spyOn(process, 'stdin', 'get').mockReturnValue(input),
    vi.spyOn(process, 'stdout', 'get').mockReturnValue(output),
  ];
  const run = async (keys) => {
    const ended = runResqlite([`-server=127.0.0.1:${address.port}`]);
    for (const key of keys) input.write(key);
    return ended;
  };
  const ended = run(['select 1;\r']);
  await expect.poll(() => asked).toEqual(['select 1;']);
  expect(exit).not.toHaveBeenCalled();
  input.write('\x03');
  await expect.poll(() => exit.mock.calls).toEqual([[0]]);
  close();
  expect(await ended).toBe(0);
  expect(await run(['select', '\x03'])).toBe(0);
  expect(exit.mock.calls).toEqual([[0], [0]]);
  for (const spy of [exit, ...spies]) spy.mockRestore();
});

test('an interrupt exits the prompt with status 0, even without input', async () => {
  const prompt = execa(process.execPath, [CLI, 'resqlite', server], { reject: false, stdin: 'pipe' });
  await once(prompt.stdout, 'data');
  prompt.kill('SIGINT');
  expect(await prompt).toMatchObject({ exitCode: 0, stdout: 'resqlite> ', stderr: '' });
});

test('a file is executed without printing rows, and its first error exits with status 1', async () => {
  const inserts = Array.from({ length: 2_500 }, (_, i) => `insert into t values(${i}, 'a;\nb');\n`).join('');
  const batch = file(
    `\ufeffPRAGMA foreign_keys=OFF;\r\nBEGIN TRANSACTION;\ncreate table t(id primary key, v);\n${inserts}select * from t;\nCOMMIT`,
  );
  const said = `Have num SQL commands to process: 2505
Processing command 1 of 2505
Processing command 1001 of 2505
Processing command 2001 of 2505
`;
  expect(await shell([server, `-batch=${batch}`])).toEqual([0, `${said}Success\n`]);
  expect(
    await shell([server, '--batch', batch, '-interactive'], "select count(*) from t where v like 'a;%';\n"),
  ).toEqual([
    1,
    `Have num SQL commands to process: 2505
Processing command 1 of 2505
table t already exists
resqlite> ${progress(1)}2500
resqlite> `,
  ]);
  expect(await shell([server, '-batch', file('')])).toEqual([0, `${progress(0)}Success\n`]);
});

test('wrong arguments, files and servers are reported', async () => {
  const missing = join(folder, 'missing.txt');
  expect(await shell([server, `-batch=${missing}`])).toEqual([
    1,
    '',
    expect.stringMatching(/^\d{4}\/\d\d\/\d\d \d\d:\d\d:\d\d open .*missing.txt: no such file or directory\n$/),
  ]);
  expect(await shell([server, '-batch', file(Buffer.from([0xff, 0x00, 0xfd]))])).toEqual([
    1,
    '',
    expect.stringContaining('batch.txt: it seems to be UTF-16'),
  ]);
  expect(await shell(['-serve=x'])).toMatchObject([
    2,
    '',
    expect.stringContaining('flag provided but not defined: -serve'),
  ]);
  expect(await shell(['-help'])).toEqual([0, '', expect.stringMatching(/^Usage: /)]);
  const [, port] = /:(\d+)$/.exec(server);
  expect(await shell([`-server=:${port}`], 'select 1;\n')).toEqual([0, `resqlite> ${progress(1)}1\nresqlite> `]);
  expect(await shell(['-server'])).toMatchObject([2, '', expect.stringContaining('flag needs an argument: -server')]);
  expect(await shell([server, '-interactive', 'true', '-batch=x'])).toEqual([
    0,
    'resqlite> ',
    expect.stringMatching(/^ignored, .*: true -batch=x\nUsage: /),
  ]);
  expect(await shell(['-server=here'])).toEqual([2, '', '-server is here, not HOST:PORT\n']);
  listener.close();
  const [status, said] = await shell([server], 'select 1;\n');
  expect([status, said]).toEqual([
    0,
    expect.stringMatching(
      /^resqlite> Have.*\nProcessing.*\nTrying again\nrpc error: code = Unavailable desc = .*ECONNREFUSED.*\nresqlite> $/,
    ),
  ]);
});

test('the prompt follows redirects to the leader', async () => {
  const asked = [];
  const follower = async (leader) => {
    const answer = async () => {
      asked.push(leader);
      return Buffer.concat([Buffer.from([8, 9]), field(2, leader)]);
    };
    const serve = () => ({ methods: new Map([['/proto_raft.Raft/ClientCommand', answer]]), close: () => undefined });
    const service = { serve, messageBytesMax: 1_000, log: SILENT_LOG };
    const { address, close } = await serveGrpc({ host: '127.0.0.1', port: 0 }, service);
    onTestFinished(close);
    return `127.0.0.1:${address.port}`;
  };
  const last = await follower(server.replace('-server=', ''));
  const first = await follower(last);
  expect(await shell([`-server=${first}`], 'create table t(v);\nselect 1;\n')).toEqual([
    0,
    `resqlite> ${progress(1)}resqlite> ${progress(1)}1\nresqlite> `,
  ]);
  expect(asked).toEqual([last, server.replace('-server=', '')]);
  const lost = await follower('');
  expect(await shell([`-server=${lost}`], 'select 1;\n')).toEqual([
    0,
    `resqlite> ${progress(1)}the server knows no leader\nresqlite> `,
  ]);
});

test('no statement of a transaction is executed after its connection was lost', async () => {
  const { address, close } = await listenToResqlite({ host: '127.0.0.1', port: 0 }, new PlainDatabase(), SILENT_LOG);
  const client = new ResqliteClient(address);
  await client.run('create table t(v);\nBEGIN TRANSACTION;\ninsert into t values(1);');
  close();
  const database = new PlainDatabase();
  await database.exec('create table t(v)');
  const again = await listenToResqlite(address, database, SILENT_LOG);
  await expect(client.run('insert into t values(2);')).rejects.toThrow('and the open transaction with it');
  expect(await client.read('select count(*) from t')).toBe('0\n');
  await client.run('begin;\ninsert into t values(3);\nend;');
  client.close();
  expect(await client.read('select v from t')).toBe('3\n');
  client.close();
  again.close();
});

test('a statement has no time limit unless its server is unresponsive', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  let asked = 0;
  const slow = { pieces: inOnePiece(() => new Promise(() => void asked++)) };
  const { address, close } = await listenToResqlite({ host: '127.0.0.1', port: 0 }, slow, SILENT_LOG);
  const link = await slowLink(address, { bytesPerMs: 1_000 });
  let said = null;
  const ended = shell([`-server=127.0.0.1:${link.address.port}`], 'select 1;\n').then((result) => (said = result));
  await expect.poll(() => asked).toBe(1);
  for (let seconds = 0; seconds < 600; seconds += 20) {
    const { from } = link.carried;
    vi.advanceTimersByTime(20_000);
    await expect.poll(() => link.carried.from).toBeGreaterThan(from);
  }
  expect(said).toBeNull();
  link.silence();
  vi.advanceTimersByTime(60_000);
  await ended;
  expect(said).toEqual([0, expect.stringContaining('Unavailable desc = the other side does not answer any more\n')]);
  close();
});

test.each([
  ['is silent', () => undefined],
  ['hangs up', (socket) => socket.end()],
  ['resets', (socket) => socket.resetAndDestroy()],
  ['speaks something else', (socket) => socket.end('SSH-2.0\r\n')],
])('a server that %s is reported in time, and the file fails', async (_, answer) => {
  const strange = createServer((socket) => answer(socket.on('error', () => undefined))).listen(0, '127.0.0.1');
  onTestFinished(() => void strange.close());
  await new Promise((resolve) => strange.once('listening', resolve));
  const [status, said] = await shell([`-server=127.0.0.1:${strange.address().port}`, '-batch', file('select 1;')]);
  expect([status, said]).toEqual([
    1,
    expect.stringMatching(/^rpc error: code = Unavailable desc = .*(?:does not speak gRPC|ECONNRESET)/m),
  ]);
});
