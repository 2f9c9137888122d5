import { BaristaError } from '../../base/errors.js';
import { type Done, fail } from '../../base/outcome.js';
import type { DatabaseHost } from '../host/ports.js';
import type { SqlCommit, SqlOutcome } from '../machine/sql-commit.js';

/** The most bytes of changes in flight. More would delay the heartbeats. */
const UNDER_WAY_BYTES_MAX = 1024 * 1024;

/** Changes that this leader has executed, and that are not committed yet. */
interface Made {
  /** The number of commits in the database before them. */
  readonly before: number;
  readonly waiting: Done<number>[];
}

interface Part {
  readonly made: Made;
  readonly commit: SqlCommit;
}

/** A proposed entry. `isHere`: the process that executed its changes is still running, so the database has them. */
interface Entry {
  isHere: boolean;
}

export interface ProposalEvents {
  /** Called after each proposed part has committed or failed. */
  readonly onAgreed: () => void;
  /** Called when executed changes did not enter the log. The database must roll back. */
  readonly onLost: () => void;
}

/** Proposes a leader's changes to the log, in execution order. */
export class Proposals {
  readonly #database: string;
  readonly #host: DatabaseHost;
  readonly #events: ProposalEvents;
  #made: Made[] = [];
  /** Parts that are not in the log yet. */
  #parts: Part[] = [];
  #bytesUnderWay = 0;
  /**
   * The commit count before the first failed proposal; null if none has failed. While it is set, the process must be
   * restarted.
   */
  #lostFrom: number | null = null;
  /** Proposed entries that are not applied yet. */
  #entries: Entry[] = [];

  constructor(database: string, host: DatabaseHost, events: ProposalEvents) {
    this.#database = database;
    this.#host = host;
    this.#events = events;
  }

  /** True if all changes are committed. */
  get isEmpty(): boolean {
    return this.#made.length === 0;
  }

  /** True if the log has changes of a process that has exited. They must be replayed before new ones execute. */
  get isBehind(): boolean {
    return this.#entries.some(({ isHere }) => !isHere);
  }

  /**
   * Proposes the changes of the SQLite commits after the first `before`, with the results of their requests. Calls
   * `done` once they are committed in the log.
   */
  add(changes: readonly Uint8Array[], before: number, outcomes: readonly SqlOutcome[], done?: Done<number>): void {
    const made: Made = { before, waiting: done === undefined ? [] : [done] };
    this.#made.push(made);
    for (const [i, part] of changes.entries()) {
      const isLast = i === changes.length - 1;
      const commit = { isFirst: i === 0, isLast, outcomes: isLast ? outcomes : [], changes: part };
      this.#parts.push({ made, commit: { database: this.#database, ...commit } });
    }
    this.#send();
  }

  /** Completes once the database's first `commits` SQLite commits are committed in the log. */
  whenAgreed(commits: number, done: Done<number>): void {
    if (this.#lostFrom !== null && commits > this.#lostFrom) return done(fail(begunAnew()));
    const made = this.#made.findLast(({ before }) => before < commits);
    if (made === undefined) done({ ok: true, value: this.#host.applied });
    else made.waiting.push(done);
  }

  /** Records that the next entry was applied. Returns true if the database already has it. */
  applied(): boolean {
    return this.#entries.shift()?.isHere === true;
  }

  /** Records that the process has exited, which discards all changes that are not in the log. */
  undo(): void {
    for (const entry of this.#entries) entry.isHere = false;
    this.#lostFrom = null;
    this.#drop();
  }

  /** Records that this member has lost leadership. */
  end(): void {
    this.#entries = [];
    this.#drop();
  }

  #drop(): void {
    const lost = new Set(this.#parts.map(({ made }) => made));
    this.#parts = [];
    this.#made = this.#made.filter((made) => !lost.has(made));
    for (const { waiting } of lost) for (const done of waiting) done(fail(begunAnew()));
  }

  #send(): void {
    for (let next = this.#parts[0]; next !== undefined; next = this.#parts[0]) {
      const bytes = next.commit.changes.length;
      if (this.#bytesUnderWay > 0 && this.#bytesUnderWay + bytes > UNDER_WAY_BYTES_MAX) return;
      this.#parts.shift();
      this.#propose(next, bytes);
    }
  }

  #propose({ made, commit }: Part, bytes: number): void {
    const entry: Entry = { isHere: true };
    this.#entries.push(entry);
    this.#bytesUnderWay += bytes;
    this.#host.commit(commit, (agreed) => {
      this.#bytesUnderWay -= bytes;
      if (!agreed.ok) {
        // A proposal may fail synchronously, before it has a waiter.
        this.#lostFrom ??= made.before;
        this.#entries = this.#entries.filter((other) => other !== entry);
        this.#drop();
        this.#events.onLost();
      }
      if (commit.isLast || !agreed.ok) {
        this.#made = this.#made.filter((other) => other !== made);
        for (const done of made.waiting.splice(0)) done(agreed);
      }
      this.#send();
      this.#events.onAgreed();
    });
  }
}

/** The error that makes a client retry, at a new leader or a new process. */
export function begunAnew(): BaristaError {
  return new BaristaError('ERR_NO_MAJORITY', 'the database is restarting from its last committed state');
}
