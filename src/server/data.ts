import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { BaristaError } from '../base/errors.js';
import type { ReplicaId } from '../base/ids.js';
import type { Log } from '../base/log.js';
import type { Metrics } from '../base/metrics.js';
import type { ClockKind } from '../kv/core/clock.js';
import type { HistoryKind } from '../kv/core/messages/messages.js';
import type { FlushedStorage, LinkStore } from '../kv/core/ports.js';
import type { TieBreak } from '../kv/core/write.js';
import { type KvOperation, kvOperationCodec } from '../kv/machine/kv.js';
import { MemoryStorage } from '../kv/storage/memory.js';
import { systemClock } from '../net/system.js';

/** The file in a data directory that says that a backup is being restored to it. */
export const RESTORING_FILE = 'restoring';

/** Says which replica the data belongs to, and where it is. */
export interface DataOptions {
  readonly id: string;
  readonly cluster: string;
  readonly tieBreak: TieBreak;
  readonly clock: ClockKind;
  readonly retryWindowMs: number;
  /** Default: pruned. */
  readonly history?: HistoryKind;
  /**
   * The incarnation; a data directory of another one is refused. Null: that of the directory, or for new data the wall
   * clock in milliseconds, so that a replica that starts anew is another incarnation.
   */
  readonly incarnation: number | null;
  /** True to open the data under a new incarnation, which allows it to be a copy or an older state. */
  readonly newIncarnation: boolean;
  /** The data directory; null: the data is in memory and ends with the process. */
  readonly dataDir: string | null;
  /** True to open a directory that a backup is being restored to. */
  readonly isRestoring?: true;
}

/** The data of a replica in this process: writes, links, and the numbers of its incarnation and of this run. */
export interface Data {
  readonly storage: FlushedStorage<KvOperation>;
  readonly links: LinkStore;
  /** The incarnation that the data took when it was last opened with `newIncarnation`; absent if it never was. */
  readonly reopenedAs?: number | undefined;
  /** The id that the data was opened under, or one that it took since. */
  id(): ReplicaId;
  incarnation(): number;
  /** Returns a number for this process, higher than that of any earlier process that had the data. */
  beginLife(now: number): number;
  /** Replaces the incarnation, and the id by `id`. Durable when it returns. */
  renew(incarnation: number, id: ReplicaId): void;
  close(done: () => void): void;
}

export async function openData(options: DataOptions, log: Log, metrics?: Metrics): Promise<Data> {
  const incarnation = options.incarnation ?? systemClock.now();
  return options.dataDir === null
    ? dataInMemory(options.id as ReplicaId, incarnation)
    : dataOnDisk(options, options.dataDir, incarnation, log, metrics);
}

function dataInMemory(given: ReplicaId, first: number): Data {
  let [id, incarnation] = [given, first];
  return {
    storage: new MemoryStorage<KvOperation>(kvOperationCodec),
    links: { load: () => ({ links: [], cut: [] }), save: () => undefined },
    id: () => id,
    incarnation: () => incarnation,
    beginLife: (now) => now,
    renew: (next, name) => {
      [id, incarnation] = [name, next];
    },
    close: (done) => done(),
  };
}

async function dataOnDisk(
  options: DataOptions,
  path: string,
  newIncarnation: number,
  log: Log,
  metrics: Metrics | undefined,
): Promise<Data> {
  // Replicas in memory do not load these modules.
  const { DataDirectory } = await import('../kv/storage/node/data-directory.js');
  const { linksFile } = await import('../kv/storage/node/links-file.js');
  if (options.isRestoring !== true && existsSync(join(path, RESTORING_FILE))) {
    const message = `a backup was being restored to ${path}, and is not whole`;
    throw new BaristaError('ERR_CORRUPT', message, { advice: 'Run `barista restore` again.' });
  }
  const { id, cluster, tieBreak, clock, retryWindowMs, history = 'pruned' } = options;
  const directory = DataDirectory.open(
    path,
    { id, cluster, tieBreak, clock, retryWindowMs, history },
    newIncarnation,
    kvOperationCodec,
    (error) => log.warn({ code: error.code }, error.message),
    options.newIncarnation,
    metrics,
  );
  // The caller that founded the directory may not know of incarnations that the replica took by itself since.
  const known = [directory.incarnation, directory.founded];
  if (options.incarnation !== null && !known.includes(options.incarnation)) {
    const message = `${path} holds incarnation ${directory.incarnation}, not ${options.incarnation}`;
    await new Promise<void>((resolve) => directory.close(() => resolve()));
    const advice = 'Leave the incarnation out: the directory knows its own.';
    throw new BaristaError('ERR_IDENTITY', message, { advice });
  }
  return {
    storage: directory.storage,
    links: linksFile(path),
    reopenedAs: directory.reopenedAs,
    id: () => directory.id,
    incarnation: () => directory.incarnation,
    beginLife: (now) => directory.beginLife(now),
    renew: (next, id) => directory.renew(next, id),
    close: (done) => directory.close(() => done()),
  };
}
