import { BaristaError } from '../../base/errors.js';
import { parseLimited } from '../../base/json-scanner.js';
import { printable } from '../../base/printable.js';
import { type Bundle, readSection } from '../../client/bundle/bundle.js';
import type { Section } from '../../client/bundle/section-index.js';
import { SNAPSHOT_BYTES_MAX } from '../../group/host/group-log.js';
import { databaseNameError } from '../../group/machine/database-name.js';
import { GroupState } from '../../group/machine/group-state.js';
import { ELECTION_POLICIES, type OrderName } from '../../group/raft/election-policy.js';
import { checkArchive, type WalArchiveContents } from './postgres-archive.js';
import { hasPrimaryRecord } from './primary-record.js';
import { TarError } from './tar.js';

/* The sections in which a backup holds attachments and the data of a group. docs/internals/formats/backup.md describes them. */

export const MANIFEST_SECTION = 'group';
export const STATE_SECTION = 'group/state';
export const DATABASE_SECTIONS = 'group/sql/';
export const POSTGRES_SECTION = 'group/postgres';

export const ATTACHMENTS_SECTION = 'attachments';

export const DEFECTS_SECTION = 'defects';

const MANIFEST_BYTES_MAX = 64 * 1024;
const DEFECTS_BYTES_MAX = 16 * 1024 * 1024;

/** A reason why a backup is partial. */
export interface Defect {
  /** `omitted`: the part is not in the backup. `damaged`: it is, but was corrupt. `stale`: it may lack acknowledged writes. */
  readonly kind: 'omitted' | 'damaged' | 'stale';
  /** The part and the cause, such as "PostgreSQL, because ...". */
  readonly what: string;
}

/** Returns the defects that were recorded while the backup was made. */
export async function readDefects(bundle: Bundle): Promise<readonly Defect[]> {
  if (!bundle.sections.has(DEFECTS_SECTION)) return [];
  return decode(bundle, DEFECTS_SECTION, DEFECTS_BYTES_MAX, (bytes) =>
    (parseLimited(bytes.toString()) as readonly Defect[]).map(({ kind, what }) => {
      if (['omitted', 'damaged', 'stale'].includes(kind) && typeof what === 'string') return { kind, what };
      throw new TypeError('a field is invalid');
    }),
  );
}

export interface GroupManifest {
  readonly name: string;
  readonly id: string;
  readonly order: OrderName;
  /** The state includes all log entries up to this index. */
  readonly index: number;
  /** False if no quorum was reachable, so that acknowledged writes may be missing. */
  readonly isConfirmed: boolean;
  /** As in `Lineage`; absent: 0 and none. */
  readonly generation?: number | undefined;
  readonly ancestors?: readonly string[] | undefined;
  /** Present if the group runs PostgreSQL. `unconfirmed`: there was no primary, so acknowledged commits may be missing. */
  readonly postgres?: PostgresOutcome | undefined;
}

const POSTGRES_OUTCOMES = ['confirmed', 'unconfirmed', 'omitted'] as const;
export type PostgresOutcome = (typeof POSTGRES_OUTCOMES)[number];

/** The group in a backup. */
export interface BackedUpGroup extends GroupManifest {
  readonly state: GroupState;
  /** By database name. Each section is an SQLite file. */
  readonly databases: ReadonlyMap<string, Section>;
  /** PostgreSQL's data; null if the backup has none. */
  readonly baseBackup: (WalArchiveContents & { readonly section: Section }) | null;
}

/** Decodes the group in a checked bundle; null if it has none. Rejects with ERR_BUNDLE if a section is unusable. */
export async function readGroup(bundle: Bundle): Promise<BackedUpGroup | null> {
  if ([...bundle.sections.keys()].every((name) => name === ATTACHMENTS_SECTION || name === DEFECTS_SECTION))
    return null;
  const databases = new Map<string, Section>();
  for (const [name, section] of bundle.sections) {
    if ([MANIFEST_SECTION, STATE_SECTION, POSTGRES_SECTION, ATTACHMENTS_SECTION, DEFECTS_SECTION].includes(name))
      continue;
    const database = name.slice(DATABASE_SECTIONS.length);
    if (!name.startsWith(DATABASE_SECTIONS) || databaseNameError(database) !== null) throw unusable(name, 'is unknown');
    // An empty section withdraws a copy that failed midway.
    if (section.length > 0) databases.set(database, section);
  }
  const manifest = await decode(bundle, MANIFEST_SECTION, MANIFEST_BYTES_MAX, parseManifest);
  const state = await decode(bundle, STATE_SECTION, SNAPSHOT_BYTES_MAX, (bytes) => decodeState(bytes, manifest.index));
  // Backups of earlier versions have the primary record, and none of PostgreSQL's data.
  const postgres = manifest.postgres ?? (hasPrimaryRecord(state) ? 'omitted' : undefined);
  const baseBackup = postgres === undefined || postgres === 'omitted' ? null : await readBaseBackup(bundle);
  return { ...manifest, postgres, state, databases, baseBackup };
}

async function readBaseBackup(bundle: Bundle): Promise<BackedUpGroup['baseBackup']> {
  const section = bundle.sections.get(POSTGRES_SECTION);
  if (section === undefined) throw unusable(POSTGRES_SECTION, 'is missing');
  try {
    return { section, ...(await checkArchive(readSection(bundle, section))) };
  } catch (thrown) {
    throw thrown instanceof TarError ? unusable(POSTGRES_SECTION, thrown.message) : thrown;
  }
}

export function decodeState(bytes: Uint8Array, index: number): GroupState {
  const state = new GroupState();
  state.restore(bytes, index);
  return state;
}

function parseManifest(bytes: Buffer): GroupManifest {
  const {
    name,
    id,
    order,
    index,
    isConfirmed,
    postgres,
    generation = 0,
    ancestors = [],
  } = parseLimited(bytes.toString()) as GroupManifest;
  const isValid = typeof name === 'string' && typeof id === 'string' && Number.isSafeInteger(index) && index >= 0;
  if (!isValid || !Object.hasOwn(ELECTION_POLICIES, order)) throw new TypeError('a field is missing');
  if (postgres !== undefined && !POSTGRES_OUTCOMES.includes(postgres)) throw new TypeError('a field is invalid');
  if (!Number.isSafeInteger(generation) || ancestors.some((one) => typeof one !== 'string'))
    throw new TypeError('a field is invalid');
  return { name, id, order, index, isConfirmed: isConfirmed === true, postgres, generation, ancestors };
}

async function decode<T>(bundle: Bundle, name: string, bytesMax: number, parse: (bytes: Buffer) => T): Promise<T> {
  const section = bundle.sections.get(name);
  if (section === undefined) throw unusable(name, 'is missing');
  if (section.length > bytesMax) throw unusable(name, `has more than ${bytesMax} bytes`);
  const chunks: Uint8Array[] = [];
  for await (const chunk of readSection(bundle, section)) chunks.push(chunk);
  try {
    return parse(Buffer.concat(chunks));
  } catch (thrown) {
    throw unusable(name, 'cannot be decoded', thrown);
  }
}

const GROUP_ADVICE =
  'If a later version of Barista made the backup, use that version. Use --store-only to restore only the key-value store.';

export function unusable(section: string, what: string, cause?: unknown, advice = GROUP_ADVICE): BaristaError {
  return new BaristaError('ERR_BUNDLE', `section ${printable(section)} of the backup ${what}`, { advice, cause });
}
