import { SILENT_LOG } from '../../base/log.js';
import { formatCount, printable } from '../../base/printable.js';
import { removeUnfinished } from '../../client/bundle/file.js';
import type { TlsOptions } from '../../net/tls/options.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import { backUp } from '../../server/backup/back-up.js';
import { type BackupContents, type GroupContents, verifyBackup } from '../../server/backup/contents.js';
import { removeUnfinishedRestore, restoreData } from '../../server/backup/restore.js';
import type { ClientRequest } from '../kv/client-request.js';
import { withReplica } from '../kv/connections.js';
import { printMessage } from '../print-message.js';
import { showLines } from '../standard-streams.js';
import { whenStopped } from '../stopping.js';
import { TerminalLine } from '../terminal-line.js';
import type { BundleReadFlags, BundleWriteFlags } from './bundle-run.js';
import { readOptionsOf, signedLines, writeOptionsOf } from './bundle-run.js';

type OnProgress = (done: number, total: number, what: string) => void;

const POSTGRES_OMITTED = 'omitted PostgreSQL';

/** Backs up a replica. Returns the lines to print. */
export async function backupLines(
  replica: ReplicaConnection,
  timeoutMs: number,
  { path, keep, isStoreOnly, writing }: BackupTask,
): Promise<readonly string[]> {
  const options = { path, keep, isStoreOnly, timeoutMs, writing: writeOptionsOf(writing) };
  const { file, bytes, contents, omission, isCatchingUp, removed } = await withProgress(
    removeUnfinished,
    (onProgress) => backUp(replica, { ...options, onProgress }),
  );
  if (omission !== null && !isStoreOnly) printMessage(printable(`warning: the backup omits ${omission}`));
  if (isCatchingUp)
    printMessage('warning: the replica is catching up, so the backup may lack most keys. See `barista status`.');
  warnIfUnconfirmed(contents);
  return [
    `file ${file}`,
    `from ${contents.from}`,
    `entries ${contents.entries}`,
    `bytes ${bytes}`,
    ...contentLines(contents).filter((line) => line !== POSTGRES_OMITTED),
    ...(omission === null ? [] : [printable(`omitted ${omission}`)]),
    ...removed.map((old) => `removed ${old}`),
  ];
}

/** Verifies a backup. Returns the lines to print. */
export async function verifyLines(
  { path, reading }: VerifyBackupTask,
  tls: TlsOptions | null,
): Promise<readonly string[]> {
  const contents = await verifyBackup(path, readOptionsOf(reading, tls));
  warnIfUnconfirmed(contents);
  const { from, cluster, entries } = contents;
  return [`verified ${path}`, `from ${from}`, `cluster ${cluster}`, `entries ${entries}`, ...contentLines(contents)];
}

/** Restores a backup to a data directory. Returns the lines to print. */
export async function restoreLines(
  { path, dataDir, id, isStoreOnly, reading }: RestoreDataTask,
  tls: TlsOptions | null,
): Promise<readonly string[]> {
  let isStarted = false;
  const undo = (): void => {
    if (isStarted) removeUnfinishedRestore(dataDir);
  };
  const onBegin = (): void => {
    isStarted = true;
  };
  const options = { path, dataDir, id, isStoreOnly, reading: readOptionsOf(reading, tls), log: SILENT_LOG, onBegin };
  const { origin, contents } = await withProgress(undo, (onProgress) => restoreData({ ...options, onProgress }));
  const { cluster, entries, group } = contents;
  warnIfUnconfirmed(contents);
  const lines = [`replica ${origin}`, `cluster ${cluster}`, `entries ${entries}`, ...contentLines(contents)];
  if (group === null) return lines;
  const postgres = baseBackupOf(group);
  const postgresFlag = postgres === null ? '' : ` --postgres (PostgreSQL ${postgres.version})`;
  const flags = printable(`--group ${group.name}${group.databases.size > 0 ? ' --sql' : ''}${postgresFlag}`);
  return [...lines, `next start the replicas with ${flags}, then run: barista group init --at HOST:PORT,HOST:PORT`];
}

function contentLines({ principals, attachments, group, signer }: BackupContents): readonly string[] {
  const groupLines =
    group === null
      ? []
      : [
          `group ${printable(group.name)}`,
          `tree-nodes ${group.nodes}`,
          `group-keys ${group.keys}`,
          ...[...group.databases].map(([name, bytes]) => `database ${name} ${bytes}`),
          ...postgresLines(group),
        ];
  const attachmentLines = [
    ...(attachments === null ? [] : [`attachments ${attachments.count} ${attachments.bytes}`]),
    ...(attachments?.missing ? [`attachments-missing ${attachments.missing}`] : []),
  ];
  return [`permissions ${principals}`, ...attachmentLines, ...groupLines, ...signedLines(signer)];
}

function postgresLines({ postgres }: GroupContents): readonly string[] {
  if (postgres === null) return [];
  return [postgres === 'omitted' ? POSTGRES_OMITTED : `postgres ${postgres.version} ${postgres.bytes}`];
}

function baseBackupOf({ postgres }: GroupContents): Exclude<GroupContents['postgres'], 'omitted'> {
  return postgres === 'omitted' ? null : postgres;
}

function warnIfUnconfirmed({ attachments, group }: BackupContents): void {
  if (attachments?.missing) {
    printMessage(
      `warning: the backup lacks the content of ${attachments.missing} attachment(s), which had not reached the replica`,
    );
  }
  if (group === null) return;
  if (!group.isConfirmed) {
    const warning = `group ${group.name} had no quorum when it was backed up, so the backup may be missing acknowledged writes`;
    printMessage(printable(`warning: ${warning}`));
  }
  if (baseBackupOf(group)?.isConfirmed === false)
    printMessage(
      'warning: PostgreSQL had no primary when it was backed up, so the backup may be missing acknowledged commits',
    );
}

/** Shows the progress of `work` in a terminal. If a signal stops the process, `undo` runs first. */
async function withProgress<T>(undo: () => void, work: (onProgress: OnProgress) => Promise<T>): Promise<T> {
  const line = new TerminalLine(process.stderr);
  const restoreSignals = whenStopped(undo);
  try {
    return await work((done, total, what) => line.show(() => `${formatCount(done)} of ${formatCount(total)} ${what}`));
  } finally {
    line.clear();
    restoreSignals();
  }
}

export async function handleBackup(request: ClientRequest, task: BackupTask): Promise<number> {
  const { timeoutMs } = request;
  return withReplica(request, async (replica) => {
    await showLines(await backupLines(replica, timeoutMs, task));
  });
}

export async function handleVerifyBackup(request: ClientRequest, task: VerifyBackupTask): Promise<number> {
  await showLines(await verifyLines(task, request.tls));
  return 0;
}

export async function handleRestoreData(request: ClientRequest, task: RestoreDataTask): Promise<number> {
  await showLines(await restoreLines(task, request.tls));
  return 0;
}

/** `path` is the file to write, or a directory. `keep` is the number of backups to retain there; null retains all. */
export type BackupTask = {
  readonly kind: 'backup';
  readonly path: string;
  readonly keep: number | null;
  readonly isStoreOnly: boolean;
  readonly writing: BundleWriteFlags;
};

/** Verifies a backup, without connecting to a replica. */
export type VerifyBackupTask = {
  readonly kind: 'verify-backup';
  readonly path: string;
  readonly reading: BundleReadFlags;
};

/** Restores a backup to a data directory, without connecting to a replica. */
export type RestoreDataTask = {
  readonly kind: 'restore-data';
  readonly path: string;
  readonly dataDir: string;
  /** The replica's id; null for the id in the backup. */
  readonly id: string | null;
  readonly isStoreOnly: boolean;
  readonly reading: BundleReadFlags;
};
