import { type Client, connect } from '../src/client/library.js';
import { freshPath } from './scratch.js';
import { type Server, startServer } from './servers.js';

const CONFLICTS = 300;
const BATCH_PARTS = 100;

/** The time to list 300 conflicts and count them, among this many keys in the log, in milliseconds. */
export async function conflictsAmong(keys: number): Promise<{ readonly running: number; readonly restarted: number }> {
  const dataDir = freshPath('conflicts');
  const first = await startServer({ id: 'a', dataDir, antiEntropy: '1s' });
  const running = await timedAt(first, async (client) => {
    const session = client.session({ guarantees: [], timeoutMs: 60_000 });
    for (let at = 0; at < keys; at += BATCH_PARTS) {
      await session.batch(
        Array.from({ length: BATCH_PARTS }, (_, i) => ({ key: `k${at + i}`, kind: 'put', value: 'v' })),
      );
    }
    for (let i = 0; i < CONFLICTS; i++) await session.putIfAbsent(`k${Math.floor((i * keys) / CONFLICTS)}`, 'late');
  });
  // The index is stored after each compaction, which runs every 10 seconds.
  await new Promise((resolve) => setTimeout(resolve, 12_000));
  await first.kill();
  const second = await startServer({ id: 'a', dataDir, antiEntropy: '1s' });
  const restarted = await timedAt(second, async () => undefined);
  await second.kill();
  return { running, restarted };
}

async function timedAt(
  { address: { host, port } }: Server,
  prepare: (client: Client) => Promise<void>,
): Promise<number> {
  await using client = await connect({ endpoints: [`${host}:${port}`], attemptMs: 30_000 });
  await prepare(client);
  await client.session().get('k0');
  const begun = performance.now();
  const [listed, total] = [await client.conflicts().toArray(), await client.conflicts().count()];
  if (listed.length !== CONFLICTS || total !== CONFLICTS)
    throw new Error(`${listed.length} conflicts, counted as ${total}`);
  return performance.now() - begun;
}
