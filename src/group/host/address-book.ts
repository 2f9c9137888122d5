import { type Address, isSameAddress } from '../../base/address.js';
import type { MemberEntry, Members } from '../raft/entry.js';
import type { GroupMember, MemberAddress } from './calls.js';

/** The highest move count that the wire carries. */
const MOVES_MAX = 0x7fff_ffff;

/** An announced address, as a member stores it. */
export interface StoredAddress extends MemberAddress {
  /** True if the address is used instead of the configured one. */
  readonly isPreferred: boolean;
}

/** A replica and the address at which it is reached. */
export type Located = Pick<GroupMember, 'replica' | 'address'>;

/**
 * Resolves members to addresses. A member has a configured address: that of the store's link to it, or else the one in
 * the log. After a move it also has an announced address, which members gossip without needing a quorum. The announced
 * address is used only after the configured one has failed, so host names and forwarded ports stay in use. Likewise, the
 * address in the log replaces a link that has failed, because a link outlives the move or replacement of a member.
 */
export class AddressBook {
  readonly #linkedAt: (replica: string) => Address | null;
  readonly #onChange: () => void;
  /** The parsed member names of the log. */
  readonly #logged = new Map<string, Located>();
  /** By replica. A member's own record with `moves` 0 is its original listen address, and is not announced. */
  readonly #records: Map<string, StoredAddress>;
  /** The replicas that have answered at the address in the log, instead of that of their link. */
  readonly #staleLinks = new Set<string>();

  constructor(stored: readonly StoredAddress[], linkedAt: (replica: string) => Address | null, onChange: () => void) {
    this.#records = new Map(stored.map((record) => [record.replica, record]));
    this.#linkedAt = linkedAt;
    this.#onChange = onChange;
  }

  /** The replica of a member, and the address to dial. */
  resolve(member: MemberEntry): Located {
    const { replica } = this.#parse(member);
    const record = this.#records.get(replica);
    return { replica, address: record?.isPreferred === true ? record.address : this.#configured(member) };
  }

  /** The address to try if the one in use fails; null if there is no other. */
  alternative(member: MemberEntry): Address | null {
    const record = this.#records.get(this.#parse(member).replica);
    const configured = this.#configured(member);
    if (record !== undefined && !isSameAddress(record.address, configured))
      return record.isPreferred ? configured : record.address;
    const { replica, address: logged } = this.#parse(member);
    return [this.#linkedAt(replica) ?? logged, logged].find((other) => !isSameAddress(other, configured)) ?? null;
  }

  /** Switches to an address at which the member has answered. */
  use(member: MemberEntry, address: Address): void {
    const { replica, address: logged } = this.#parse(member);
    const linked = this.#linkedAt(replica);
    if (linked === null || isSameAddress(address, linked)) this.#staleLinks.delete(replica);
    else if (isSameAddress(address, logged)) this.#staleLinks.add(replica);
    const record = this.#records.get(replica);
    if (record === undefined) return;
    const isPreferred = isSameAddress(record.address, address);
    if (isPreferred !== record.isPreferred) this.#set({ ...record, isPreferred });
  }

  /** Prefers the announced address if it is the one at which the member has answered. */
  confirm(member: MemberEntry, address: Address): void {
    const record = this.#records.get(this.#parse(member).replica);
    if (record !== undefined && isSameAddress(record.address, address)) this.use(member, address);
  }

  /** Records that a peer reached this member at an address. If that is the one in the log, it is still valid. */
  dialed(self: MemberEntry, address: Address): void {
    if (isSameAddress(address, this.#parse(self).address)) this.use(self, address);
  }

  /**
   * Records this member's own address, and returns true if it has moved. `isJoining`: the operator has just supplied the
   * address in the log, so a different listen address is a forwarded port, not a move.
   */
  locate(self: MemberEntry, address: Address, isJoining: boolean): boolean {
    const { replica, address: logged } = this.#parse(self);
    const record = this.#records.get(replica);
    if (isSameAddress(address, record?.address ?? logged)) return false;
    const moves = isJoining && record === undefined ? 0 : nextMove(record?.moves ?? 0);
    this.#set({ replica, address, moves, isPreferred: moves > 0 });
    return moves > 0;
  }

  /** Merges gossiped addresses, and returns true if any was new. */
  merge(gossip: readonly MemberAddress[], members: Members, self: MemberEntry | undefined): boolean {
    const replicas = this.#replicasOf(members);
    let isChanged = false;
    for (const { replica, address, moves } of gossip) {
      const record = this.#records.get(replica);
      const known = record?.moves ?? 0;
      if (!replicas.has(replica) || moves < known) continue;
      if (self !== undefined && replica === this.#parse(self).replica) {
        // A data directory that was restored has forgotten later moves. Its address must supersede them.
        const own = record ?? { ...this.#parse(self), isPreferred: false };
        if (isSameAddress(address, own.address) || known === MOVES_MAX) continue;
        this.#set({ ...own, moves: nextMove(moves) });
      } else if (moves > known) this.#set({ replica, address, moves, isPreferred: record?.isPreferred ?? false });
      else continue;
      isChanged = true;
    }
    return isChanged;
  }

  /** The records of the given members, to be stored. */
  stored(members: Members): readonly StoredAddress[] {
    const replicas = this.#replicasOf(members);
    return [...this.#records.values()].filter(({ replica }) => replicas.has(replica));
  }

  /** The announced addresses of the given members. */
  gossip(members: Members): readonly MemberAddress[] {
    return this.stored(members).flatMap(({ replica, address, moves }) =>
      moves > 0 ? [{ replica, address, moves }] : [],
    );
  }

  /** Converts a membership change for the log. An announced address does not overwrite a logged one, such as a host name. */
  toLog(next: readonly GroupMember[], current: Members): Members {
    return membersOf(
      next.map((member) => {
        const entry = current.get(member.number);
        const announced = this.#records.get(member.replica)?.address;
        if (entry === undefined || announced === undefined || !isSameAddress(announced, member.address)) return member;
        return { ...member, address: this.#parse(entry).address };
      }),
    );
  }

  #set(record: StoredAddress): void {
    this.#records.set(record.replica, record);
    this.#onChange();
  }

  #configured(member: MemberEntry): Address {
    const { replica, address } = this.#parse(member);
    return this.#staleLinks.has(replica) ? address : (this.#linkedAt(replica) ?? address);
  }

  #replicasOf(members: Members): ReadonlySet<string> {
    return new Set([...members.values()].map((member) => this.#parse(member).replica));
  }

  #parse(member: MemberEntry): Located {
    let located = this.#logged.get(member.name);
    if (located === undefined) {
      located = parseMember(member);
      this.#logged.set(member.name, located);
    }
    return located;
  }
}

/** Decodes the name of a member in the log. */
export function parseMember({ name }: MemberEntry): Located {
  const [replica, host, port] = JSON.parse(name) as readonly [string, string, number];
  return { replica, address: { host, port } };
}

/** The members in the form of the log, where a name encodes the replica and its address. */
export function membersOf(members: readonly GroupMember[]): Members {
  return new Map(
    members.map(({ number, part, replica, address: { host, port } }) => [
      number,
      { part, name: JSON.stringify([replica, host, port]) },
    ]),
  );
}

function nextMove(moves: number): number {
  return Math.min(moves + 1, MOVES_MAX);
}
