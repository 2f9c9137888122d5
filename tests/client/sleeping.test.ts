import { createServer, connect as dial, type Server, type Socket } from 'node:net';
import { afterEach, expect, test, vi } from 'vitest';
import { connect } from '../../src/client/library.js';
import { startStopwatch } from '../../src/client/session/deadline.js';
import { openReplica } from '../../src/server/library.js';

const MINUTE = 60_000;
const real = Date.now;
const closers: (() => unknown)[] = [];

afterEach(async () => {
  vi.restoreAllMocks();
  for (const close of closers.splice(0).reverse()) await close();
});

/** Forwards connections to the port. While `cut.onAnswer` is set, the next reply is lost, and its connection with it. */
async function lineTo(port: number, cut: { onAnswer: (() => void) | null; requests: number }): Promise<number> {
  const sockets = new Set<Socket>();
  const server: Server = createServer((client) => {
    const replica = dial(port, '127.0.0.1');
    for (const socket of [client, replica]) {
      sockets.add(socket);
      socket.on('error', () => undefined);
    }
    client.on('data', (data) => {
      if (data.includes('write')) cut.requests += 1;
      replica.write(data);
    });
    replica.on('data', (data) => {
      const { onAnswer } = cut;
      if (onAnswer === null) return void client.write(data);
      cut.onAnswer = null;
      onAnswer();
      client.destroy();
      replica.destroy();
    });
    client.on('close', () => replica.destroy());
    replica.on('close', () => client.destroy());
  });
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
  closers.push(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const address = server.address();
  if (address === null || typeof address === 'string') throw new Error('no port');
  return address.port;
}

test.each([
  [11 * MINUTE, 1],
  [0, 2],
])(
  'a client that loses a reply and is then suspended for %i ms sends its write %i times in all',
  async (sleptMs, times) => {
    const replica = await openReplica({ id: 'r', listen: 0 });
    closers.push(() => replica.close());
    const cut: { onAnswer: (() => void) | null; requests: number } = { onAnswer: null, requests: 0 };
    const port = await lineTo(replica.address?.port ?? 0, cut);
    const client = await connect({ endpoints: [`127.0.0.1:${port}`] });
    closers.push(() => client.close());
    const session = client.session();
    await session.increment('visits', 1);
    cut.requests = 0;
    cut.onAnswer = () => vi.spyOn(Date, 'now').mockImplementation(() => real() + sleptMs);
    const outcome = await session.increment('visits', 1, { timeoutMs: 20_000 }).then(
      () => 'accepted',
      (error: { code: string }) => error.code,
    );
    expect([outcome, cut.requests]).toEqual([times === 1 ? 'ERR_CONN' : 'accepted', times]);
  },
);

test('a stopwatch uses the clock that advanced further', () => {
  const wall = vi.spyOn(Date, 'now').mockReturnValue(MINUTE);
  const steady = vi.spyOn(performance, 'now').mockReturnValue(1_000);
  const passedMs = startStopwatch();
  wall.mockReturnValue(0);
  steady.mockReturnValue(1_500);
  expect(passedMs()).toBe(500);
  wall.mockReturnValue(3 * MINUTE);
  expect(passedMs()).toBe(2 * MINUTE);
});
