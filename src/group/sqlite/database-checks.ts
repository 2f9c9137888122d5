import { BaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { SqlReply, SqlRequest } from '../host/calls.js';
import type { DatabaseHost, SqlHandler } from '../host/ports.js';
import { encodeAnswer, encodeParameters, NO_COUNTS } from '../machine/sql-values.js';
import { type Digest, decodeDigest, encodeDigest, encodeTables } from './process/table-digests.js';
import { restartedError } from './proposals.js';
import { type Verdict, verdictOf } from './verdict.js';

/** The number of recent digests that are kept for the other members. */
const KEPT = 8;
/** The timeout for the other members' digests, in milliseconds. */
const OTHERS_MS = 60_000;
const ANSWER_BYTES_MAX = 8 * 1024 * 1024;

/** The text of a request for a digest with its condition. Release 0.7.0 and earlier ignore it, and do not send it. */
const WITH_CONDITION = 'with condition';

/** Null if the digest could not be computed now. */
type Known = Digest | null;

interface Check {
  digest: Known | undefined;
  readonly waiting: ((digest: Known) => void)[];
}

export interface CheckParts {
  readonly database: string;
  readonly host: DatabaseHost;
  /** Computes the digest of the database at `index`, the last applied entry. */
  readonly computeDigest: (index: number, done: (digest: Known) => void) => void;
  readonly onVerdict: (verdict: Verdict) => void;
}

/**
 * Compares the members' copies of a database at one log index. Each member computes its digest and requests the
 * others'.
 */
export class DatabaseChecks {
  readonly #parts: CheckParts;
  readonly #checks = new Map<number, Check>();
  /** The checks that this leader has started, in log order, with their callers. */
  #begun: { readonly check: Check; readonly done: Done<SqlReply> }[] = [];

  constructor(parts: CheckParts) {
    this.#parts = parts;
  }

  /**
   * Starts a check at the leader, whose database must have no uncommitted changes. The caller must propose its entry
   * immediately.
   */
  begin(done: Done<SqlReply>): void {
    this.#begun.push({ check: this.#start(this.#parts.host.applied), done });
  }

  /** Handles the log entry of a check. `isOwn`: this leader has started it. */
  applied(index: number, isOwn: boolean): void {
    const begun = isOwn ? this.#begun.shift() : undefined;
    const check = begun?.check ?? this.#start(index);
    this.#checks.set(index, check);
    for (const old of [...this.#checks.keys()].slice(0, -KEPT)) this.#checks.delete(old);
    whenKnown(check, (own) => this.#compare(index, own, begun?.done ?? (() => undefined)));
  }

  /** Asks the leader for a check. Its verdict arrives like that of any other. */
  request(done: () => void, here: SqlHandler): void {
    const { host, database } = this.#parts;
    const check = { kind: 'check', database, clientTime: host.applied, after: 0, budgetMs: OTHERS_MS } as const;
    host.atLeader({ ...DIGEST_REQUEST, ...check }, here, done);
  }

  /** Fails the started checks, after leadership is lost or the database process has exited. */
  end(): void {
    for (const { done } of this.#begun.splice(0)) done(fail(restartedError()));
  }

  /** Serves another member's request for the digest at an index. */
  answer({ after, text }: SqlRequest, done: Done<SqlReply>): void {
    const check = this.#checks.get(after);
    const unknown = new BaristaError('ERR_SNAPSHOT', `there is no digest at ${after}`, { advice: 'Check again.' });
    if (check === undefined) return done(fail(unknown));
    whenKnown(check, (digest) => {
      if (digest !== null && text === WITH_CONDITION)
        return done(succeed({ index: after, answer: encodeDigest(digest) }));
      // An earlier release would give a vote to any digest that it receives.
      done(digest?.condition === 'sound' ? succeed({ index: after, answer: encodeTables(digest) }) : fail(unknown));
    });
  }

  #start(index: number): Check {
    const check: Check = { digest: undefined, waiting: [] };
    this.#parts.computeDigest(index, (digest) => {
      check.digest = digest;
      for (const waiting of check.waiting.splice(0)) waiting(digest);
    });
    return check;
  }

  #compare(index: number, own: Known, done: Done<SqlReply>): void {
    const { host, database, onVerdict } = this.#parts;
    const request = { ...DIGEST_REQUEST, text: WITH_CONDITION, database, after: index, budgetMs: OTHERS_MS };
    host.askOthers(request, (others) => {
      const all = [
        { member: host.self, digest: own },
        ...others.map(({ member, reply }) => ({ member, digest: reply === null ? null : decodeDigest(reply.answer) })),
      ];
      const verdict = verdictOf(index, all);
      onVerdict(verdict);
      const columns = ['member', 'table'].map((name) => ({ name, type: null }));
      const rows = verdict.differing.map(({ member, table }) => [BigInt(member), table]);
      const answer = encodeAnswer(columns, rows, () => NO_COUNTS, ANSWER_BYTES_MAX);
      done(succeed({ index, answer: answer as Uint8Array }));
    });
  }
}

/** The unused fields of a member's own request. */
const DIGEST_REQUEST = {
  kind: 'digest',
  text: '',
  parameters: encodeParameters([]),
  client: 'member',
  clientTime: 0,
  answered: 0,
  transaction: 0,
  at: 'here',
  foreignKeys: true,
  looseQuotes: false,
  isAgain: false,
} as const;

function whenKnown({ digest, waiting }: Check, done: (digest: Known) => void): void {
  if (digest === undefined) waiting.push(done);
  else done(digest);
}
