import { closeSync, openSync } from 'node:fs';
import { ChunkFile } from './chunk-file.js';
import { ABSENT_PATH, type Done, type Report, type Statement } from './messages.js';
import { SharedConnections } from './shared-connections.js';
import { WalIndex } from './wal-index.js';

export const READER_OPENED: Report = {
  done: [{ id: 0, answer: new Uint8Array() }],
  changes: [],
  commits: 0,
  isTransaction: false,
};

/** A database that is open read-only. */
export class DatabaseReader {
  /** Null for an absent database. */
  readonly #log: { readonly shm: number; readonly index: WalIndex } | null;
  readonly #connections: SharedConnections;

  constructor(path: string) {
    const shm = path === ABSENT_PATH ? null : openSync(`${path}-shm`, 'r');
    this.#log = shm === null ? null : { shm, index: new WalIndex(shm) };
    this.#connections = new SharedConnections(path, true);
  }

  execute(command: Statement & { readonly id: number }): Report {
    return this.#reportOf({ id: command.id, answer: this.#connections.run(command) });
  }

  /** Executes a statement, and reports each chunk of its result as it is produced. */
  executeInChunks(command: Statement & { readonly id: number }, report: (report: Report) => void): void {
    if (command.pieces === undefined) return report(this.execute(command));
    const file = new ChunkFile(command.pieces, command.id, (done) => report(this.#reportOf(done)));
    file.end(this.#connections.run(command, file.add));
  }

  #reportOf(done: Done): Report {
    return { done: [done], changes: [], commits: this.#log?.index.read().commits ?? 0, isTransaction: false };
  }

  /** Closes the files. Needed only if the process keeps running. */
  close(): void {
    this.#connections.close();
    if (this.#log !== null) closeSync(this.#log.shm);
  }
}
