import type { Log } from '../base/log.js';
import type { GroupMember, GroupStatus, PostgresState } from '../group/calls.js';
import { decidingVoters, majorityOf, type Office, type OfficeKey, type SeenOffice, vacant } from './office.js';

/** The milliseconds between two questions to a member, and while there is no primary. */
const ASK_MS = 150;
const ASK_QUICKLY_MS = 40;
/**
 * A primary that has not answered during so many looks, 50 ms apart, is replaced. Looks are counted, not milliseconds: on a
 * machine that has too much to do the others are slow too, and this process may have stood still itself.
 */
const SILENT_LOOKS = 30;
/** A primary that cannot be reached so often in a row is replaced at once. */
const REFUSALS_MAX = 2;

/** How long a new group waits for all members, before a majority makes the database. */
const FOUND_MS = 10_000;

/** A member as the director knows it. */
interface Known {
  state: PostgresState | null;
  askedAt: number;
  /** The number of the look in which it was heard last. */
  heardIn: number;
  isAsked: boolean;
  refusals: number;
}

/** A member that could lead, and how much WAL it has. */
interface Candidate {
  readonly number: number;
  readonly followed: number;
  readonly at: number;
}

/** Returns the candidate that lacks nothing that another one has; null if there is none. */
function bestOf(candidates: readonly Candidate[]): Candidate | null {
  const [best = null] = [...candidates].sort((a, b) => b.followed - a.followed || b.at - a.at);
  return best;
}

/** Asks a member for its state. Calls `done` once: with null if it cannot be reached. */
export type AskMember = (member: GroupMember, done: (state: GroupStatus | 'refused' | 'silent') => void) => void;

/** Gives the office of the primary, at the member that leads the group. */
export class Director {
  readonly #office: OfficeKey;
  readonly #ask: AskMember;
  readonly #log: Log;
  readonly #known = new Map<number, Known>();
  #isChanging = false;
  #isLeader = false;
  #leadsSince = 0;
  #looks = 0;

  constructor(office: OfficeKey, ask: AskMember, log: Log) {
    this.#office = office;
    this.#ask = ask;
    this.#log = log;
  }

  /** Looks after the office. Call it often. */
  look(state: GroupStatus, office: SeenOffice | null, own: () => PostgresState): void {
    const isLeader = state.leader !== null && state.leader === state.number;
    if (isLeader && !this.#isLeader) {
      this.#known.clear();
      this.#leadsSince = performance.now();
    }
    this.#isLeader = isLeader;
    if (!isLeader) return;
    this.#looks += 1;
    const now = performance.now();
    const voters = state.members.filter(({ part }) => part === 'voter');
    const askMs = office !== null && office.primary === null ? ASK_QUICKLY_MS : ASK_MS;
    for (const member of voters) this.#hear(member, state.number, own, now, askMs);
    if (this.#isChanging) return;
    const next = this.#next(office, state.number ?? 0, voters, now);
    if (next === null) return;
    this.#isChanging = true;
    void this.#office
      .change(office, next)
      .catch(() => undefined)
      .then(() => {
        this.#isChanging = false;
      });
  }

  #hear(member: GroupMember, self: number | null, own: () => PostgresState, now: number, askMs: number): void {
    let known = this.#known.get(member.number);
    if (known === undefined) {
      known = { state: null, askedAt: 0, heardIn: this.#looks, isAsked: false, refusals: 0 };
      this.#known.set(member.number, known);
    }
    if (member.number === self) {
      known.state = own();
      known.heardIn = this.#looks;
      return;
    }
    if (known.isAsked || now - known.askedAt < askMs) return;
    known.isAsked = true;
    known.askedAt = now;
    this.#ask(member, (answer) => {
      known.isAsked = false;
      if (answer === 'refused') known.refusals += 1;
      if (typeof answer === 'string') return;
      known.refusals = 0;
      // A member that knows no leader, as one whose disk fails, cannot renew its lease, nor give the office back.
      if (answer.leader !== null) known.heardIn = this.#looks;
      known.state = answer.postgres ?? null;
    });
  }

  /** Returns the office as it must become; null if it may stay. */
  #next(office: SeenOffice | null, self: number, members: readonly GroupMember[], now: number): Office | null {
    const voters = members.map(({ number }) => number);
    const stateOf = (number: number): PostgresState | null => this.#known.get(number)?.state ?? null;
    const positionsOf = (numbers: readonly number[]): readonly Candidate[] =>
      numbers.flatMap((number) => {
        const position = stateOf(number)?.position;
        return position === undefined ? [] : [{ number, ...position }];
      });
    if (office === null) {
      const ready = voters.filter((number) => stateOf(number) !== null);
      const isPatient = now < this.#leadsSince + FOUND_MS;
      if (ready.length < (isPatient ? voters.length : majorityOf(voters))) return null;
      const none = { leased: [], isReady: false, port: 0, history: [], voters };
      const best = bestOf(positionsOf(ready));
      if (best === null) return { epoch: 1, primary: self, isFounded: false, ...none };
      return { epoch: best.followed + 1, primary: best.number, isFounded: true, ...none };
    }
    const { primary, epoch } = office;
    const counted = decidingVoters(office.voters, voters);
    if (primary !== null) {
      const known = this.#known.get(primary);
      const isLost =
        !voters.includes(primary) ||
        known === undefined ||
        known.refusals >= REFUSALS_MAX ||
        this.#looks - known.heardIn > SILENT_LOOKS;
      if (!isLost) return null;
      this.#log.warn({ member: primary }, 'the member that leads PostgreSQL is out of reach: another one takes over');
      return vacant(office, false);
    }
    if (!office.isFounded) return { ...office, primary: self };
    // Members that have heard of the epoch take no more WAL, so no commit is confirmed that the best of them lacks.
    const heard = counted.filter((number) => (stateOf(number)?.epoch ?? 0) >= epoch);
    const candidates = positionsOf(heard.filter((number) => stateOf(number)?.epoch === epoch));
    const best = bestOf(candidates);
    if (best === null || candidates.length < majorityOf(counted)) return null;
    const leased = office.leased.filter((number) => number !== best.number && !heard.includes(number));
    return { ...office, primary: best.number, leased, voters: counted };
  }
}
