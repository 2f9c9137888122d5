import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { deflateRawSync } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { PORTABLE_DEFLATE } from '../../../src/device/portable-deflate.js';
import { MESSAGE_BYTES_MAX } from '../../../src/device/protocol/limits.js';
import { Packing } from '../../../src/device/protocol/packing.js';
import { ZLIB_DEFLATE } from '../../../src/net/zlib-deflate.js';
import { deviceAt, dialWith, hello, JWT, socketTo, tokenOf, webReplica } from './site.js';

const CODECS = { zlib: ZLIB_DEFLATE, portable: PORTABLE_DEFLATE };

/** A packed message that claims `size` bytes. */
const forged = (size, plain) => Buffer.concat([Buffer.of(size >> 16, size >> 8, size), deflateRawSync(plain)]);

test.each([
  ['zlib', 'portable'],
  ['portable', 'zlib'],
])('what %s packs, %s unpacks', async (from, to) => {
  const piece = fc.oneof(
    fc.string({ unit: 'grapheme', minLength: 1 }),
    fc.constant('{"type":"state","changes":[]}'),
    fc.tuple(fc.string({ minLength: 1 }), fc.integer({ min: 1, max: 9_000 })).map(([text, n]) => text.repeat(n)),
    fc.uint8Array({ minLength: 1, maxLength: 9_000, size: 'max' }).map((it) => Buffer.from(it).toString('latin1')),
  );
  const messages = fc.array(fc.array(piece, { minLength: 1, maxLength: 3 }), { maxLength: 6 });
  await fc.assert(
    fc.property(messages, (all) => {
      const [sender, receiver] = [new Packing(CODECS[from]), new Packing(CODECS[to])];
      return [...all, ...all].every(
        (pieces) => receiver.unpackLine(sender.packLine(pieces.join(''))) === pieces.join(''),
      );
    }),
    { numRuns: 50 },
  );
});

test.each(Object.keys(CODECS))('%s inflates no more than a plain message may have', (name) => {
  const codeOf = (packed) => {
    try {
      return new Packing(CODECS[name]).unpack(packed).length;
    } catch ({ code }) {
      return code;
    }
  };
  const [most, more] = [MESSAGE_BYTES_MAX, MESSAGE_BYTES_MAX + 1].map((size) => Buffer.alloc(size, 'a'));
  expect(codeOf(forged(most.length, most))).toBe(MESSAGE_BYTES_MAX);
  expect(codeOf(forged(more.length, more))).toBe('ERR_FRAME_TOO_LARGE');
  for (const packed of [
    forged(100, more),
    forged(100, 'short'),
    forged(0, ''),
    forged(1, Buffer.of(0xff)),
    Buffer.of(1),
  ])
    expect(codeOf(packed)).toBe('ERR_PROTOCOL');
});

/** A transport that records what the device sends and receives. */
function recording(kind) {
  const [sent, received] = [[], []];
  class Socket extends WebSocket {
    constructor(url) {
      if (kind === 'polling') throw new Error('blocked');
      super(url);
      this.on('message', (data) => received.push(Buffer.from(data)));
    }

    send(message) {
      sent.push(Buffer.from(message));
      super.send(message);
    }
  }
  const dial = dialWith(Socket, async (url, init) => {
    sent.push(Buffer.from(init.body));
    const response = await fetch(url, init);
    received.push(Buffer.from(await response.clone().arrayBuffer()));
    return response;
  });
  return { dial, bytes: () => Buffer.concat([...sent, ...received]).length, sent };
}

test.each(['WebSocket', 'polling'])(
  'by %s, records cost less than their size in both directions together',
  async (kind) => {
    const replica = await webReplica();
    const { dial, bytes } = recording(kind);
    const device = await deviceAt(replica.web, { dial });
    const saleOf = (i) => JSON.stringify({ till: 'till-1', lines: Array(5).fill({ name: 'espresso', cents: 180 }), i });
    const sales = Array.from({ length: 500 }, (_, i) => saleOf(i));
    await Promise.all(sales.map((sale, i) => device.collection('sale/').put(`${i}`, sale)));
    await device.synced();
    expect([await replica.stored('sale/499'), await device.collection('sale/').get('499')]).toEqual([
      sales[499],
      sales[499],
    ]);
    expect(bytes()).toBeLessThan(sales.join('').length / 2);
  },
);

test.each(['WebSocket', 'polling'])('by %s, a value that repeats a token is no smaller than another', async (kind) => {
  const replica = await webReplica({ jwt: JWT });
  const { dial, bytes, sent } = recording(kind);
  let token = '';
  const device = await deviceAt(replica.web, { dial, follow: ['user/ana/'], token: () => token });
  const newToken = () => tokenOf({ sub: 'ana', jti: randomBytes(300).toString('hex') });
  const costs = [];
  // Each round renews the token.
  for (const isGuessed of [false, false, true]) {
    token = await newToken();
    device.reconnect();
    await device.synced();
    const before = bytes();
    await (await device.collection('user/ana/').put('note', isGuessed ? token : await newToken())).accepted();
    costs.push(bytes() - before);
    expect(sent.some((message) => message.includes(token))).toBe(true);
  }
  expect(costs[2]).toBeGreaterThan(0.85 * costs[1]);
});

test('a device that does not ask for compression gets text', async () => {
  const socket = await socketTo((await webReplica()).web);
  expect(await socket.ask(hello())).toMatchObject({ type: 'welcome' });
});

test('a server inflates nothing before the welcome, and nothing too large after it', async () => {
  const replica = await webReplica();
  const replyTo = async (...messages) => {
    const socket = new WebSocket(`${replica.web.replace('http', 'ws')}/device?packed`);
    onTestFinished(() => socket.terminate());
    await once(socket, 'open');
    const packing = new Packing(ZLIB_DEFLATE);
    let reply = {};
    for (const message of messages) {
      socket.send(message);
      reply = JSON.parse(packing.unpack((await once(socket, 'message'))[0]));
    }
    return reply.error?.code ?? reply.type;
  };
  const text = JSON.stringify(hello());
  const ping = (size) => forged(size, '{"type":"ping"}'.padEnd(size));
  expect(await replyTo(forged(text.length, text))).toBe('ERR_PROTOCOL');
  expect(await replyTo(text, ping(MESSAGE_BYTES_MAX))).toBe('pong');
  expect(await replyTo(text, ping(MESSAGE_BYTES_MAX + 1))).toBe('ERR_FRAME_TOO_LARGE');
});
