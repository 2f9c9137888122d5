import { type Address, isSameAddress } from '../../base/address.js';
import { BaristaError, messageOf } from '../../base/errors.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import { decodeCommand, GROUP_VERSION } from '../machine/group-codec.js';
import type { Answer } from '../machine/group-state.js';
import type { OrderName } from '../raft/election-policy.js';
import type { MemberEntry, MemberNumber } from '../raft/entry.js';
import type { Message } from '../raft/message.js';
import { decodeHeader, decodeMessages, encodeMessages, type Header } from '../raft/message-codec.js';
import type { AddressBook } from './address-book.js';
import type {
  GroupCallName,
  GroupCalls,
  NodeReply,
  NodeRequest,
  Probe,
  ProposeRequest,
  RaftReply,
  RaftRequest,
  SqlReply,
  SqlRequest,
} from './calls.js';
import { HeldCalls } from './held-calls.js';
import type { GroupHost } from './host.js';
import type { Lineage } from './lineage.js';
import { Outbox } from './outbox.js';
import type { GroupConnection, GroupPeers, Identity } from './ports.js';
import { Prober, type ProberParts } from './prober.js';

/** The timeout of a call that carries messages to a member, in milliseconds. */
export const RAFT_CALL_MS = 2_000;

export interface MemberNetworkParts
  extends Pick<
    ProberParts,
    | 'isJoining'
    | 'staysAwake'
    | 'services'
    | 'unserved'
    | 'electionMs'
    | 'timers'
    | 'log'
    | 'linkedAt'
    | 'locate'
    | 'save'
  > {
  readonly identity: Identity;
  readonly reach: (replica: string, address: Address) => GroupConnection;
  readonly needsLinks: boolean;
  /** Called when a peer reports that the group was rescued without this member. */
  readonly onRetired: () => void;
  /** The group's current lineage, which a new member learns from its peers. */
  readonly lineage: () => Lineage;
  /** Called when a peer reports that another group has superseded this one. */
  readonly onSuperseded: (by: Lineage) => void;
}

/** Connects a member to its peers: carries consensus messages, forwards requests to the leader, and runs the probes. */
export class MemberNetwork implements GroupPeers {
  readonly #parts: MemberNetworkParts;
  readonly #order: OrderName;
  /** By replica. */
  readonly #connections = new Map<string, { readonly address: Address; readonly connection: GroupConnection }>();
  /** The connections of probes to addresses that are not in use. */
  readonly #probeConnections = new Set<GroupConnection>();
  readonly #held: HeldCalls;
  readonly #outbox: Outbox;
  readonly #prober: Prober;
  /** The peers with a poll in flight. */
  readonly #polled = new Set<MemberNumber>();
  #host: GroupHost | null = null;
  #isClosed = false;

  constructor(parts: MemberNetworkParts) {
    const { number: self, contacts, order = 'raft' } = parts.identity;
    this.#parts = parts;
    this.#order = order;
    this.#held = new HeldCalls(parts.timers);
    this.#outbox = new Outbox(this.#held, (to, member, messages, ended) => this.#deliver(to, member, messages, ended));
    this.#prober = new Prober({
      ...parts,
      self,
      stored: contacts,
      mayContact: (member) => !this.isUnlinked(member),
      send: (to, member, address, probe, done) => this.#probe(to, member, address, probe, done),
      onHiddenFrom: (peer) => this.#poll(peer),
    });
  }

  get addresses(): AddressBook {
    return this.#prober.addresses;
  }

  get mayQuiesce(): boolean {
    return this.#prober.mayQuiesce;
  }

  get missingServices(): readonly string[] {
    return this.#host === null ? [] : this.#prober.services.missing(this.#host);
  }

  /** The members that run an earlier release than this one. */
  get outdated(): readonly MemberNumber[] {
    return [...this.#prober.outdated].filter((number) => this.#host?.members.has(number) === true);
  }

  runsFewerServices(number: MemberNumber): boolean {
    return this.#host !== null && this.#prober.services.advantageOf(this.#host, number) < 0;
  }

  unservedAt(number: MemberNumber): number {
    return this.#prober.unservedAt(number);
  }

  /** Transfers leadership to a voter that can serve more SQL databases. Returns false if there is none. */
  yieldForDatabases(): boolean {
    return this.#prober.yieldForDatabases();
  }

  start(host: GroupHost): void {
    this.#host = host;
    this.#prober.start(host);
  }

  close(): void {
    this.#isClosed = true;
    this.#prober.stop();
    this.#held.release();
    for (const { connection } of this.#connections.values()) connection.close();
    for (const connection of this.#probeConnections) connection.close();
  }

  versionOf(number: MemberNumber): number | undefined {
    return this.#prober.versionOf(number);
  }

  send(to: MemberNumber, member: MemberEntry | null, messages: readonly Message[], version = 1): void {
    if (member !== null && this.isUnlinked(member)) return;
    const isPolling = this.#prober.reachability.reaches(to) === false && this.#held.has(to);
    this.#outbox.send(to, isPolling ? null : member, messages, this.#header(version));
  }

  propose(leader: MemberEntry, command: Uint8Array, budgetMs: number, done: Done<Answer>, since?: number): void {
    this.call('agree', leader, { ...decodeCommand(command), since, budgetMs } as ProposeRequest, budgetMs, done);
  }

  confirm(leader: MemberEntry, budgetMs: number, done: Done<number>): void {
    this.call('confirm', leader, undefined, budgetMs, done);
  }

  sql(leader: MemberEntry, request: SqlRequest, done: Done<SqlReply>): void {
    // The extra time lets the leader report why the request timed out.
    this.call('sql', leader, request, request.budgetMs + RAFT_CALL_MS, done);
  }

  read(leader: MemberEntry, request: NodeRequest, done: Done<NodeReply>): void {
    this.call('readNode', leader, request, request.budgetMs, done);
  }

  keep(leader: MemberEntry, client: string, budgetMs: number, done: Done<void>, user?: string): void {
    this.call('keepSession', leader, { client, user, budgetMs }, budgetMs, done);
  }

  call<Name extends GroupCallName>(
    name: Name,
    to: MemberEntry,
    request: GroupCalls[Name][0],
    timeoutMs: number,
    done: Done<GroupCalls[Name][1]>,
  ): void {
    const connection = this.connectionTo(to);
    if (connection === null) return done(fail(unlinkedError()));
    connection.call(name, request, timeoutMs, (outcome) => {
      if (outcome.ok || outcome.error.code !== 'ERR_DENIED') return done(outcome);
      // The peer refuses this member, not the client, which must fail over to another member.
      done(fail(new BaristaError('ERR_CONN', outcome.error.message, { cause: outcome.error })));
    });
  }

  /** The connection to a member; null if it must not be contacted. */
  connectionTo(member: MemberEntry): GroupConnection | null {
    if (this.#isClosed || this.isUnlinked(member)) return null;
    const { replica, address } = this.addresses.resolve(member);
    const known = this.#connections.get(replica);
    if (known !== undefined && isSameAddress(known.address, address)) return known.connection;
    const connection = this.#parts.reach(replica, address);
    this.#connections.set(replica, { address, connection });
    known?.connection.close();
    return connection;
  }

  /** True if members need a link to communicate, and there is none to this member. */
  isUnlinked(member: MemberEntry): boolean {
    return this.#parts.needsLinks && this.#parts.linkedAt(this.addresses.resolve(member).replica) === null;
  }

  /** Handles a peer's call. Unless it is a probe, the reply is held so that it can carry messages back. */
  receive({ sender, messages, probe }: RaftRequest, done: Done<RaftReply>): void {
    const error = this.#takeMessages(sender, messages);
    if (error !== null) return done(fail(error));
    if (probe !== undefined) {
      return done(succeed({ messages: new Uint8Array(), probe: this.#prober.answer(sender, probe) }));
    }
    const isReachable = this.#host?.members.has(sender) === true && this.#prober.reachability.reaches(sender) !== false;
    this.#held.hold(sender, isReachable, done);
  }

  #header(version: number): Header | null {
    return version === 1 && this.#order === 'raft' ? null : { version: Math.max(version, 2), order: this.#order };
  }

  #requestTo(receiver: MemberNumber, messages: Uint8Array): RaftRequest {
    const { id, number: sender } = this.#parts.identity;
    const { generation, ancestors } = this.#parts.lineage();
    return { id, sender, receiver, messages, generation, ancestors };
  }

  #deliver(receiver: MemberNumber, member: MemberEntry, messages: Uint8Array, ended: (isOk: boolean) => void): void {
    this.call('tell', member, this.#requestTo(receiver, messages), RAFT_CALL_MS, (outcome) => {
      this.#takeReply(receiver, member, outcome);
      if (outcome.ok) this.#prober.reached(receiver);
      ended(outcome.ok);
    });
  }

  #probe(receiver: MemberNumber, member: MemberEntry, at: Address, probe: Probe, done: Done<Probe | null>): void {
    const request = { ...this.#requestTo(receiver, encodeMessages([], this.#header(1))), probe };
    const replied: Done<RaftReply> = (outcome) => {
      this.#takeReply(receiver, member, outcome);
      done(outcome.ok ? succeed(outcome.value.probe ?? null) : outcome);
    };
    const { replica, address } = this.addresses.resolve(member);
    if (isSameAddress(at, address)) return this.call('tell', member, request, RAFT_CALL_MS, replied);
    const connection = this.#parts.reach(replica, at);
    this.#probeConnections.add(connection);
    connection.call('tell', request, RAFT_CALL_MS, (outcome) => {
      this.#probeConnections.delete(connection);
      connection.close();
      replied(outcome);
    });
  }

  /** Keeps a call open at a peer that cannot connect to this member, so that the peer's messages arrive as replies. */
  #poll(peer: MemberNumber): void {
    const member = this.#host?.isRunning === true ? this.#host.members.get(peer) : undefined;
    if (member === undefined || this.#polled.has(peer) || !this.#prober.reachability.isHiddenFrom(peer)) return;
    this.#polled.add(peer);
    this.#deliver(peer, member, encodeMessages([], this.#header(1)), (isOk) => {
      this.#polled.delete(peer);
      if (isOk) this.#poll(peer);
    });
  }

  #takeReply(from: MemberNumber, member: MemberEntry, outcome: Outcome<RaftReply>): void {
    if (this.#isClosed || this.isUnlinked(member)) return;
    if (outcome.ok && outcome.value.fencedBy !== undefined) return this.#parts.onSuperseded(outcome.value.fencedBy);
    if (outcome.ok && outcome.value.messages.length > 0) this.#takeMessages(from, outcome.value.messages);
    if (!outcome.ok && outcome.error.code === 'ERR_RETIRED') this.#parts.onRetired();
  }

  #takeMessages(from: MemberNumber, bytes: Uint8Array): BaristaError | null {
    let messages: readonly Message[];
    try {
      const { version, order } = decodeHeader(bytes) ?? { version: 1, order: 'raft' };
      if (version > GROUP_VERSION) {
        const message = `member ${from} uses group version ${version}, and this member reads up to ${GROUP_VERSION}`;
        return new BaristaError('ERR_GROUP', message, { advice: 'Upgrade this member.' });
      }
      if (order !== this.#order) {
        const message = `member ${from} uses --order ${order}, and this member uses ${this.#order}`;
        return new BaristaError('ERR_GROUP', message, { advice: 'barista group status names the member to replace.' });
      }
      messages = decodeMessages(bytes);
    } catch (thrown) {
      return new BaristaError('ERR_PROTOCOL', `malformed Raft messages: ${messageOf(thrown)}`);
    }
    if (messages.length > 0) this.#host?.receive(from, messages);
    if (messages.some(({ kind }) => kind === 'quiesce')) this.#prober.quietHeartbeat(from);
    return null;
  }
}

/** The error of a call to a member whose link has been removed. */
export function unlinkedError(): BaristaError {
  return new BaristaError('ERR_CONN', 'there is no link to that member');
}
