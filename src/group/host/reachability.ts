import type { MemberNumber, Members } from '../raft/entry.js';

/** A report counts for this many probe rounds. */
const REPORT_ROUNDS = 2;
/** A leader hands over after followers have failed to reach it for this many rounds. Shorter failures heal by themselves. */
const UNREACHABLE_ROUNDS = 4;

interface Report {
  readonly unreachable: readonly MemberNumber[];
  readonly round: number;
}

/** Tracks which members can open connections to which, from this member's probes and the reports of its peers. */
export class Reachability {
  readonly #self: MemberNumber;
  /** The outcome of the last probe of each peer. */
  readonly #probed = new Map<MemberNumber, boolean>();
  readonly #reports = new Map<MemberNumber, Report>();
  #round = 0;
  /** The consecutive rounds in which some peer could not reach this member. */
  #unreachableRounds = 0;

  constructor(self: MemberNumber) {
    this.#self = self;
  }

  /** The peers that this member failed to reach. */
  get unreachable(): readonly MemberNumber[] {
    return [...this.#probed].flatMap(([number, isReached]) => (isReached ? [] : [number]));
  }

  /** The outcome of the last probe of a peer; undefined before the first. */
  reaches(peer: MemberNumber): boolean | undefined {
    return this.#probed.get(peer);
  }

  /** True if the peer reports that it cannot reach this member. */
  isHiddenFrom(peer: MemberNumber): boolean {
    return this.#reports.get(peer)?.unreachable.includes(this.#self) === true;
  }

  probed(peer: MemberNumber, isReached: boolean): void {
    this.#probed.set(peer, isReached);
  }

  reported(peer: MemberNumber, unreachable: readonly MemberNumber[]): void {
    this.#reports.set(peer, { unreachable, round: this.#round });
  }

  /** Starts a probe round, and drops stale reports and former members. */
  nextRound(members: Members): void {
    this.#round += 1;
    for (const number of this.#probed.keys()) if (!members.has(number)) this.#probed.delete(number);
    for (const [number, { round }] of this.#reports) {
      if (!members.has(number) || this.#round - round > REPORT_ROUNDS) this.#reports.delete(number);
    }
    this.#unreachableRounds = this.#failuresTo(this.#self) > 0 ? this.#unreachableRounds + 1 : 0;
  }

  /**
   * Picks the voter that should lead because followers cannot forward requests to this member; null if there is none.
   * Strictly more members must reach the successor, so leadership does not circle when one follower reaches nobody.
   */
  takeSuccessor(members: Members, isResponsive: (number: MemberNumber) => boolean): MemberNumber | null {
    if (this.#unreachableRounds < UNREACHABLE_ROUNDS) return null;
    const quorum = [...members].flatMap(([number, { part }]) => (part === 'learner' ? [] : [number]));
    let best = this.#self;
    for (const [number, { unreachable }] of this.#reports) {
      if (members.get(number)?.part !== 'voter' || !isResponsive(number)) continue;
      const reachesQuorum = quorum.filter((other) => !unreachable.includes(other)).length > quorum.length / 2;
      if (reachesQuorum && this.#failuresTo(number) < this.#failuresTo(best)) best = number;
    }
    if (best === this.#self) return null;
    this.#unreachableRounds = 0;
    return best;
  }

  /** True if more members fail to reach the peer than this member, so that the peer would return the leadership. */
  isHarderToReach(peer: MemberNumber): boolean {
    return this.#failuresTo(peer) > this.#failuresTo(this.#self);
  }

  /** The number of live members that cannot reach a member. */
  #failuresTo(number: MemberNumber): number {
    const reports = [...this.#reports.values()].filter(({ unreachable }) => unreachable.includes(number));
    return reports.length + Number(this.#probed.get(number) === false);
  }
}
