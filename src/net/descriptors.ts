import { readdirSync, readFileSync } from 'node:fs';
import { systemCodeOf } from '../base/file-error.js';

/** The descriptors reserved for files: a quarter of the limit, within these bounds. */
const RESERVE_MIN = 32;
const RESERVE_MAX = 512;
/** How long a count is cached: while descriptors are available, and while they are not. */
const COUNT_MS = 1_000;
const RECOUNT_MS = 100;

/**
 * The multiple of the reserve that must stay free after a connection is opened. Links and metrics still work while
 * clients are refused. PostgreSQL sessions are never evicted, so they leave room for the members of the group.
 */
const FLOORS = { replica: 0.5, client: 1, session: 1.25 } as const;

export type ConnectionKind = keyof typeof FLOORS;

/** A listener whose idle connections can be closed. */
export interface Evictable {
  /** When the longest idle connection was last used; null if none may be evicted. */
  idleSince(): number | null;
  evictIdle(): void;
}

/** The limit and the use of file descriptors, as the system reports them. */
export interface DescriptorUsage {
  limit(): number;
  open(): number;
}

/**
 * Keeps connections from taking the file descriptors that the disk needs. It counts all descriptors of the process, so
 * it covers every listener, outgoing connections, child processes, and a program that embeds the replica.
 */
export class DescriptorBudget {
  /** The listeners that have connections. */
  readonly listeners = new Set<Evictable>();
  readonly #usage: DescriptorUsage;
  #reserve = 0;
  /** The free descriptors at the last count, less those granted since. */
  #free = 0;
  #countedAt = Number.NEGATIVE_INFINITY;
  #timer: NodeJS.Timeout | null = null;

  constructor(usage: DescriptorUsage) {
    this.#usage = usage;
  }

  /** Grants `count` descriptors, evicting idle connections if necessary. False if the connection must be refused. */
  grant(kind: ConnectionKind, count = 1): boolean {
    const needed = (): number => count + FLOORS[kind] * this.#reserve;
    if (performance.now() - this.#countedAt >= (this.#free < needed() ? RECOUNT_MS : COUNT_MS)) this.#count();
    const hasRoom = this.#evictUntil(needed());
    if (hasRoom) this.#free -= count;
    this.#watch();
    return hasRoom;
  }

  #count(): void {
    const limit = this.#usage.limit();
    this.#reserve = Math.min(Math.max(Math.floor(limit / 4), RESERVE_MIN), RESERVE_MAX);
    this.#free = limit === Number.POSITIVE_INFINITY ? limit : limit - Math.min(this.#usage.open(), limit);
    this.#countedAt = performance.now();
  }

  #evictUntil(free: number): boolean {
    for (; this.#free < free; this.#free++) {
      let [oldest, since]: [Evictable | null, number] = [null, Number.POSITIVE_INFINITY];
      for (const listener of this.listeners) {
        const idleSince = listener.idleSince() ?? Number.POSITIVE_INFINITY;
        if (idleSince < since) [oldest, since] = [listener, idleSince];
      }
      if (oldest === null) return false;
      oldest.evictIdle();
    }
    return true;
  }

  /** While descriptors are scarce, restores the part of the reserve that files and child processes have taken. */
  #watch(): void {
    if (this.#timer !== null || this.#free >= 2 * this.#reserve) return;
    this.#timer = setTimeout(() => {
      this.#timer = null;
      if (this.listeners.size === 0) return;
      this.#count();
      this.#evictUntil(this.#reserve);
      this.#watch();
    }, COUNT_MS).unref();
  }
}

/** The limit as last read. Reading it takes a descriptor, which may be lacking. */
let knownLimit: number | null = null;

function processLimit(): number {
  try {
    const [, soft] = /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1')) ?? [];
    knownLimit = soft === undefined ? Number.POSITIVE_INFINITY : Number(soft);
  } catch {
    knownLimit ??= reportedLimit();
  }
  return knownLimit;
}

/** The limit on systems without /proc. Windows has none. */
function reportedLimit(): number {
  if (process.platform === 'win32') return Number.POSITIVE_INFINITY;
  const report = process.report.getReport() as { userLimits?: { open_files?: { soft?: unknown } } };
  const soft = report.userLimits?.open_files?.soft;
  return typeof soft === 'number' ? soft : Number.POSITIVE_INFINITY;
}

function openInProcess(): number {
  try {
    return readdirSync(process.platform === 'linux' ? '/proc/self/fd' : '/dev/fd').length;
  } catch (thrown) {
    return ['EMFILE', 'ENFILE'].includes(systemCodeOf(thrown)) ? Number.POSITIVE_INFINITY : 0;
  }
}

/** The budget of this process. */
export const DESCRIPTORS: DescriptorBudget = new DescriptorBudget({ limit: processLimit, open: openInProcess });

export const NO_DESCRIPTORS = 'the process is near its limit of open files. Raise it with ulimit -n or LimitNOFILE';
