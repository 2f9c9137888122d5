import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.js';
import { systemCodeOf } from '../../base/file-error.js';
import type { Log } from '../../base/log.js';
import { replaceFile } from '../../disk/node/replace-file.js';

const LAST_BACKUP_FILE = 'last-backup.json';

/** How far the clock may be set back behind a backup before the recorded time counts as wrong. */
const STEP_BACK_MS_MAX = 60_000;

/** The time at which the replica's last complete backup began, by the machine's clock. Earlier versions ignore its file. */
export class LastBackup {
  readonly #file: string | null;
  #beganAt: number | null;

  /** Without a data directory, the time lasts as long as the data. */
  constructor(dataDir: string | null, log: Log) {
    this.#file = dataDir === null ? null : join(dataDir, LAST_BACKUP_FILE);
    this.#beganAt = this.#file === null ? null : readTime(this.#file, log);
  }

  /** Infinite if there is no backup. A time in the future says nothing about the age, and must not silence an alert. */
  ageMs(now: number): number {
    const ageMs = this.#beganAt === null ? null : now - this.#beganAt;
    return ageMs === null || ageMs < -STEP_BACK_MS_MAX ? Number.POSITIVE_INFINITY : Math.max(ageMs, 0);
  }

  /** Throws ERR_STORAGE if the file cannot be written. The backup then counts until the process exits. */
  record(ageMs: number, now: number): void {
    // Of two concurrent backups, the one that began first may finish last.
    this.#beganAt = Math.floor(now - Math.min(ageMs, this.ageMs(now)));
    if (this.#file !== null) replaceFile(this.#file, `${JSON.stringify({ beganAt: this.#beganAt })}\n`);
  }
}

/** A damaged file must not stop the replica, since only a metric depends on it. */
function readTime(file: string, log: Log): number | null {
  try {
    const { beganAt } = JSON.parse(readFileSync(file, 'utf8')) as { readonly beganAt: number };
    if (Number.isSafeInteger(beganAt)) return beganAt;
    log.warn({}, `${file} has no time, so the replica counts as never backed up`);
  } catch (thrown) {
    if (systemCodeOf(thrown) !== 'ENOENT')
      log.warn({}, `cannot read ${file}, so the replica counts as never backed up: ${messageOf(thrown)}`);
  }
  return null;
}
