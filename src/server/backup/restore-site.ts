import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { bytesOf } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { replicaIdOf } from '../../base/ids.js';
import { RETRY_WINDOW_MS_DEFAULT, TTL_MS_MAX } from '../../base/limits.js';
import { SILENT_LOG } from '../../base/log.js';
import { syncDirectory } from '../../disk/node/directory.js';
import type { Engine, Row, Site } from '../../hub/engine.js';
import { decodeCursor, encodeCursor, RESTORED_KEY } from '../../hub/site/cursor.js';
import { LocalStore } from '../../hub/site/feeds.js';
import type { ClusterTerms } from '../../kv/core/messages/messages.js';
import type { VersionVector } from '../../kv/core/version-vector.js';
import type { Core } from '../../kv/driver/watch-handler.js';
import { Procedures } from '../../kv/machine/procedures.js';
import { RESTORING_FILE } from '../data.js';
import { startReplica } from '../replica.js';
import { beginRestore, removeUnfinishedRestore } from './restore.js';

type Terms = Omit<ClusterTerms, 'protocol'>;

export interface RestoredSite {
  readonly keys: number;
  /** The settings with which the replica must start. */
  readonly terms: Terms;
}

/**
 * Creates a data directory with a site's rows, as new writes of replica `id`. The site's position stays, so a site that
 * is still running is not disturbed. The restored replica takes over when it connects, unless the site has sent since.
 */
export async function restoreSite(engine: Engine, site: Site, id: string, dataDir: string): Promise<RestoredSite> {
  const { name, position } = site;
  const cursor = position.cursor === null ? null : decodeCursor(position.cursor);
  const {
    tieBreak = 'higher',
    clock = 'hybrid',
    retryWindowMs = RETRY_WINDOW_MS_DEFAULT,
    history = 'pruned',
  } = cursor?.terms ?? {};
  const terms = { cluster: name, tieBreak, clock, retryWindowMs, history };
  beginRestore(dataDir);
  try {
    // Otherwise keys that the site had deleted would return.
    for (let after = cursor?.mustSweep === true ? '' : null; after !== null; ) after = await engine.sweep(name, after);
    const keys = await writeRows(engine, site, { ...terms, id, dataDir });
    if ((await engine.site(name))?.position.page !== position.page) {
      const advice = 'Nothing was restored. Stop its replicas first, or take a backup from one with `barista backup`.';
      throw new BaristaError('ERR_HUB', `site ${name} is still sending changes`, { advice });
    }
    rmSync(join(dataDir, RESTORING_FILE));
    syncDirectory(dataDir);
    return { keys, terms };
  } catch (thrown) {
    removeUnfinishedRestore(dataDir);
    throw thrown instanceof BaristaError ? thrown : fileError('ERR_STORAGE', thrown, 'restore to', dataDir);
  }
}

async function writeRows(
  engine: Engine,
  { name, position }: Site,
  data: Terms & { readonly id: string; readonly dataDir: string },
): Promise<number> {
  const replica = await startReplica({
    ...data,
    incarnation: null,
    newIncarnation: false,
    isRestoring: true,
    maxDriftMs: null,
    antiEntropyMs: null,
    listen: null,
    peers: [],
    advertised: null,
    hasMaster: true,
    procedures: new Procedures(),
    log: SILENT_LOG,
    onShutdown: () => undefined,
  });
  try {
    const store = new LocalStore(replica.driver);
    const put = ({ key, value, expires }: Row, now: number): Promise<unknown> => {
      const lasting = expires === null ? {} : { ttlMs: Math.min(expires - now, TTL_MS_MAX) };
      return store.write([{ key, operation: { kind: 'put', value: new Uint8Array(value as Uint8Array), ...lasting } }]);
    };
    let keys = 0;
    for (
      let rows = await engine.rows(name, '');
      rows.length > 0;
      rows = await engine.rows(name, (rows.at(-1) as Row).key)
    ) {
      const now = Date.now();
      const live = rows.filter(({ expires }) => expires === null || expires > now);
      await Promise.all(live.map((row) => put(row, now)));
      keys += live.length;
    }
    if (position.cursor !== null) retireAll(replica.driver.feeds.core, decodeCursor(position.cursor).reached);
    const record = encodeCursor({ page: position.page, seen: replica.driver.feeds.core.seen() });
    await store.write([{ key: RESTORED_KEY, operation: { kind: 'put', value: bytesOf(record) } }]);
    return keys;
  } finally {
    await new Promise<void>((resolve) => replica.close(resolve));
  }
}

/** Retires the lost replicas. Otherwise the site's devices would wait for their writes, and receive nothing meanwhile. */
function retireAll(core: Core, lost: VersionVector): void {
  for (const [origin] of lost.sorted()) {
    core.meet(origin);
    // A new incarnation already ends the earlier ones of its own ID that it knows of.
    if (replicaIdOf(origin) !== core.id) core.retire(replicaIdOf(origin));
  }
}
