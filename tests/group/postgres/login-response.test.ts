import { PassThrough } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { readLoginResponse } from '../../../src/group/postgres/proxy/login-response.js';
import { message } from './sockets.js';

const request = (code) => message('R', Buffer.from([0, 0, 0, code]));
const NEGOTIATION = message('v', '\0\x03\0\0\0\0\0\0');
const NOTICE = message('N', 'SNOTICE\0\0');

async function responseTo(bytes, step) {
  const server = new PassThrough();
  const response = readLoginResponse(server, 60_000);
  for (let at = 0; at < bytes.length; at += step) {
    server.write(bytes.subarray(at, at + step));
    await nextTurn();
  }
  server.end();
  return response;
}

test.each([
  ['a request for a password', request(3), 'challenge'],
  ['a request for SASL', message('R', '\0\0\0\nSCRAM-SHA-256\0\0'), 'challenge'],
  ['an error', message('E', 'C28000\0\0'), 'error'],
  ['AuthenticationOk', request(0), 'other'],
  ['the end of a SASL exchange', request(12), 'other'],
  ['an unknown request', request(99), 'other'],
  ['a request without a code', message('R', '\x03'), 'other'],
  ['an unknown message', message('x', '\0\0\0\x03'), 'other'],
])('%s decides a login, whatever precedes it and however it is split', async (_, decision, kind) => {
  for (const before of [[], [NEGOTIATION], [NOTICE, NEGOTIATION, NOTICE]]) {
    const bytes = Buffer.concat([...before, decision]);
    for (const step of [1, 7, 1_000])
      expect(await responseTo(Buffer.concat([bytes, request(3)]), step)).toEqual({ kind, bytes });
  }
});

test('a response that ends early decides nothing', async () => {
  const bytes = Buffer.concat([NEGOTIATION, request(3)]);
  for (let length = 0; length < bytes.length; length++)
    expect(await responseTo(bytes.subarray(0, length), 1_000)).toBeNull();
});

test('a response of more than 64 KiB is no request for credentials', async () => {
  const bytes = Buffer.concat([...Array(70).fill(message('N', 'x'.repeat(1_000))), request(3)]);
  expect(await responseTo(bytes, 100_000)).toMatchObject({ kind: 'other' });
});
