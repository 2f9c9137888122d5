import type { MemberNumber } from '../raft/entry.js';
import { CONDITIONS, type Digest, UNREADABLE } from './process/table-digests.js';

/** The result of a check, as one member sees it. */
export interface Verdict {
  readonly index: number;
  /** The number of members that store the database. */
  readonly copies: number;
  /** The members whose copies have won the vote; empty if it is undecided, or all are damaged. */
  readonly right: readonly MemberNumber[];
  /** True if the copies are equal and damaged, and there is no other. */
  readonly isDamaged: boolean;
  /** The members that differ from the winners, each with its first differing table. Without winners: from any other. */
  readonly differing: readonly { readonly member: MemberNumber; readonly table: string }[];
}

/** A member's reply to a check. The digest is null if the member has given none. */
export interface Ballot {
  readonly member: MemberNumber;
  readonly digest: Digest | null;
}

type Copy = Digest & { readonly member: MemberNumber };

/**
 * Decides which copies of a database are right. A member without a copy has no vote, and one that has not replied counts
 * against every copy. The first rule that finds a winner applies:
 *
 * 1. A majority among the sound copies.
 * 2. A majority among the sound and the unverified copies, unless a sound one differs. Separate disks do not fail alike,
 *    so these copies were checkpointed by another program.
 * 3. All copies, if they are equal, unless all are damaged.
 */
export function verdictOf(index: number, ballots: readonly Ballot[]): Verdict {
  const copies = ballots.flatMap(({ member, digest }) =>
    digest === null || digest.condition === 'absent' ? [] : [{ member, ...digest }],
  );
  const silent = ballots.filter(({ digest }) => digest === null).length;
  const winner = winnerOf(copies, silent);

  const differing = copies.flatMap((copy) => {
    const other = winner ?? copies.find((one) => !isEqual(one, copy));
    const table = other === undefined ? null : firstDifference(copy, other);
    return table === null ? [] : [{ member: copy.member, table }];
  });
  const equal = winner === undefined ? [] : copies.filter((copy) => isEqual(copy, winner));
  const isDamaged = equal.length > 0 && equal.every(({ condition }) => condition === 'damaged');
  return { index, copies: ballots.length, right: isDamaged ? [] : intactAmong(equal), isDamaged, differing };
}

function winnerOf(copies: readonly Copy[], silent: number): Copy | undefined {
  // A copy that can be read is never replaced by one that cannot.
  const readable = copies.filter(({ tables }) => ![...tables.keys()].some((name) => name.startsWith(UNREADABLE)));
  const majorityOf = (voters: readonly Copy[]): Copy | undefined =>
    voters
      .filter((copy) => readable.length === 0 || readable.includes(copy))
      .find((copy) => voters.filter((other) => isEqual(other, copy)).length > (voters.length + silent) / 2);
  const unlessOpposed = (copy: Copy | undefined, by: readonly Copy[]): Copy | undefined =>
    copy !== undefined && by.every((other) => isEqual(other, copy)) ? copy : undefined;

  const sound = copies.filter(({ condition }) => condition === 'sound');
  return (
    majorityOf(sound) ??
    unlessOpposed(majorityOf(copies.filter(({ condition }) => condition !== 'damaged')), sound) ??
    unlessOpposed(silent === 0 ? copies[0] : undefined, copies)
  );
}

/**
 * Takes copies with equal tables. One that has failed its checksums may be damaged elsewhere, as in its free list, so it
 * must equal the best copy in every page.
 */
function intactAmong(equal: readonly Copy[]): readonly MemberNumber[] {
  const rank = ({ condition }: Copy): number => CONDITIONS.indexOf(condition);
  const twins = ({ rest }: Copy): number => equal.filter((other) => rest !== null && other.rest === rest).length;
  const [best] = [...equal].sort((a, b) => rank(a) - rank(b) || twins(b) - twins(a) || a.member - b.member);
  return equal
    .filter(({ condition, rest }) => condition === 'sound' || rest === best?.rest)
    .map(({ member }) => member);
}

function isEqual(one: Digest, other: Digest): boolean {
  return firstDifference(one, other) === null;
}

/** The first table whose checksum differs; null if there is none. */
function firstDifference({ tables: ours }: Digest, { tables: theirs }: Digest): string | null {
  return [...new Set([...theirs.keys(), ...ours.keys()])].find((name) => ours.get(name) !== theirs.get(name)) ?? null;
}
