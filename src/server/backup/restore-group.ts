import { dirname, join } from 'node:path';
import { SILENT_LOG } from '../../base/log.js';
import { promised } from '../../base/outcome.js';
import type { Bundle } from '../../client/bundle/bundle.js';
import { syncDirectory } from '../../disk/node/directory.js';
import type { GroupStorage, Identity } from '../../group/host/ports.js';
import { encodeCommand } from '../../group/machine/group-codec.js';
import type { GroupState } from '../../group/machine/group-state.js';
import { DatabaseFolders } from '../../group/sqlite/database-folders.js';
import { writeNote } from '../../group/sqlite/process/file-note.js';
import { PAGE_BYTES } from '../../group/sqlite/process/page-file.js';
import { FileGroupDisk, GROUP_FOLDER } from '../group-disk.js';
import { extractSection } from './contents.js';
import { removePrimaryRecord } from './primary-record.js';
import type { BackedUpGroup } from './sections.js';

/** Writes the group of a backup into a data directory, as dormant data. Everything is durable when this resolves. */
export async function restoreGroup(
  bundle: Bundle,
  group: BackedUpGroup,
  dataDir: string,
  isClone: boolean,
): Promise<void> {
  const { name, id, order, index, state, databases, generation = 0, ancestors = [] } = group;
  dropTransientState(state, index, databases);
  const identity: Identity = { group: name, id, number: 1, order, dormant: 'backup', generation, ancestors, isClone };
  const snapshot = { index, epoch: 0, members: new Map() };
  const records = { state: { epoch: 0, votedFor: null }, snapshot, data: state.snapshot(), entries: [] };
  const storage = await promised<GroupStorage>((done) =>
    new FileGroupDisk(dataDir, SILENT_LOG).begin(identity, records, done),
  );
  await promised<void>((done) => storage.close(done));
  const folders = new DatabaseFolders(join(dataDir, GROUP_FOLDER, 'sql'), SILENT_LOG);
  for (const [database, section] of databases) {
    const path = folders.fileOf(database);
    await extractSection(bundle, section, path);
    writeNote(path, { flushed: index, pages: section.length / PAGE_BYTES, reached: index });
    syncDirectory(dirname(dirname(path)));
  }
  for (const folder of [join(dataDir, GROUP_FOLDER), dataDir]) syncDirectory(folder);
}

/** Removes what must not outlive the old group. */
function dropTransientState(state: GroupState, index: number, databases: ReadonlyMap<string, unknown>): void {
  // A client that is still running may have released its locks since the backup, and would keep them alive.
  for (const client of [...state.sessions().keys()]) {
    state.apply(index, encodeCommand({ client, clientTime: 0, answered: 0, action: { kind: 'end' } }));
  }
  // These were dropped while the backup was being made, or could not be copied.
  for (const database of [...state.sql.databases().keys()].filter((name) => !databases.has(name))) {
    state.sql.apply(index, {
      database,
      isFirst: true,
      isLast: true,
      outcomes: [],
      changes: new Uint8Array(),
      isDrop: true,
    });
  }
  removePrimaryRecord(state, index);
}
