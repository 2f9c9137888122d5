import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

/** A memory limit that the kernel enforces: a cgroup below that of this process. */
export interface MemoryLimit {
  /** The words before a command that run it under the limit. */
  readonly launcher: readonly string[];
  /** Removes the cgroup. Its processes must have exited. */
  remove(): void;
}

/** Creates the cgroup, without swap. Throws if the system has no memory controller, or does not permit it. */
export function limitMemory(bytes: number): MemoryLimit {
  const own = readFileSync('/proc/self/cgroup', 'utf8');
  const v1 = /^\d+:memory:(.*)$/m.exec(own)?.[1];
  const parent =
    v1 === undefined ? join('/sys/fs/cgroup', /^0::(.*)$/m.exec(own)?.[1] ?? '') : join('/sys/fs/cgroup/memory', v1);
  const folder = join(parent, `barista-bench-${process.pid}`);
  const settings =
    v1 === undefined
      ? { 'memory.max': bytes, 'memory.swap.max': 0 }
      : { 'memory.limit_in_bytes': bytes, 'memory.swappiness': 0 };
  mkdirSync(folder);
  try {
    for (const [name, value] of Object.entries(settings)) writeFileSync(join(folder, name), `${value}`, { flag: 'r+' });
  } catch (thrown) {
    rmdirSync(folder);
    throw thrown;
  }
  return {
    launcher: ['sh', '-c', 'echo $$ > "$0" && exec "$@"', join(folder, 'cgroup.procs')],
    remove: () => rmdirSync(folder),
  };
}
