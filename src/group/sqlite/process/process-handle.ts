import { type ChildProcess, spawn } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { loaderArguments } from '../../../base/loader-arguments.js';
import { REPORT_PIPE } from '../../../disk/node/report-pipe.js';
import { DAMAGE_STATUS, FILE_DAMAGED } from './damage.js';
import { DISK_FAILS, DISK_STATUS } from './disk-fault.js';
import { decodeReport, encodeSqlCommands, frameSplitter, type Report, type SqlCommand } from './messages.js';

/** The entry point of the process, next to this file in the build. */
const PROGRAM = new URL('./sql-process.js', import.meta.url);
/** The same program, for tests that run the source. */
const BUILT_PROGRAM = new URL('../../../../dist/src/group/sqlite/process/sql-process.js', import.meta.url);

const REASONS: ReadonlyMap<number | null, string> = new Map([
  [DISK_STATUS, DISK_FAILS],
  [DAMAGE_STATUS, FILE_DAMAGED],
]);

export interface ProcessEvents {
  /** Called with each report. The first one, the result of command 0, means that the database is open. */
  readonly onReport: (report: Report) => void;
  /** Called once when the process has exited, for any reason. */
  readonly onEnd: (why: string) => void;
}

/** A process that has a database open. */
export interface RunningDatabase {
  /** Sends a command, batched with the others of this event loop turn. */
  send(command: SqlCommand): void;
  /** Kills the process immediately. */
  kill(): void;
}

export type StartDatabase = (path: string, part: 'writer' | 'reader', events: ProcessEvents) => RunningDatabase;

export class SqlProcess implements RunningDatabase {
  readonly #child: ChildProcess;
  /** The commands of this event loop turn. */
  #commands: SqlCommand[] = [];

  constructor(path: string, part: 'writer' | 'reader', { onReport, onEnd }: ProcessEvents) {
    const program = fileURLToPath(import.meta.url.endsWith('.ts') ? BUILT_PROGRAM : PROGRAM);
    this.#child = spawn(process.execPath, [...loaderArguments(process.execArgv), program, path, part], {
      // What a preloaded module prints goes to standard error, since a script may parse this process's standard output.
      stdio: ['pipe', 2, 'inherit', 'pipe'],
    });
    // A process that has no descriptors left gets no pipes.
    this.#child.stdio?.[REPORT_PIPE]?.on('data', reportsTo(onReport));
    // A command to an exited process is lost; `onEnd` reports the exit.
    this.#child.stdin?.on('error', () => undefined);
    this.#child.once('error', ({ message }) => onEnd(message));
    this.#child.once('close', (status, signal) => onEnd(signal ?? REASONS.get(status) ?? `status ${status}`));
  }

  send(command: SqlCommand): void {
    this.#commands.push(command);
    if (this.#commands.length > 1) return;
    process.nextTick(() => {
      const commands = this.#commands;
      this.#commands = [];
      for (const frame of encodeSqlCommands(commands)) this.#child.stdin?.write(frame);
    });
  }

  kill(): void {
    this.#child.kill('SIGKILL');
  }
}

/** Returns a function that parses the output of a process into reports. */
export function reportsTo(onReport: ProcessEvents['onReport']): (data: Buffer) => void {
  const frames = frameSplitter();
  const changes: Uint8Array[] = [];
  return (data) => {
    for (const message of frames.split(data)) {
      const part = decodeReport(message);
      changes.push(...part.changes);
      if (part.isLastFrame) onReport({ ...part, changes: changes.splice(0) });
    }
  };
}
