import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { budgetOf, scaled } from './memory-budget.js';
import { limitYoungGeneration } from './young-generation.js';

/** Flags for V8 in a replica, which allocates many writes and keeps few. */
const FLAGS = [
  // By default V8 soon allocates the writes of a batch in the old generation, since many survive a collection. There
  // they keep alive what they point to, and serving many writes takes a third longer.
  '--no-allocation-site-pretenuring',
  // Each scavenge has little to copy, and helper threads would take CPU time from other work.
  '--no-parallel-scavenge',
];
/* V8 prints an error for a flag that it lacks, so the following ones depend on the major version of Node. */
const NODE = Number.parseInt(process.versions.node, 10);
/**
 * Delays TurboFan, while Maglev's code runs. The first checkpoint and the first compaction bring new shapes of objects,
 * and V8 then discards much of the code that it has optimized. A replica without peers has less to compile, and the
 * delay would cost it more than it saves.
 */
const DELAYING_FLAGS = NODE === 26 ? ['--invocation-count-for-turbofan=30000'] : [];

/** The maximum memory use, including buffers, at which a heap counts as small. */
const SMALL_BYTES = 256 * 1024 * 1024;
/** The garbage that a small heap may gather between full collections, and the bounds of that as a share of its size. */
const GARBAGE_BYTES = 64 * 1024 * 1024;
const GROWTH_PERCENT_MIN = 50;
const GROWTH_PERCENT_MAX = 300;
const POLL_MS = 1_000;

/**
 * Tunes V8 for a replica. `hasMaster` means that other replicas start at the same time, and `budget` is the memory budget
 * in bytes. All code must be loaded first, since V8 rejects cached code that was compiled with other flags.
 */
export function tuneEngine(hasMaster: boolean, budget: number | undefined, hasPeers = false): void {
  limitYoungGeneration(budget);
  const flags = [...FLAGS, ...(hasMaster || hasPeers ? DELAYING_FLAGS : [])];
  for (const flag of flags) setFlagsFromString(flag);
  const setGrowth = flagSetter('--heap-growing-percent', 0);
  setInterval(() => {
    const { used_heap_size: objects, external_memory: buffers } = getHeapStatistics();
    setGrowth(growthPercent(objects + buffers, budget));
  }, POLL_MS).unref();
}

/** For a command that writes a data directory: tunes V8 for the configured budget or the cgroup's limit, and returns it. */
export function adoptBudget(configured: number | undefined): number | undefined {
  const budget = budgetOf(configured, process.constrainedMemory());
  if (budget === undefined) limitYoungGeneration(budget);
  else tuneEngine(false, budget);
  return budget;
}

/** Returns a function that sets a numeric flag, unless the flag has that value already. */
function flagSetter(flag: string, initial: number): (value: number) => void {
  let current = initial;
  return (value) => {
    if (value !== current) setFlagsFromString(`${flag}=${value}`);
    current = value;
  };
}

/**
 * How much a heap may grow between full collections; 0 leaves that to V8. For a small heap, V8 collects about every
 * 16 MB while clients send large values, which pauses every call several times a second. At other times it lets the
 * heap grow fourfold.
 */
function growthPercent(bytes: number, budget: number | undefined): number {
  // A large heap is left to V8 only if the budget has ample room for a fourfold growth.
  if (bytes > SMALL_BYTES && bytes < (budget ?? Number.POSITIVE_INFINITY) / 8) return 0;
  const garbage = scaled(GARBAGE_BYTES, budget);
  const percent = GROWTH_PERCENT_MIN * Math.round((100 * garbage) / bytes / GROWTH_PERCENT_MIN);
  return Math.min(Math.max(percent, GROWTH_PERCENT_MIN), GROWTH_PERCENT_MAX);
}
