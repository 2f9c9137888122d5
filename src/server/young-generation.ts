import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';
import { scaled } from './memory-budget.js';

/*
 * Bounds V8's young generation, which has two halves of equal capacity. V8 reads `--max-semi-space-size` only at startup,
 * but the growth factor each time it grows. A long synchronous step can make it grow many times before any callback
 * runs. So the factor is 1, except while `grow` watches.
 */

const MIB = 1024 * 1024;
/** The capacity of each half with a full budget. V8 itself allows more. */
const SEMI_SPACE_BYTES = 16 * MIB;
/** Bun and Deno only claim a version of Node.js. */
const IS_NODE = !('bun' in process.versions || 'deno' in process.versions);
/** The V8 of Node.js exceeds the capacity while a full collection marks the heap, so the rest is left for that. */
const USABLE_SHARE = 0.75;
const PAGE_BYTES = 256 * 1024;
/** The generation grows when this many collections occur within BUSY_MS. V8 shrinks it when the process is idle. */
const BUSY_COLLECTIONS = 8;
const BUSY_MS = 1_000;
/** The pause after an attempt to grow has failed, usually at a lower limit of V8's. */
const RETRY_MS = 30_000;
/** Small enough for an ordinary page of the young generation. */
const BALLAST_SLOTS = 4096;
const SLOT_BYTES = 8;

/** Keeps the young generation within its share of the budget from now on. */
export function limitYoungGeneration(budget: number | undefined): void {
  const limit = limitOf(budget);
  if (limit === undefined) return;
  let [since, collections, retryAt] = [0, 0, 0];
  new PerformanceObserver((list) => {
    const now = performance.now();
    if (now > since + BUSY_MS) [since, collections] = [now, 0];
    collections += list.getEntries().length;
    if (collections < BUSY_COLLECTIONS || now < retryAt) return;
    collections = 0;
    const factor = Math.floor(limit / capacity());
    if (factor > 1 && !grow(factor)) retryAt = now + RETRY_MS;
  }).observe({ entryTypes: ['gc'] });
  setFactor(1);
}

/** Keeps the young generation from growing during `action`, and then restores V8's flags. */
export async function withoutYoungGrowth<T>(budget: number | undefined, action: () => Promise<T>): Promise<T> {
  if (limitOf(budget) === undefined) return action();
  setFactor(1);
  try {
    return await action();
  } finally {
    setFactor(2);
  }
}

/** The capacity that each half may reach. Undefined if a full budget leaves that to V8, or to the user's flag. */
function limitOf(budget: number | undefined): number | undefined {
  const bytes = Math.ceil(scaled(SEMI_SPACE_BYTES, budget) / MIB) * MIB;
  const share = IS_NODE ? USABLE_SHARE * bytes : bytes;
  if (bytes < SEMI_SPACE_BYTES) return share;
  const isChosen = /--max[-_]semi[-_]space[-_]size/.test(`${process.execArgv} ${process.env['NODE_OPTIONS']}`);
  return IS_NODE && !isChosen ? share : undefined;
}

/** Multiplies the capacity once. V8 grows it when more than its capacity has survived. Returns false if it did not. */
function grow(factor: number): boolean {
  const before = capacity();
  const ballast: unknown[][] = [];
  setFactor(factor);
  while (capacity() <= before && ballast.length * BALLAST_SLOTS * SLOT_BYTES < 4 * before) {
    ballast.push(new Array(BALLAST_SLOTS));
  }
  setFactor(1);
  return capacity() > before;
}

/** The capacity of one half, including the headers of its pages. */
function capacity(): number {
  const young = getHeapSpaceStatistics().find((space) => space.space_name === 'new_space');
  // A runtime without V8's young generation has nothing to grow.
  if (young === undefined) return Number.POSITIVE_INFINITY;
  return Math.max(1, Math.ceil((young.space_used_size + young.space_available_size) / PAGE_BYTES)) * PAGE_BYTES;
}

function setFactor(factor: number): void {
  setFlagsFromString(`--semi-space-growth-factor=${factor}`);
}
