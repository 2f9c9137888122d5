import { closeSync, existsSync, openSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

/** Shell scripts redirect the descriptors up to 9, and Node.js closes those up to 16 for its children. */
const DESCRIPTOR = 37;

/**
 * A file that all processes of a job inherit, as under flock(1). A worker that leaves the job's session keeps it, or at
 * least the job's output. A daemon closes both.
 */
export class JobDescriptor {
  readonly #id: string;
  /** Null if the system lists no descriptors, or has no writable temporary directory. */
  readonly #file: number | null;
  readonly #outputs = [1, 2]
    .map((number) => targetOf(process.pid, number))
    .filter((one) => !['', '/dev/null'].includes(one));

  constructor(id: string) {
    this.#id = id;
    this.#file = existsSync('/proc/self/fd') ? (createIn(tmpdir(), id) ?? createIn('/dev/shm', id)) : null;
  }

  /** The `stdio` option of the job's shell, after the standard streams. */
  get stdio(): readonly ('ignore' | number)[] {
    return this.#file === null ? [] : [...Array<'ignore'>(DESCRIPTOR - 3).fill('ignore'), this.#file];
  }

  /** Call it once the shell has started. */
  close(): void {
    if (this.#file !== null) closeSync(this.#file);
  }

  isHeldBy(pid: number): boolean {
    return targetOf(pid, DESCRIPTOR).includes(this.#id);
  }

  /** True if a process of the job has let go of all that it inherited. Without the file, that is not known of any. */
  isDaemon(pid: number): boolean {
    if (this.#file === null || this.isHeldBy(pid)) return false;
    return ![1, 2].some((number) => this.#outputs.includes(targetOf(pid, number)));
  }
}

function createIn(folder: string, id: string): number | null {
  const path = join(folder, `barista-job-${id}`);
  try {
    const file = openSync(path, 'wx', 0o600);
    rmSync(path);
    return file;
  } catch {
    return null;
  }
}

/** Empty if the descriptor is closed, or belongs to another user. */
function targetOf(pid: number, descriptor: number): string {
  try {
    return readlinkSync(`/proc/${pid}/fd/${descriptor}`);
  } catch {
    return '';
  }
}
