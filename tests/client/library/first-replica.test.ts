import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer } from 'node:net';
import { describe, expect, onTestFinished, test } from 'vitest';
import { connect, type RetryAt } from '../../../src/client/library.js';
import { type EmbeddedReplica, openReplica } from '../../../src/server/library.js';
import { run } from '../../cli/running.js';

/* Writes whose reply is lost. The replicas are not linked, so each shows whether the write was sent to it. */

const KEY = 'sold-cakes';

async function open(id: string): Promise<EmbeddedReplica> {
  const replica = await openReplica({ id, listen: 0 });
  onTestFinished(() => replica.close());
  return replica;
}

/** Relays to `route.to`, or hangs up if that is null. Once `route.loses` returns true, a write's reply is not relayed. */
async function proxy(route: { to: EmbeddedReplica | null; readonly loses: () => boolean }): Promise<string> {
  const server = createServer((client) => {
    const address = route.to?.address;
    if (address == null) return void client.destroy();
    const replica = createConnection(address);
    let received = '';
    client.on('data', (bytes) => {
      received += bytes.toString('latin1');
      replica.write(bytes);
    });
    replica.on('data', async (bytes) => {
      // The reply may be that of a probe, so the connection ends only when the write has taken effect.
      const isWritten = received.includes(KEY) && route.to !== null && (await soldAt(route.to)) !== null;
      if (isWritten && route.loses()) client.destroy();
      else client.write(bytes);
    });
    for (const socket of [client, replica]) {
      socket.on('error', () => undefined).on('close', () => (socket === client ? replica : client).destroy());
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

async function soldAt(replica: EmbeddedReplica): Promise<string | null> {
  const read = await replica.session().get(KEY);
  return read.kind === 'found' ? read.value : null;
}

/** Two replicas behind two addresses. The first write's reply is lost, and `then` says what its address does next. */
async function losingFirstReply(then: 'recovers' | 'hangs up' | 'leads to the other') {
  const replicas = [await open('a'), await open('b')];
  let isLost = false;
  const addresses = replicas.map((replica, i) => {
    const route = {
      to: replica as EmbeddedReplica | null,
      loses: (): boolean => {
        if (isLost) return false;
        isLost = true;
        if (then !== 'recovers') route.to = then === 'hangs up' ? null : (replicas[1 - i] ?? null);
        return true;
      },
    };
    return proxy(route);
  });
  const sold = async (): Promise<(string | null)[]> => (await Promise.all(replicas.map(soldAt))).sort();
  return { endpoints: await Promise.all(addresses), sold };
}

/** Each increments the key, and returns `ok` or the error code. */
const WRITERS = {
  async library(endpoints: readonly string[], retryAt: RetryAt): Promise<string> {
    await using client = await connect({ endpoints });
    const write = client.session({ retryAt, timeoutMs: 2_000 }).increment(KEY);
    return await write.then(
      () => 'ok',
      (error) => error.code,
    );
  },
  async command(endpoints: readonly string[], retryAt: RetryAt): Promise<string> {
    const at = endpoints.flatMap((endpoint) => ['--at', endpoint]);
    const { status, error } = await run(['increment', KEY, '--retry-at', retryAt, ...at]);
    return status === 0 ? 'ok' : (/ERR_\w+/.exec(error)?.[0] ?? error);
  },
};

describe.each(['library', 'command'] as const)('a write of the %s', (writer) => {
  const increment = WRITERS[writer];

  test('is sent to a second replica by default', async () => {
    const { endpoints, sold } = await losingFirstReply('hangs up');
    expect(await increment(endpoints, 'any-replica')).toBe('ok');
    expect(await sold()).toEqual(['1', '1']);
  });

  test('is confirmed by a retry at the first replica', async () => {
    const { endpoints, sold } = await losingFirstReply('recovers');
    expect(await increment(endpoints, 'first-replica')).toBe('ok');
    expect(await sold()).toEqual(['1', null]);
  });

  test.each(['hangs up', 'leads to the other'] as const)('has an unknown outcome if the address %s', async (then) => {
    const { endpoints, sold } = await losingFirstReply(then);
    expect(await increment(endpoints, 'first-replica')).toBe('ERR_OUTCOME');
    expect(await sold()).toEqual(['1', null]);
  });

  test('fails over while no replica can have accepted it', async () => {
    const replica = await open('a');
    const endpoints = [await proxy({ to: null, loses: () => false }), await proxy({ to: replica, loses: () => false })];
    expect(await increment(endpoints, 'first-replica')).toBe('ok');
    expect(await soldAt(replica)).toBe('1');
  });
});

test('concurrent writes keep their order, and an embedded replica accepts the option', async () => {
  const replica = await open('a');
  await using client = await connect({ endpoints: [`127.0.0.1:${replica.address?.port}`] });
  for (const sessions of [client, replica]) {
    const session = sessions.session({ retryAt: 'first-replica' });
    await Promise.all([session.put('k', 'a'), session.append('k', 'b'), session.append('k', 'c')]);
    expect(await session.get('k')).toMatchObject({ value: 'abc' });
  }
  expect(() => client.session({ retryAt: 'first' as RetryAt })).toThrow('retryAt must be');
});
