import type { HistoryEvent } from '../check/history.js';
import { EventHash } from './event-hash.js';
import { LostWrites } from './lost-writes.js';
import type { Scheduler } from './scheduler.js';

/** Counts the operations of clients, by outcome. */
export interface OperationCounts {
  accepted: number;
  found: number;
  absent: number;
  missing: number;
  failed: number;
  unknown: number;
  /** On a group: applied changes, rejected changes, reads, and watch events. */
  agreed: number;
  refused: number;
  looked: number;
  told: number;
}

const NO_OPERATIONS: Readonly<OperationCounts> = {
  ...{ accepted: 0, found: 0, absent: 0, missing: 0, failed: 0, unknown: 0 },
  ...{ agreed: 0, refused: 0, looked: 0, told: 0 },
};

/** The most failures that are kept, since some repeat endlessly. */
const FAILURES_MAX = 50;

/** Records a run: its hash, its counts, its history and its failures. */
export class Recorder {
  readonly hash = new EventHash();
  readonly operations: OperationCounts = { ...NO_OPERATIONS };
  /** Counts the faults that took effect, by kind. */
  readonly faults = new Map<string, number>();
  /** Counts the errors of replicas and clients, by code. */
  readonly codes = new Map<string, number>();
  /** Counts what the checks of the run itself have examined, by kind. */
  readonly checked = new Map<string, number>();
  /** Counts the situations that the progress check has met, by kind. */
  readonly reached = new Map<string, number>();
  readonly failures: string[] = [];
  readonly lostWrites = new LostWrites();
  messages = 0;
  /** The bytes of all messages, if the network counts them. */
  bytes = 0;
  readonly #scheduler: Scheduler;
  readonly #sink: (event: HistoryEvent) => void;

  constructor(scheduler: Scheduler, sink: (event: HistoryEvent) => void) {
    this.#scheduler = scheduler;
    this.#sink = sink;
  }

  /** The virtual time, in whole milliseconds. */
  get now(): number {
    return this.#scheduler.now;
  }

  history(event: HistoryEvent): void {
    this.lostWrites.take(event);
    this.#sink(event);
  }

  /** Adds an event to the hash. `what` and the numbers distinguish it from others. */
  event(what: number, who: number, detail: number): void {
    this.hash.add(this.#scheduler.now);
    this.hash.add(what * 65_536 + who);
    this.hash.add(detail);
  }

  fault(kind: string): void {
    this.faults.set(kind, (this.faults.get(kind) ?? 0) + 1);
  }

  looked(kind: string): void {
    this.checked.set(kind, (this.checked.get(kind) ?? 0) + 1);
  }

  reach(kind: string): void {
    this.reached.set(kind, (this.reached.get(kind) ?? 0) + 1);
  }

  code(code: string): void {
    this.codes.set(code, (this.codes.get(code) ?? 0) + 1);
  }

  /** Records something that must not happen, whatever the faults. */
  failed(what: string): void {
    this.hash.addText(what);
    if (this.failures.length < FAILURES_MAX) this.failures.push(`at ${this.#scheduler.now} ms: ${what}`);
  }
}
