import { constants } from 'node:http2';
import { createConnection } from 'node:net';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { BaristaError } from '../../../src/base/errors.js';
import { SILENT_LOG } from '../../../src/base/log.js';
import { Commands } from '../../../src/gateways/resqlite/commands.js';
import { listenToResqlite } from '../../../src/gateways/resqlite/listener.js';
import { slowLink } from '../../rpc/slow-link.js';
import { inOnePiece, PlainDatabase } from '../../support/plain-database.js';
import { Caller, field, framed } from './caller.js';

let listener = null;
let caller = null;

beforeAll(async () => {
  listener = await listenToResqlite({ host: '127.0.0.1', port: 0 }, new PlainDatabase(), SILENT_LOG);
  caller = new Caller(listener.address.port);
});
afterAll(() => {
  caller.close();
  listener.close();
});

/** The answer with status 10, and what SQLite said. */
const aborted = (said) => `\x08\x0a${field(3, said).toString('latin1')}`;
const rows = (text) => field(3, text).toString('latin1');

test('commands and queries are answered to the byte', async () => {
  const students = `create table if not exists students(id integer primary key not null, name text);
    insert or replace into students values(1, "John")`;
  expect(await caller.command(students)).toBe('');
  expect(await caller.query('select * from students')).toBe(rows('1 | John\n'));
  expect(await caller.query('select 1; select 2, null;')).toBe(rows('2 | \n'));
  expect(await caller.query('select 1 where 0')).toBe('');
  expect(await caller.query('select * from nope')).toBe(aborted('no such table: nope'));
  expect(await caller.query('selec')).toBe(aborted('near "selec": syntax error'));
  expect(await caller.ask()).toBe('\x08\x03');
  // Only the command counts if there are both.
  expect(await caller.ask(field(2, 'selec'), field(1, 'delete from students'))).toBe('');
  expect(await caller.query('select count(*) from students')).toBe(rows('0\n'));
});

test('a failing command reports it, and keeps earlier changes', async () => {
  await caller.command('create table t(v unique);');
  expect(await caller.command('insert into t values(1); insert into t values(1); insert into t values(2);')).toBe(
    aborted('UNIQUE constraint failed: t.v'),
  );
  expect(await caller.query('select v from t')).toBe(rows('1\n'));
});

test('an error that is not from SQLite has its advice, if a client of ReSqlite can follow it', async () => {
  const errors = [
    new BaristaError('ERR_GROUP', 'group shop is not founded here yet', { advice: 'Found it.' }),
    new BaristaError('ERR_SQL_BUSY', 'database main is locked'),
  ];
  const fail = async () => {
    throw errors.shift();
  };
  const database = { exec: fail, pieces: inOnePiece(fail) };
  const { address, close } = await listenToResqlite({ host: '127.0.0.1', port: 0 }, database, SILENT_LOG);
  onTestFinished(close);
  const other = new Caller(address.port);
  expect(await other.command('select 1')).toBe(aborted('group shop is not founded here yet. Found it.'));
  expect(await other.query('select 1')).toBe(aborted('database main is locked'));
  other.close();
});

test('a transaction belongs to its connection, and ends with it', async () => {
  await caller.command('create table u(v)');
  const other = new Caller(listener.address.port);
  expect(await other.command('begin; insert into u values(1);')).toBe('');
  expect(await other.command('insert into u values(2)')).toBe('');
  other.close();
  await expect.poll(() => caller.query('select count(*) from u')).toBe(rows('0\n'));
});

test('a transaction is rolled back when its client vanishes', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  onTestFinished(() => void vi.useRealTimers());
  const { address, close } = await listenToResqlite({ host: '127.0.0.1', port: 0 }, new PlainDatabase(), SILENT_LOG);
  const link = await slowLink(address, { bytesPerMs: 1_000 });
  const far = new Caller(link.address.port);
  await far.command('create table u(v); begin; insert into u values(1);');
  // A client that is merely idle answers pings.
  for (let seconds = 0; seconds < 120; seconds += 10) {
    const { to } = link.carried;
    vi.advanceTimersByTime(10_000);
    await expect.poll(() => link.carried.to).toBeGreaterThan(to);
  }
  expect(await far.query('select count(*) from u')).toBe(rows('1\n'));
  link.silence();
  vi.advanceTimersByTime(60_000);
  const near = new Caller(address.port);
  await expect.poll(() => near.query('select count(*) from u')).toBe(rows('0\n'));
  for (const caller of [near, far]) caller.close();
  close();
});

test('foreign keys are checked only for clients that ask for it', async () => {
  await caller.command('create table p(id integer primary key); create table c(p references p);');
  expect(await caller.command('insert into c values(1)')).toBe('');
  expect(await caller.command('PRAGMA foreign_keys=ON; insert into c values(1)')).toBe(
    aborted('FOREIGN KEY constraint failed'),
  );
  expect(await caller.command('PRAGMA foreign_keys=OFF;')).toBe('');
  expect(await caller.command('insert into c values(1)')).toBe('');
});

test('a statement is cancelled when no client waits for it', async () => {
  const waiting = new Map();
  const carryOut = (text, { signal }) =>
    new Promise((_, reject) => {
      waiting.set(text.trim(), signal);
      signal.addEventListener('abort', () => reject(new BaristaError('ERR_ABORTED', 'the caller aborted')));
    });
  const slow = { pieces: inOnePiece((text, _params, options) => carryOut(text, options)), exec: carryOut };
  const { address, close } = await listenToResqlite({ host: '127.0.0.1', port: 0 }, slow, SILENT_LOG);
  const { session } = new Caller(address.port);
  const [given] = [field(2, 'select 1'), field(1, 'delete from t'), field(2, 'select 2')].map((request) => {
    const call = session.request({ ':method': 'POST', ':path': '/proto_raft.Raft/ClientCommand' });
    call.on('error', () => undefined).end(framed(request));
    return call;
  });
  const ended = () => [...waiting].flatMap(([text, signal]) => (signal.aborted ? [text] : []));
  await expect.poll(() => waiting.size).toBe(3);
  // A client that times out cancels only this call.
  given.close(constants.NGHTTP2_CANCEL);
  await expect.poll(ended).toEqual(['select 1']);
  session.destroy();
  await expect.poll(ended).toEqual(['select 1', 'delete from t', 'select 2']);
  close();
});

test('values of many megabytes go both ways', async () => {
  const value = 'x'.repeat(20_000_000);
  await caller.command(`create table big(v); insert into big values('${value}');`);
  expect((await caller.query('select v from big')).length).toBe(value.length + 6);
});

test('tools can discover the message schemas', async () => {
  const path = '/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo';
  const requests = [field(7, '*'), field(4, 'proto_raft.Raft'), field(3, 'raft.proto'), field(4, 'x.Nope')].map(framed);
  const { status, messages } = await caller.call(path, ...requests);
  const [list, bySymbol, byName, unknown] = messages.map((message) => message.toString('latin1'));
  expect(status).toBe('0');
  expect(list).toContain('proto_raft.Raft');
  expect(list).toContain('grpc.reflection.v1alpha.ServerReflection');
  for (const name of ['ClientCommandResponse', 'newLeaderId', 'queryResponse', 'DiskLogEntry']) {
    expect(bySymbol).toContain(name);
    expect(byName).toContain(name);
  }
  expect(unknown).toContain('this server does not know it');
});

test('an invalid call gets an error, and the connection stays open', async () => {
  const path = '/proto_raft.Raft/ClientCommand';
  // Some clients decode no slash.
  expect(await caller.call('/proto_raft.Raft/RequestVote', framed(Buffer.alloc(0)))).toMatchObject({
    status: '12',
    said: 'this server has no method /proto_raft.Raft/RequestVote',
  });
  expect(await caller.call('/100%', framed(Buffer.alloc(0)))).toMatchObject({
    said: 'this server has no method /100%25',
  });
  expect(await caller.call(path, Buffer.from('0100000000', 'hex'))).toMatchObject({ status: '12' });
  expect(await caller.call(path, Buffer.from('00ffffffff', 'hex'))).toMatchObject({ status: '8' });
  expect(await caller.call(path, framed(Buffer.from('0aff', 'hex')))).toMatchObject({ status: '13' });
  expect(await caller.call(path, Buffer.from('0000000009', 'hex'))).toMatchObject({ status: '3' });
  expect(await caller.query('select 1')).toBe(rows('1\n'));
  const stranger = createConnection(listener.address.port, '127.0.0.1').on('error', () => undefined);
  stranger.write('GET / HTTP/1.1\r\n\r\n');
  await new Promise((resolve) => stranger.resume().once('close', resolve));
});

test('rows are printed as they arrive, and an answer that is too large is refused before all are read', async () => {
  let [read, isEnded] = [0, false];
  const database = {
    async *pieces() {
      try {
        for (; ; read++) yield { columns: [{ name: 'v', type: null }], rows: [[new Uint8Array(1024 * 1024)]] };
      } finally {
        isEnded = true;
      }
    },
  };
  const { address, close } = await listenToResqlite({ host: '127.0.0.1', port: 0 }, database, SILENT_LOG);
  onTestFinished(close);
  const other = new Caller(address.port);
  // A refused answer frees its memory: together they exceed the limit for all answers.
  for (let i = 0; i < 5; i++) {
    read = 0;
    expect((await other.query('select v from endless')).slice(0, 2)).toBe('\x08\x0a');
    expect([read, isEnded]).toEqual([63, true]);
  }
  other.close();
});

test('a query fails while the answers of others take 256 MiB', async () => {
  const answerWith = async (bytes) =>
    `${Buffer.from(await new Commands(new PlainDatabase(), { bytes }).answer(field(2, 'select 7')))}`;
  expect(await answerWith(255 * 2 ** 20)).toContain('7');
  expect(await answerWith(256 * 2 ** 20)).toContain('other large queries');
});
