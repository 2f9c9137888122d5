import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Address } from '../../../src/base/address.js';
import { expectCode } from './error-suite.js';
import { errorOf, type LibraryReplica, RemoteWorld } from './world.js';

/** Errors that only a program with remote replicas gets. */
export function runWireSuite(): void {
  let world: RemoteWorld;
  let a: LibraryReplica;
  beforeAll(async () => {
    world = new RemoteWorld();
    a = await world.start('a');
  });
  afterAll(() => world.close());

  describe('connect', () => {
    test('refuses a cluster that has no name', async () => {
      expect(await errorOf(world.connect({ endpoints: ['127.0.0.1:1'], cluster: '' }))).toMatchObject({
        code: 'ERR_INVALID_ID',
      });
    });

    test.each([
      ['HTTP', 'HTTP/1.1 400 Bad Request\r\n\r\n', 'ERR_FRAME_TOO_LARGE'],
      ['something else', '\xff\xff\xff\xff', 'ERR_PROTOCOL'],
    ])('reports that a server speaking %s is not a replica', async (_, greeting, code) => {
      const endpoints = [await serve((socket) => socket.write(greeting, 'latin1'))];
      await expectCode(code, (limits) => world.connect({ endpoints, ...limits }));
    });
  });

  test('a replica of a version that lacks a method says so, and serves the others', async () => {
    const older = await relay(a.address, (frame) => {
      const at = frame.indexOf('history');
      if (at >= 0) frame.write('unknown', at);
      return true;
    });
    const session = (await world.connect({ endpoints: [older] })).session();
    expect(await errorOf(session.history('k'))).toMatchObject({ code: 'ERR_UNKNOWN_METHOD' });
    expect(await session.put('k', 'v')).toMatchObject({ kind: 'accepted' });
  });

  test('a retried write is refused if a later write of its session overtook it', async () => {
    let isHeldUp = true;
    const slow = await relay(a.address, (frame) => !isHeldUp || !frame.includes('the first'));
    const session = (await world.connect({ endpoints: [slow], attemptMs: 200 })).session();
    const first = errorOf(session.put('order', 'the first', { timeoutMs: 60_000 }));
    await session.put('order', 'the second', { timeoutMs: 60_000 });
    isHeldUp = false;
    expect(await first).toMatchObject({ code: 'ERR_CLIENT_TIME' });
    expect(await session.get('order')).toMatchObject({ value: 'the second' });
  });
}

/** Listens until the test ends. Returns the address as `host:port`. */
async function serve(greet: (socket: Socket) => void): Promise<string> {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on('error', () => undefined);
    greet(socket);
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** A proxy for a replica. Forwards the client frames that `passes` accepts, with any changes that it made. */
function relay(to: Address, passes: (frame: Buffer) => boolean): Promise<string> {
  return serve((client) => {
    const replica = connect(to);
    let read = Buffer.alloc(0);
    client.on('data', (bytes) => {
      read = Buffer.concat([read, bytes]);
      while (read.length >= 4 && read.length >= 4 + read.readUInt32BE(0)) {
        const frame = read.subarray(0, 4 + read.readUInt32BE(0));
        read = read.subarray(frame.length);
        if (passes(frame)) replica.write(frame);
      }
    });
    replica.on('error', () => undefined).on('close', () => client.destroy());
    client.on('close', () => replica.destroy());
    replica.pipe(client);
  });
}
