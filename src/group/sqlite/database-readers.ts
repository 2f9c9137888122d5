import type { Statement } from './process/messages.js';
import type { RunningDatabase } from './process/process-handle.js';
import type { DatabaseSystem } from './system.js';

/** The most statements that read a database at once. Others wait. */
const READERS_MAX = 4;
/** A reader that had nothing to do for this long is ended, in milliseconds. */
const IDLE_MS = 60_000;

/**
 * The answer to a statement, and the number of commits that it may have seen; null if its process has ended. `isPart`: it
 * is called again, for the next piece of the answer.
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

/** Processes that read a database, so that a long query keeps nobody waiting. */
export class DatabaseReaders {
  readonly #path: string;
  readonly #system: DatabaseSystem;
  /** Returns true while no statement may begin. */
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

  /** Carries out a statement that changes nothing. Returns a function that ends it, whatever it does. */
  read(statement: Statement, done: ReadDone): () => void {
    const read = { statement, done };
    this.#waiting.push(read);
    this.#next();
    return () => {
      this.#waiting = this.#waiting.filter((waiting) => waiting !== read);
      for (const reader of this.#readers) if (reader.read === read) reader.process.kill();
    };
  }

  /** Ends all, since the database is about to be another one. */
  restart(): void {
    for (const reader of [...this.#readers]) {
      this.#readers.delete(reader);
      const { read } = reader;
      // What it is about to tell may be of changes that are taken back.
      reader.read = null;
      reader.process.kill();
      read?.done(null, 0, false);
    }
  }

  /** Begins what had to wait. */
  goOn(): void {
    if (this.#waiting.length > 0) this.#next();
  }

  #next(): void {
    if (this.#mustWait()) return;
    const now = this.#system.clock.now();
    for (const reader of this.#readers) {
      if (reader.read !== null) continue;
      const next = this.#waiting.shift();
      if (next !== undefined) this.#begin(reader, next);
      else if (now - reader.idleSince > IDLE_MS) reader.process.kill();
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
