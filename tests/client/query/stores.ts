import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { onTestFinished, vi } from 'vitest';
import { openDevice } from '../../../src/device/node/library.js';
import { openReplica } from '../../../src/server/library.js';
import { World } from '../../device/world.js';

export async function replicaOf(options = {}) {
  const replica = await openReplica({ id: 'a', ...options });
  onTestFinished(() => replica.close());
  return replica;
}

export function temporaryDirectory() {
  const path = mkdtempSync(join(tmpdir(), 'barista-query-'));
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  return path;
}

/** Opens an empty store of each kind. Both have `collection`, `counters`, `sets`, `batch` and `close`, on real timers. */
export const STORES = {
  'a replica': async () => {
    const replica = await replicaOf({ dataDir: temporaryDirectory() });
    return Object.assign(replica.session(), { close: () => replica.close() });
  },
  'a device': async () => {
    const world = new World();
    const first = await world.device(await world.cluster('a'));
    await first.sync();
    await first.close();
    vi.useRealTimers();
    const device = await openDevice({ name: 'pad', user: 'ana', servers: [], storage: first.storage });
    onTestFinished(() => device.close());
    return device;
  },
};

/** Records the results and error codes of a live query. */
export function record(collection, query) {
  const results = [];
  const stop = collection.live(query, (result) => results.push(result), { onError: ({ code }) => results.push(code) });
  onTestFinished(stop);
  return Object.defineProperty(results, 'stop', { value: stop });
}

export const keysOf = (rows) => rows.map(({ key }) => key);
