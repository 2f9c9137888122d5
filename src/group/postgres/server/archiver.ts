import { existsSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import type { MemberState } from '../failover/ports.js';
import type { Row } from './control-connection.js';
import type { WalTimelineFiles } from './timeline-files.js';

/** An archiver that has work, and finishes no file for this many seconds, is reported. */
const STALLED_SECONDS = 60;

/** PostgreSQL counts no failure for a command that hangs, is not found, or is empty, so the age of the files matters too. */
export const ARCHIVE_QUERY = `select current_setting('archive_mode') = 'always' or (current_setting('archive_mode') = 'on' and not pg_is_in_recovery()),
  count(name)::int, min(name) filter (where name = last_failed_wal || '.ready'),
  coalesce(greatest(min(modification), min(last_archived_time), pg_postmaster_start_time()) < now() - interval '${STALLED_SECONDS} s', false),
  pg_size_bytes(current_setting('wal_segment_size'))::float8
  from pg_stat_archiver left join pg_ls_archive_statusdir() on name like '%.ready'`;

/** Watches the WAL archiving of one run of the server, and keeps a failover from blocking it. */
export class WalArchiver {
  /** Undefined while the server does not archive. */
  health: MemberState['archive'];
  readonly #statuses: string;
  readonly #timelines: WalTimelineFiles;

  constructor(data: string, timelines: WalTimelineFiles) {
    this.#statuses = join(data, 'pg_wal', 'archive_status');
    this.#timelines = timelines;
  }

  /**
   * Takes the row of `ARCHIVE_QUERY`. Returns true if it has skipped a file, and the archiver must be woken.
   *
   * Each member archives the segment in which a timeline ends, and the copies differ after the fork. A careful command
   * rejects all but the first, and PostgreSQL then retries forever. No recovery needs them: it reads that part of the WAL
   * from the first segment of the next timeline.
   */
  observe([isOn, waiting, failed, isStalled, segmentBytes]: Row): boolean {
    const name = typeof failed === 'string' ? failed.slice(0, -'.ready'.length) : null;
    const isSkipped = name !== null && this.#timelines.isSuperseded(name, Number(segmentBytes));
    const ready = join(this.#statuses, `${name}.ready`);
    if (isSkipped && existsSync(ready)) renameSync(ready, join(this.#statuses, `${name}.done`));
    const isFailing = !isSkipped && Number(waiting) > 0 && (name !== null || isStalled === true);
    this.health = isOn === true ? { waiting: Number(waiting), isFailing } : undefined;
    return isSkipped;
  }
}
