import { existsSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { checkId } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { baseIdOf, incarnationOf, type Origin, originOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import type { Log } from '../../base/log.js';
import { type Done, promised, succeed } from '../../base/outcome.js';
import { readSection } from '../../client/bundle/bundle.js';
import { type BundleReadOptions, type CheckedBundle, readBundleIn } from '../../client/bundle/file.js';
import { type BundleTarget, importBundle } from '../../client/bundle/import.js';
import { describePath } from '../../client/files/paths.js';
import { makeDirectory, syncDirectory } from '../../disk/node/directory.js';
import { lockDirectory } from '../../disk/node/directory-lock.js';
import type { PullBatch } from '../../kv/core/messages/messages.js';
import type { PeerConnection } from '../../kv/core/ports/connections.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { Procedures } from '../../kv/machine/procedures.js';
import { isolateCopy } from '../../kv/storage/node/links-file.js';
import { systemClock } from '../../net/system.js';
import { RESTORING_FILE } from '../data.js';
import { startReplica } from '../replica.js';
import { type AttachmentContents, readAttachments } from './attachments.js';
import { type BackupContents, contentsOf, requireComplete } from './contents.js';
import { restoreArchive } from './postgres-archive.js';
import { restoreGroup } from './restore-group.js';
import { readDefects, readGroup } from './sections.js';
import { checkVacant, relocate, removeClaimedTablespaces } from './tablespaces.js';

/**
 * The pseudo-origin that sends the backup's writes during a restore. The real source may be an earlier incarnation of
 * this replica, whose writes would be rejected. No replica can have this id.
 */
const BACKUP: Origin = originOf('\u0000backup' as ReplicaId, 1);

/** The names that a restore creates in the data directory. It removes no others. */
const RESTORED =
  /^(?:log|table|attachments|group|postgres|mark|mark-link|(?:replica|links)\.json(?:\.new)?|lock(?:[.-][\d-]+(?:\.new)?)?)$/;

/** The names that a file system or a desktop creates in an otherwise empty directory. */
const IGNORED = /^(?:\..*|lost\+found|System Volume Information|\$RECYCLE\.BIN|Thumbs\.db|desktop\.ini)$/;

export interface RestoreOptions {
  /** The bundle. */
  readonly path: string;
  /** A directory that is empty or does not exist. */
  readonly dataDir: string;
  /** The replica's id; null for that of the replica that made the backup. */
  readonly id: string | null;
  readonly reading: BundleReadOptions;
  /** True to omit the backup's group. */
  readonly isStoreOnly: boolean;
  /** True if the restored group must not fence the group that the backup was taken from. */
  readonly isClone?: boolean | undefined;
  /** The new locations of PostgreSQL's tablespaces, each as `OLD=NEW`. */
  readonly tablespaces?: readonly string[] | undefined;
  /** The memory budget in bytes, which sizes the store's buffers. */
  readonly memoryBytes?: number | undefined;
  readonly log: Log;
  /** Called when the directory has been claimed, and `removeUnfinishedRestore` may clear it. */
  readonly onBegin: () => void;
  /** `what` is the unit of `done` and `total`. */
  readonly onProgress: (done: number, total: number, what: string) => void;
}

export interface Restored {
  readonly origin: Origin;
  readonly contents: BackupContents;
}

/**
 * Creates a data directory from a bundle. The replica gets a new incarnation, higher than any in the bundle. It imports
 * the bundle's writes as if from a peer, so it is an ordinary member. The backup's group is dormant until an operator
 * initializes a group with this replica.
 *
 * Until everything is durable, a marker file prevents a replica from starting in the directory. On failure, the
 * directory is emptied again.
 */
export async function restoreData(options: RestoreOptions): Promise<Restored> {
  if (options.id !== null) {
    const wrong = checkId(options.id);
    if (wrong !== null) throw wrong;
  }
  return readBundleIn(options.path, options.reading, (bundle) => restoreBundle(bundle, options));
}

async function restoreBundle(bundle: CheckedBundle, options: RestoreOptions): Promise<Restored> {
  const { path, dataDir, log, onProgress } = options;
  const { head, end } = bundle;
  requireComplete(bundle, describePath(path));
  const found = options.isStoreOnly ? null : await readGroup(bundle);
  const tablespaces = relocate(found?.baseBackup?.tablespaces ?? [], options.tablespaces ?? []);
  const group = found && { ...found, baseBackup: found.baseBackup && { ...found.baseBackup, tablespaces } };
  const defects = await readDefects(bundle);
  let attachments: AttachmentContents | null;
  const id = options.id ?? baseIdOf(replicaIdOf(head.from));
  const known = [...end.seen.entries()].map(([origin]) => origin).filter((origin) => replicaIdOf(origin) === id);
  const incarnation = Math.max(systemClock.now(), ...known.map((origin) => incarnationOf(origin) + 1));
  beginRestore(dataDir);
  options.onBegin();
  try {
    checkVacant(tablespaces);
    const replica = await startReplica({
      ...head.terms,
      id,
      incarnation,
      newIncarnation: false,
      dataDir,
      isRestoring: true,
      memoryBytes: options.memoryBytes,
      maxDriftMs: null,
      antiEntropyMs: null,
      listen: null,
      peers: [],
      advertised: null,
      tls: null,
      hasMaster: true,
      procedures: new Procedures(),
      log,
      onShutdown: () => undefined,
    });
    try {
      const { bundles } = replica.driver;
      const target: BundleTarget = {
        pullThrough: (offer, source, done) => {
          const told = (taken: number): void => onProgress(taken, end.entries, 'writes and keys');
          bundles.pullThrough({ ...offer, from: BACKUP }, new Renamed(source, told), done);
        },
      };
      await promised<void>((done) => importBundle(target, bundle, done));
      attachments = await readAttachments(bundle, replica.attachments.store, (done, total) =>
        onProgress(done, total, 'bytes of attachments'),
      );
      if (group !== null) await restoreGroup(bundle, group, dataDir, options.isClone === true);
      const section = group?.baseBackup?.section;
      if (section !== undefined) {
        const onWritten = (bytes: number): void => onProgress(bytes, section.length, 'bytes of PostgreSQL');
        await restoreArchive(readSection(bundle, section), dataDir, onWritten, tablespaces);
      }
    } finally {
      await new Promise<void>((resolve) => replica.close(resolve));
    }
    if (known.length === 0 && id !== baseIdOf(replicaIdOf(head.from))) isolateCopy(dataDir);
    rmSync(join(dataDir, RESTORING_FILE));
    syncDirectory(dataDir);
  } catch (thrown) {
    removeUnfinishedRestore(dataDir);
    throw thrown instanceof BaristaError ? thrown : fileError('ERR_STORAGE', thrown, 'restore to', dataDir);
  }
  return { origin: originOf(id as ReplicaId, incarnation), contents: contentsOf(bundle, group, attachments, defects) };
}

/** Removes what an interrupted restore has written. If something cannot be removed, the directory stays marked as unfinished. */
export function removeUnfinishedRestore(dataDir: string): void {
  if (!existsSync(join(dataDir, RESTORING_FILE))) return;
  try {
    removeClaimedTablespaces(dataDir);
    const names = readdirSync(dataDir).filter((name) => RESTORED.test(name));
    for (const name of [...names, RESTORING_FILE]) rmSync(join(dataDir, name), { recursive: true, force: true });
  } catch {
    // The caller reports the original failure. The next restore retries the cleanup.
  }
}

/** Claims an empty or new directory, and marks it as being restored to. */
export function beginRestore(dataDir: string): void {
  try {
    makeDirectory(dataDir, 0o700);
    if (existsSync(join(dataDir, RESTORING_FILE))) {
      // This fails if another process is restoring to it.
      lockDirectory(dataDir).release();
      removeUnfinishedRestore(dataDir);
    }
    const found = readdirSync(dataDir).find((name) => !IGNORED.test(name));
    if (found !== undefined) {
      const what = existsSync(join(dataDir, 'replica.json'))
        ? 'already contains the data of a replica'
        : `is not empty: it contains ${found}`;
      const advice = 'Nothing was changed. Specify an empty or new directory.';
      throw new BaristaError('ERR_OPTION', `${dataDir} ${what}`, { advice });
    }
    writeFileSync(join(dataDir, RESTORING_FILE), 'A backup is being restored here.\n', { flush: true });
  } catch (thrown) {
    throw fileError('ERR_STORAGE', thrown, 'restore to', dataDir);
  }
}

/** Wraps a bundle so that its batches appear to come from `BACKUP`. */
class Renamed implements PeerConnection<KvOperation> {
  readonly #source: PeerConnection<KvOperation>;
  readonly #onProgress: (taken: number) => void;
  #taken = 0;

  constructor(source: PeerConnection<KvOperation>, told: (taken: number) => void) {
    this.#source = source;
    this.#onProgress = told;
  }

  pull(...[request, timeoutMs, done]: Parameters<PeerConnection<KvOperation>['pull']>): void {
    this.#onProgress(this.#taken);
    this.#source.pull(request, timeoutMs, (outcome) => {
      if (!outcome.ok) return done(outcome);
      const { value: batch } = outcome;
      this.#taken += batch.store?.entries.length ?? batch.writes.length;
      done(succeed<PullBatch<KvOperation>>({ ...batch, from: BACKUP }));
    });
  }

  news(_news: unknown, _timeoutMs: number, done: Done<void>): void {
    done(succeed(undefined));
  }

  close(): void {
    this.#source.close();
  }
}
