import { once } from 'node:events';
import { connect, createServer } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { noteHandshake, Outbound } from '../../../src/net/frames.js';
import { BinaryWriter } from '../../../src/net/thrift.js';
import { TestAuthority } from './certificates.js';

/** Both ends of a connection. */
async function pair() {
  const tls = new TestAuthority().options('replica', 'a');
  const server = createServer(tls).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const to = connect({ ...tls, port: server.address().port, host: '127.0.0.1', rejectUnauthorized: false });
  const [[from]] = await Promise.all([once(server, 'secureConnection'), once(to, 'secureConnect')]);
  onTestFinished(() => {
    to.destroy();
    server.close();
  });
  return { from, to };
}

/** The sizes of the records in which 40,000 bytes arrive. */
async function sent({ from, to }, outbound, text) {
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
  return Math.max(...records.map((record) => record.length));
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
