import {
  copyFileSync,
  existsSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Log } from '../../../base/log.js';
import { pickOf, type Random, seededRandom } from '../../../base/random.js';
import type { Clock, Timers } from '../../../base/time.js';
import type { GroupDatabases } from '../../../group/host/ports.js';
import { MemberDatabases } from '../../../group/sqlite/databases.js';
import type { DatabaseOptions } from '../../../group/sqlite/process/database.js';
import { PAGE_BYTES } from '../../../group/sqlite/process/page-file.js';
import { SimulatedProcess } from './simulated-process.js';

const DATA = 'data.db';
const SECTOR_BYTES = 512;
const LOG = 'data.db-wal';
/** Files that do not outlive a process. */
const OF_PROCESS = /-(?:shm|lock)$/;
const PART_BYTES = [600, 5_000, 256 * 1024];
const LOG_FRAMES = [5, 50, 16 * 1024];
const FLUSH_MS = 200;

/** The durable content of a database file. Everything else is in the page cache. */
interface Stored {
  /** The file's inode; null if SQLite has yet to create it. */
  readonly file: number | null;
  readonly bytes: Buffer;
}

/**
 * The SQL databases of a simulated machine: the real member code, SQLite and real files, on virtual time. On a power
 * loss the database files lose any subset of their unflushed sectors.
 */
export class SimulatedDatabases {
  readonly #root: string;
  readonly #random: Random;
  readonly #limits: Omit<DatabaseOptions, 'flush'>;
  readonly #processes = new Set<SimulatedProcess>();
  /** By folder. */
  readonly #stored = new Map<string, Stored>();
  readonly #flushing = new Set<string>();
  #copies = 0;
  #folders = 0;
  /** True while the disk has no room for them. */
  isFull = false;

  /** Creates the folder `root`, and stores everything in it. */
  constructor(root: string, seed: number) {
    this.#root = root;
    this.#random = seededRandom(seed);
    this.#limits = { partBytes: pickOf(PART_BYTES, this.#random), logFrames: pickOf(LOG_FRAMES, this.#random) };
    mkdirSync(this.#folder, { recursive: true });
  }

  get #folder(): string {
    return join(this.#root, 'sql');
  }

  /** Opens them for a newly started process. */
  open(clock: Clock, timers: Timers, log: Log): GroupDatabases {
    return new MemberDatabases(this.#folder, false, log, {
      clock,
      timers,
      start: (path, part, events) => {
        const folder = dirname(path);
        const isWriter = part === 'writer';
        if (isWriter) this.#begin(folder);
        const simulated = new SimulatedProcess({
          path,
          part,
          events,
          timers,
          random: this.#random,
          isFull: () => this.isFull,
          options: { ...this.#limits, flush: (_, done) => this.#flush(folder, timers, done) },
          onClosing: () => {
            this.#processes.delete(simulated);
            if (isWriter) this.#leave(folder, 'kill');
          },
        });
        this.#processes.add(simulated);
        return simulated;
      },
    });
  }

  /** Kills all database processes. With `power` the machine also loses all unflushed data. */
  end(how: 'kill' | 'power'): void {
    for (const process of [...this.#processes]) process.end();
    if (how === 'power') for (const name of readdirSync(this.#folder)) this.#leave(join(this.#folder, name), 'power');
  }

  /** Returns databases with the same content, for another machine. */
  copy(): SimulatedDatabases {
    this.#copies += 1;
    const copy = new SimulatedDatabases(`${this.#root}-${this.#copies}`, this.#random.below(1_000_000_000));
    for (const name of readdirSync(this.#folder)) {
      const [from, to] = [join(this.#folder, name), join(copy.#folder, name)];
      mkdirSync(to);
      for (const file of readdirSync(from))
        if (!OF_PROCESS.test(file) && file !== LOG) copyFileSync(join(from, file), join(to, file));
    }
    return copy;
  }

  remove(): void {
    for (const name of readdirSync(this.#folder)) rmSync(join(this.#folder, name), { recursive: true });
    this.#stored.clear();
  }

  #flush(folder: string, timers: Timers, done: (error: Error | null) => void): void {
    const stored = storedIn(join(folder, DATA));
    this.#flushing.add(folder);
    const process = realpathSync(folder);
    timers.after(this.#random.below(FLUSH_MS), () => {
      if (!existsSync(folder) || realpathSync(folder) !== process) return;
      this.#flushing.delete(folder);
      this.#stored.set(folder, stored);
      done(null);
    });
  }

  /** Records the durable content of a database whose process starts. A file that replaced another was flushed first. */
  #begin(folder: string): void {
    this.#settle(folder);
    const file = join(folder, DATA);
    if (!existsSync(file)) this.#stored.set(folder, { file: null, bytes: Buffer.alloc(0) });
    else if (this.#stored.get(folder)?.file !== statSync(file).ino) this.#stored.set(folder, storedIn(file));
  }

  /**
   * Moves a database's files behind a symbolic link, so that its next process gets different files than SQLite has
   * open.
   */
  #settle(folder: string): void {
    if (lstatSync(folder).isSymbolicLink()) return;
    const target = this.#newFolder();
    renameSync(folder, target);
    symlinkSync(target, folder);
  }

  #newFolder(): string {
    this.#folders += 1;
    return join(this.#root, `${this.#folders}`);
  }

  /** Replaces a database's files with their state after a kill or a power loss. SQLite may keep using the old ones. */
  #leave(folder: string, how: 'kill' | 'power'): void {
    // The machine's disk may have been removed.
    if (!existsSync(folder)) return;
    this.#settle(folder);
    const [before, target] = [realpathSync(folder), this.#newFolder()];
    mkdirSync(target);
    for (const name of readdirSync(before)) {
      if (!OF_PROCESS.test(name) && name !== DATA && name !== LOG) renameSync(join(before, name), join(target, name));
    }
    // The WAL was never flushed, so only a prefix may survive.
    const log = join(before, LOG);
    if (existsSync(log)) copyFileSync(log, join(target, LOG));
    if (existsSync(log) && how === 'power') truncateSync(join(target, LOG), this.#random.below(statSync(log).size + 1));
    const file = join(before, DATA);
    if (existsSync(file)) {
      const cached = storedIn(file);
      const known = this.#stored.get(folder) ?? cached;
      const stored = known.file === null || known.file === cached.file ? known.bytes : cached.bytes;
      // A process that is killed during a checkpoint has written only some of the pages.
      const isTorn = how === 'power' || this.#flushing.has(folder);
      const left = isTorn
        ? this.#some(stored, cached.bytes, how === 'power' ? SECTOR_BYTES : PAGE_BYTES)
        : cached.bytes;
      const next = join(target, DATA);
      writeFileSync(next, left);
      this.#stored.set(folder, { file: statSync(next).ino, bytes: how === 'power' ? left : stored });
    }
    this.#flushing.delete(folder);
    unlinkSync(folder);
    symlinkSync(target, folder);
    rmSync(before, { recursive: true });
  }

  /** Mixes two versions of a file at random, `unit` bytes at a time. */
  #some(stored: Buffer, cached: Buffer, unit: number): Buffer {
    const lengths = [stored.length, cached.length];
    const left = Buffer.alloc(lengths[this.#random.below(2)] as number);
    for (let at = 0; at < left.length; at += unit) {
      const from = this.#random.below(2) === 0 ? stored : cached;
      left.set(from.subarray(at, at + unit).subarray(0, left.length - at), at);
    }
    return left;
  }
}

function storedIn(file: string): Stored {
  return { file: statSync(file).ino, bytes: readFileSync(file) };
}

/** A RAM disk, used if it exists, because the databases are flushed often. */
const MEMORY = '/dev/shm';

/** Calls `run` with a function that makes the databases of a disk. They are removed when it returns. */
export function withSimulatedDatabases<T>(run: (make: (seed: number) => SimulatedDatabases) => T): T {
  const root = mkdtempSync(join(existsSync(MEMORY) ? MEMORY : tmpdir(), 'barista-sim-'));
  let disks = 0;
  try {
    return run((seed) => {
      disks += 1;
      return new SimulatedDatabases(join(root, `${disks}`), seed);
    });
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}
