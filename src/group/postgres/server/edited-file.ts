import { readFileSync, statSync } from 'node:fs';
import { systemCodeOf } from '../../../base/file-error.js';

/** A file that stays empty or absent for this many milliseconds is not merely being saved. */
const SAVE_MS = 1_000;

/**
 * A configuration file that a user may be saving while Barista reads it. Editors empty or rename a file before they write
 * the new text. If Barista reloaded the server with an empty `pg_hba.conf` in that moment, no client could log in, not
 * even to reload the finished file.
 */
export class EditedFile {
  readonly #path: string;
  #text = '';
  /** When the file was first found empty or absent, in milliseconds since 1970; null while it has text. */
  #emptyAt: number | null = null;

  constructor(path: string) {
    this.#path = path;
  }

  /** When the file was last changed or found removed, in milliseconds since 1970. */
  get savedAt(): number | null {
    return statSync(this.#path, { throwIfNoEntry: false })?.ctimeMs ?? this.#emptyAt;
  }

  /** Returns the text in Latin-1, or the earlier text while the file has only just become empty or absent. */
  read(): string {
    const text = this.#current();
    this.#emptyAt = text === '' ? (this.#emptyAt ?? Date.now()) : null;
    const mayBeSaving = this.#emptyAt !== null && Math.abs(Date.now() - this.#emptyAt) < SAVE_MS;
    if (!mayBeSaving) this.#text = text;
    return this.#text;
  }

  #current(): string {
    try {
      return readFileSync(this.#path, 'latin1');
    } catch (thrown) {
      if (systemCodeOf(thrown) === 'ENOENT') return '';
      throw thrown;
    }
  }
}
