import type { Group } from '../failover/ports.js';
import type { Lsn } from '../failover/timeline.js';

/** The milliseconds between two polls of a member that does not stream. */
const POLL_MS = 1_000;
/** A claim lasts this many milliseconds beyond the last reply that made it, so that it survives a restart of its member. */
const CLAIM_MS = 15_000;

interface Claim {
  lsn: Lsn;
  until: number;
  dueAt: number;
}

/** The WAL that a primary keeps for the members that do not stream. */
export interface ClaimedWal {
  /** The positions of the members that are taking or replaying a copy. */
  readonly claimed: readonly Lsn[];
  /** The positions from which the other members may have begun a copy since their last poll. */
  readonly recent: readonly Lsn[];
}

/**
 * Asks the members that do not stream which WAL they will need. A member claims it from the start of a copy or a rewind
 * until it streams. An absent member claims nothing.
 */
export class WalClaims {
  readonly #group: Pick<Group, 'ask'>;
  readonly #now: () => number;
  readonly #claims = new Map<number, Claim>();

  constructor(group: Pick<Group, 'ask'>, now: () => number) {
    this.#group = group;
    this.#now = now;
  }

  /** Call it for each new run of the server. */
  reset(): void {
    this.#claims.clear();
  }

  /** Call it periodically at a primary that keeps the WAL from `kept` up to `end`. `members` do not stream. */
  update(members: readonly number[], kept: Lsn, end: Lsn): ClaimedWal {
    for (const member of this.#claims.keys()) if (!members.includes(member)) this.#claims.delete(member);
    for (const member of members) this.#poll(member, kept, end);

    const [claimed, recent]: [Lsn[], Lsn[]] = [[], []];
    for (const { lsn, until } of this.#claims.values()) (this.#now() < until ? claimed : recent).push(lsn);
    return { claimed, recent };
  }

  #poll(member: number, kept: Lsn, end: Lsn): void {
    const claim = this.#claims.getOrInsertComputed(member, () => ({ lsn: kept, until: 0, dueAt: 0 }));
    if (this.#now() < claim.dueAt) return;

    claim.dueAt = Number.POSITIVE_INFINITY;
    this.#group.ask(member, (reply) => {
      const neededFrom = typeof reply === 'string' ? undefined : reply.state?.neededFrom;
      claim.dueAt = this.#now() + POLL_MS;
      if (neededFrom !== undefined) claim.until = this.#now() + CLAIM_MS;
      // A copy that begins after this reply needs no WAL from before the request.
      claim.lsn = Math.max(claim.lsn, neededFrom ?? (this.#now() < claim.until ? 0 : end));
    });
  }
}
