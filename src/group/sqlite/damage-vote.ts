import type { Log } from '../../base/log.js';
import { backoffMs } from '../../base/retry/backoff.js';
import type { DatabaseHost } from '../host/ports.js';
import { DAMAGED_ADVICE } from '../host/symptoms.js';
import type { MemberNumber } from '../raft/entry.js';
import { type Doubt, readDoubt, removeDoubt, writeDoubt } from './process/doubt-file.js';
import type { Verdict } from './verdict.js';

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
  /** Accepts a file that has failed its checksums as it is. */
  readonly accept: () => void;
}

/**
 * Decides whether a member replaces its copy of a database. A checksum mismatch shows that two copies differ, but not
 * which one is damaged. So the member serves nothing from its copy until the members have compared theirs, and replaces
 * it only if the vote finds a better one.
 */
export class DamageVote {
  readonly #parts: VoteParts;
  #doubt: Doubt | null;
  /** True if the last check has found differing copies, and no majority. */
  #isDisputed = false;
  /** True if the last check has found only damaged copies. */
  #isDamaged = false;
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

  /** True if the local file has failed its checksums since the last vote. */
  get hasFailed(): boolean {
    return this.#doubt?.isCertain === true;
  }

  get isDisputed(): boolean {
    return this.#isDisputed;
  }

  get isDamaged(): boolean {
    return this.#isDamaged;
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
    try {
      if (before?.isCertain !== this.#doubt.isCertain) writeDoubt(path, this.#doubt);
    } catch {
      // The process has already recorded a mismatch, and it finds a damaged file again.
    }
    if (before !== null) return;

    const what = isCertain
      ? 'its file is damaged, or another program has written to it'
      : `entry ${index} does not match its pages`;
    log.warn({ database: name, code: 'ERR_CORRUPT' }, `comparing database ${name} with the other members: ${what}`);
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

  decide({ index, copies, right, differing, isDamaged }: Verdict): void {
    const { name, path, host, log, replace, accept } = this.#parts;
    const doubt = this.#doubt;
    if (isDamaged && doubt !== null) {
      const message = `database ${name} is damaged, and is not served: no member has a better copy`;
      if (!this.#isDamaged) log.warn({ database: name, code: 'ERR_CORRUPT' }, `${message}. ${DAMAGED_ADVICE}`);
      this.#isDamaged = true;
      this.#isDisputed = false;
      return;
    }
    if (!right.includes(host.self)) {
      const table = differing.find(({ member }) => member === host.self)?.table;
      if (right.length > 0 && (table !== undefined || this.hasFailed)) {
        replace(table === undefined ? 'its file is damaged' : `${table} differs from that of the other members`, right);
        // The doubt stays on disk until the copy is installed.
        return this.#settle();
      }
      this.#isDisputed ||= copies > 1 && (doubt !== null || (right.length === 0 && differing.length > 0));
      return;
    }

    this.#isDisputed = false;
    if (doubt === null || index <= doubt.index) return;
    log.info({ database: name }, `the comparison has confirmed this member's copy of database ${name}`);
    if (doubt.isCertain) accept();
    removeDoubt(path);
    this.#settle();
  }

  #settle(): void {
    this.#doubt = null;
    this.#isDamaged = false;
    this.#isDisputed = false;
    this.#parts.onDoubt(false);
  }
}
