import { type Address, formatAddress, isSameAddress } from '../../base/address.js';
import type { Log } from '../../base/log.js';
import type { Done } from '../../base/outcome.js';
import { EDITION } from '../../base/release.js';
import type { Cancel, Timers } from '../../base/time.js';
import { GROUP_VERSION } from '../machine/group-codec.js';
import type { MemberEntry, MemberNumber } from '../raft/entry.js';
import { AddressBook } from './address-book.js';
import type { Probe } from './calls.js';
import type { GroupHost } from './host.js';
import type { Contacts, Locate } from './ports.js';
import { Reachability } from './reachability.js';
import { optionsOf, type Service, Services } from './services.js';

const ANY_HOST: readonly string[] = ['0.0.0.0', '::'];
/** The followers of a quiet group probe each other in one of this many rounds, which keeps their connections open. */
const QUIET_ROUNDS = 60;
/** The number of unserved databases that a member reports while it is out of service: more than a group can have. */
const ALL_DATABASES = 1_000;

export interface ProberParts {
  readonly self: MemberNumber;
  readonly stored: Contacts | undefined;
  /** True if the member was initialized or added by this process, not opened from disk. */
  readonly isJoining: boolean;
  /** True if this member never lets the group go quiet. */
  readonly staysAwake: boolean;
  readonly services: readonly Service[];
  /** Returns the number of SQL databases that this member could not serve as the leader. */
  readonly unserved: () => number;
  readonly electionMs: number;
  readonly timers: Timers;
  readonly log: Log;
  readonly linkedAt: (replica: string) => Address | null;
  readonly locate: Locate | undefined;
  /** False for a member that must not be contacted. */
  readonly mayContact: (member: MemberEntry) => boolean;
  /** Sends a probe to an address. A peer of version 1 acknowledges it without a probe of its own. */
  readonly send: (
    to: MemberNumber,
    member: MemberEntry,
    address: Address,
    probe: Probe,
    done: Done<Probe | null>,
  ) => void;
  /** Called while a peer reports that it cannot connect to this member. */
  readonly onHiddenFrom: (peer: MemberNumber) => void;
  readonly save: (contacts: Contacts, done: Done<void>) => void;
}

/**
 * Probes every other member once per two election timeouts. Probes spread the addresses of members that have moved,
 * the edition of each member and the version that it reads, its services, how many SQL databases it cannot serve, which members cannot be
 * reached, and whether the group may go quiet. They do not need a leader.
 */
export class Prober {
  readonly addresses: AddressBook;
  readonly reachability: Reachability;
  readonly services: Services;
  readonly #parts: ProberParts;
  readonly #versions: Map<MemberNumber, number>;
  /** The probes in flight, by member and address. True if the gossip changed after the probe was sent. */
  readonly #inFlight = new Map<string, boolean>();
  /** The peers whose last probe agreed that the group may go quiet. */
  readonly #agreeing = new Set<MemberNumber>();
  readonly #unserved = new Map<MemberNumber, number>();
  /** The peers whose last probe had a lower edition than this member's. */
  readonly outdated = new Set<MemberNumber>();
  #quietRounds = 0;
  /** The leader's heartbeats since the group went quiet. All followers have the same count. */
  #quietHeartbeats = 0;
  #host: GroupHost | null = null;
  #cancelRound: Cancel = () => undefined;
  #isDirty = false;
  #isLocating = false;
  #isLocated = false;

  constructor(parts: ProberParts) {
    this.#parts = parts;
    this.addresses = new AddressBook(parts.stored?.addresses ?? [], parts.linkedAt, () => this.#changed());
    this.reachability = new Reachability(parts.self);
    this.services = new Services(parts.services);
    this.#versions = new Map(parts.stored?.versions);
  }

  start(host: GroupHost): void {
    this.#host = host;
    this.#cancelRound = this.#parts.timers.after(0, () => this.#round(host));
  }

  stop(): void {
    this.#host = null;
    this.#cancelRound();
  }

  /** The version that a member has last reported; undefined if it has never been reached. */
  versionOf(number: MemberNumber): number | undefined {
    return number === this.#parts.self ? GROUP_VERSION : this.#versions.get(number);
  }

  /** True if every member agrees that the group may go quiet. */
  get mayQuiesce(): boolean {
    const members = [...(this.#host?.members.keys() ?? [])];
    return this.#agrees && members.every((number) => number === this.#parts.self || this.#agreeing.has(number));
  }

  /** A member that has just started knows no leader, so its first probe wakes the group before it would campaign. */
  get #agrees(): boolean {
    const hasLeader = this.#host !== null && this.#host.leader !== null;
    const isHealthy = this.reachability.unreachable.length === 0 && this.#parts.unserved() === 0;
    return hasLeader && !this.#parts.staysAwake && isHealthy;
  }

  /** The number of SQL databases that a peer could not serve as the leader, according to its last probe. */
  unservedAt(number: MemberNumber): number {
    return this.reachability.reaches(number) === false ? ALL_DATABASES : (this.#unserved.get(number) ?? 0);
  }

  /**
   * Transfers leadership to a voter that can serve more SQL databases. Each transfer interrupts the tree and the keys.
   * The successor must be strictly better, so leadership does not circle when every member has a database in trouble.
   */
  yieldForDatabases(): boolean {
    const host = this.#host;
    if (host === null) return false;
    const own = this.#parts.unserved();
    const better = [...host.members.keys()].filter(
      (number) =>
        this.services.runsSql(host, number) &&
        this.unservedAt(number) < own &&
        !this.reachability.isHarderToReach(number),
    );
    if (!host.transferLeadership(null, better)) return false;

    // The successor must know of this member's trouble before it looks for a successor itself.
    this.#spread();
    return true;
  }

  /** Handles a peer's probe, and returns the reply. */
  answer(from: MemberNumber, probe: Probe): Probe {
    const self = this.#host?.members.get(this.#parts.self);
    this.#receive(from, probe);
    if (self !== undefined && probe.dialed !== undefined) this.addresses.dialed(self, probe.dialed);
    return this.#ownProbe();
  }

  /** Reports that a call to a peer succeeded. A new or returning peer is probed without waiting for the next round. */
  reached(number: MemberNumber): void {
    if (this.reachability.reaches(number) !== true) this.#probe(number, false);
  }

  /**
   * Reports a heartbeat of a quiet group. Its response travels in the reply, so it does not show that followers can connect
   * to the leader. They take turns to test that, one after each heartbeat.
   */
  quietHeartbeat(leader: MemberNumber): void {
    const followers = [...(this.#host?.members.keys() ?? [])]
      .filter((number) => number !== leader)
      .sort((a, b) => a - b);
    this.#quietHeartbeats += 1;
    if (followers[this.#quietHeartbeats % followers.length] === this.#parts.self) this.#probe(leader, false);
  }

  #round(host: GroupHost): void {
    if (!host.isRunning) return;
    const { timers, electionMs } = this.#parts;
    this.#cancelRound = timers.after(2 * electionMs, () => this.#round(host));
    this.reachability.nextRound(host.members);
    this.#locate();
    for (const number of this.#duePeers(host)) this.#probe(number, false);
    this.#save();
    if (host.isLeader) this.#yieldLeadership(host);
  }

  /** Transfers leadership to a voter that runs more of the group's services, or that more members can reach. */
  #yieldLeadership(host: GroupHost): void {
    const { electionMs, log } = this.#parts;
    const { idleTimes: silences, members } = host;
    const advantageOf = (number: MemberNumber): number => this.services.advantageOf(host, number);
    const isEligible = (number: MemberNumber): boolean =>
      (silences.get(number) ?? electionMs) < electionMs && advantageOf(number) >= 0;
    // The leader accepts no writes until its successor has caught up.
    const matchOf = (number: MemberNumber): number => host.matches?.get(number) ?? 0;
    const [better] = [...members.keys()]
      .filter((number) => members.get(number)?.part === 'voter' && isEligible(number) && advantageOf(number) > 0)
      .sort((a, b) => matchOf(b) - matchOf(a));
    const successor = better ?? this.reachability.takeSuccessor(members, isEligible);
    if (successor === null) return;
    const { replica } = this.addresses.resolve(members.get(successor) as MemberEntry);
    const reason =
      better === undefined
        ? 'other members cannot connect to this leader'
        : `this leader was started without ${optionsOf(this.services.missing(host))}`;
    log.warn({ peer: replica }, `${reason}: transferring leadership to ${replica}`);
    host.transferLeadership(successor);
  }

  /** Counts a round, and returns the members to probe in it. */
  #duePeers({ isQuiet, leader, members }: GroupHost): readonly MemberNumber[] {
    if (!isQuiet) {
      this.#quietRounds = 0;
      this.#quietHeartbeats = 0;
      return [...members.keys()];
    }
    this.#quietRounds += 1;
    // The heartbeats, and the probes that follow them, test the connections from and to the leader.
    if (this.#quietRounds % QUIET_ROUNDS !== 0 || leader === this.#parts.self) return [];
    return [...members.keys()].filter((number) => number !== leader);
  }

  /** `hasUpdate`: if a probe is in flight, another one follows it. */
  #probe(number: MemberNumber, hasUpdate: boolean): void {
    const member = this.#host?.members.get(number);
    if (member === undefined || number === this.#parts.self || !this.#parts.mayContact(member)) return;
    this.#send(number, member, this.addresses.resolve(member).address, hasUpdate);
    if (this.reachability.reaches(number) === false) this.#tryAlternative(number, member);
  }

  #tryAlternative(number: MemberNumber, member: MemberEntry): void {
    const address = this.addresses.alternative(member);
    if (address !== null) this.#send(number, member, address, false);
  }

  #send(number: MemberNumber, member: MemberEntry, address: Address, hasUpdate: boolean, isRetry = false): void {
    const key = `${number} ${formatAddress(address)}`;
    const isFollowed = this.#inFlight.get(key);
    this.#inFlight.set(key, isFollowed !== undefined && (isFollowed || hasUpdate));
    if (isFollowed !== undefined) return;
    this.#parts.send(number, member, address, { dialed: address, ...this.#ownProbe() }, (outcome) => {
      const isStale = this.#inFlight.get(key) === true;
      this.#inFlight.delete(key);
      if (this.#host?.isRunning !== true) return;
      const { replica, address: inUse } = this.addresses.resolve(member);
      if (!outcome.ok) {
        if (!isSameAddress(address, inUse)) return;
        // A single failure may be that of an old connection, as after this process was suspended.
        if (!isRetry && this.reachability.reaches(number) === true)
          return this.#send(number, member, address, false, true);
        this.reachability.probed(number, false);
        return this.#tryAlternative(number, member);
      }
      if (!isSameAddress(address, inUse) && this.reachability.reaches(number) === false) {
        this.addresses.use(member, address);
        this.#parts.log.info({ peer: replica }, `member ${replica} is now reached at ${formatAddress(address)}`);
      }
      this.reachability.probed(number, true);
      this.#agreeing.delete(number);
      if (outcome.value === null) this.#setVersion(number, 1);
      else this.#receive(number, outcome.value);
      // The announced address stays in use if the link that led there is removed.
      if (isSameAddress(address, inUse)) this.addresses.confirm(member, address);
      if (!this.#isLocated) this.#locate();
      if (isStale) this.#probe(number, false);
    });
  }

  #ownProbe(): Probe {
    const addresses = this.#host === null ? [] : this.addresses.gossip(this.#host.members);
    const { unreachable } = this.reachability;
    const { services } = this.#parts;
    const unserved = this.#host?.isRunning === false ? ALL_DATABASES : this.#parts.unserved();
    const probe = {
      version: GROUP_VERSION,
      edition: EDITION,
      addresses,
      unreachable,
      mayQuiesce: this.#agrees,
      services,
    };
    return unserved === 0 ? probe : { unserved, ...probe };
  }

  #receive(from: MemberNumber, probe: Probe): void {
    const { version, edition = 0, addresses, unreachable, mayQuiesce, services, unserved = 0 } = probe;
    const members = this.#host?.members;
    if (members === undefined) return;
    if (this.addresses.merge(addresses, members, members.get(this.#parts.self))) this.#spread();
    if (!members.has(from)) return;
    this.#setVersion(from, version);
    if (edition < EDITION) this.outdated.add(from);
    else this.outdated.delete(from);
    this.services.reported(from, services);
    this.#unserved.set(from, unserved);
    if (mayQuiesce === true) this.#agreeing.add(from);
    else this.#agreeing.delete(from);
    this.reachability.reported(from, unreachable);
    if (this.reachability.isHiddenFrom(from)) this.#parts.onHiddenFrom(from);
  }

  #spread(): void {
    for (const number of this.#host?.members.keys() ?? []) this.#probe(number, true);
  }

  #setVersion(number: MemberNumber, version: number): void {
    if (this.#versions.get(number) === version) return;
    this.#versions.set(number, version);
    this.#changed();
  }

  /** Finds this member's own address, and announces it if it has changed. */
  #locate(): void {
    const { locate, self, isJoining } = this.#parts;
    const entry = this.#host?.members.get(self);
    if (locate === undefined || entry === undefined || this.#isLocating) return;
    const located: Done<Address> = (outcome) => {
      this.#isLocating = false;
      if (!outcome.ok || ANY_HOST.includes(outcome.value.host)) return;
      const hasMoved = this.addresses.locate(entry, outcome.value, isJoining && !this.#isLocated);
      this.#isLocated = true;
      if (hasMoved) this.#spread();
    };
    this.#isLocating = true;
    locate(null, (outcome) => {
      const peer = outcome.ok && ANY_HOST.includes(outcome.value.host) ? this.#peerToLocateFrom() : null;
      if (peer === null) located(outcome);
      else locate(peer, located);
    });
  }

  /** A member that listens on all interfaces needs a connection to find its address: once, and when a peer loses it. */
  #peerToLocateFrom(): Address | null {
    const { reachability } = this;
    const peers = [...(this.#host?.members ?? [])].filter(([number]) => reachability.reaches(number) === true);
    const peer =
      peers.find(([number]) => reachability.isHiddenFrom(number)) ?? (this.#isLocated ? undefined : peers[0]);
    return peer === undefined ? null : this.addresses.resolve(peer[1]).address;
  }

  #changed(): void {
    if (!this.#isDirty) this.#parts.timers.soon(() => this.#save());
    this.#isDirty = true;
  }

  /** Stores the contacts if they have changed. A failed write is retried in the next round. */
  #save(): void {
    const host = this.#host;
    if (!this.#isDirty || host?.isRunning !== true) return;
    this.#isDirty = false;
    const versions = [...this.#versions].filter(([number]) => host.members.has(number));
    this.#parts.save({ addresses: this.addresses.stored(host.members), versions }, (outcome) => {
      this.#isDirty ||= !outcome.ok;
    });
  }
}
