import { createHash } from 'node:crypto';
import { deflateRawSync } from 'node:zlib';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type ClientId, originOf, type ReplicaId } from '../../src/base/ids.js';
import { succeed } from '../../src/base/outcome.js';
import { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { FrameHistory } from '../../src/net/frame-history.js';
import { FRAME_BYTES_MAX } from '../../src/net/limits.js';
import { ASKS_FOR_PACKED, BinaryReader, BinaryWriter } from '../../src/net/thrift.js';
import { METHODS } from '../../src/rpc/services.js';
import './equality.js';
import { memoryService, ORIGIN, STANDING, TERMS } from './memory-service.js';
import { RawClient, readReply } from './raw-client.js';
import { connectTo, reply, startServer } from './replica.js';
import { slowLink } from './slow-link.js';

const VAN = originOf('van' as ReplicaId, 1);
const limits = { writesMax: 10, bytesMax: 1_000, resume: null, store: null, report: false, life: 1, outside: false };
const requestAt = (clock: number) => {
  const seen = new VersionVector([[VAN, clock]]);
  return { terms: TERMS, from: VAN, to: 'r1' as ReplicaId, seen, clock, ...limits };
};

function batchWith(key: string, value: string) {
  const operation = { kind: 'put' as const, value: new TextEncoder().encode(value) };
  const writes = [{ origin: ORIGIN, acceptTime: 7, client: 'ann' as ClientId, clientTime: 1, key, operation }];
  const rest = { resumed: false, more: false, standing: STANDING, store: null, left: null, report: null };
  return { from: ORIGIN, writes, seen: new VersionVector([[ORIGIN, 7]]), ...rest };
}

/** Returns the frame of a reply to a pull, without its prefix. */
function frameOf(batch, history?: FrameHistory): Buffer {
  const writer = new BinaryWriter(FRAME_BYTES_MAX);
  const write = () => {
    METHODS.pull.result.write(writer, succeed(batch));
    writer.end();
  };
  writer.begin(METHODS.pull.replyHead, 1);
  if (history === undefined) write();
  else history.pack(writer, write);
  return Buffer.from(writer.message);
}

async function pullThrough(delayMs: number) {
  const pull = (request, done) => done(succeed({ ...batchWith('k', 'v'), seen: request.seen }));
  const server = await startServer({ service: { ...memoryService(), pull } });
  const link = await slowLink(server.address, { bytesPerMs: 1_000, delayMs });
  return { server, link, connection: connectTo(link.address) };
}

test('a repeated pull costs less than 150 bytes on a distant link', async () => {
  const { link, connection } = await pullThrough(10);
  let before = 0;
  for (let clock = 1; clock <= 4; clock++) {
    before = link.carried.to + link.carried.from;
    const batch = await reply((ms, done) => connection.pull(requestAt(clock), ms, done));
    expect(batch).toEqual({ ...batchWith('k', 'v'), seen: requestAt(clock).seen });
  }
  expect(link.carried.to + link.carried.from - before).toBeLessThan(150);
});

test('any sequence of frames is unpacked to the same messages', async () => {
  const entry = fc.tuple(fc.string({ minLength: 1 }), fc.oneof(fc.string(), fc.constant('x'.repeat(70_000))));
  await fc.assert(
    fc.property(fc.array(entry, { maxLength: 40, size: 'max' }), (entries) => {
      const [sent, received] = [new FrameHistory(), new FrameHistory()];
      const reader = new BinaryReader();
      for (const [key, value] of entries) {
        const frame = frameOf(batchWith(key, value), sent);
        reader.reset(frame, 0, frame.length);
        if (FrameHistory.isPacked(reader)) received.unpack(reader, FRAME_BYTES_MAX);
        expect(reader.view(reader.remaining).equals(frameOf(batchWith(key, value)))).toBe(true);
      }
    }),
    { numRuns: 20 },
  );
});

test('a frame that packing would not shorten leaves both histories alike', () => {
  const [sent, received] = [new FrameHistory(), new FrameHistory()];
  const reader = new BinaryReader();
  const wasPacked = [false, true].map((isRepeated) => {
    const writer = new BinaryWriter(FRAME_BYTES_MAX);
    const noise = createHash('sha512').update('noise').digest();
    let message: Buffer;
    writer.begin(METHODS.pull.replyHead, 1);
    sent.pack(writer, () => {
      writer.raw(isRepeated ? Buffer.concat([noise, noise]) : noise);
      writer.end();
      message = Buffer.from(writer.message);
    });
    reader.reset(writer.message, 0, writer.message.length);
    const isPacked = FrameHistory.isPacked(reader);
    if (isPacked) received.unpack(reader, FRAME_BYTES_MAX);
    expect(reader.view(reader.remaining)).toEqual(message);
    return isPacked;
  });
  expect(wasPacked).toEqual([false, true]);
});

test('the length of a frame does not show whether a key or value repeats an earlier one', () => {
  const lengthOf = (key: string, value: string) => {
    const history = new FrameHistory();
    frameOf(batchWith('card/4929-7731-0264', 'pin=835120;name=Ann'), history);
    return frameOf(batchWith(key, value), history).length;
  };
  const right = lengthOf('card/4929-7731-0264', 'pin=835120;name=Ann');
  expect(right).toBeLessThan(frameOf(batchWith('card/4929-7731-0264', 'pin=835120;name=Ann')).length / 2);
  expect(lengthOf('card/1058-3496-8817', 'pin=835120;name=Ann')).toBe(right);
  expect(lengthOf('card/4929-7731-0264', 'pin=467903;name=Bob')).toBe(right);
});

test('a packed frame is refused if its message exceeds the limit of frames', () => {
  const batch = batchWith('k', 'v'.repeat(100));
  const [sent, frames] = [new FrameHistory(), []];
  for (let i = 0; i < 2; i++) frames.push(frameOf(batch, sent));
  const unpack = (bytesMax: number) => {
    const [reader, received] = [new BinaryReader(), new FrameHistory()];
    for (const frame of frames) {
      reader.reset(frame, 0, frame.length);
      if (FrameHistory.isPacked(reader)) received.unpack(reader, bytesMax);
    }
  };
  const { length } = frameOf(batch);
  expect(() => unpack(length)).not.toThrow();
  expect(() => unpack(length - 1)).toThrow(`more than ${length - 1} bytes`);
});

const packed = (structure: Buffer, content = Buffer.alloc(0)) => {
  const deflated = deflateRawSync(structure);
  return Buffer.concat([Buffer.from([1, deflated.length >> 8, deflated.length]), deflated, content]);
};

test.each([
  ['is cut short', Buffer.from([1, 0])],
  ['is not deflated', Buffer.from([1, 0, 2, 255, 255])],
  ['inflates beyond the limit', packed(Buffer.alloc(1_000_000))],
  ['has a range beyond its end', packed(Buffer.from([1, 0, 9]), Buffer.alloc(8))],
  ['claims more ranges than it has', packed(Buffer.from([255, 255, 255, 127, 0]))],
  ['is larger than a packed frame may be', packed(Buffer.from([1, 0, 128, 128, 8]), Buffer.alloc(131_072))],
])('a packed frame that %s ends the connection with an error', async (_what, frame) => {
  const { server } = await pullThrough(0);
  const client = await RawClient.connect(server.address);
  const writer = new BinaryWriter(FRAME_BYTES_MAX);
  writer.begin(METHODS.pull.callHead, 1);
  writer.flag(ASKS_FOR_PACKED);
  METHODS.pull.arguments.write(writer, requestAt(1));
  writer.end();
  client.send(writer.frames());
  await client.frame();

  const prefix = Buffer.alloc(4);
  prefix.writeInt32BE(frame.length);
  client.send(Buffer.concat([prefix, frame]));
  expect(readReply(await client.frame(), METHODS.pull).value).toBe('ERR_PROTOCOL');
  await client.ended();
});
