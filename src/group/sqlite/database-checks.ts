import { BaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { SqlReply, SqlRequest } from '../host/calls.js';
import type { DatabaseHost, SqlHandler } from '../host/ports.js';
import { decodeAnswer, encodeAnswer, encodeParameters, NO_COUNTS } from '../machine/sql-values.js';
import type { MemberNumber } from '../raft/entry.js';
import { UNREADABLE } from './process/table-digests.js';
import { restartedError } from './proposals.js';

/** The number of recent digests that are kept for the other members. */
const KEPT = 8;
/** The timeout for the other members' digests, in milliseconds. */
const OTHERS_MS = 60_000;
const ANSWER_BYTES_MAX = 8 * 1024 * 1024;

/** The encoded checksum of each table's pages; null if the database process could not compute them. */
type Digest = Uint8Array | null;

interface Check {
  digest: Digest | undefined;
  readonly waiting: ((digest: Digest) => void)[];
}

/** The result of a check, as one member sees it. */
export interface Verdict {
  readonly index: number;
  /** The number of members that store the database. */
  readonly copies: number;
  /** The members whose copies are equal and are a majority; empty if there are none. */
  readonly majority: readonly MemberNumber[];
  /** The members that differ from the majority, each with its first differing table. Without a majority: from any other. */
  readonly differing: readonly { readonly member: MemberNumber; readonly table: string }[];
}

export interface CheckParts {
  readonly database: string;
  readonly host: DatabaseHost;
  /** Computes the digest of the database at `index`, the last applied entry. */
  readonly computeDigest: (index: number, done: (digest: Digest) => void) => void;
  readonly onVerdict: (verdict: Verdict) => void;
}

/**
 * Compares the members' copies of a database at one log index. Each member computes its digest and requests the
 * others'; the majority is taken to be correct.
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
  answer({ after }: SqlRequest, done: Done<SqlReply>): void {
    const check = this.#checks.get(after);
    const unknown = new BaristaError('ERR_SNAPSHOT', `there is no digest at ${after}`, { advice: 'Check again.' });
    if (check === undefined) return done(fail(unknown));
    whenKnown(check, (digest) => done(digest === null ? fail(unknown) : succeed({ index: after, answer: digest })));
  }

  #start(index: number): Check {
    const check: Check = { digest: undefined, waiting: [] };
    this.#parts.computeDigest(index, (digest) => {
      check.digest = digest;
      for (const waiting of check.waiting.splice(0)) waiting(digest);
    });
    return check;
  }

  #compare(index: number, own: Digest, done: Done<SqlReply>): void {
    const { host, database, onVerdict } = this.#parts;
    const request = { ...DIGEST_REQUEST, database, after: index, budgetMs: OTHERS_MS };
    host.askOthers(request, (others) => {
      const all = [
        { member: host.self, digest: own },
        ...others.map(({ member, reply }) => ({ member, digest: reply?.answer ?? null })),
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

function verdictOf(index: number, all: readonly { readonly member: MemberNumber; readonly digest: Digest }[]): Verdict {
  const known = all.flatMap(({ member, digest }) => (digest === null ? [] : [{ member, digest: Buffer.from(digest) }]));
  const equalTo = (digest: Buffer): typeof known => known.filter((other) => other.digest.equals(digest));
  // A copy that can be read is never replaced by one that cannot.
  const readable = known.filter(({ digest }) => !digest.includes(UNREADABLE));
  const right = (readable.length > 0 ? readable : known).find(({ digest }) => equalTo(digest).length > all.length / 2);

  const differing = known.flatMap(({ member, digest }) => {
    const other = right ?? known.find((one) => !one.digest.equals(digest));
    const table = other === undefined ? null : firstDifference(digest, other.digest);
    return table === null ? [] : [{ member, table }];
  });
  const majority = right === undefined ? [] : equalTo(right.digest).map(({ member }) => member);
  return { index, copies: all.length, majority, differing };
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

function whenKnown({ digest, waiting }: Check, done: (digest: Digest) => void): void {
  if (digest === undefined) waiting.push(done);
  else done(digest);
}

/** The first table whose checksum differs; null if there is none. */
function firstDifference(digest: Uint8Array, right: Uint8Array): string | null {
  const sumsOf = (bytes: Uint8Array): ReadonlyMap<string, unknown> =>
    new Map(decodeAnswer(bytes, Number).rows.map(([name, sum]) => [name as string, sum]));
  const [ours, theirs] = [sumsOf(digest), sumsOf(right)];
  return [...new Set([...theirs.keys(), ...ours.keys()])].find((name) => ours.get(name) !== theirs.get(name)) ?? null;
}
