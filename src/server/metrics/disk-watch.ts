import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { systemCodeOf } from '../../base/file-error.js';
import { LOG_FOLDER } from '../../kv/storage/node/data-directory.js';
import { diskFault, diskRoom } from './disk.js';

/** The interval between two looks at the disk, in milliseconds. */
const LOOK_MS = 1_000;

/**
 * Watches the data directory of a running replica. The system goes on taking writes to files that somebody has removed,
 * and forgets them when the replica ends, so the replica must not acknowledge them.
 */
export class DiskWatch {
  readonly #dataDir: string;
  readonly #onGone: (error: BaristaError) => void;
  #timer: NodeJS.Timeout | null = null;
  #notice: string | null = null;
  #closed = false;

  /** `onGone` is called once, when the directory is no longer in its place. */
  constructor(dataDir: string, onGone: (error: BaristaError) => void) {
    this.#dataDir = dataDir;
    this.#onGone = onGone;
    void this.#look();
  }

  /** Says what is wrong with the disk and what to do about it; null if all is well. */
  get notice(): string | null {
    return this.#notice;
  }

  close(): void {
    this.#closed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  async #look(): Promise<void> {
    const refused = await access(join(this.#dataDir, LOG_FOLDER)).catch((thrown: unknown) => thrown);
    if (this.#closed) return;
    if (systemCodeOf(refused) === 'ENOENT') {
      const message = `the data directory ${this.#dataDir} was removed or moved while the replica runs, which takes no writes any more`;
      const advice = 'Save what only this replica holds, with `barista backup FILE`, and start it again.';
      this.#notice = `${message}. ${advice}`;
      return this.#onGone(new BaristaError('ERR_STORAGE', message, { advice }));
    }
    const fault = diskFault(await diskRoom(this.#dataDir));
    this.#notice = fault === null ? null : `${fault}. See "When a disk fails" in docs/operate/clusters.md`;
    if (!this.#closed) this.#timer = setTimeout(() => void this.#look(), LOOK_MS).unref();
  }
}
