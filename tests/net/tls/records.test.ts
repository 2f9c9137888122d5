import { once } from 'node:events';
import { connect as connectPlain } from 'node:net';
import { Duplex, PassThrough } from 'node:stream';
import { connect, createServer } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { noteHandshake, Outbound } from '../../../src/net/frames.js';
import { BinaryWriter } from '../../../src/net/thrift.js';
import { TestAuthority } from './certificates.js';

const HEADER_BYTES = 5;
/** The content type and the authentication tag in a record of TLS 1.3. */
const TRAILER_BYTES = 17;

/** Both ends of a connection, and the chunks that reach `to` on the wire. */
async function pair() {
  const tls = new TestAuthority().options('replica', 'a');
  const server = createServer(tls).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const wire = [];
  const plain = connectPlain(server.address().port, '127.0.0.1').on('data', (chunk) => wire.push(chunk));
  const socket = Duplex.from({ readable: plain.pipe(new PassThrough()), writable: plain });
  const to = connect({ ...tls, socket, rejectUnauthorized: false }).on('error', () => {});
  const [[from]] = await Promise.all([once(server, 'secureConnection'), once(to, 'secureConnect')]);
  onTestFinished(() => {
    to.destroy();
    plain.destroy();
    server.close();
  });
  return { from, to, wire };
}

/** The largest content of the records so far. From Node.js 26, one `data` event may hold several records. */
function largestRecord(wire) {
  const bytes = Buffer.concat(wire);
  let largest = 0;
  for (let at = 0; at + HEADER_BYTES <= bytes.length; at += HEADER_BYTES + bytes.readUInt16BE(at + 3)) {
    largest = Math.max(largest, bytes.readUInt16BE(at + 3) - TRAILER_BYTES);
  }
  return largest;
}

/** Sends 40,000 bytes, and returns the size of the largest record. */
async function sent({ from, to, wire }, outbound, text) {
  outbound.writer.begin(new Uint8Array(0), 0);
  outbound.writer.raw(Buffer.alloc(40_000, text));
  outbound.writer.end();
  outbound.finish();
  const records = [];
  const add = (data) => records.push(data);
  to.on('data', add);
  const length = () => records.reduce((sum, record) => sum + record.length, 0);
  await expect.poll(length, { timeout: 10_000 }).toBeGreaterThanOrEqual(40_000);
  to.off('data', add);
  expect(Buffer.concat(records).toString('latin1').endsWith(text.repeat(40_000))).toBe(true);
  expect(from.writableLength).toBe(0);
  return largestRecord(wire);
}

test('records are small after a long handshake, until the link is known to be quick', async () => {
  const both = await pair();
  noteHandshake(both.from, 60);
  const outbound = new Outbound(both.from, new BinaryWriter(1_000_000));
  expect([outbound.isQuick, await sent(both, outbound, 'a')]).toEqual([false, 4_096]);
  outbound.speedUp();
  expect([outbound.isQuick, await sent(both, outbound, 'b')]).toEqual([true, 16_384]);
});

test('records have full size after a quick handshake', async () => {
  const both = await pair();
  noteHandshake(both.from, 10);
  const outbound = new Outbound(both.from, new BinaryWriter(1_000_000));
  expect([outbound.isQuick, await sent(both, outbound, 'a')]).toEqual([true, 16_384]);
});
