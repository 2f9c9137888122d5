import { BaristaError } from '../../base/errors.js';
import { type Done, fail } from '../../base/outcome.js';
import type { DatabaseHost } from '../host/ports.js';
import type { SqlCommit, SqlOutcome } from '../machine/sql-commit.js';

/** The most bytes of changes in flight. More would delay the heartbeats. */
const IN_FLIGHT_BYTES_MAX = 1024 * 1024;

/** Changes that this leader has executed, and that are not committed yet. */
interface Proposal {
  /** The number of commits in the database before them. */
  readonly before: number;
  readonly waiting: Done<number>[];
}

interface Part {
  readonly proposal: Proposal;
  readonly commit: SqlCommit;
}

/** A proposed entry. `isHere`: the process that executed its changes is still running, so the database has them. */
interface Entry {
  isHere: boolean;
}

export interface ProposalEvents {
  /** Called after each proposed part has committed or failed. */
  readonly onCommitted: () => void;
  /** Called when executed changes did not enter the log. The database must roll back. */
  readonly onLost: () => void;
}

/** Proposes a leader's changes to the log, in execution order. */
export class Proposals {
  readonly #database: string;
  readonly #host: DatabaseHost;
  readonly #events: ProposalEvents;
  #uncommitted: Proposal[] = [];
  /** Parts that are not in the log yet. */
  #parts: Part[] = [];
  #bytesInFlight = 0;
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
    return this.#uncommitted.length === 0;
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
    const proposal: Proposal = { before, waiting: done === undefined ? [] : [done] };
    this.#uncommitted.push(proposal);
    for (const [i, part] of changes.entries()) {
      const isLast = i === changes.length - 1;
      const commit = { isFirst: i === 0, isLast, outcomes: isLast ? outcomes : [], changes: part };
      this.#parts.push({ proposal, commit: { database: this.#database, ...commit } });
    }
    this.#send();
  }

  /** Completes once the database's first `commits` SQLite commits are committed in the log. */
  whenCommitted(commits: number, done: Done<number>): void {
    if (this.#lostFrom !== null && commits > this.#lostFrom) return done(fail(restartedError()));
    const proposal = this.#uncommitted.findLast(({ before }) => before < commits);
    if (proposal === undefined) done({ ok: true, value: this.#host.applied });
    else proposal.waiting.push(done);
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
    const lost = new Set(this.#parts.map(({ proposal }) => proposal));
    this.#parts = [];
    this.#uncommitted = this.#uncommitted.filter((proposal) => !lost.has(proposal));
    for (const { waiting } of lost) for (const done of waiting) done(fail(restartedError()));
  }

  #send(): void {
    for (let next = this.#parts[0]; next !== undefined; next = this.#parts[0]) {
      const bytes = next.commit.changes.length;
      if (this.#bytesInFlight > 0 && this.#bytesInFlight + bytes > IN_FLIGHT_BYTES_MAX) return;
      this.#parts.shift();
      this.#propose(next, bytes);
    }
  }

  #propose({ proposal, commit }: Part, bytes: number): void {
    const entry: Entry = { isHere: true };
    this.#entries.push(entry);
    this.#bytesInFlight += bytes;
    this.#host.commit(commit, (committed) => {
      this.#bytesInFlight -= bytes;
      if (!committed.ok) {
        // A proposal may fail synchronously, before it has a waiter.
        this.#lostFrom ??= proposal.before;
        this.#entries = this.#entries.filter((other) => other !== entry);
        this.#drop();
        this.#events.onLost();
      }
      if (commit.isLast || !committed.ok) {
        this.#uncommitted = this.#uncommitted.filter((other) => other !== proposal);
        for (const done of proposal.waiting.splice(0)) done(committed);
      }
      this.#send();
      this.#events.onCommitted();
    });
  }
}

/** The error that makes a client retry, at a new leader or a new process. */
export function restartedError(): BaristaError {
  return new BaristaError('ERR_NO_MAJORITY', 'the database is restarting from its last committed state');
}
