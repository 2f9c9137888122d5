import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { RecordSplitter, recordOf } from '../../../src/gateways/metadr/records.js';
import { Client, record, startGroup, string, word } from './servers.js';

const PROGRAM = 0x4004_8086;
const hex = (text) => Buffer.from(text.replaceAll(' ', ''), 'hex');

let replicas = [];
/** @type {Client} */
let client = null;

beforeAll(async () => {
  replicas = await startGroup(['only']);
});

afterAll(async () => {
  for (const { child } of replicas) child.kill('SIGKILL');
  await Promise.all(replicas.map(({ child }) => child));
});

function connect(port = replicas[0].metadrPort) {
  const made = new Client(port);
  onTestFinished(() => made.close());
  return made;
}

beforeEach(() => {
  client = connect();
});

test('known calls have known answers, to the byte', async () => {
  const create =
    '80000038 00000001 00000000 00000002 40048086 00000001 00000001 00000000 00000000 00000000 00000000 00000002 2f610000 00000002 78790000';
  expect(await client.ask(hex(create))).toEqual(
    hex('80000020 00000001 00000001 00000000 00000000 00000000 00000000 00000000 00000000'),
  );
  const list =
    '80000030 00000004 00000000 00000002 40048086 00000001 00000005 00000000 00000000 00000000 00000000 00000001 2f000000';
  expect(await client.ask(hex(list))).toEqual(
    hex('80000028 00000004 00000001 00000000 00000000 00000000 00000000 00000002 00000001 00000001 61000000'),
  );
  expect(await client.call('remove', '/a')).toBe(0);
  expect(await client.call('list', '/')).toEqual([]);
});

test('each call returns the first error that applies', async () => {
  for (const path of ['', '/', 'a', '/a/', '//', '/a-b', '/a.b', '/a b', '/ä', '/a\n']) {
    for (const words of [
      ['create', path, 'x'],
      ['set', path, 'x'],
      ['get', path],
      ['remove', path],
    ]) {
      expect([words, await client.call(...words)]).toEqual([words, 5]);
    }
    if (path !== '/') expect([path, await client.call('list', path)]).toEqual([path, 5]);
  }
  expect(await client.call('create', '/no/parent', '')).toBe(3);
  expect(await client.call('create', '/p', '1')).toBe(0);
  expect(await client.call('create', '/p', '2')).toBe(1);
  expect(await client.call('create', '//p//q', '2')).toBe(0);
  expect(await client.call('get', '/p/q')).toEqual(Buffer.from('2'));
  expect(await client.call('remove', '/p')).toBe(4);
  expect(await client.call('list', '/p')).toEqual(['q']);
  for (const words of [
    ['set', '/none', ''],
    ['get', '/none'],
    ['remove', '/none'],
    ['list', '/none'],
  ]) {
    expect(await client.call(...words)).toBe(2);
  }
});

test('only direct children are listed, in byte order', async () => {
  for (const path of ['/k', '/k/q', '/k/q/r', '/q', '/k/b', '/k/B', '/k/_', '/k/1']) {
    expect(await client.call('create', path, '')).toBe(0);
  }
  expect(await client.call('list', '/k')).toEqual(['1', 'B', '_', 'b', 'q']);
  expect(await client.call('list', '/q')).toEqual([]);
  expect(await client.call('remove', '/q')).toBe(0);
});

test('values are any bytes, up to the limit of a group', async () => {
  const all = Buffer.from(Array.from({ length: 256 }, (_, byte) => byte));
  expect(await client.call('create', '/bytes', all)).toBe(0);
  expect(await client.call('get', '/bytes')).toEqual(all);
  expect(await client.call('set', '/bytes', '')).toBe(0);
  expect(await client.call('get', '/bytes')).toEqual(Buffer.alloc(0));
  const large = Buffer.alloc(1024 * 1024, 'x');
  expect(await client.call('set', '/bytes', large)).toBe(0);
  expect(large.equals(await client.call('get', '/bytes'))).toBe(true);
  expect(await client.call('set', '/bytes', Buffer.alloc(1024 * 1024 + 1))).toBe('refused with 4');
  expect(await client.call('set', '/bytes', Buffer.alloc(20 * 1024 * 1024))).toBe('refused with 4');
  expect(large.equals(await client.call('get', '/bytes'))).toBe(true);
});

test('an invalid call is refused with the reason, and the connection stays open', async () => {
  expect((await client.rpc(PROGRAM, 1, 0)).status).toBe(3);
  expect((await client.rpc(PROGRAM, 1, 6)).status).toBe(3);
  expect(await client.rpc(PROGRAM, 2, 4, string('/a'))).toEqual({
    status: 2,
    content: Buffer.concat([word(1), word(1)]),
  });
  expect((await client.rpc(PROGRAM + 2, 1, 1)).status).toBe(1);
  expect(await client.call('create', `/${'a'.repeat(511)}`, '')).toBe(0);
  expect(await client.call('create', `/${'a'.repeat(512)}`, '')).toBe('refused with 4');
  for (const argument of [[], [word(3)], [word(0xffff_ffff), word(0)], [string('/a'), word(0)]]) {
    expect((await client.rpc(PROGRAM, 1, 4, ...argument)).status).toBe(4);
  }
  const denied = await client.ask(record(...[9, 0, 3, PROGRAM, 1, 4, 0, 0, 0, 0].map(word)));
  expect(denied).toEqual(record(...[9, 1, 1, 0, 2, 2].map(word)));
  expect(await client.call('get', '/none')).toBe(2);
});

test('a connection that sends no calls is closed', async () => {
  const strange = [
    Buffer.from('GET / HTTP/1.1\r\n\r\n'),
    Buffer.concat([word(0x8000_0005), Buffer.alloc(5)]),
    record(word(1), word(1), word(0)),
    record(word(1)),
    record(),
    word(0xffff_fffc),
  ];
  for (const bytes of strange) expect(await connect().ask(bytes)).toBe(null);
  expect(await client.call('get', '/none')).toBe(2);
});

test('calls may be fragmented or pipelined', async () => {
  const call = (xid, path) => Buffer.concat([...[xid, 0, 2, PROGRAM, 1, 4, 0, 0, 0, 0].map(word), string(path)]);
  const [first, second] = [call(1, '/none'), call(2, 'malformed')];
  const inFragments = Buffer.concat([word(10), first.subarray(0, 10), word(0), record(first.subarray(10))]);
  client.socket.write(Buffer.concat([inFragments, record(second), record(first)]));
  const errors = [await client.answer(), await client.answer(), await client.answer()];
  expect(errors.map((answer) => [answer.readUInt32BE(4), answer.readUInt32BE(32)])).toEqual([
    [1, 2],
    [2, 5],
    [1, 2],
  ]);
  for (const byte of record(first)) client.socket.write(Buffer.from([byte]));
  expect((await client.answer()).readUInt32BE(32)).toBe(2);
});

test('a client that half-closes its connection still gets its replies', async () => {
  const call = (xid) => record(...[xid, 0, 2, PROGRAM, 1, 4, 0, 0, 0, 0].map(word), string('/none'));
  client.socket.end(Buffer.concat([call(1), call(2)]));
  expect([await client.answer(), await client.answer()].map((answer) => answer?.readUInt32BE(4))).toEqual([1, 2]);
  expect(await client.answer()).toBeNull();
});

test('records are parsed however the stream is chunked', () => {
  const stream = Buffer.concat([recordOf(Buffer.from('abcd')), recordOf(), recordOf(Buffer.from('efghijkl'))]);
  for (let cut = 0; cut <= stream.length; cut++) {
    for (let next = cut; next <= stream.length; next++) {
      const splitter = new RecordSplitter(6);
      const pieces = [stream.subarray(0, cut), stream.subarray(cut, next), stream.subarray(next)];
      const found = pieces.flatMap((piece) => [...splitter.split(piece)]);
      expect(found.map(({ bytes, isUntruncated }) => [String(bytes), isUntruncated])).toEqual([
        ['abcd', true],
        ['', true],
        ['efghij', false],
      ]);
    }
  }
});
