import type { BaristaError } from '../../../base/errors.js';
import type { Events } from '../../../group/host/events.js';
import type { GroupChangeEvent, GroupReadEvent } from '../../check/group/events.js';
import type { TransactionEvent } from '../../check/transactions/events.js';
import type { Recorder } from '../recorder.js';
import { WatchChecker } from './watch-checker.js';

/** Error codes that a client of a group may get, whatever the faults. */
const EXPECTED: ReadonlySet<string> = new Set([
  'ERR_CONN',
  'ERR_TIMEOUT',
  'ERR_CLOSED',
  'ERR_NO_MAJORITY',
  'ERR_OVERLOADED',
  // The replica is currently not a member, or is a witness.
  'ERR_GROUP',
  // Another transaction was open, this one has ended, or the outcome is unknown.
  'ERR_SQL_BUSY',
  'ERR_TRANSACTION',
  'ERR_OUTCOME',
]);

/** Records the requests and results of a group's clients. */
export class GroupObserver {
  readonly #recorder: Recorder;
  readonly #watches = new WatchChecker();
  #last = 0;

  constructor(recorder: Recorder) {
    this.#recorder = recorder;
  }

  /** A strictly increasing time, so that operations within one millisecond keep their order. */
  get now(): number {
    this.#last = Math.max(this.#recorder.now, this.#last + 2 ** -16);
    return this.#last;
  }

  /** The number of requests that the network has duplicated. */
  get duplicates(): number {
    return this.#recorder.faults.get('duplication') ?? 0;
  }

  /** Records that the leader has refused the `since` of a write. */
  stale(): void {
    this.#recorder.fault('client-forgotten');
  }

  change(event: GroupChangeEvent): void {
    const { outcome } = event;
    this.#watches.changed(event);
    this.#recorder.operations[outcome === 'unknown' ? 'unknown' : outcome === 'changed' ? 'agreed' : 'refused'] += 1;
    this.#record(event);
  }

  read(event: GroupReadEvent): void {
    this.#recorder.operations[event.outcome === 'failed' ? 'failed' : 'looked'] += 1;
    this.#record(event);
  }

  transaction(event: TransactionEvent): void {
    const { outcome, steps } = event;
    const isChange = steps.some((step) => 'append' in step);
    const done = isChange ? 'agreed' : 'looked';
    this.#recorder.operations[outcome === 'done' ? done : outcome === 'failed' ? 'refused' : 'unknown'] += 1;
    this.#record(event);
  }

  /** Records an inconsistent result. */
  wrong(what: string): void {
    this.#recorder.failed(what);
  }

  #record(event: GroupChangeEvent | GroupReadEvent | TransactionEvent): void {
    this.#recorder.event(300, 0, event.index ?? 0);
    this.#recorder.history(event);
  }

  /** Records that an operation was dropped because the queue was full. */
  leftOut(): void {
    this.#recorder.fault('operation-left-out');
  }

  /** Records an error reply. An unexpected code is a failure. */
  failed(client: string, { code, message }: BaristaError): void {
    this.#recorder.code(code);
    if (!EXPECTED.has(code)) this.#recorder.failed(`the group told client ${client} ${code}: ${message}`);
  }

  sessionEnded(client: string, silentMs: number, timeoutMs: number): void {
    this.#recorder.fault('session-ended');
    if (silentMs >= timeoutMs) return;
    this.#recorder.failed(
      `the session of client ${client} ended ${Math.round(silentMs)} ms after it was kept, with a time-out of ${timeoutMs}`,
    );
  }

  watched(client: string, path: string, after: number, events: Events): void {
    if (events.kind === 'events') this.#recorder.operations.told += events.events.length;
    const wrong = this.#watches.received(client, path, after, events);
    if (wrong !== null) this.#recorder.failed(wrong);
  }

  /** Runs the checks that need all results. */
  end(): void {
    const missed = this.#watches.missed();
    if (missed !== null) this.#recorder.failed(missed);
  }
}
