import type { Log } from '../../../base/log.js';
import type { Random } from '../../../base/random.js';
import type { Clock } from '../../../base/time.js';
import type { Group, GroupView, MemberState } from './ports.js';
import {
  adopt,
  areVotersSettled,
  type PrimaryRecord,
  quorumOf,
  type StoredRecord,
  survivingVoters,
  vacate,
} from './record.js';
import { Takeover } from './takeover.js';
import { isBehind, type Position } from './timeline.js';

/** The milliseconds between two polls of a member, and the same during an election. */
const POLL_MS = 150;
const ELECTION_POLL_MS = 40;
/**
 * A primary that has not answered for this many ticks is replaced. Ticks are counted instead of milliseconds, because
 * this process may have been suspended itself.
 */
const TIMEOUT_TICKS = 30;
/** A primary that refuses this many connections in a row is replaced immediately. */
const REFUSALS_MAX = 2;
/** The milliseconds that a new group waits for all members, before a quorum creates the database. */
const BOOTSTRAP_MS = 10_000;
/** The milliseconds that an election waits for the target of a switchover, or for a member without a fault. */
const PREFERRED_MS = 5_000;

const CHOOSE = 'choose one with barista postgres adopt ID';

interface Peer {
  /** Null if it runs no PostgreSQL; undefined until it has replied. */
  state: MemberState | null | undefined;
  polledAt: number;
  heardAtTick: number;
  isPolling: boolean;
  refusals: number;
}

interface Candidate {
  readonly number: number;
  readonly position: Position;
}

export interface ControllerParts {
  readonly group: Group;
  /** A monotonic clock. */
  readonly clock: Clock;
  /** Must be unpredictable outside the simulator, because it draws the secret. */
  readonly random: Random;
  readonly log: Log;
}

/** Runs at the leader of the group: polls the members, detects a failed primary, and elects the next one. */
export class FailoverController {
  /** Why no primary can be elected without an operator; null if one can. */
  problem: string | null = null;
  readonly #parts: ControllerParts;
  readonly #peers = new Map<number, Peer>();
  readonly #takeover = new Takeover();
  #isWriting = false;
  #leaderSince: number | null = null;
  #election = { epoch: 0, since: 0 };
  #ticks = 0;

  constructor(parts: ControllerParts) {
    this.#parts = parts;
  }

  tick(view: GroupView, record: StoredRecord | null, own: MemberState): void {
    const { group, clock } = this.#parts;
    this.problem = null;
    if (!view.isLeader) {
      this.#leaderSince = null;
      this.#peers.clear();
      this.#takeover.interrupt();
      return;
    }
    const now = clock.now();
    this.#leaderSince ??= now;
    this.#ticks += 1;
    const pollMs = record?.primary === null ? ELECTION_POLL_MS : POLL_MS;
    for (const number of view.members) {
      if (number === view.self) Object.assign(this.#peer(number), { state: own, heardAtTick: this.#ticks });
      else this.#poll(number, now, pollMs);
    }
    const next = record === null ? this.#bootstrap(view, now) : this.#change(view, record, now);
    if (next === null || this.#isWriting) return;
    this.#isWriting = true;
    group.write(record, next, (outcome) => {
      this.#isWriting = false;
      if (!outcome.ok || !outcome.value || record === null || record.primary === null) return;
      if (next.primary !== null && next.switchTo === record.switchTo) return;
      const cause = this.#stateOf(record.primary)?.fault === undefined ? 'is unreachable' : 'cannot serve clients';
      this.#parts.log.warn({ member: record.primary }, `the PostgreSQL primary ${cause}: starting a failover`);
    });
  }

  #peer(number: number): Peer {
    let peer = this.#peers.get(number);
    if (peer === undefined) {
      peer = {
        state: undefined,
        polledAt: Number.NEGATIVE_INFINITY,
        heardAtTick: this.#ticks,
        isPolling: false,
        refusals: 0,
      };
      this.#peers.set(number, peer);
    }
    return peer;
  }

  #poll(number: number, now: number, pollMs: number): void {
    const peer = this.#peer(number);
    if (peer.isPolling || now - peer.polledAt < pollMs) return;
    peer.isPolling = true;
    peer.polledAt = now;
    this.#parts.group.ask(number, (reply) => {
      peer.isPolling = false;
      if (reply === 'refused') peer.refusals += 1;
      if (typeof reply === 'string') return;
      peer.refusals = 0;
      // A member that knows no leader, such as one whose disk fails, can neither renew its lease nor resign.
      if (reply.hasLeader) peer.heardAtTick = this.#ticks;
      peer.state = reply.state;
    });
  }

  #stateOf(number: number): MemberState | null {
    return this.#peers.get(number)?.state ?? null;
  }

  #isLost(number: number): boolean {
    const { refusals, heardAtTick } = this.#peer(number);
    return refusals >= REFUSALS_MAX || this.#ticks - heardAtTick > TIMEOUT_TICKS;
  }

  /** Returns the first record. A database that a member already has is adopted, and never replaced by an empty one. */
  #bootstrap(view: GroupView, now: number): PrimaryRecord | null {
    const { voters, members, self } = view;
    const ready = voters.filter((number) => this.#stateOf(number) !== null);
    const isEarly = now < (this.#leaderSince ?? now) + BOOTSTRAP_MS;
    if (ready.length < (isEarly ? voters.length : quorumOf(voters))) return null;
    const first = {
      epoch: 1,
      primary: self,
      isFounded: false,
      leased: [],
      isReady: false,
      port: 0,
      history: [],
      voters,
    };
    const holders = members.filter(
      (number) => this.#stateOf(number)?.hasData ?? this.#stateOf(number)?.position !== undefined,
    );
    // A silent member may have another database. A restored group starts with learners exactly where it has one.
    const isAwaited = (number: number): boolean =>
      voters.includes(number)
        ? holders.length > 0 && this.#peer(number).state === undefined
        : this.#stateOf(number) === null;
    if (members.some(isAwaited)) {
      if (!isEarly) this.problem = `a member that may have a database does not respond: start it, or ${CHOOSE}`;
      return null;
    }
    const isOld = ready.some((number) => this.#stateOf(number)?.version === undefined);
    if (holders.length === 0) return isOld ? first : { ...first, established: 0, ...this.#newSecret(view) };
    const candidates = this.#candidates(holders);
    const best = candidates.length === holders.length ? bestOf(candidates) : null;
    if (isOld && best !== null)
      return { ...first, epoch: best.position.timeline + 1, primary: best.number, isFounded: true };
    const [adopter] = holders;
    if (adopter !== undefined && holders.length === 1 && !isOld)
      return adopt({ ...first, primary: null, ...this.#newSecret(view) }, adopter, this.#parts.random.below(2 ** 31));
    this.problem = `several members have a database: ${CHOOSE}`;
    return null;
  }

  #change(view: GroupView, record: StoredRecord, now: number): PrimaryRecord | null {
    const { primary, isPaused = false } = record;
    if (primary !== null && (!view.voters.includes(primary) || (this.#isLost(primary) && !isPaused)))
      return vacate(record, false);
    const states = record.voters.flatMap((number) => {
      const state = view.voters.includes(number) && !this.#isLost(number) ? this.#stateOf(number) : null;
      return state === null ? [] : [[number, state] as const];
    });
    const takeover = this.#takeover.next(record, new Map(states), now);
    return (primary === null ? this.#elect(view, record, now) : takeover) ?? this.#renewSecret(view, record);
  }

  #elect(view: GroupView, record: StoredRecord, now: number): PrimaryRecord | null {
    const { epoch, preferred } = record;
    if (this.#election.epoch !== epoch) this.#election = { epoch, since: now };
    if (!record.isFounded) return { ...record, primary: view.self, voters: view.voters };
    // Only a rescue, which changes the id of the group, gives up the commits that a lost quorum may have stored.
    const counted = record.group === view.id ? record.voters : survivingVoters(record.voters, view.voters);
    const voters = record.established === 0 ? view.voters : counted;
    // A member reports a position after it has fenced itself, so no commit is acknowledged that all of them lack.
    const fenced = voters.filter((number) => view.voters.includes(number) && this.#stateOf(number)?.epoch === epoch);
    // No primary of this group has begun a timeline of this epoch. Members of earlier versions do not check that.
    const isOwnHistory = record.group === view.id && record.established !== 0;
    const candidates = this.#candidates(fenced).filter(({ position }) => !isOwnHistory || position.timeline < epoch);
    const formers = fenced.flatMap((number) => this.#stateOf(number)?.formerPosition ?? []);
    const left = voters.filter((number) => view.voters.includes(number) && !this.#lacksDatabase(number));
    // Half of an even number of voters intersects every commit quorum. It suffices only if no more can report, because
    // a winner that is behind the others would make them discard WAL before it could commit anything.
    const isHalfLeft = areVotersSettled(record) && voters === record.voters && 2 * left.length === voters.length;
    const quorum = record.established === 0 ? 1 : isHalfLeft ? left.length : quorumOf(voters);
    const isFit = ({ number }: Candidate): boolean =>
      number === preferred || this.#stateOf(number)?.fault === undefined;
    const fit = candidates.filter(isFit);
    // Any quorum has all acknowledged commits. Short of one, or after a rescue, a member with a fault wins if it has more WAL.
    const isFitQuorum = fit.length >= quorum && formers.length === 0 && isOwnHistory;
    const best = bestOf(isFitQuorum ? fit : [...fit, ...candidates], preferred);
    if (
      best === null ||
      candidates.length + formers.length < quorum ||
      formers.some((former) => isBehind(best.position, former))
    ) {
      if (left.length < quorum) this.problem = `too few members have the database to elect a primary: ${CHOOSE}`;
      return null;
    }
    if (preferred !== undefined && best.number !== preferred && view.voters.includes(preferred)) {
      const isAwaited =
        !candidates.some(({ number }) => number === preferred) && now < this.#election.since + PREFERRED_MS;
      if (isAwaited || record.isPaused === true) return null;
    }
    if (!isFit(best) && candidates.length < left.length && now < this.#election.since + PREFERRED_MS) return null;
    // An adopted database may be on any timeline.
    if (best.position.timeline >= epoch) return { ...record, epoch: best.position.timeline + 1 };
    const leased = record.leased.filter((number) => !candidates.some((candidate) => candidate.number === number));
    return { ...record, primary: best.number, leased, voters, preferred: undefined };
  }

  #lacksDatabase(number: number): boolean {
    const state = this.#stateOf(number);
    return state?.hasData === false || state?.isForeign === true;
  }

  #candidates(numbers: readonly number[]): readonly Candidate[] {
    return numbers.flatMap((number) => {
      const position = this.#stateOf(number)?.position;
      return position === undefined ? [] : [{ number, position }];
    });
  }

  /** Creates the secret if the record has none, and replaces it when a member that knows it has left. */
  #renewSecret(view: GroupView, record: StoredRecord): PrimaryRecord | null {
    const { secret, secretHolders = [] } = record;
    const { members } = view;
    if (secret === undefined || secretHolders.some((number) => !members.includes(number)))
      return { ...record, ...this.#newSecret(view) };
    const hasJoined = members.some((number) => !secretHolders.includes(number));
    return hasJoined ? { ...record, secretHolders: members } : null;
  }

  #newSecret({ members }: GroupView): Pick<PrimaryRecord, 'secret' | 'secretHolders'> {
    const digits = Array.from({ length: 64 }, () => this.#parts.random.below(16).toString(16));
    return { secret: digits.join(''), secretHolders: members };
  }
}

/** Returns the candidate with the most WAL; among equals, the preferred one. */
function bestOf(candidates: readonly Candidate[], preferred?: number): Candidate | null {
  let best: Candidate | null = null;
  for (const candidate of candidates) {
    const isPreferred = candidate.number === preferred && best !== null && !isBehind(candidate.position, best.position);
    if (best === null || isPreferred || isBehind(best.position, candidate.position)) best = candidate;
  }
  return best;
}
