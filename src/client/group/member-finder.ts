import { type Address, formatAddress } from '../../base/address.js';
import { BaristaError } from '../../base/errors.js';
import type { GroupMember, GroupStatus } from '../../group/host/calls.js';
import { successorAmong } from './fencing.js';
import type { GroupReport } from './group-report.js';

interface Found {
  readonly address: Address;
  readonly own: GroupStatus;
}

/**
 * Locates the members of a group from the command's machine. It tries each member's registered address and the
 * addresses of `--at`, since the registered one may be stale or private.
 */
export class MemberFinder {
  readonly #given: readonly Address[];
  readonly #stateAt: (address: Address) => Promise<GroupStatus>;
  /** By group id and member number. */
  readonly #known = new Map<string, Address>();

  constructor(given: readonly Address[], stateAt: (address: Address) => Promise<GroupStatus>) {
    this.#given = given;
    this.#stateAt = stateAt;
  }

  /**
   * Returns an address at which the member responds. If there is none, rejects with the error from its registered
   * address.
   */
  async addressOf(member: GroupMember, id: string | null): Promise<Address> {
    const key = `${id} ${member.number}`;
    const known = this.#known.get(key);
    if (known !== undefined) return known;
    const found = await this.#firstOf([member.address, ...this.#given], member, id);
    if (found === null) {
      await this.#stateAt(member.address);
      return member.address;
    }
    this.#known.set(key, found.address);
    return found.address;
  }

  /** Asks all members that `state` lists, except the revoked ones: the request would give them the caller's token. */
  async report(state: GroupStatus): Promise<GroupReport> {
    const first = await this.#ask(state);
    // Only the leader knows the progress of the others, and it may know newer addresses.
    const [leader] = [...first.answers.values()]
      .filter(({ id, leader, number }) => id === state.id && leader !== null && leader === number)
      // A leader that was cut off may not have stepped down yet.
      .sort((a, b) => (b.lastEpoch ?? 0) - (a.lastEpoch ?? 0));
    if (leader === undefined) return first;
    const isSame = addressesOf(leader) === addressesOf(state) && `${leader.revoked}` === `${state.revoked}`;
    return isSame ? { ...first, state: leader } : this.#ask(leader, state.revoked);
  }

  /** `avoided` are members that another replica has reported as revoked. */
  async #ask(state: GroupStatus, avoided: readonly number[] = []): Promise<GroupReport> {
    const revoked = [...(state.revoked ?? []), ...avoided];
    const answers = new Map<number, GroupStatus>();
    const elsewhere = new Map<number, Address>();
    const seen = new Map<string, Found>();
    const rejections = new Map<number, string>();
    const stateAt = async (address: Address, member?: number): Promise<GroupStatus | null> => {
      const own = await this.#stateAt(address).catch((thrown) => {
        if (member !== undefined && thrown instanceof BaristaError && thrown.code === 'ERR_TLS')
          rejections.set(member, thrown.message);
        return null;
      });
      if (own !== null) seen.set(formatAddress(address), { address, own });
      return own;
    };
    const ask = async (member: GroupMember): Promise<void> => {
      if (revoked.includes(member.number)) return;
      const given = this.#firstOf(this.#given, member, state.id);
      const own = await stateAt(member.address, member.number);
      const isThere = own?.id === state.id && own.number === member.number;
      const found = isThere ? null : await given;
      if (found !== null) {
        answers.set(member.number, found.own);
        rejections.delete(member.number);
        elsewhere.set(member.number, found.address);
      } else if (own !== null && (isThere || !isMemberOf(own, state))) answers.set(member.number, own);
    };
    await Promise.all([...state.members.map(ask), ...this.#given.map((address) => stateAt(address))]);
    return { state, answers, elsewhere, rejections, ...otherGroups(state, [...seen.values()]) };
  }

  #firstOf(addresses: readonly Address[], { number }: GroupMember, id: string | null): Promise<Found | null> {
    const check = async (address: Address): Promise<Found> => {
      const own = await this.#stateAt(address);
      return own.id === id && own.number === number ? { address, own } : Promise.reject();
    };
    return Promise.any(addresses.map(check)).catch(() => null);
  }
}

/** Classifies the replicas that responded, but belong to another group than `state`. */
function otherGroups(
  state: GroupStatus,
  seen: readonly Found[],
): Pick<GroupReport, 'foreign' | 'former' | 'successorAt'> {
  const states = seen.map(({ own }) => own);
  const former = seen.filter(({ own }) => own.fencedBy !== undefined || successorAmong(states, own) !== undefined);
  const successor = seen.find(({ own }) => own.id !== null && successorAmong([own], state) !== undefined);
  const isForeign = ({ own }: Found): boolean => own.group === state.group && own.id !== null && own.id !== state.id;
  return {
    foreign: seen
      .filter((one) => state.id !== null && isForeign(one) && !former.includes(one))
      .map(({ address }) => address),
    former: former.map(({ address, own }) => ({ address, isFenced: own.fencedBy !== undefined })),
    ...(successor === undefined ? {} : { successorAt: successor.address }),
  };
}

function isMemberOf({ id, number }: GroupStatus, group: GroupStatus): boolean {
  return id === group.id && group.members.some((member) => member.number === number);
}

function addressesOf({ members }: GroupStatus): string {
  return members.map(({ number, address }) => `${number}=${formatAddress(address)}`).join();
}
