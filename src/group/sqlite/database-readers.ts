import type { Statement } from './process/messages.js';
import type { RunningDatabase } from './process/process-handle.js';
import type { DatabaseSystem } from './system.js';

/** The most concurrent queries on a database. Further ones wait. */
const READERS_MAX = 4;
/** A reader is stopped after this idle time, in milliseconds. */
const IDLE_MS = 60_000;

/**
 * Receives the result of a query (null if its process has exited), and the number of commits that it may have seen.
 * `isPart`: another chunk follows.
 */
export type ReadDone = (answer: Uint8Array | null, commits: number, isPart: boolean) => void;

interface Read {
  readonly statement: Statement;
  readonly done: ReadDone;
}

interface Reader {
  readonly process: RunningDatabase;
  read: Read | null;
  idleSince: number;
}

/** A pool of reader processes, so that a long query blocks no other request. */
export class DatabaseReaders {
  readonly #path: string;
  readonly #system: DatabaseSystem;
  /** Returns true while no query may start. */
  readonly #mustWait: () => boolean;
  readonly #readers = new Set<Reader>();
  #waiting: Read[] = [];

  constructor(path: string, system: DatabaseSystem, mustWait: () => boolean) {
    this.#path = path;
    this.#system = system;
    this.#mustWait = mustWait;
  }

  /** True if no statement executes or waits. */
  get isIdle(): boolean {
    return this.#waiting.length === 0 && [...this.#readers].every(({ read }) => read === null);
  }

  /** Executes a read-only statement. Returns a function that cancels it, by killing its process if necessary. */
  read(statement: Statement, done: ReadDone): () => void {
    const read = { statement, done };
    this.#waiting.push(read);
    this.#next();
    return () => {
      this.#waiting = this.#waiting.filter((waiting) => waiting !== read);
      for (const reader of this.#readers) if (reader.read === read) reader.process.kill();
    };
  }

  /** Kills all readers, because the database is about to be replaced or rolled back. */
  restart(): void {
    for (const reader of [...this.#readers]) {
      this.#readers.delete(reader);
      const { read } = reader;
      // Its result may include rolled-back changes.
      reader.read = null;
      reader.process.kill();
      read?.done(null, 0, false);
    }
  }

  /** Stops the readers that have been idle for long. */
  stopIdle(now: number): void {
    for (const reader of this.#readers) {
      if (reader.read !== null || now - reader.idleSince <= IDLE_MS) continue;
      this.#readers.delete(reader);
      reader.process.kill();
    }
  }

  /** Starts the waiting queries. */
  resume(): void {
    if (this.#waiting.length > 0) this.#next();
  }

  #next(): void {
    if (this.#mustWait()) return;
    this.stopIdle(this.#system.clock.now());
    for (const reader of this.#readers) {
      if (reader.read !== null) continue;
      const next = this.#waiting.shift();
      if (next !== undefined) this.#begin(reader, next);
    }
    while (this.#waiting.length > 0 && this.#readers.size < READERS_MAX) {
      this.#begin(this.#start(), this.#waiting.shift() as Read);
    }
  }

  #begin(reader: Reader, read: Read): void {
    reader.read = read;
    reader.process.send({ kind: 'run', id: 1, ...read.statement });
  }

  #start(): Reader {
    const process = this.#system.start(this.#path, 'reader', {
      onReport: ({ done, commits }) => {
        if (done[0]?.id !== 1) return;
        const { read } = reader;
        const { answer, isPart = false } = done[0];
        if (isPart) return read?.done(answer, commits, true);
        reader.read = null;
        reader.idleSince = this.#system.clock.now();
        read?.done(answer, commits, false);
        this.#next();
      },
      onEnd: () => {
        this.#readers.delete(reader);
        reader.read?.done(null, 0, false);
        this.#next();
      },
    });
    const reader: Reader = { process, read: null, idleSince: 0 };
    this.#readers.add(reader);
    return reader;
  }
}
