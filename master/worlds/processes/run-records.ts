import { randomBytes } from 'node:crypto';
import {
  chmodSync,
  closeSync,
  constants,
  existsSync,
  lstatSync,
  mkdirSync,
  openSync,
  rmSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * Returns a run id: the master's pid, a dash, and 12 random hexadecimal digits. Every replica of the run has it on its
 * command line. If such a process's parent is not that pid, the master has exited, because the kernel reparents a
 * process only then.
 */
export function newRunId(): string {
  return `${process.pid}-${randomBytes(6).toString('hex')}`;
}

/**
 * A run's record on disk, with which cleanup-ports.sh can prove which processes are Barista's. It is a file named after
 * the run, in `barista-runs-UID/` under XDG_RUNTIME_DIR or the system's temporary directory. Its lines are `replica PID
 * PORT ID` and `exited PID`.
 *
 * If two lines have the same PID, the later one wins. PORT is 0 until the replica has reported it. ID is the rest of
 * the line, since it may contain spaces (but no control characters). The file is removed when the run ends.
 *
 * A run that cannot write a record continues without one.
 */
export class RunRecord {
  /** The path of the file; null if there is no record. */
  readonly path: string | null;
  #descriptor: number | null;

  private constructor(path: string | null, descriptor: number | null) {
    this.path = path;
    this.#descriptor = descriptor;
  }

  static create(runId: string, warn: (message: string) => void): RunRecord {
    try {
      const path = join(recordsDirectory(), runId);
      const { O_APPEND, O_CREAT, O_EXCL, O_NOFOLLOW, O_WRONLY } = constants;
      return new RunRecord(path, openSync(path, O_APPEND | O_CREAT | O_EXCL | O_NOFOLLOW | O_WRONLY, 0o600));
    } catch (error) {
      warn(`cannot record this run, so cleanup-ports.sh will not find it: ${String(error)}`);
      return new RunRecord(null, null);
    }
  }

  replica(pid: number, port: number, id: string): void {
    this.#append(`replica ${pid} ${port} ${id}\n`);
  }

  exited(pid: number): void {
    this.#append(`exited ${pid}\n`);
  }

  remove(): void {
    this.#close();
    if (this.path !== null) rmSync(this.path, { force: true });
  }

  /** Appends synchronously. That takes about ten microseconds, so joins do not wait for it. */
  #append(line: string): void {
    if (this.#descriptor === null) return;
    try {
      writeSync(this.#descriptor, line);
    } catch {
      // A full disk must not abort a run. The record is left as it is.
      this.#close();
    }
  }

  #close(): void {
    if (this.#descriptor !== null) closeSync(this.#descriptor);
    this.#descriptor = null;
  }
}

/**
 * Returns the directory of records. XDG_RUNTIME_DIR may name a directory that does not exist, such as after `su` or in
 * a container.
 */
function recordsDirectory(): string {
  const runtime = process.env.XDG_RUNTIME_DIR;
  return ownDirectory(runtime !== undefined && existsSync(runtime) ? runtime : tmpdir());
}

/**
 * Throws if the directory cannot be created, or belongs to another user: anyone may create a name in a shared
 * directory.
 */
function ownDirectory(parent: string): string {
  const uid = process.getuid?.() ?? 0;
  const path = join(parent, `barista-runs-${uid}`);
  ensureDirectory(path);
  const stat = lstatSync(path);
  if (!stat.isDirectory() || stat.uid !== uid) throw new Error(`${path} is not a directory owned by this user`);
  if ((stat.mode & 0o077) !== 0) chmodSync(path, 0o700);
  return path;
}

function ensureDirectory(path: string): void {
  try {
    mkdirSync(path, { mode: 0o700 });
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'EEXIST')) throw error;
  }
}
