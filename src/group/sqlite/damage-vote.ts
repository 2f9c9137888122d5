import type { Log } from '../../base/log.js';
import { backoffMs } from '../../base/retry/backoff.js';
import type { DatabaseHost } from '../host/ports.js';
import type { MemberNumber } from '../raft/entry.js';
import type { Verdict } from './database-checks.js';
import { type Doubt, readDoubt, removeDoubt, writeDoubt } from './process/doubt-file.js';

/** The pause in milliseconds before a vote that has decided nothing is repeated. It doubles up to the maximum. */
const REVOTE_MS = 2_000;
const REVOTE_MS_MAX = 60_000;

export interface VoteParts {
  readonly name: string;
  readonly path: string;
  readonly host: Pick<DatabaseHost, 'self'>;
  readonly log: Log;
  /** Asks the leader for a check, and calls `done` when that has ended in any way. */
  readonly requestCheck: (done: () => void) => void;
  /** Called whenever `isInDoubt` changes. */
  readonly onDoubt: (isInDoubt: boolean) => void;
  /** Sets the file aside, and copies the database from one of `sources`. */
  readonly replace: (why: string, sources: readonly MemberNumber[]) => void;
  /** Accepts a damaged file as it is. */
  readonly accept: () => void;
}

/**
 * Decides whether a member replaces its copy of a database. A checksum mismatch shows that two copies differ, but not
 * which one is damaged. So the member serves nothing from its copy until the members have compared theirs, and replaces
 * it only if a majority agrees on another.
 */
export class DamageVote {
  readonly #parts: VoteParts;
  #doubt: Doubt | null;
  /** True if the last check has found differing copies, and no majority. */
  #isDisputed = false;
  #isWanted = false;
  #isVoting = false;
  #votes = { count: 0, dueAt: Number.NEGATIVE_INFINITY };

  constructor(parts: VoteParts) {
    this.#parts = parts;
    this.#doubt = readDoubt(parts.path);
  }

  get isInDoubt(): boolean {
    return this.#doubt !== null;
  }

  get isDisputed(): boolean {
    return this.#isDisputed;
  }

  /** True if the copy is in doubt, and the next check is unlikely to clear it. */
  get isUnfit(): boolean {
    return this.#doubt !== null && (this.#doubt.isCertain || this.#isDisputed);
  }

  /** Reports that the copy may be wrong since the entry `index`. `isCertain`: the local file is damaged. */
  suspect(index: number, isCertain: boolean): void {
    const { name, path, log, onDoubt } = this.#parts;
    const before = this.#doubt;
    this.#doubt = { index: Math.max(index, before?.index ?? 0), isCertain: isCertain || before?.isCertain === true };
    if (before !== null) return;

    const what = isCertain ? 'its file is damaged' : `entry ${index} does not match its pages`;
    log.warn({ database: name, code: 'ERR_CORRUPT' }, `comparing database ${name} with the other members: ${what}`);
    try {
      writeDoubt(path, this.#doubt);
    } catch {
      // The process has already recorded a mismatch, and it finds a damaged file again.
    }
    this.#votes = { count: 0, dueAt: Number.NEGATIVE_INFINITY };
    onDoubt(true);
  }

  /** Asks for a vote, without a doubt. */
  want(): void {
    this.#isWanted = true;
  }

  /** Requests the vote that is due, if any. */
  poll(now: number): void {
    const isOpen = this.#doubt !== null || this.#isDisputed || this.#isWanted;
    if (!isOpen || this.#isVoting || now < this.#votes.dueAt) return;
    const { count } = this.#votes;
    this.#votes = { count: count + 1, dueAt: now + backoffMs(REVOTE_MS, count, REVOTE_MS_MAX) };
    this.#isVoting = true;
    this.#isWanted = false;
    this.#parts.requestCheck(() => {
      this.#isVoting = false;
    });
  }

  decide({ index, copies, majority, differing }: Verdict): void {
    const { path, host, replace, accept } = this.#parts;
    const doubt = this.#doubt;
    const sources = majority.filter((member) => member !== host.self);
    const table = differing.find(({ member }) => member === host.self)?.table;
    if (sources.length > copies / 2 && (table !== undefined || doubt?.isCertain === true)) {
      replace(table === undefined ? 'its file is damaged' : `${table} differs from that of the other members`, sources);
      // The doubt stays on disk until the copy is installed.
      return this.#settle();
    }

    const isCleared = majority.includes(host.self) && (doubt?.isCertain !== true || copies === 1);
    if (!isCleared) {
      this.#isDisputed ||= copies > 1 && (doubt !== null || (majority.length === 0 && differing.length > 0));
      return;
    }
    this.#isDisputed = false;
    if (doubt === null || index <= doubt.index) return;
    if (doubt.isCertain) accept();
    removeDoubt(path);
    this.#settle();
  }

  #settle(): void {
    this.#doubt = null;
    this.#isDisputed = false;
    this.#parts.onDoubt(false);
  }
}
