import { readdirSync, readFileSync } from 'node:fs';

/** The CPU seconds of the running threads of a process and of its descendants; 0 without /proc. */
export function cpuOfTree(pid: number): number {
  let total = 0;
  try {
    for (const thread of readdirSync(`/proc/${pid}/task`)) {
      const read = (name: string): string => readFileSync(`/proc/${pid}/task/${thread}/${name}`, 'utf8');
      total += Number.parseInt(read('schedstat'), 10) / 1e9;
      for (const child of read('children').match(/\d+/g) ?? []) total += cpuOfTree(Number(child));
    }
  } catch {
    // The process has exited, or this is not Linux.
  }
  return total;
}

/** Like `cpuOfTree` for this process, with the children that have exited. Without /proc, it counts only this process. */
export function cpuOfAll(): number {
  const running = cpuOfTree(process.pid);
  if (running === 0) return (process.cpuUsage().user + process.cpuUsage().system) / 1e6;
  const [user, system] = readFileSync('/proc/self/stat', 'utf8').split(') ').at(-1)?.split(' ').slice(13) ?? [];
  return running + (Number(user) + Number(system)) / 100;
}

/** One round of a benchmark: operations per second, and the CPU microseconds of all processes for each. */
export interface Round {
  readonly rate: number;
  readonly cpuUs: number;
}

/** Measures `work`, which returns how many operations it has made. No process may exit meanwhile. */
export async function roundOf(work: () => Promise<number>): Promise<Round> {
  const [cpu, start] = [cpuOfTree(process.pid), performance.now()];
  const count = await work();
  const elapsed = (performance.now() - start) / 1_000;
  return { rate: count / elapsed, cpuUs: ((cpuOfTree(process.pid) - cpu) * 1e6) / count };
}
