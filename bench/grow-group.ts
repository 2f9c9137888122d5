import { connect, type Group } from '../src/client/library.js';
import { startServer } from './servers.js';

/* The cost of a group's operations as other clients' data grows. Each result is in microseconds per operation. */

const SLOW = { timeoutMs: 120_000 };
const BATCH = 125;
const WRITERS = 100;

async function withGroup<T>(work: (group: Group, endpoints: readonly string[]) => Promise<T>): Promise<T> {
  const server = await startServer({ id: 'a', dataDir: null, options: ['--group', 'bench'] });
  const endpoints = [`${server.address.host}:${server.address.port}`];
  const client = await connect({ endpoints });
  try {
    await client.initGroup();
    return await work(client.group, endpoints);
  } finally {
    await client.close();
    await server.kill();
  }
}

/** Times `count` operations with `lanes` in flight, after as many to warm up. */
async function timed(count: number, lanes: number, operation: (lane: number) => Promise<unknown>): Promise<number> {
  const run = (): Promise<unknown> =>
    Promise.all(
      Array.from({ length: lanes }, async (_, lane) => {
        for (let i = 0; i < count / lanes; i++) await operation(lane);
      }),
    );
  await run();
  const begun = performance.now();
  await run();
  return (1_000 * (performance.now() - begun)) / count;
}

const puts = (group: Group): Promise<number> =>
  timed(20_000, WRITERS, (lane) => group.keys.put(`busy/${lane}`, 'v', SLOW));

export function putBesideWatches(watches: number): Promise<number> {
  return withGroup(async (group, endpoints) => {
    await using watcher = await connect({ endpoints });
    const idle = Array.from({ length: watches }, (_, i) =>
      watcher.group.keys.watch(`quiet/${i}/`, { recursive: i % 2 === 0 }),
    );
    // Closing the client ends these requests with an error.
    for (const watch of idle)
      watch[Symbol.asyncIterator]()
        .next()
        .catch(() => undefined);
    await Promise.all(idle.map((watch) => watch.begun()));
    return await puts(group);
  });
}

export function putBesideSessions(sessions: number): Promise<number> {
  return withGroup(async (group) => {
    for (let i = 0; i < sessions; i += WRITERS) {
      await Promise.all(Array.from({ length: WRITERS }, () => group.session({ ttlMs: 3_600_000, ...SLOW })));
    }
    return puts(group);
  });
}

export function besideNodes(others: number): Promise<Readonly<Record<'keys' | 'children' | 'session', number>>> {
  return withGroup(async (group) => {
    const { keys, tree } = group;
    await keys.put('one/a', 'v');
    for (let i = 0; i < others; i += BATCH) {
      const names = Array.from({ length: BATCH }, (_, j) => `other${i + j}`);
      await keys.batch(
        names.map((key) => ({ kind: 'put', key, value: 'v', ttlMs: 3_600_000 })),
        SLOW,
      );
      await tree.batch(
        names.map((name) => ({ kind: 'create', path: `/${name}` })),
        SLOW,
      );
    }
    return {
      keys: await timed(1_000, 1, () => keys.list('one/')),
      children: await timed(1_000, 1, () => tree.list('/', { after: 'other5', limit: 10 })),
      session: await timed(300, 1, async () => {
        await using session = await group.session();
        await session.tree.create('/lock', 'v', { ephemeral: true });
      }),
    };
  });
}
