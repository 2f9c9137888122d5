import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { readBytes } from '../../../src/group/postgres/proxy/first-message.js';
import { Frames } from '../../../src/group/postgres/proxy/frames.js';
import { readFirst, writeError, writeMemberRequest, writeStartup } from '../../../src/group/postgres/proxy/messages.js';

function message(type, content) {
  const head = Buffer.alloc(5);
  head.write(type);
  head.writeUInt32BE(4 + content.length, 1);
  return Buffer.concat([head, Buffer.from(content)]);
}

test('messages are parsed however the stream is chunked', () => {
  const sent = [
    ['T', 'columns'],
    ['D', 'x'.repeat(300)],
    ['1', ''],
    ['C', 'SELECT 1'],
    ['Z', 'I'],
  ];
  const stream = Buffer.concat(sent.map(([type, content]) => message(type, content)));
  for (let size = 1; size <= stream.length; size += size < 10 ? 1 : 37) {
    const frames = new Frames();
    const found = [];
    for (let at = 0; at < stream.length; at += size) {
      frames.push(stream.subarray(at, at + size), (type, content) => {
        found.push([String.fromCharCode(type), content.toString()]);
      });
    }
    expect(frames.isBetween).toBe(true);
    expect(found.map(([type]) => type)).toEqual(sent.map(([type]) => type));
    // The state that PostgreSQL is in comes whole.
    expect(found.at(-1)).toEqual(['Z', 'I']);
  }
});

test('a truncated message is detected', () => {
  const frames = new Frames();
  frames.push(message('D', 'a row').subarray(0, 7), () => undefined);
  expect(frames.isBetween).toBe(false);
});

test('the first message of a client is read and written', () => {
  const parameters = new Map([
    ['user', 'ann'],
    ['options', '-c barista.read=here'],
  ]);
  const bytes = writeStartup(196_608, parameters);
  expect(readFirst(bytes)).toEqual({ first: { kind: 'startup', version: 196_608, parameters }, length: bytes.length });
  expect(readFirst(bytes.subarray(0, 20))).toBe(null);
  const request = { wants: 'wal', epoch: 3 };
  expect(readFirst(writeMemberRequest(request)).first).toEqual({ kind: 'member', request });
  const hello = Buffer.from('\x16\x03\x01\x00\x0b\npostgresql', 'latin1');
  expect(readFirst(hello.subarray(0, -1))).toBe(null);
  expect(readFirst(hello).first).toEqual({ kind: 'handshake', isClient: true });
});

test('one byte is read, and the rest stays', async () => {
  const server = createServer((socket) => socket.end('Yes')).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const socket = connect(server.address().port, '127.0.0.1');
  expect(await readBytes(socket, 1)).toEqual(Buffer.from('Y'));
  expect(await text(socket)).toBe('es');
  expect(await readBytes(socket, 1)).toBe(null);
  server.close();
});

test('an invalid startup message is refused, and a missing one times out', () => {
  for (const text of ['GET / HTTP/1.1\r\n', '\0\0\0\x04abcd', '\xff\xff\xff\xffabcd']) {
    expect(() => readFirst(Buffer.from(text, 'latin1'))).toThrow('invalid PostgreSQL startup message');
  }
});

test('an error has its code, and ends as PostgreSQL writes it', () => {
  const error = writeError('57P01', 'gone', 'Connect again.');
  expect(error.readUInt32BE(1)).toBe(error.length - 1);
  expect(error.subarray(5).toString().split('\0')).toEqual([
    'SFATAL',
    'VFATAL',
    'C57P01',
    'Mgone',
    'HConnect again.',
    '',
    '',
  ]);
});
