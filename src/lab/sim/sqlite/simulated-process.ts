import { realpathSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Random } from '../../../base/random.js';
import type { Timers } from '../../../base/time.js';
import { encodeFailure } from '../../../group/machine/sql-values.js';
import { executeCommands, openedReport } from '../../../group/sqlite/process/commands.js';
import { Database, type DatabaseOptions } from '../../../group/sqlite/process/database.js';
import { DatabaseReader, READER_OPENED } from '../../../group/sqlite/process/database-reader.js';
import { DISK_FAILS, SQLITE_FULL } from '../../../group/sqlite/process/disk-fault.js';
import {
  ABSENT_PATH,
  decodeSqlCommands,
  encodeReport,
  encodeSqlCommands,
  frameSplitter,
  type Report,
  type SqlCommand,
} from '../../../group/sqlite/process/messages.js';
import { type ProcessEvents, type RunningDatabase, reportsTo } from '../../../group/sqlite/process/process-handle.js';

/** The longest duration of a step in milliseconds: usually, and once in `SLOW_ONE_OF` times. */
const WORK_MS = 10;
const SLOW_MS = 3_000;
const SLOW_ONE_OF = 200;

const FULL = encodeFailure({ message: 'database or disk is full', errcode: SQLITE_FULL, errstr: '', offset: 0 });

export interface SimulatedProcessParts {
  readonly path: string;
  readonly part: 'writer' | 'reader';
  readonly events: ProcessEvents;
  readonly timers: Pick<Timers, 'after'>;
  readonly random: Random;
  readonly options: DatabaseOptions;
  /** True while the disk has no room. */
  readonly isFull: () => boolean;
  /** Called before the process closes its files, which makes SQLite change them. */
  readonly onClosing: () => void;
}

/** A database process, simulated in this one: real SQLite and real files, on virtual time. */
export class SimulatedProcess implements RunningDatabase {
  readonly #parts: SimulatedProcessParts;
  readonly #take: (data: Buffer) => void;
  readonly #frames = frameSplitter();
  #open: Database | DatabaseReader | null = null;
  #waiting: SqlCommand[] = [];
  #isOver = false;
  /** The reports, and the exit notification, in flight to the member. */
  #steps: (() => void)[] = [];

  constructor(parts: SimulatedProcessParts) {
    this.#parts = parts;
    this.#take = reportsTo(parts.events.onReport);
    this.#later(() => this.#begin());
  }

  send(command: SqlCommand): void {
    const isFirst = this.#waiting.length === 0;
    for (const message of this.#frames.split(Buffer.concat(encodeSqlCommands([command]))))
      this.#waiting.push(...decodeSqlCommands(message));
    if (isFirst && this.#open !== null) this.#later(() => this.#work());
  }

  kill(): void {
    if (this.#isOver) return;
    this.end();
    // Its earlier reports still arrive.
    this.#deliver(() => this.#parts.events.onEnd('SIGKILL'));
  }

  /** Stops the process without notifying the member. */
  end(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#parts.onClosing();
    this.#open?.close();
    this.#open = null;
  }

  #begin(): void {
    const { path, part, options } = this.#parts;
    // The link's target changes after each exit, and SQLite must not find the files of the next process.
    const real = path === ABSENT_PATH ? path : join(realpathSync(dirname(path)), basename(path));
    if (part === 'reader') {
      this.#open = new DatabaseReader(real);
      this.#report(READER_OPENED);
    } else {
      const database = Database.open(real, options);
      if (database === null) return this.#later(() => this.#begin());
      this.#open = database;
      this.#report(openedReport(database));
    }
    if (this.#waiting.length > 0) this.#later(() => this.#work());
  }

  #work(): void {
    const commands = this.#waiting;
    this.#waiting = [];
    const open = this.#open;
    if (open instanceof Database && this.#parts.isFull()) this.#refuse(commands, open);
    else if (open instanceof Database) executeCommands(open, commands, (report) => this.#report(report));
    else
      for (const command of commands)
        if (command.kind === 'run') this.#report((open as DatabaseReader).execute(command));
  }

  /** Simulates a full disk: SQLite rejects a statement, and any other write makes the process exit. */
  #refuse(commands: readonly SqlCommand[], { state }: Database): void {
    if (commands.every(({ kind }) => kind === 'run') && this.#parts.random.below(2) === 0) {
      return this.#report({ done: commands.map(({ id }) => ({ id, answer: FULL })), changes: [], ...state });
    }
    this.end();
    this.#deliver(() => this.#parts.events.onEnd(DISK_FAILS));
  }

  #report(report: Report): void {
    if (this.#isOver) return;
    const frames = encodeReport(report).map((frame) => Buffer.from(frame));
    this.#deliver(() => {
      for (const frame of frames) this.#take(frame);
    });
  }

  /** Delivers an event to the member after all earlier ones. */
  #deliver(step: () => void): void {
    this.#steps.push(step);
    this.#parts.timers.after(this.#parts.random.below(WORK_MS), () => {
      // Each timer delivers the oldest event, which keeps them in order.
      this.#steps.shift()?.();
    });
  }

  #later(work: () => void): void {
    const { timers, random } = this.#parts;
    const ms = random.below(SLOW_ONE_OF) === 0 ? SLOW_MS : WORK_MS;
    timers.after(random.below(ms), () => {
      if (this.#isOver) return;
      try {
        work();
      } catch (thrown) {
        if (this.#parts.part === 'writer') throw thrown;
        // The writer has exited, and its files are gone. That makes a reader exit, and its read fail.
        this.end();
        this.#deliver(() => this.#parts.events.onEnd('status 1'));
      }
    });
  }
}
