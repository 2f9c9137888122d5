import { open, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { syncDirectory } from '../../../disk/node/directory.js';
import { flushFile } from '../../../disk/node/flush.js';
import type { Upstream } from '../failover/ports.js';
import { type Lsn, parseLsn } from '../failover/timeline.js';
import type { ControlConnection } from './control-connection.js';
import { segmentName, type WalTimelineFiles } from './timeline-files.js';
import type { Workspace } from './workspace.js';

/** The bytes that one query reads. Every segment size is a multiple. */
const CHUNK_BYTES = 256 * 1024;
/** The first record of a timeline ends within this many bytes of the fork, which may be in the next segment. */
const FIRST_RECORD_BYTES = 256;

export interface ForkParts {
  readonly workspace: Workspace;
  readonly timelines: WalTimelineFiles;
  readonly primary: ControlConnection;
  /** True if the standby archives the WAL that it receives. */
  readonly archives: boolean;
}

/**
 * Copies the primary's segment at a fork into the `pg_wal` of a stopped standby. Recovery prefers it to the segment of the
 * parent timeline, which stays as it is. Resolves to false if the primary has removed it.
 */
export async function fetchForkSegment(parts: ForkParts, upstream: Upstream, fork: Lsn): Promise<boolean> {
  const { workspace, timelines, primary, archives } = parts;
  const [end, size] = await primary.row(
    "select pg_current_wal_flush_lsn()::text, pg_size_bytes(current_setting('wal_segment_size'))",
  );
  const [flushed, bytes] = [parseLsn(`${end}`), Number(size)];

  for (let start = fork - (fork % bytes); start < Math.min(fork + FIRST_RECORD_BYTES, flushed); start += bytes) {
    // If several timelines begin in a segment, the file of the last one has the WAL of all.
    const [timeline = upstream.timeline] = upstream.history.find(([, upTo]) => upTo >= start + bytes) ?? [];
    const name = segmentName(timeline, start, bytes);
    if (!(await fetchSegment(parts, name, bytes, flushed - start))) return false;
    // A WAL receiver marks each complete segment. Without that, this member would archive it again after a promotion.
    if (flushed >= start + bytes)
      workspace.write(join(workspace.data, 'pg_wal', 'archive_status', `${name}.${archives ? 'ready' : 'done'}`), '');
    timelines.fillBelow(timeline + 1, [...upstream.history, [upstream.timeline, flushed]]);
  }
  return true;
}

/** The primary may still lose WAL beyond `flushedBytes`, so the file has zeros there. */
async function fetchSegment(
  { workspace, primary }: ForkParts,
  name: string,
  bytes: number,
  flushedBytes: number,
): Promise<boolean> {
  const folder = join(workspace.data, 'pg_wal');
  const staged = join(folder, 'barista-segment');
  await rm(staged, { force: true });
  const file = await open(staged, 'wx', 0o600);
  try {
    for (let offset = 0; offset < bytes; offset += CHUNK_BYTES) {
      const length = Math.min(CHUNK_BYTES, flushedBytes - offset);
      const query = `select encode(pg_read_binary_file('pg_wal/${name}', ${offset}, ${length}, true), 'base64')`;
      const [text] = length > 0 ? await primary.row(query) : [''];
      if (text === null) return false;
      await file.writeFile(Buffer.concat([Buffer.from(`${text}`, 'base64')], CHUNK_BYTES));
    }

    workspace.chown(staged);
    await flushFile(file);
    await rename(staged, join(folder, name));
    syncDirectory(folder);
    return true;
  } finally {
    await file.close();
    await rm(staged, { force: true });
  }
}
