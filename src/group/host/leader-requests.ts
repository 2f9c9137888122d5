import { utf8Length } from '../../base/byte-codec.js';
import { BaristaError } from '../../base/errors.js';
import { DEFAULT_LIMITS } from '../../base/limits.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import { isLeaderUnavailable, mayStillCommit } from '../../base/retry/failures.js';
import type { Clock, Timers } from '../../base/time.js';
import { decodeCommand, encodeCommand } from '../machine/group-codec.js';
import { type Answer, FORGOTTEN, type GroupState } from '../machine/group-state.js';
import type { MemberEntry } from '../raft/entry.js';
import type { Member } from '../raft/member.js';
import {
  forgottenError,
  type NodeReply,
  type NodeRequest,
  type ProposeRequest,
  type SqlReply,
  type SqlRequest,
  staleSqlReply,
} from './calls.js';
import { aliasOf, ClientNames } from './client-names.js';
import type { GroupPeers, SqlHandler } from './ports.js';
import type { SessionTimers } from './session-timers.js';

/** The delay before retrying a request that no leader accepted. */
const RETRY_MS = 20;

/**
 * The timeout of a forwarded request. By then a leader with a stalled disk has stepped down, and its successor can
 * answer.
 */
const LEADER_MS = 2_000;

/** Allocated once, because many attempts fail while a group has no leader. */
export const NO_LEADER = noLeader();

/** Identifies a client's command across its attempts. */
export type CommandName = Pick<ProposeRequest, 'client' | 'clientTime' | 'since' | 'user' | 'action'>;

interface LeaderRequestsParts {
  readonly member: Member;
  readonly state: GroupState;
  readonly sessions: SessionTimers;
  readonly peers: GroupPeers;
  readonly clock: Clock;
  readonly timers: Timers;
  /** The last applied log index. */
  readonly applied: () => number;
  /** The epoch that this member leads, once it has applied all entries of earlier ones; else null. */
  readonly leaderEpoch: () => number | null;
  /** The number of this leader's proposals that wait to commit. */
  readonly uncommitted: () => number;
  /** The error for all calls after the member has stopped; null while it runs. */
  readonly stopped: () => BaristaError | null;
  readonly wake: () => void;
  readonly proposeAsLeader: (command: Uint8Array, done: Done<Answer>) => void;
  readonly confirmHere: (done: Done<number>) => void;
  readonly waitForApplied: (index: number, done: Done<void>, timeoutMs: number) => void;
  readonly read: (request: NodeRequest) => Outcome<NodeReply>;
}

/**
 * Takes the requests of clients to the leader, which may be this member. A request is retried while the leader changes,
 * and must still execute at most once. `GroupHost` documents each call.
 */
export class LeaderRequests {
  readonly #parts: LeaderRequestsParts;
  readonly #member: Member;
  readonly #names = new ClientNames((client) => this.#parts.state.ownerOf(client));
  /** The number of commands in flight that were forwarded to the leader. */
  #forwarded = 0;

  constructor(parts: LeaderRequestsParts) {
    this.#parts = parts;
    this.#member = parts.member;
  }

  get forwarded(): number {
    return this.#forwarded;
  }

  propose(command: Uint8Array, timeoutMs: number, done: Done<Answer>, name?: CommandName): void {
    let mayHaveRun = false;
    const receive: Done<Answer> = (outcome) => {
      // The client must not send the command with another `since`.
      const isUnknown = mayHaveRun && outcome.ok && outcome.value.isStale === true;
      done(isUnknown ? succeed({ index: outcome.value.index, result: FORGOTTEN }) : outcome);
    };
    this.#retry(timeoutMs, receive, (leftMs, answered) => {
      const attempted: Done<Answer> = (outcome) => {
        mayHaveRun ||= !outcome.ok;
        answered(outcome);
      };
      if (this.#member.isLeader) {
        const own = this.#underOwnName(command, name);
        if (!own.ok) return answered(own);
        const [renamed, ownName] = own.value;
        if (ownName === undefined || !this.#answersWithoutEntry(ownName, leftMs, answered))
          this.#parts.proposeAsLeader(renamed, attempted);
        return;
      }
      this.#atLeader(answered, (leader) => {
        const forwarded: Done<Answer> = (outcome) => {
          this.#forwarded -= 1;
          if (!outcome.ok || outcome.value.isStale === true) return attempted(outcome);
          this.#parts.waitForApplied(
            outcome.value.index,
            (applied) => attempted(applied.ok ? outcome : applied),
            leftMs,
          );
        };
        this.#forwarded += 1;
        this.#parts.peers.propose(leader, command, Math.min(leftMs, LEADER_MS), forwarded, name?.since);
      });
    });
  }

  /** Gives a user's command an alias, if its client ID belongs to another user. */
  #underOwnName(command: Uint8Array, name?: CommandName): Outcome<readonly [Uint8Array, CommandName | undefined]> {
    if (name?.user === undefined) return succeed([command, name]);
    // The owner may be among the entries of earlier leaders.
    if (this.#parts.leaderEpoch() !== this.#member.epoch) return fail(NO_LEADER);
    const client =
      name.action.kind === 'end' ? this.#sessionOf(name.client, name.user) : this.#names.claim(name.client, name.user);
    if (client === name.client) return succeed([command, name]);

    // Ephemeral nodes show the alias as a client ID.
    if (name.action.kind === 'open' && utf8Length(client) > DEFAULT_LIMITS.idBytesMax)
      return fail(new BaristaError('ERR_INVALID_ID', 'another user has this client ID', { advice: 'Choose another.' }));
    return succeed([encodeCommand({ ...decodeCommand(command), client }), { ...name, client }]);
  }

  /** A user without such a client means the session of another user, which the permissions on its nodes protect. */
  #sessionOf(client: string, user: string | undefined): string {
    const hasAlias = user !== undefined && this.#parts.state.ownerOf(aliasOf(client, user)) !== undefined;
    return hasAlias ? this.#names.claim(client, user) : client;
  }

  /**
   * Keeps a command out of the log if `apply` might execute it a second time, because its client is evicted by then.
   * Returns false if the command may be proposed.
   */
  #answersWithoutEntry({ client, clientTime, since }: CommandName, timeoutMs: number, done: Done<Answer>): boolean {
    if (since === undefined) return false;
    const [state, waiting] = [this.#parts.state, this.#parts.uncommitted()];
    const cached = state.answerTo(client, clientTime, this.#parts.applied());
    if (cached !== null) done(succeed(cached));
    // An earlier attempt may be among the entries of earlier leaders.
    else if (this.#parts.leaderEpoch() !== this.#member.epoch) done(fail(NO_LEADER));
    else if (since > this.#parts.applied()) this.#refuseIfAhead(since, timeoutMs, staleAnswer, done);
    else if (state.mayHaveForgotten(client, since)) done(succeed(staleAnswer(this.#parts.applied())));
    // It may also be among this leader's entries, which must be too few to evict its result.
    else if (waiting > 0 && waiting >= state.clientRoom) done(fail(overloaded(waiting)));
    else return false;
    return true;
  }

  /**
   * Handles a `since` beyond the applied index. Either this leader was deposed, and the request is retried, or the index
   * is from before a rescue. An entry below it would then execute the request, and its eviction would go unnoticed.
   */
  #refuseIfAhead<T>(since: number, timeoutMs: number, stale: (index: number) => T, done: Done<T>): void {
    this.confirm(timeoutMs, (confirmed) => {
      if (!confirmed.ok) done(confirmed);
      else done(since > this.#parts.applied() ? succeed(stale(this.#parts.applied())) : fail(NO_LEADER));
    });
  }

  confirm(timeoutMs: number, done: Done<number>): void {
    this.#retry(timeoutMs, done, (leftMs, answered) => {
      const applied: Done<number> = (outcome) => {
        if (!outcome.ok) return answered(outcome);
        this.#parts.waitForApplied(outcome.value, (reached) => answered(reached.ok ? outcome : reached), leftMs);
      };
      if (this.#member.isLeader) return this.#parts.confirmHere(applied);
      this.#atLeader(answered, (leader) => this.#parts.peers.confirm(leader, Math.min(leftMs, LEADER_MS), applied));
    });
  }

  keepSession(client: string, timeoutMs: number, done: Done<void>, user?: string): void {
    this.#retry(timeoutMs, done, (leftMs, answered) => {
      if (!this.#member.isLeader) {
        return this.#atLeader(answered, (leader) =>
          this.#parts.peers.keep(leader, client, Math.min(leftMs, LEADER_MS), answered, user),
        );
      }
      // A deposed leader may still see a session that its successor has closed.
      this.#parts.confirmHere((confirmed) => {
        if (!confirmed.ok) return answered(confirmed);
        const session = this.#sessionOf(client, user);
        if (!this.#parts.state.hasSession(session)) {
          return answered(fail(new BaristaError('ERR_SESSION', 'the group has closed the session')));
        }
        answered(this.#parts.sessions.keep(session, this.#parts.clock.now()) ? succeed(undefined) : fail(NO_LEADER));
      });
    });
  }

  sql(request: SqlRequest, here: SqlHandler, done: Done<SqlReply>): void {
    const { since = 0 } = request;
    let attempts = 0;
    let mayStillExecute = false;
    const nextAttempt = (): SqlRequest => (attempts++ === 0 ? request : { ...request, isAgain: true });
    const receive: Done<SqlReply> = (outcome) => {
      // The client must not send the request with another `since`. A `begin` changes nothing.
      if (outcome.ok && outcome.value.isStale === true && attempts > 1 && request.kind !== 'begin')
        return done(fail(forgottenError()));
      if (outcome.ok || outcome.error.code !== 'ERR_SQL_BUSY' || !mayStillExecute) return done(outcome);
      // This attempt has not started, but an earlier, unanswered one may still execute.
      done(
        fail(
          new BaristaError('ERR_OUTCOME', outcome.error.message, {
            cause: outcome.error,
            reason: outcome.error.reason,
          }),
        ),
      );
    };
    this.#retry(request.budgetMs, receive, (budgetMs, answered) => {
      // With a stalled disk the databases learn late that leadership is lost, and would execute changes in vain.
      const leads = this.#parts.leaderEpoch() !== null && this.#member.acceptsProposals;
      if (leads && since > this.#parts.applied()) return this.#refuseIfAhead(since, budgetMs, staleSqlReply, answered);
      if (leads) return here(nextAttempt(), answered);
      this.#atLeader(answered, (leader) => {
        this.#parts.peers.sql(leader, { ...nextAttempt(), budgetMs }, (outcome) => {
          mayStillExecute ||= !outcome.ok && mayStillCommit(outcome.error.code);
          answered(outcome);
        });
      });
    });
  }

  read(request: NodeRequest, done: Done<NodeReply>): void {
    this.#retry(request.budgetMs, done, (leftMs, answered) => {
      if (this.#member.hasCommittedInEpoch) return answered(this.#parts.read(request));
      const budgetMs = Math.min(leftMs, LEADER_MS);
      this.#atLeader(answered, (leader) => this.#parts.peers.read(leader, { ...request, budgetMs }, answered));
    });
  }

  #atLeader<T>(done: Done<T>, ask: (leader: MemberEntry) => void): void {
    const leader = this.#member.leader === null ? undefined : this.#member.members.get(this.#member.leader);
    if (leader === undefined || this.#member.leader === this.#member.self) done(fail(NO_LEADER));
    else ask(leader);
  }

  /** Retries until the timeout, because a new leader may be elected at any moment. */
  #retry<T>(timeoutMs: number, done: Done<T>, attempt: (leftMs: number, answered: Done<T>) => void): void {
    const { clock, timers } = this.#parts;
    const until = clock.now() + timeoutMs;
    const tryOnce = (): void => {
      const stopped = this.#parts.stopped();
      if (stopped !== null) return done(fail(stopped));
      this.#parts.wake();
      let isAnswered = false;
      attempt(Math.max(Math.ceil(until - clock.now()), 1), (outcome) => {
        if (isAnswered) return;
        isAnswered = true;
        if (outcome.ok || !isLeaderUnavailable(outcome.error.code)) return done(outcome);
        const stopped = this.#parts.stopped();
        if (stopped !== null) return done(fail(stopped));
        if (clock.now() + RETRY_MS >= until) done(fail(noLeader(outcome.error)));
        else timers.after(RETRY_MS, tryOnce);
      });
    };
    tryOnce();
  }
}

function noLeader(cause?: BaristaError): BaristaError {
  return new BaristaError('ERR_NO_MAJORITY', 'the group has no reachable leader', { cause });
}

export function overloaded(waiting: number): BaristaError {
  return new BaristaError('ERR_OVERLOADED', `${waiting} commands are waiting to commit`);
}

function staleAnswer(index: number): Answer {
  return { index, result: FORGOTTEN, isStale: true };
}
