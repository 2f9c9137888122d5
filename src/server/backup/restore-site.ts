import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { RETRY_WINDOW_MS_DEFAULT } from '../../base/limits.js';
import { SILENT_LOG } from '../../base/log.js';
import { syncDirectory } from '../../disk/node/directory.js';
import { type Engine, newPageId, type Site } from '../../hub/engine.js';
import { decodeCursor } from '../../hub/site/cursor.js';
import { LocalStore } from '../../hub/site/local-store.js';
import { restoreRows } from '../../hub/site/restore.js';
import type { ClusterTerms } from '../../kv/core/messages/messages.js';
import { Procedures } from '../../kv/machine/procedures.js';
import { RESTORING_FILE } from '../data.js';
import { startReplica } from '../replica.js';
import { beginRestore, removeUnfinishedRestore } from './restore.js';

type Terms = Omit<ClusterTerms, 'protocol'>;

export interface RestoredSite {
  readonly keys: number;
  /** The settings with which the replica must start. */
  readonly terms: Terms;
  /** False if the hub has only a part of a copy or of a backlog. */
  readonly isComplete: boolean;
}

/**
 * Creates a data directory for replica `id` with a site's rows. Their writes keep their stamps, and the site's position
 * stays, so the replica may later be linked with one that has the site's former data.
 */
export async function restoreSite(
  engine: Engine,
  site: Site,
  id: string,
  dataDir: string,
  memoryBytes?: number,
): Promise<RestoredSite> {
  const { name, position } = site;
  const cursor = position.cursor === null ? null : decodeCursor(position.cursor);
  const {
    tieBreak = 'higher',
    clock = 'hybrid',
    retryWindowMs = RETRY_WINDOW_MS_DEFAULT,
    history = 'pruned',
  } = cursor?.terms ?? {};
  const terms = { cluster: site.cluster, tieBreak, clock, retryWindowMs, history };
  beginRestore(dataDir);
  try {
    // Otherwise keys that the site had deleted would return.
    for (let after = cursor?.mustSweep === true ? '' : null; after !== null;) after = await engine.sweep(name, after);
    const keys = await writeRows(engine, site, { ...terms, id, dataDir, memoryBytes });
    if ((await engine.site(name))?.position.page !== position.page) {
      const advice = 'Nothing was restored. Stop its replicas first, or take a backup from one with `barista backup`.';
      throw new BaristaError('ERR_HUB', `site ${name} is still sending changes`, { advice });
    }
    rmSync(join(dataDir, RESTORING_FILE));
    syncDirectory(dataDir);
    return { keys, terms, isComplete: cursor?.seen?.dominates(cursor.reached) === true };
  } catch (thrown) {
    removeUnfinishedRestore(dataDir);
    throw thrown instanceof BaristaError ? thrown : fileError('ERR_STORAGE', thrown, 'restore to', dataDir);
  }
}

async function writeRows(
  engine: Engine,
  site: Site,
  data: Terms & { readonly id: string; readonly dataDir: string; readonly memoryBytes: number | undefined },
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
    return await restoreRows(engine, site, new LocalStore(replica.driver, newPageId(), Date.now));
  } finally {
    await new Promise<void>((resolve) => replica.close(resolve));
  }
}
