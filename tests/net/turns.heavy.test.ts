import { setTimeout as delay, setImmediate as round } from 'node:timers/promises';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { succeed } from '../../src/base/outcome.js';
import { Turns } from '../../src/net/turns.js';
import { METHODS } from '../../src/rpc/services.js';
import { memoryService, ORIGIN } from '../rpc/memory-service.js';
import { RawClient, readReply } from '../rpc/raw-client.js';
import { startServer } from '../rpc/replica.js';
import { callFrame } from '../rpc/wire.js';

/** Works until the turn is over, as a connection does that has more to do. */
function busy(turns: Turns): void {
  while (turns.mayContinue());
}

test('waiters resume one at a time, and the event loop runs in between', async () => {
  const turns = new Turns();
  const order: string[] = [];
  busy(turns);
  const goOn = new Map(['a', 'b', 'c'].map((name) => [name, () => again(name)]));
  const again = (name: string): void => {
    order.push(name);
    busy(turns);
    if (order.length < 6) turns.wait(goOn.get(name) as () => void);
  };
  for (const one of goOn.values()) turns.wait(one);
  let rounds = 0;
  while (order.length < 6) {
    await round();
    rounds += 1;
  }
  expect(order).toEqual(['a', 'b', 'c', 'a', 'b', 'c']);
  expect(rounds).toBeGreaterThanOrEqual(6);
});

test('a cancelled waiter is not called', async () => {
  const turns = new Turns();
  busy(turns);
  const goOn = vi.fn();
  turns.wait(goOn);
  turns.leave(goOn);
  for (let i = 0; i < 5; i++) await round();
  expect(goOn).not.toHaveBeenCalled();
  expect(turns.mayContinue()).toBe(true);
});

test('a waiter resumes while clients keep connecting', async () => {
  const turns = new Turns();
  busy(turns);
  const goOn = vi.fn();
  turns.wait(goOn);
  while (goOn.mock.calls.length === 0) {
    turns.accepted();
    await round();
  }
  expect(goOn).toHaveBeenCalledOnce();
});

test('a client with one request is served before a client with very many has finished', async () => {
  const served: string[] = [];
  const service = memoryService({
    read: ({ key }, done) => {
      served.push(key);
      done(succeed({ kind: 'absent' }));
    },
  });
  const { address } = await startServer({ service, waitMsMax: Number.POSITIVE_INFINITY });
  const greedy = await RawClient.connect(address);
  const modest = await RawClient.connect(address);
  onTestFinished(() => {
    greedy.close();
    modest.close();
  });
  const get = (key: string): Buffer => callFrame(METHODS.get, { key, needs: null });
  greedy.send(Buffer.concat(Array.from({ length: 20_000 }, () => get('much'))));
  while (served.length === 0) await round();
  modest.send(get('little'));
  while (served.length < 20_001) await round();
  expect(served.indexOf('little')).toBeLessThan(10_000);
});

describe('calls that arrive faster than they can be served', () => {
  /** Makes clients send one-millisecond calls, all at once. Returns the outcomes of each client's calls. */
  async function overwhelm(clientsCount: number, calls: number) {
    const service = memoryService({
      read: (_, done) => {
        for (const until = performance.now() + 1; performance.now() < until;);
        done(succeed({ kind: 'absent' }));
      },
    });
    const { address } = await startServer({ service, waitMsMax: 50 });
    const clients = await Promise.all(Array.from({ length: clientsCount }, () => RawClient.connect(address)));
    onTestFinished(() => {
      for (const client of clients) client.close();
    });
    const get = (id: number): Buffer => callFrame(METHODS.get, { key: 'k', needs: null }, id);
    const answer = async (client: RawClient, id: number): Promise<unknown> => {
      const { sequenceId, value } = readReply(await client.frame(), METHODS.get);
      expect(sequenceId).toBe(id);
      return value === 'ERR_OVERLOADED' ? 'refused' : (value as { kind: string }).kind;
    };
    for (const client of clients) client.send(Buffer.concat(Array.from({ length: calls }, (_, i) => get(i + 1))));
    const endings = clients.map(async (client) => {
      const answers: unknown[] = [];
      while (answers.length < calls) answers.push(await answer(client, answers.length + 1));
      // The next call finds no others before it.
      client.send(get(7));
      return { refused: answers.filter((value) => value === 'refused').length, next: await answer(client, 7) };
    });
    return Promise.all(endings);
  }

  test('are refused where they have waited too long, and the next one is served', async () => {
    const endings = await overwhelm(3, 700);
    for (const { next } of endings) expect(next).toBe('absent');
    expect(Math.max(...endings.map(({ refused }) => refused))).toBeGreaterThan(300);
  });

  test('are served if their client is alone', async () => {
    expect(await overwhelm(1, 700)).toEqual([{ refused: 0, next: 'absent' }]);
  });
});

test('a client that does not read its answers has its calls served when it does', async () => {
  const large = new Uint8Array(200_000);
  const service = memoryService({
    read: (_, done) => done(succeed({ kind: 'found', value: large, stamp: { origin: ORIGIN, acceptTime: 1 } })),
  });
  const { address } = await startServer({ service, waitMsMax: 300 });
  const client = await RawClient.connect(address);
  onTestFinished(() => client.close());
  client.socket.pause();
  const get = callFrame(METHODS.get, { key: 'k', needs: null });
  client.send(Buffer.concat(Array.from({ length: 100 }, () => get)));
  await delay(600);
  client.socket.resume();
  for (let i = 0; i < 100; i++) {
    expect(readReply(await client.frame(), METHODS.get).value).toMatchObject({ kind: 'found' });
  }
});
