import { checkId } from '../../base/checks.js';
import { BaristaError } from '../../base/errors.js';
import { baseIdOf, type ReplicaId } from '../../base/ids.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import { ANYBODY, type Principal } from '../../base/principal.js';
import type { Answer } from '../machine/group-state.js';
import { pathError } from '../machine/nodes.js';
import { RECORD_KEY } from '../postgres/failover/record.js';
import type { MemberNumber } from '../raft/entry.js';
import { admit } from './admission.js';
import { BackupSource } from './backup-source.js';
import {
  type BackupChunk,
  type BackupRequest,
  type ChangeManyRequest,
  DORMANT_ADVICE,
  fencedError,
  type GroupMember,
  type GroupService,
  type GroupStatus,
  type InitRequest,
  NOT_INITIALIZED,
  type NodeReply,
  type NodeRequest,
  type ProposeRequest,
  type RaftReply,
  type RaftRequest,
  type RescueRequest,
  type ResumeRequest,
  type SessionClient,
  type SqlCopyChunk,
  type SqlCopyRequest,
  type SqlDatabaseState,
  type SqlDatabasesRequest,
  type SqlReply,
  type SqlRequest,
  type WatchNodesRequest,
} from './calls.js';
import { changeMany } from './change-many.js';
import type { Events } from './events.js';
import type { GroupHost } from './host.js';
import { type Lineage, lineageOf, supersedes } from './lineage.js';
import { LocalMember, type ServedGroupParts } from './local-member.js';
import { RAFT_CALL_MS, unlinkedError } from './member-network.js';
import { statusOf } from './member-status.js';
import type { GroupDatabases } from './ports.js';
import type { PostgresCommand } from './postgres-command.js';
import { reservedError } from './reserved.js';

/** A replica's group service. It has no member until the group is initialized, or the replica is added to it. */
export class ServedGroup implements GroupService {
  readonly #parts: ServedGroupParts;
  readonly #member: LocalMember;
  readonly #backups: BackupSource;

  constructor(parts: ServedGroupParts) {
    const wrong = checkId(parts.name);
    if (wrong !== null) throw wrong;
    this.#parts = parts;
    this.#member = new LocalMember(parts);
    this.#backups = new BackupSource(parts.timers, parts.databases, () => parts.postgresBackups?.() ?? null);
  }

  /** Null while this replica is not a member. */
  get host(): GroupHost | null {
    return this.#member.host;
  }

  get id(): string | null {
    return this.#member.identity?.id ?? null;
  }

  /** The notices about the group, for the replica's status. */
  get notices(): readonly string[] {
    return this.#member.fenced === null ? [] : [`${fencedError(this.#parts.name).message}. See barista group status.`];
  }

  /** True if the leader is known and is in the local membership list. */
  get knowsLeader(): boolean {
    const host = this.#member.host;
    return host !== null && host.leader !== null && host.members.has(host.leader);
  }

  hasMember(replica: string): boolean {
    for (const member of this.#member.host?.members.values() ?? []) {
      if (baseIdOf(this.#member.peers.addresses.resolve(member).replica as ReplicaId) === replica) return true;
    }
    return false;
  }

  readonly ephemeralNodes = (client: string): Iterable<string> =>
    this.#member.host?.nodes('tree').ephemeralOf(client) ?? [];

  /** Restarts the member whose log is on disk, if there is one. */
  open(done: Done<void>): void {
    this.#member.open(done);
  }

  /** Transfers leadership, and shuts down. */
  close(done: () => void): void {
    this.#member.close(() => this.#backups.close(), done);
  }

  found(request: InitRequest, done: Done<void>): void {
    this.#member.found(request, done);
  }

  resume(request: ResumeRequest, done: Done<void>): void {
    this.#member.resume(request, done);
  }

  rescue(request: RescueRequest, done: Done<void>): void {
    this.#withData(done, (host) => this.#member.rescue(host, request, done));
  }

  leave(id: string, done: Done<void>): void {
    this.#member.leave(id, done);
  }

  fence(by: Lineage, done: Done<void>): void {
    this.#member.fence(by, done);
  }

  backup(request: BackupRequest, done: Done<BackupChunk>): void {
    this.#withData(done, (host, answered) => this.#backups.read(host, request, answered));
  }

  /** The replica id of the leader; null if that is this member, or unknown. */
  #otherLeader(): string | null {
    const { leader = null, self, members } = this.#member.host ?? {};
    const member = leader === null || leader === self ? undefined : members?.get(leader);
    return member === undefined ? null : this.#member.peers.addresses.resolve(member).replica;
  }

  /** Calls `answer`, or fails if this replica is not a member. */
  #withHost<T>(done: Done<T>, answer: (host: GroupHost) => void): void {
    if (this.#member.host !== null) return answer(this.#member.host);
    if (this.#member.fenced !== null) return done(fail(fencedError(this.#parts.name)));
    const message = `group ${this.#parts.name} ${NOT_INITIALIZED}`;
    const advice =
      this.#member.dormant === null
        ? 'Initialize it once with all its replicas: client.initGroup(), or barista group init --at HOST:PORT,HOST:PORT.'
        : DORMANT_ADVICE;
    done(fail(new BaristaError('ERR_GROUP', message, { advice, reason: 'not-bootstrapped' })));
  }

  /** Like `#withHost`, but fails at a witness. A member may learn that it is a witness while the call waits. */
  #withData<T>(done: Done<T>, answer: (host: GroupHost, done: Done<T>) => void): void {
    this.#withHost(done, (host) => {
      if (host.isWitness) return done(fail(noData()));
      answer(host, (outcome) => done(host.isWitness ? fail(noData()) : outcome));
    });
  }

  agree(command: ProposeRequest, done: Done<Answer>, principal?: Principal): void {
    const admitted = admit(command);
    if (!admitted.ok) return done(admitted);
    this.#withHost(done, (host) => {
      const error = reservedError(command, principal, () => host.nodes('keys').get(RECORD_KEY)?.value);
      if (error === null) host.propose(admitted.value, command.budgetMs, done, command);
      else done(fail(error));
    });
  }

  changeMany(request: ChangeManyRequest, done: Done<readonly Answer[]>, principal?: Principal): void {
    changeMany(request, (command, answered) => this.agree(command, answered, principal), done);
  }

  keepSession({ client, user, budgetMs }: SessionClient, done: Done<void>): void {
    this.#withHost(done, (host) => host.keepSession(client, budgetMs, done, user));
  }

  readNode(request: NodeRequest, done: Done<NodeReply>): void {
    const { space, path, at, budgetMs } = request;
    const wrong = space === 'tree' && path !== '/' ? pathError(path) : null;
    if (wrong !== null) return done(fail(wrong));
    this.#withData(done, (host, answered) => {
      if (at === 'here') answered(host.read(request));
      else if (at === 'leader') host.readAtLeader(request, answered);
      else host.confirm(budgetMs, (outcome) => answered(outcome.ok ? host.read(request) : outcome));
    });
  }

  watchNodes({ after, skip, requireLeader, budgetMs, ...watched }: WatchNodesRequest, done: Done<Events>): void {
    this.#withData(done, (host, answered) => {
      // If there are events already, the callback runs before `watch` returns.
      let end = (): void => undefined;
      const cancel = this.#parts.timers.after(budgetMs, () => {
        end();
        answered(succeed({ kind: 'events', events: [], upTo: Math.max(after, host.applied) }));
      });
      end = host.watch(
        after,
        watched,
        (outcome) => {
          cancel();
          answered(outcome);
        },
        skip,
        requireLeader,
      );
    });
  }

  groupState(_: undefined, done: Done<GroupStatus>): void {
    done(succeed(statusOf(this.#member, this.#parts)));
  }

  changeMembers(members: readonly GroupMember[], done: Done<number>): void {
    this.#withHost(done, (host) => {
      const index = host.proposeMembers(this.#member.peers.addresses.toLog(members, host.members));
      if (index !== null) return done(succeed(index));
      const message = host.isLeader
        ? 'another membership change is in progress'
        : 'only the leader can change the membership';
      done(fail(new BaristaError('ERR_GROUP', message, { advice: 'Ask the leader, and try again in a moment.' })));
    });
  }

  handOver(to: MemberNumber, done: Done<void>): void {
    this.#withHost(done, (host) => {
      if (!host.isLeader) {
        const advice = 'Ask the leader, which barista group status names.';
        return done(fail(new BaristaError('ERR_GROUP', 'only the leader can transfer leadership', { advice })));
      }
      if (host.members.get(to)?.part !== 'voter' || this.#member.revokedMembers().includes(to)) {
        const advice = 'Choose a voter: barista group status lists them.';
        return done(fail(new BaristaError('ERR_GROUP', `member ${to} cannot lead`, { advice })));
      }
      host.transferLeadership(to);
      done(succeed(undefined));
    });
  }

  controlPostgres(command: PostgresCommand, done: Done<void>): void {
    const { controlPostgres } = this.#parts;
    if (controlPostgres !== undefined) return controlPostgres(command, done);
    done(fail(new BaristaError('ERR_GROUP', 'this replica runs no PostgreSQL', { advice: 'Ask another member.' })));
  }

  tell(request: RaftRequest, done: Done<RaftReply>, principal: Principal = ANYBODY): void {
    const { id, sender, receiver } = request;
    const identity = this.#member.identity;
    if (identity?.id !== id && this.#meets(request, done, principal)) return;
    const member = this.#member.host?.members.get(sender);
    if (member !== undefined && this.#member.peers.isUnlinked(member)) return done(fail(unlinkedError()));
    if (principal.kind === 'replica' && member !== undefined) {
      const { replica } = this.#member.peers.addresses.resolve(member);
      if (replica !== baseIdOf(principal.id as ReplicaId)) {
        return done(
          fail(new BaristaError('ERR_DENIED', `replica ${principal.id} is not member ${sender} of the group`)),
        );
      }
    }
    if (identity?.rescuedFrom?.includes(id) === true) {
      const message = `group ${identity.group} has continued without member ${sender}`;
      return done(fail(new BaristaError('ERR_RETIRED', message, { advice: 'Add it again: barista group add.' })));
    }
    if (identity === null || this.#member.host === null || identity.id !== id || identity.number !== receiver) {
      const message = `member ${receiver} of that group is not here`;
      return done(fail(new BaristaError('ERR_GROUP', message, { advice: 'Add it again: barista group replace.' })));
    }
    if (member !== undefined) this.#member.learnLineage(identity, request);
    this.#member.peers.receive(request, done);
  }

  /** Handles a call from another group if one of the two has superseded the other. Returns false otherwise. */
  #meets({ id, generation, ancestors = [] }: RaftRequest, done: Done<RaftReply>, principal: Principal): boolean {
    const caller = { id, generation: generation ?? 0, ancestors };
    const own = this.#member.identity === null ? null : lineageOf(this.#member.identity);
    // A fenced member passes the news on to the other members of its group.
    const latest = own ?? this.#member.fenced?.fencedBy;
    if (latest !== undefined && supersedes(latest, caller)) {
      // A member of an earlier version can only be retired.
      const error = new BaristaError('ERR_RETIRED', fencedError(this.#parts.name, 'the caller').message);
      done(generation === undefined ? fail(error) : succeed({ messages: new Uint8Array(), fencedBy: latest }));
      return true;
    }
    // Any replica may make this call, but only a member's certificate may stop the group.
    const isTrusted = principal.kind !== 'replica' || this.hasMember(baseIdOf(principal.id as ReplicaId));
    if (own === null || !isTrusted || !supersedes(caller, own)) return false;
    this.fence(caller, () => done(fail(fencedError(this.#parts.name))));
    return true;
  }

  confirm(_: undefined, done: Done<number>): void {
    this.#withHost(done, (host) => host.confirm(RAFT_CALL_MS, done));
  }

  sql(request: SqlRequest, done: Done<SqlReply>): void {
    this.#withDatabases(done, (databases, answered) =>
      databases.sql(request, (outcome) => {
        const leader = outcome.ok ? this.#otherLeader() : null;
        answered(outcome.ok && leader !== null ? succeed({ ...outcome.value, leader }) : outcome);
      }),
    );
  }

  copySql(request: SqlCopyRequest, done: Done<SqlCopyChunk>): void {
    this.#withDatabases(done, (databases, answered) => databases.copySql(request, answered));
  }

  sqlDatabases(request: SqlDatabasesRequest, done: Done<readonly SqlDatabaseState[]>): void {
    this.#withDatabases(done, (databases, answered) => databases.sqlDatabases(request, answered));
  }

  #withDatabases<T>(done: Done<T>, answer: (databases: GroupDatabases, done: Done<T>) => void): void {
    this.#withData(done, (_, answered) => {
      const { databases } = this.#parts;
      if (databases !== undefined) return answer(databases, answered);
      const advice = 'Enable SQL on every member: openReplica({ sql: true }), barista server --sql.';
      done(fail(new BaristaError('ERR_GROUP', 'this replica keeps no SQL databases', { advice })));
    });
  }
}

function noData(): BaristaError {
  const advice = 'Ask another member: barista group status names them.';
  return new BaristaError('ERR_GROUP', 'this member is a witness, which holds no data', { advice });
}
