import { createWriteStream } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { BaristaError, messageOf } from '../../base/errors.js';
import { fileError } from '../../base/file-error.js';
import type { Origin } from '../../base/ids.js';
import { type Bundle, readSection } from '../../client/bundle/bundle.js';
import { type BundleReadOptions, type CheckedBundle, readBundleIn } from '../../client/bundle/file.js';
import type { Section } from '../../client/bundle/section-index.js';
import { describePath } from '../../client/files/paths.js';
import { openSqlite, selectValue } from '../../disk/node/sqlite.js';
import type { SignerName } from '../../net/tls/signer.js';
import { type AttachmentContents, readAttachments } from './attachments.js';
import { hasPrimaryRecord } from './primary-record.js';
import { type BackedUpGroup, type Defect, readDefects, readGroup } from './sections.js';

/** A summary of a backup's contents. */
export interface BackupContents {
  /** The replica that was backed up. */
  readonly from: Origin;
  readonly cluster: string;
  /** When the backup began, in milliseconds since 1970; null if the file does not record it. */
  readonly takenMs: number | null;
  /** Writes, and keys whose history was compacted. */
  readonly entries: number;
  /** The number of users and replicas with a permission record. */
  readonly principals: number;
  /** Null if it has none. */
  readonly attachments: AttachmentContents | null;
  readonly group: GroupContents | null;
  /** Null if no signature was required. */
  readonly signer: SignerName | null;
  /** Empty if the backup is complete. */
  readonly defects: readonly Defect[];
}

export interface GroupContents {
  readonly name: string;
  readonly isConfirmed: boolean;
  /** The nodes of the tree, without its root. */
  readonly nodes: number;
  readonly keys: number;
  /** The size of each database in bytes, by name. */
  readonly databases: ReadonlyMap<string, number>;
  /** `omitted`: the group runs PostgreSQL, whose data the backup does not hold. Null: it runs none. */
  readonly postgres: PostgresContents | 'omitted' | null;
}

interface PostgresContents {
  /** The major version. */
  readonly version: number;
  readonly bytes: number;
  /** False if there was no primary, so that acknowledged commits may be missing. */
  readonly isConfirmed: boolean;
  /** The locations of its tablespaces. */
  readonly tablespaces: readonly string[];
}

/** `recorded` are the defects that the contents themselves do not show. */
export function contentsOf(
  { head, end, principals, signer }: CheckedBundle,
  group: BackedUpGroup | null,
  attachments: AttachmentContents | null,
  recorded: readonly Defect[],
): BackupContents {
  const defects = [...recorded, ...defectsOf(group, attachments, recorded)];
  const store = {
    from: head.from,
    cluster: head.terms.cluster,
    takenMs: head.takenMs ?? null,
    entries: end.entries,
    principals,
    attachments,
    signer,
    defects,
  };
  if (group === null) return { ...store, group };
  const { name, isConfirmed, state } = group;
  const nodes = state.nodes('tree').size - 1;
  const keys = state.nodes('keys').size - Number(hasPrimaryRecord(state));
  const databases = new Map([...group.databases].map(([database, { length }]) => [database, length]));
  return { ...store, group: { name, isConfirmed, nodes, keys, databases, postgres: postgresOf(group) } };
}

function postgresOf({ postgres, baseBackup }: BackedUpGroup): GroupContents['postgres'] {
  if (baseBackup === null) return postgres === undefined ? null : 'omitted';
  const { version, section } = baseBackup;
  const tablespaces = baseBackup.tablespaces.map(({ location }) => location);
  return { version, bytes: section.length, isConfirmed: postgres === 'confirmed', tablespaces };
}

function* defectsOf(
  group: BackedUpGroup | null,
  attachments: AttachmentContents | null,
  recorded: readonly Defect[],
): Generator<Defect, void> {
  if (attachments?.missing) {
    yield {
      kind: 'omitted',
      what: `the content of ${attachments.missing} attachment(s), which the replica did not have`,
    };
  }
  if (group?.isConfirmed === false) yield { kind: 'stale', what: `group ${group.name}, because it had no quorum` };
  if (group?.postgres === 'unconfirmed') yield { kind: 'stale', what: 'PostgreSQL, because it had no primary' };
  // Earlier versions recorded no cause.
  if (group?.postgres === 'omitted' && recorded.length === 0) yield { kind: 'omitted', what: 'PostgreSQL' };
}

/** Rejects an incremental bundle. */
export function requireComplete({ head }: Bundle, path: string): void {
  if (head.since.size === 0) return;
  const advice = 'Specify a full backup, as created by `barista backup`.';
  throw new BaristaError('ERR_BUNDLE_GAP', `${path} is incremental: it has only the changes since an earlier bundle`, {
    advice,
  });
}

/** Checks that a backup can be restored, including SQLite's integrity check of each database. */
export function verifyBackup(file: string, reading: BundleReadOptions): Promise<BackupContents> {
  const path = describePath(file);
  return readBundleIn(file, reading, async (bundle) => {
    requireComplete(bundle, path);
    const group = await readGroup(bundle);
    for (const [name, section] of group?.databases ?? []) {
      const damage = await checkDatabase(bundle, section);
      if (damage === null) continue;
      const advice = 'Back up another member. This backup can still be restored, with the corrupt database.';
      throw new BaristaError('ERR_CORRUPT', `database ${name} in ${path} is corrupt: ${damage}`, { advice });
    }
    return contentsOf(bundle, group, await readAttachments(bundle), await readDefects(bundle));
  });
}

/** Writes a section to a new file that only its owner can read. */
export async function extractSection(bundle: Bundle, section: Section, path: string): Promise<void> {
  try {
    await pipeline(readSection(bundle, section), createWriteStream(path, { flags: 'wx', mode: 0o600, flush: true }));
  } catch (thrown) {
    throw thrown instanceof BaristaError ? thrown : fileError('ERR_STORAGE', thrown, 'write', path);
  }
}

/** Returns the first problem that SQLite's integrity check finds; null if there is none. */
export async function checkDatabase(bundle: Bundle, section: Section): Promise<string | null> {
  const folder = await mkdtemp(join(tmpdir(), 'barista-verify-')).catch((thrown: unknown) => {
    throw fileError('ERR_STORAGE', thrown, 'create a directory in', tmpdir());
  });
  try {
    const path = join(folder, 'data.db');
    await extractSection(bundle, section, path);
    using db = openSqlite(path);
    try {
      // Rows that violate a CHECK constraint are the application's data, not damage.
      db.exec('pragma ignore_check_constraints = on');
      const result = selectValue(db, 'select integrity_check from pragma_integrity_check') as string;
      // The problems of the file's structure share one value, with a line for each after a heading.
      return result === 'ok' ? null : result.split('\n', 2).join('\n');
    } catch (thrown) {
      return messageOf(thrown);
    }
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}
