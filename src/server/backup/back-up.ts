import { renameSync, statSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import { replicaIdOf } from '../../base/ids.js';
import { assert, promised } from '../../base/outcome.js';
import type { ExportResult } from '../../client/bundle/export.js';
import { type BundleWriteOptions, type CheckedBundle, exportBundleTo } from '../../client/bundle/file.js';
import { syncDirectory } from '../../disk/node/directory.js';
import { CATCHING_UP, type Status } from '../../kv/core/messages/admin.js';
import { VersionVector } from '../../kv/core/version-vector.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import { readAttachments } from './attachments.js';
import { type BackupContents, contentsOf } from './contents.js';
import { nameOf, prefixOf, removeAbandoned, rotate } from './folder.js';
import { ReplicaSource, type SourceOptions } from './replica-source.js';
import { readGroup } from './sections.js';

export interface BackupOptions extends SourceOptions {
  /** The file to write, or an existing directory. */
  readonly path: string;
  /** The number of this replica's backups to keep in the directory; null keeps all. */
  readonly keep: number | null;
  readonly writing: BundleWriteOptions;
}

export interface Backup {
  readonly file: string;
  readonly bytes: number;
  /** As read back from the file. */
  readonly contents: BackupContents;
  /** Describes what the backup omits (the group or its PostgreSQL) and why; null if it is complete. */
  readonly omission: string | null;
  /** True if the replica had only a part of a snapshot, which the backup does not include. */
  readonly isCatchingUp: boolean;
  /** The older backups that were removed. */
  readonly removed: readonly string[];
}

/** Backs up a running replica. Older backups are removed only after the new one is durable and was read back. */
export async function backUp(replica: ReplicaConnection, options: BackupOptions): Promise<Backup> {
  const { path, keep, writing, timeoutMs } = options;
  const isFolder = statSync(path, { throwIfNoEntry: false })?.isDirectory() === true;
  if (keep !== null && !isFolder) {
    const advice = 'Specify an existing directory, or omit --keep.';
    throw new BaristaError('ERR_OPTION', `--keep requires a directory, and ${path} is not one`, { advice });
  }
  const { origin, terms, notices = [] } = await promised<Status>((done) => replica.status(timeoutMs, done));
  const isCatchingUp = notices.some((notice) => notice.startsWith(CATCHING_UP));
  const prefix = prefixOf(terms.cluster, replicaIdOf(origin));
  const time = new Date();
  // In a directory, the file is named as partial until it is known to be complete.
  const written = isFolder ? join(path, nameOf(prefix, time, true)) : path;
  removeAbandoned(dirname(written));
  const source = new ReplicaSource(replica, options);
  const checked: BackupContents[] = [];
  const check = async (bundle: CheckedBundle): Promise<void> =>
    void checked.push(contentsOf(bundle, await readGroup(bundle), await readAttachments(bundle)));
  const { bytes } = await promised<ExportResult>((done) =>
    exportBundleTo(written, source, new VersionVector(), done, { ...writing, check }),
  );
  const [contents] = checked;
  assert(contents !== undefined, 'the backup was not verified before it was renamed');
  const { omission } = source;
  const isPartial =
    isCatchingUp || omission !== null || contents.group?.isConfirmed === false || source.postgres === 'unconfirmed';
  const file = isFolder ? join(path, nameOf(prefix, time, isPartial)) : path;
  try {
    if (file !== written) renameSync(written, file);
    syncDirectory(dirname(file));
    return { file, bytes, contents, omission, isCatchingUp, removed: keep === null ? [] : rotate(file, prefix, keep) };
  } catch (thrown) {
    throw fileError('ERR_OUTPUT', thrown, 'update', dirname(file));
  }
}
