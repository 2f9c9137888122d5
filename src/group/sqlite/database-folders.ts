import { existsSync, mkdirSync, readdirSync, rmdirSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Log } from '../../base/log.js';
import { removeLeftover, removeLeftovers } from '../../disk/node/remove-leftover.js';
import { setAside } from '../../disk/node/set-aside.js';
import { databaseNameError } from '../machine/database-name.js';
import { hasNote } from './process/file-note.js';
import { PAGE_BYTES } from './process/page-file.js';

const FILE = 'data.db';

/** A folder name: the database name and, after a `~`, the index of the entry that dropped its predecessor. */
const FOLDER = /^([^~]+)(?:~(\d+))?$/;

/**
 * The folders of a member's databases. A database that is created after a drop gets a new folder, so that neither an
 * exiting process nor replayed log entries can affect it.
 *
 * Only a drop that this member has applied deletes data. Other data that is in the way moves to the folder
 * `sql-before`.
 */
export class DatabaseFolders {
  readonly #folder: string;
  readonly #log: Log;
  /** By database name, the index of the entry that dropped its predecessor; 0 if there was none. */
  readonly #after = new Map<string, number>();

  constructor(folder: string, log: Log) {
    this.#folder = folder;
    this.#log = log;
    if (!existsSync(folder)) return;
    for (const name of readdirSync(folder)) {
      const [, encoded, after = '0'] = FOLDER.exec(name) ?? [];
      if (encoded === undefined) continue;
      const database = encoded.replaceAll(/=([a-z])/g, (_, letter: string) => letter.toUpperCase());
      // An operator's own file or folder is not a database.
      if (databaseNameError(database) !== null || !statSync(join(folder, name)).isDirectory()) continue;
      const known = this.#after.get(database);
      // A crash while removing a folder leaves two.
      if (known !== undefined)
        this.#retire(database, this.#pathOf(database, Math.min(known, Number(after))), 'a later database has its name');
      this.#after.set(database, Math.max(known ?? 0, Number(after)));
    }
  }

  get names(): readonly string[] {
    return [...this.#after.keys()];
  }

  /** Log entries up to this index belong to earlier databases of this name. */
  after(name: string): number {
    return this.#after.get(name) ?? 0;
  }

  /** Returns the path of a database file, and creates its folder. */
  fileOf(name: string): string {
    const after = this.after(name);
    this.#after.set(name, after);
    const folder = this.#pathOf(name, after);
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    return join(folder, FILE);
  }

  /** True if a checkpoint or a copy has written the file of a database. */
  hasData(name: string): boolean {
    return this.#after.has(name) && existsSync(`${this.#filePath(name)}-note`);
  }

  /** Sets aside a file with tables whose position in the log is unknown. The database then starts without it. */
  setAsideUnknown(name: string): void {
    const path = this.#filePath(name);
    if (hasNote(path)) return;
    if (hasPages(path)) this.setAsideFile(name, `${FILE}-note is missing or unreadable`);
    removeLeftover(`${path}-note`);
  }

  /** Moves the file of a database, which no process has open, out of its folder. */
  setAsideFile(name: string, why: string): void {
    const path = this.#filePath(name);
    if (existsSync(path)) this.#setAside(name, path, `${basename(dirname(path))}.db`, why);
  }

  /** Removes the files of a database that was opened and never changed. */
  discardBlank(name: string): void {
    removeLeftovers(this.#filePath(name));
    // After a drop the empty folder records the index of that entry.
    if (this.after(name) === 0) this.forget(name);
  }

  /**
   * Starts a name's next database after the entry `index`. Returns a function that deletes the previous one if that
   * entry is a drop, and otherwise sets it aside.
   */
  endAt(name: string, index: number, isDrop: boolean): () => void {
    const before = this.#pathOf(name, this.after(name));
    this.#after.set(name, index);
    this.fileOf(name);
    return () =>
      isDrop ? removeLeftover(before) : this.#retire(name, before, 'the group does not have this database');
  }

  /** Removes the empty folder that records a drop, once that entry has been compacted. */
  forget(name: string): void {
    try {
      rmdirSync(this.#pathOf(name, this.after(name)));
      this.#after.delete(name);
    } catch {
      // The folder is in use.
    }
  }

  /** Removes a folder that is not in use, or sets it aside if it has data. */
  #retire(name: string, folder: string, why: string): void {
    try {
      const hasData = readdirSync(folder).some((file) => !file.startsWith(FILE)) || hasPages(join(folder, FILE));
      if (hasData) this.#setAside(name, folder, basename(folder), why);
      else removeLeftover(folder);
    } catch {
      // The folder stays until the next start.
    }
  }

  #setAside(name: string, path: string, as: string, why: string): void {
    const folder = `${this.#folder}-before`;
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const aside = setAside(path, join(folder, as));
    this.#log.warn({ database: name, path: aside }, `the data of database ${name} was set aside as ${aside}: ${why}`);
  }

  #filePath(name: string): string {
    return join(this.#pathOf(name, this.after(name)), FILE);
  }

  #pathOf(name: string, after: number): string {
    // Some file systems are case-insensitive.
    const encoded = name.replaceAll(/[A-Z]/g, (letter) => `=${letter.toLowerCase()}`);
    return join(this.#folder, after === 0 ? encoded : `${encoded}~${after}`);
  }
}

/** True if a database file has more than the first page, which SQLite writes when it opens one. */
function hasPages(path: string): boolean {
  return (statSync(path, { throwIfNoEntry: false })?.size ?? 0) > PAGE_BYTES;
}
