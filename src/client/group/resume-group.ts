import { randomUUID } from 'node:crypto';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { type Done, succeed } from '../../base/outcome.js';
import type { DormantState, GroupCallName, GroupCalls, GroupMember, GroupStatus } from '../../group/host/calls.js';
import { indexAfterLoss } from '../../group/host/continuation.js';
import { joinError } from '../../group/host/joining.js';
import { isBehind, isSamePosition, type Position } from '../../group/raft/entry.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import type { Deadline } from '../session/deadline.js';

/** The milliseconds between two polls of the new group. */
const POLL_MS = 50;

/** A future member of the new group. */
export interface InitialMember extends Pick<GroupMember, 'replica' | 'address'> {
  readonly connection: ReplicaConnection;
  readonly status: GroupStatus;
}

type Holder = InitialMember & { readonly dormant: DormantState };

/**
 * Initializes a group from the dormant data of some replicas. The most recent log becomes the group's log. Copies with
 * the same configuration keep their logs and databases; all other replicas join as new members.
 */
export async function resumeGroup(initialMembers: readonly InitialMember[], deadline: Deadline): Promise<void> {
  const holders = initialMembers.flatMap((initial): Holder[] =>
    initial.status.dormant === undefined ? [] : [{ ...initial, dormant: initial.status.dormant }],
  );
  const { best, copies } = planOf(holders);
  const group = new NewGroup(initialMembers, deadline);
  const { id, last } = best.dormant;
  const epoch = Math.max(...holders.map(({ dormant }) => dormant.epoch)) + 1;
  const index = indexAfterLoss(last, Date.now() * 1_000);
  const resume = (holder: Holder, members: readonly GroupMember[]): Promise<void> => {
    const isCurrent = !isWitness(holder) && isSamePosition(endOf(holder), endOf(best));
    return group.ask(holder, 'resume', { id, newId: group.id, epoch, members, index, isCurrent });
  };
  const members = [best, ...copies].map((holder): GroupMember => {
    const { replica, address, dormant } = holder;
    return { number: dormant.number, part: isWitness(holder) ? 'witness' : 'voter', replica, address };
  });
  const joining = initialMembers.filter((initial) => !members.some(({ replica }) => replica === initial.replica));
  const partOf = ({ replica }: InitialMember): 'voter' | 'witness' =>
    holders.some((holder) => holder.replica === replica && isWitness(holder)) ? 'witness' : 'voter';
  // The first leader chooses the PostgreSQL database, so it must know every replica that has one from the start.
  const hasPostgres = initialMembers.some(({ status }) => status.postgres !== undefined);
  // A replica that has just started does not report its PostgreSQL yet.
  const hasDatabase = ({ status }: InitialMember): boolean =>
    status.postgres?.hasData ?? (hasPostgres && status.dormant !== undefined);
  const firstNumber = unusedNumber(members);
  const learners = joining
    .filter((initial) => hasDatabase(initial) && partOf(initial) === 'voter')
    .map(({ replica, address }, i): GroupMember => ({ number: firstNumber + i, part: 'learner', replica, address }));
  await resume(best, [...members, ...(best.dormant.isBackup ? learners : [])]);
  // A bare majority cannot elect a leader without the vote of `best`, so the first leader has its log.
  const needed = Math.floor(members.length / 2);
  for (const copy of copies.slice(0, needed)) await resume(copy, []);
  await group.until(() => true);
  for (const copy of copies.slice(needed)) await resume(copy, []);
  for (const initial of joining) await group.add(initial, partOf(initial));
}

/** As with `barista group add`, a number from the clock was never used before. */
function unusedNumber(members: readonly GroupMember[]): number {
  return Math.max(Date.now(), ...members.map((member) => member.number + 1));
}

/** Chooses the most recent log, and the copies that can resume beside it. Throws if acknowledged writes could be lost. */
function planOf(holders: readonly Holder[]): { readonly best: Holder; readonly copies: readonly Holder[] } {
  if (new Set(holders.map(({ dormant }) => `${dormant.isBackup} ${dormant.id}`)).size > 1) {
    const message = `${holders.map(({ replica }) => replica).join(', ')} hold dormant data of different origins`;
    throw refusal(message, 'Omit the replicas whose data you do not want, and add them later with barista group add.');
  }
  const [best] = holders.filter((holder) => !isWitness(holder)).sort((a, b) => (isBehind(endOf(a), endOf(b)) ? 1 : -1));
  if (best === undefined) throw refusal('only witnesses have dormant data', 'Also specify a member that has data.');
  if (best.dormant.isBackup) return { best, copies: [] };
  const counted = best.dormant.members.filter(({ part }) => part !== 'learner');
  const named = counted.flatMap(({ number }) => {
    const isUsable = (holder: Holder): boolean =>
      holder.dormant.number === number && !isBehind(endOf(best), endOf(holder));
    return [best, ...holders].find(isUsable) ?? [];
  });
  if (named.length <= counted.length / 2) {
    const message = `the replicas hold copies of only ${named.length} of the group's ${counted.length} members`;
    const advice =
      'Specify a majority. If the other members are running: barista group replace. If they are lost: barista group rescue.';
    throw refusal(message, advice);
  }
  // A copy with another configuration would count the votes differently.
  const copies = named.filter((holder) => holder !== best && configurationOf(holder) === configurationOf(best));
  return { best, copies };
}

function endOf({ dormant }: Holder): Position {
  return { index: dormant.last, epoch: dormant.lastEpoch };
}

function isWitness({ dormant }: Holder): boolean {
  return dormant.members.find(({ number }) => number === dormant.number)?.part === 'witness';
}

function configurationOf({ dormant }: Holder): string {
  return dormant.members
    .map(({ number, part }) => `${number} ${part}`)
    .sort()
    .join();
}

function refusal(message: string, advice: string): BaristaError {
  return new BaristaError('ERR_GROUP', message, { advice: `Nothing was changed. ${advice}` });
}

/** The group being initialized. All its members are in `#initialMembers`. */
class NewGroup {
  readonly id: string = randomUUID();
  readonly #initialMembers: readonly InitialMember[];
  readonly #deadline: Deadline;

  constructor(initialMembers: readonly InitialMember[], deadline: Deadline) {
    this.#initialMembers = initialMembers;
    this.#deadline = deadline;
  }

  ask<Name extends GroupCallName>(
    { connection }: InitialMember,
    name: Name,
    request: GroupCalls[Name][0],
  ): Promise<GroupCalls[Name][1]> {
    return this.#deadline.run('found', (done) =>
      connection.call(name, request, this.#deadline.leftMs, done as Done<never>),
    );
  }

  /** Waits for a leader that a quorum confirms and whose status satisfies `isReady`. Returns it with that status. */
  async until(isReady: (status: GroupStatus) => boolean): Promise<InitialMember> {
    for (; ; await this.#pause()) {
      for (const initial of this.#initialMembers) {
        const status = await this.ask(initial, 'groupState', undefined);
        if (status.id !== this.id || status.leader !== status.number || !isReady(status)) continue;
        if (await succeeds(this.ask(initial, 'confirm', undefined))) return { ...initial, status };
      }
    }
  }

  /** Adds a replica. A voter joins as a learner, and is promoted when it has caught up. */
  async add(initial: InitialMember, part: 'voter' | 'witness'): Promise<void> {
    const { status } = await this.until(() => true);
    const { group, members, order = 'raft' } = status;
    const { replica, address } = initial;
    const error = joinError(status, initial.status, `replica ${replica}`);
    if (error !== null) throw error;
    const number = members.find((member) => member.replica === replica)?.number ?? unusedNumber(members);
    await this.ask(initial, 'found', { group, id: this.id, number, members, order });
    if (part === 'voter') {
      await this.#set({ number, part: 'learner', replica, address });
      await this.until(({ progress, applied }) =>
        progress.some((one) => one.number === number && one.index >= applied),
      );
    }
    await this.#set({ number, part, replica, address });
  }

  /** Adds or changes a member, and waits until the change is committed. */
  async #set(member: GroupMember): Promise<void> {
    for (; ; await this.#pause()) {
      const leader = await this.until(() => true);
      const { members, applied, last = applied } = leader.status;
      if (members.some(({ number, part }) => number === member.number && part === member.part)) {
        await this.until((status) => status.applied >= Math.min(last, status.last ?? last));
        return;
      }
      const others = members.filter(({ number }) => number !== member.number);
      await succeeds(this.ask(leader, 'changeMembers', [...others, member]));
    }
  }

  #pause(): Promise<void> {
    return this.#deadline.run<void>('found', (done) => setTimeout(done, POLL_MS, succeed(undefined)));
  }
}

/** False if the call was refused because leadership or membership is changing. */
function succeeds(call: Promise<unknown>): Promise<boolean> {
  return call.then(
    () => true,
    (thrown: unknown) => {
      if (['ERR_GROUP', 'ERR_NO_MAJORITY'].includes(toBaristaError(thrown).code)) return false;
      throw thrown;
    },
  );
}
