import type { ReplicaId } from '../../base/ids.js';
import type { Cancel } from '../../base/time.js';
import type { DriverContext } from './context.js';

/** A background step that has blocked the thread for this many milliseconds is followed by a rest. */
const SLOW_STEP_MS = 20;
/** The longest rest, as a multiple of its step's duration and in milliseconds. */
const REST_FACTOR = 4;
const REST_MS_MAX = 1_000;
const REST_TICK_MS = 5;
/** A rest ends once new writes have replaced this share of those that its step removed, so that the log still shrinks. */
const REFILLED_SHARE = 7 / 8;

/** A rest lasts until this time has passed, or until the log has this many writes. */
interface Rest {
  ms: number;
  logSize: number;
}

interface CompactorParts extends DriverContext {
  /** Compacts some of the stable writes, and calls `done` once that is durable, with true if more are left. */
  compact(isAsked: boolean, done: (more: boolean) => void): void;
  /** See `FlushedStorage.throttle`. */
  throttle(next: () => void): void;
  neighbours(): readonly ReplicaId[];
  hasToCompact(): boolean;
  logSize(): number;
}

/** Periodically requests stability reports, compacts in steps, and schedules a comparison with one neighbour. */
export class Compactor {
  readonly #parts: CompactorParts;
  /** The neighbours whose next pull asks for a report, with the number of hops over which each forwards the request. */
  readonly #due = new Map<ReplicaId, number>();
  readonly #toCompare = new Set<ReplicaId>();
  #periods = 0;
  #waiting: (() => void)[] = [];
  #running = false;
  /** The number of requests since the current run began. */
  #requests = 0;
  #cancelTimer: Cancel | null = null;
  #closed = false;

  constructor(parts: CompactorParts) {
    this.#parts = parts;
    this.#wait();
  }

  /** Makes the next pull from each peer request a stability report, which is forwarded over `hops` hops. */
  ask(peers: Iterable<ReplicaId>, hops = 0): void {
    for (const peer of peers) this.#due.set(peer, Math.max(hops, this.#due.get(peer) ?? 0));
  }

  /** Consumes the report request for the next pull from `peer`: its hops, or null if there is none. */
  take(peer: ReplicaId): number | null {
    const hops = this.#due.get(peer) ?? null;
    this.#due.delete(peer);
    return hops;
  }

  isDue(peer: ReplicaId): boolean {
    return this.#due.has(peer);
  }

  takeComparison(peer: ReplicaId): boolean {
    return this.#toCompare.delete(peer);
  }

  /** Compacts on request all writes that are stable by now, then calls `done`. */
  run(done: () => void): void {
    this.#requests += 1;
    this.#run(done);
  }

  #run(done: () => void): void {
    this.#waiting.push(done);
    if (this.#running) return;
    this.#running = true;
    this.#step();
  }

  close(): void {
    this.#closed = true;
    this.#cancelTimer?.();
  }

  #step(): void {
    const { clock, timers, logSize } = this.#parts;
    const requests = this.#requests;
    const begunAt = clock.now();
    const sizeBefore = logSize();
    const rest: Rest = { ms: 0, logSize: 0 };
    this.#parts.compact(requests > 0, (more) => {
      // A request that arrived during the last step needs a step of its own.
      if ((!more && requests === this.#requests) || this.#closed) return this.#end();
      this.#parts.throttle(() => timers.soon(() => this.#stepAfter(rest)));
    });

    const tookMs = clock.now() - begunAt;
    if (tookMs < SLOW_STEP_MS) return;
    rest.ms = Math.min(REST_FACTOR * tookMs, REST_MS_MAX);
    rest.logSize = logSize() + REFILLED_SHARE * (sizeBefore - logSize());
  }

  /**
   * More than a minute of writes becomes due at once. If their steps followed each other directly, each client would get
   * one answer per step until all were compacted. A compaction that a caller waits for does not rest.
   */
  #stepAfter({ ms, logSize }: Rest): void {
    if (this.#closed) this.#end();
    else if (ms <= 0 || this.#requests > 0 || this.#parts.logSize() >= logSize) this.#step();
    else this.#parts.timers.after(REST_TICK_MS, () => this.#stepAfter({ ms: ms - REST_TICK_MS, logSize }));
  }

  #end(): void {
    this.#running = false;
    this.#requests = 0;
    for (const done of this.#waiting.splice(0)) done();
  }

  #wait(): void {
    const { compactMs } = this.#parts.settings;
    if (compactMs === null || this.#closed) return;
    this.#cancelTimer = this.#parts.timers.after(compactMs, () => {
      const neighbours = this.#parts.neighbours();
      if (this.#parts.hasToCompact()) this.ask(neighbours);
      if (neighbours.length > 0) this.#toCompare.add(neighbours[this.#periods++ % neighbours.length] as ReplicaId);
      this.#run(() => this.#wait());
    });
  }
}
