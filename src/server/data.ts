import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { BaristaError, messageOf } from '../base/errors.js';
import type { ReplicaId } from '../base/ids.js';
import type { Log } from '../base/log.js';
import type { Metrics } from '../base/metrics.js';
import type { HistoryKind } from '../kv/core/messages/messages.js';
import type { TieBreak } from '../kv/core/model/write.js';
import type { LinkStore } from '../kv/core/ports/connections.js';
import type { FlushedStorage } from '../kv/core/ports/storage.js';
import type { ClockKind } from '../kv/core/time/clock.js';
import type { ThrottleStore } from '../kv/driver/link-limits.js';
import { type KvOperation, kvOperationCodec } from '../kv/machine/kv.js';
import { MemoryStorage } from '../kv/storage/memory.js';
import { systemClock } from '../net/system.js';
import { storageTuningOf } from './memory-budget.js';

/** The marker file in a data directory while a backup is being restored to it. */
export const RESTORING_FILE = 'restoring';

/** The owner and location of a replica's data. */
export interface DataOptions {
  readonly id: string;
  readonly cluster: string;
  readonly tieBreak: TieBreak;
  readonly clock: ClockKind;
  readonly retryWindowMs: number;
  /** Default: pruned. */
  readonly history?: HistoryKind;
  /**
   * The expected incarnation; a data directory with another is rejected. Null: that of the directory, or for new data
   * the wall clock in milliseconds, so that a replica that starts empty is a new incarnation.
   */
  readonly incarnation: number | null;
  /** True to open the data under a new incarnation, which allows it to be a copy or an older state. */
  readonly newIncarnation: boolean;
  /** The data directory; null keeps the data in memory only. */
  readonly dataDir: string | null;
  /** True to open a directory that a backup is being restored to. */
  readonly isRestoring?: true;
  /** The memory budget in bytes, which sizes the buffers of a data directory; absent: none. */
  readonly memoryBytes?: number | undefined;
}

/** The data of a replica in this process: writes, links, incarnation and run number. */
export interface Data {
  readonly storage: FlushedStorage<KvOperation>;
  readonly links: LinkStore;
  /** Keeps the throttles of simulated storage, which has no directory. */
  readonly throttles?: ThrottleStore;
  /** True if the data is lost when the replica stops. Simulated storage outlasts that. */
  readonly isInMemory?: true;
  /** The incarnation that the data took when it was last opened with `newIncarnation`; absent if it never was. */
  readonly reopenedAs?: number | undefined;
  /** The configured id, or the one that the replica has switched to since. */
  id(): ReplicaId;
  incarnation(): number;
  /** Returns this process's run number, which exceeds that of every earlier process that used the data. */
  beginRun(now: number): number;
  /** Durably replaces the incarnation and the id. */
  renew(incarnation: number, id: ReplicaId): void;
  close(done: () => void): void;
}

/** The last incarnation that this process took from the clock, and the clock at that time. */
let last = { incarnation: 0, at: 0 };

/** The wall clock, unless that would give two replicas of this process one origin, under which writes would be lost. */
function freshIncarnation(): number {
  const at = systemClock.now();
  last = { incarnation: at >= last.at ? Math.max(at, last.incarnation + 1) : at, at };
  return last.incarnation;
}

export async function openData(options: DataOptions, log: Log, metrics?: Metrics): Promise<Data> {
  const incarnation = options.incarnation ?? freshIncarnation();
  return options.dataDir === null
    ? { ...dataInMemory(options.id as ReplicaId, incarnation), isInMemory: true }
    : dataOnDisk(options, options.dataDir, incarnation, log, metrics);
}

export function dataInMemory(given: ReplicaId, first: number): Data {
  let [id, incarnation] = [given, first];
  return {
    storage: new MemoryStorage<KvOperation>(kvOperationCodec),
    links: { load: () => ({ links: [], cut: [] }), save: () => undefined },
    id: () => id,
    incarnation: () => incarnation,
    beginRun: (now) => now,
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
  const { DataDirectory } = await import('../kv/storage/node/data-directory.js').catch((cause: unknown) => {
    const advice =
      'If you bundle the program, mark barista as external. Otherwise install the package again on this machine.';
    throw new BaristaError('ERR_STORAGE', `cannot load LMDB for dataDir: ${messageOf(cause)}`, { cause, advice });
  });
  const { linksFile } = await import('../kv/storage/node/links-file.js');
  if (options.isRestoring !== true && existsSync(join(path, RESTORING_FILE))) {
    const message = `the restore of a backup to ${path} did not finish`;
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
    storageTuningOf(options.memoryBytes),
  );
  // The caller that created the directory may not know of incarnations that the replica has switched to since.
  const known = [directory.incarnation, directory.founded];
  if (options.incarnation !== null && !known.includes(options.incarnation)) {
    const message = `${path} has incarnation ${directory.incarnation}, not ${options.incarnation}`;
    await new Promise<void>((resolve) => directory.close(() => resolve()));
    const advice = 'Omit the incarnation: the data directory records it.';
    throw new BaristaError('ERR_IDENTITY', message, { advice });
  }
  return {
    storage: directory.storage,
    links: linksFile(path),
    reopenedAs: directory.reopenedAs,
    id: () => directory.id,
    incarnation: () => directory.incarnation,
    beginRun: (now) => directory.beginRun(now),
    renew: (next, id) => directory.renew(next, id),
    close: (done) => directory.close(() => done()),
  };
}
