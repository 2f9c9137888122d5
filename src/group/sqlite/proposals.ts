import { BaristaError } from '../../base/errors.js';
import { type Done, fail } from '../../base/outcome.js';
import type { DatabaseHost } from '../host/ports.js';
import type { SqlCommit, SqlOutcome } from '../machine/sql-commit.js';

/** The bytes of changes that are on their way to the group at once. More would keep its heartbeats waiting. */
const UNDER_WAY_BYTES_MAX = 1024 * 1024;

/** Changes that this leader has carried out, and that the group has not agreed on yet. */
interface Made {
  /** The number of commits in the database before them. */
  readonly before: number;
  readonly waiting: Done<number>[];
}

interface Part {
  readonly made: Made;
  readonly commit: SqlCommit;
}

/** An entry of the log. `isHere`: the process that made its changes still runs, so the database has them. */
interface Entry {
  isHere: boolean;
}

export interface ProposalEvents {
  /** Called when all is agreed, or another part of it. */
  readonly onAgreed: () => void;
  /** Called when changes that were carried out are not in the log: the database must go back to what is. */
  readonly onLost: () => void;
}

/** The way of a leader's changes into the log, in the order in which the database has them. */
export class Proposals {
  readonly #database: string;
  readonly #host: DatabaseHost;
  readonly #events: ProposalEvents;
  #made: Made[] = [];
  /** Parts that are not in the log yet. */
  #parts: Part[] = [];
  #bytesUnderWay = 0;
  /** The number of commits before those that the log did not take; null if it took all. The process is to end. */
  #lostFrom: number | null = null;
  /** Entries of the log that are not applied yet. */
  #entries: Entry[] = [];

  constructor(database: string, host: DatabaseHost, events: ProposalEvents) {
    this.#database = database;
    this.#host = host;
    this.#events = events;
  }

  /** True if the group has agreed on all. */
  get isEmpty(): boolean {
    return this.#made.length === 0;
  }

  /** True if the log has changes of a process that has ended. They are to come back before others are made. */
  get isBehind(): boolean {
    return this.#entries.some(({ isHere }) => !isHere);
  }

  /**
   * Takes the changes of one or more commits, of which there were `before` others, and the requests that they answer.
   * Calls `done` once the group has agreed.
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

  /** Answers once the group has agreed on the first `commits` commits of the database. */
  whenAgreed(commits: number, done: Done<number>): void {
    if (this.#lostFrom !== null && commits > this.#lostFrom) return done(fail(begunAnew()));
    const made = this.#made.findLast(({ before }) => before < commits);
    if (made === undefined) done({ ok: true, value: this.#host.applied });
    else made.waiting.push(done);
  }

  /** Notes that the next entry was applied. Returns true if the database has it already. */
  applied(): boolean {
    return this.#entries.shift()?.isHere === true;
  }

  /** Notes that the process has ended, with all changes that are not in the log. */
  undo(): void {
    for (const entry of this.#entries) entry.isHere = false;
    this.#lostFrom = null;
    this.#drop();
  }

  /** Notes that this member does not lead any more. */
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
        // The log may refuse a change at once, before anybody waits for it.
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

/** Says that a request is to be sent again: a new leader, or a new process, takes it. */
export function begunAnew(): BaristaError {
  return new BaristaError('ERR_NO_MAJORITY', 'the database begins anew from what the group has agreed on');
}
