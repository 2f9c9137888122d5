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
const SMALL_BYTES = 256 * 1024 * 1024;
/** The garbage that a small heap may gather between full collections, and the bounds of that as a share of its size. */
const GARBAGE_BYTES = 64 * 1024 * 1024;
const GROWTH_PERCENT_MIN = 50;
const GROWTH_PERCENT_MAX = 300;
const POLL_MS = 1_000;

/**
 * Tunes V8 for a replica. `hasMaster` means that other replicas start at the same time. All code must be loaded first,
 * since V8 rejects cached code that was compiled with other flags.
 */
export function tuneEngine(hasMaster: boolean): void {
  for (const flag of hasMaster ? [...FLAGS, ...MASTERED_FLAGS] : FLAGS) setFlagsFromString(flag);
  let current = 0;
  setInterval(() => {
    const { used_heap_size: objects, external_memory: buffers } = getHeapStatistics();
    const percent = growthPercent(objects + buffers);
    if (percent !== current) setFlagsFromString(`--heap-growing-percent=${percent}`);
    current = percent;
  }, POLL_MS).unref();
}

/**
 * How much a heap may grow between full collections; 0 leaves that to V8. For a small heap, V8 collects about every
 * 16 MB while clients send large values, which pauses every call several times a second. At other times it lets the
 * heap grow fourfold.
 */
function growthPercent(bytes: number): number {
  if (bytes > SMALL_BYTES) return 0;
  const percent = GROWTH_PERCENT_MIN * Math.round((100 * GARBAGE_BYTES) / bytes / GROWTH_PERCENT_MIN);
  return Math.min(Math.max(percent, GROWTH_PERCENT_MIN), GROWTH_PERCENT_MAX);
}
