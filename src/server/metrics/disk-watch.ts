import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { BaristaError } from '../../base/errors.js';
import { systemCodeOf } from '../../base/file-error.js';
import { LOG_FOLDER } from '../../kv/storage/node/data-directory.js';
import { diskFault, diskSpace } from './disk.js';

/** The interval between disk checks. */
const CHECK_MS = 1_000;

/**
 * Monitors the data directory of a running replica. The OS keeps accepting writes to deleted files, and discards them
 * when the replica exits, so the replica must not acknowledge them.
 */
export class DiskWatch {
  readonly #dataDir: string;
  readonly #onGone: (error: BaristaError) => void;
  #timer: NodeJS.Timeout | null = null;
  #notice: string | null = null;
  #closed = false;

  /** `onGone` is called once, when the directory has been removed or moved. */
  constructor(dataDir: string, onGone: (error: BaristaError) => void) {
    this.#dataDir = dataDir;
    this.#onGone = onGone;
    void this.#check();
  }

  /** Describes a disk problem and its remedy; null if there is none. */
  get notice(): string | null {
    return this.#notice;
  }

  close(): void {
    this.#closed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
  }

  async #check(): Promise<void> {
    const refused = await access(join(this.#dataDir, LOG_FOLDER)).catch((thrown: unknown) => thrown);
    if (this.#closed) return;
    if (systemCodeOf(refused) === 'ENOENT') {
      const message = `the data directory ${this.#dataDir} was removed or moved while the replica was running, so it rejects writes until it is restarted`;
      const advice = 'Save its unreplicated writes with `barista backup FILE`, then restart it.';
      this.#notice = `${message}. ${advice}`;
      return this.#onGone(new BaristaError('ERR_STORAGE', message, { advice }));
    }
    const fault = diskFault(await diskSpace(this.#dataDir));
    this.#notice = fault === null ? null : `${fault}. See "When a disk fails" in docs/operate/troubleshooting.md`;
    if (!this.#closed) this.#timer = setTimeout(() => void this.#check(), CHECK_MS).unref();
  }
}
