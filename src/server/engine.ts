import { getHeapStatistics, setFlagsFromString } from 'node:v8';

/** Flags for V8 in a replica, which allocates many writes and keeps few. */
const FLAGS = [
  // By default V8 soon allocates the writes of a batch in the old generation, since many survive a collection. There
  // they keep alive what they point to, and serving many writes takes a third longer.
  '--no-allocation-site-pretenuring',
  // Each scavenge has little to copy, and helper threads would take CPU time from other work.
  '--no-parallel-scavenge',
];
/**
 * Delays optimization. Otherwise the replicas of a master, all compiling at once, would spend a third of their first
 * 20,000 operations on it. V8 in Node 22 and later lacks this flag, and prints an error.
 */
const MASTERED_FLAGS = process.versions.node.startsWith('20.') ? ['--interrupt-budget=500000'] : [];

/** The maximum memory use, including buffers, at which a heap counts as small. */
const SMALL_BYTES = 128 * 1024 * 1024;
const POLL_MS = 1_000;

/**
 * Tunes V8 for a replica. `hasMaster` means that other replicas start at the same time. All code must be loaded first,
 * since V8 rejects cached code that was compiled with other flags.
 */
export function tuneEngine(hasMaster: boolean): void {
  for (const flag of hasMaster ? [...FLAGS, ...MASTERED_FLAGS] : FLAGS) setFlagsFromString(flag);
  let wasSmall = false;
  setInterval(() => {
    const { used_heap_size: objects, external_memory: buffers } = getHeapStatistics();
    const isSmall = objects + buffers <= SMALL_BYTES;
    // By default V8 runs a full collection about every 16 MB, which pauses every call several times a second while
    // clients send large values. So a small heap may grow fourfold between collections.
    if (isSmall !== wasSmall) setFlagsFromString(`--heap-growing-percent=${isSmall ? 300 : 0}`);
    wasSmall = isSmall;
  }, POLL_MS).unref();
}
