import { pickOf, type Random } from '../../../base/random.js';
import type { GroupMember, GroupStatus } from '../../../group/host/calls.js';
import { GROUP_LIMITS, type GroupLimits } from '../../../group/host/limits.js';
import { CACHED_BYTES_MAX } from '../../../group/machine/sql-state.js';
import type { MemberNumber, MemberRole } from '../../../group/raft/entry.js';
import type { Recorder } from '../recorder.js';
import type { Scheduler } from '../scheduler.js';
import type { SimMachine } from '../sim-machine.js';
import { GROUP_NAME } from '../sim-machine.js';

/** The polling interval in milliseconds. */
const POLL_MS = 2_000;

/** Draws the limits of all members. Small ones trigger behaviour that otherwise takes many changes. */
export function drawLimits(random: Random): GroupLimits {
  const pick = (values: readonly number[]): number => pickOf(values, random);
  const electionMs = pick([2_000, 10_000, 20_000]);
  return {
    ...GROUP_LIMITS,
    electionMs,
    heartbeatMs: electionMs / 10,
    idleMs: electionMs,
    messageBytes: pick([200, 5_000, 1024 * 1024]),
    messagesMax: pick([1, 4, 32]),
    entriesKept: pick([10, 100, 10_000]),
    chunkBytes: pick([100, 2_000, 1024 * 1024]),
    // Most runs evict a client after a few others.
    state: { clientsMax: pick([1, 3, 100_000]), sqlBytesMax: pick([0, 2_000, CACHED_BYTES_MAX]) },
  };
}

export interface GroupOperatorParts {
  readonly scheduler: Scheduler;
  readonly recorder: Recorder;
  readonly machines: () => readonly SimMachine[];
}

/**
 * Simulates an operator with `barista group`: initializes the group, adds and removes members, replaces those that have
 * lost their data, and transfers leadership. It polls the group, and makes one change at a time.
 */
export class GroupOperator {
  readonly #parts: GroupOperatorParts;
  /** The intended role of each replica that should be a member. */
  readonly #wanted = new Map<string, 'voter' | 'witness'>();
  #numbers = 0;
  /** The initial members; null until the group is initialized. */
  #initialMembers: readonly GroupMember[] | null = null;
  /** True once the group has had a leader. From then on a member without group data has lost it, and is replaced. */
  #hasLed = false;
  #leader: string | null = null;
  /** The log index of the last membership change. */
  #changedAt = 0;
  #wasQuiet = false;

  constructor(parts: GroupOperatorParts) {
    this.#parts = parts;
    this.#poll();
  }

  want(replica: string, part: 'voter' | 'witness' | 'none'): void {
    if (part === 'none') this.#wanted.delete(replica);
    else this.#wanted.set(replica, part);
    if (this.#initialMembers !== null) this.#parts.recorder.fault('member-change');
  }

  /** True if at least one voter is intended. */
  get isWanted(): boolean {
    return [...this.#wanted.values()].includes('voter');
  }

  /** Transfers leadership to a member, once the group has a leader to ask. */
  wantLeader(replica: string): void {
    this.#leader = replica;
  }

  /**
   * The leader and its status; null if there is none. A sleeping machine is unreachable, and a leader that has applied
   * less than another member is ignored as deposed.
   */
  get state(): { readonly leader: SimMachine; readonly status: GroupStatus } | null {
    const answers = this.#parts.machines().flatMap((machine) => {
      const status = machine.group?.host == null || machine.host.process.isAsleep ? null : machine.groupStatus;
      return status === null ? [] : [{ leader: machine, status }];
    });
    const applied = Math.max(...answers.map(({ status }) => status.applied));
    const isLatest = (answer: (typeof answers)[number]): boolean =>
      answer.status.applied === applied && answer.leader.group?.host?.isLeader === true;
    return answers.find(isLatest) ?? null;
  }

  /**
   * True if a quorum of disks survives the loss of this member's data. A group that has lost its quorum promises
   * nothing.
   */
  mayLose(machine: SimMachine): boolean {
    const { state } = this;
    if (state === null) return false;
    this.#hasLed = true;
    const counted = state.status.members.filter(({ part }) => part !== 'learner');
    const whole = counted.filter(({ replica, number }) => {
      const other = this.#parts.machines().find(({ id }) => id === replica);
      return other !== machine && other?.data.groupNumber === number && !other.data.isGroupDamaged;
    });
    return whole.length > counted.length / 2;
  }

  /** True if the membership and the roles are as intended. */
  get isDone(): boolean {
    const members = this.state?.status.members;
    return (
      members?.length === this.#wanted.size &&
      members.every(({ replica, part, number }) => {
        const machine = this.#parts.machines().find(({ id }) => id === replica);
        return this.#wanted.get(replica) === part && machine?.data.groupNumber === number;
      })
    );
  }

  #poll(): void {
    const isQuiet = this.#parts.machines().some(({ group }) => group?.host?.isQuiet === true);
    if (isQuiet && !this.#wasQuiet) this.#parts.recorder.fault('group-quiet');
    this.#wasQuiet = isQuiet;
    this.#reconcile();
    this.#parts.scheduler.after(POLL_MS, () => this.#poll());
  }

  #reconcile(): void {
    if (this.#initialMembers === null) return this.#initialize();
    const { state } = this;
    if (state === null) return this.#hasLed ? undefined : this.#retryInitialize(this.#initialMembers);
    this.#hasLed = true;
    const { leader, status } = state;
    const { members, applied, last = applied } = status;
    // The last change may be lost with its leader, and a removed member may still be needed.
    if (applied < Math.min(this.#changedAt, last)) return;
    const next = this.#nextMembers(status);
    if (next !== null) {
      leader.ask(() =>
        leader.group?.changeMembers(next, (outcome) => {
          if (outcome.ok) this.#changedAt = outcome.value;
        }),
      );
      return;
    }
    const successor = members.find(({ replica }) => replica === this.#leader);
    this.#leader = null;
    if (successor === undefined || successor.part !== 'voter' || successor.replica === leader.id) return;
    this.#parts.recorder.fault('hand-over');
    leader.ask(() => leader.group?.handOver(successor.number, () => undefined));
  }

  /** Initializes the group once all its initial members run. */
  #initialize(): void {
    const machines = this.#parts.machines().filter(({ id }) => this.#wanted.has(id));
    if (machines.length === 0 || machines.some(({ group }) => group === null)) return;
    const members = machines.map((machine) => this.#memberOn(machine, this.#wanted.get(machine.id) as MemberRole));
    this.#initialMembers = members;
    this.#retryInitialize(members);
  }

  /** Retries the initialization where it has failed, as on a full disk. Initialized replicas are left alone. */
  #retryInitialize(members: readonly GroupMember[]): void {
    for (const { replica, number } of members) {
      const machine = this.#parts.machines().find(({ id }) => id === replica);
      if (machine?.data.groupNumber === null && !machine.data.isAside) this.#initializeOn(machine, number, members);
    }
  }

  #memberOn({ id, host }: SimMachine, part: MemberRole): GroupMember {
    this.#numbers += 1;
    return { number: this.#numbers, part, replica: id, address: host.address };
  }

  #initializeOn(machine: SimMachine, number: MemberNumber, members: readonly GroupMember[]): void {
    const { group } = machine;
    const request = { group: GROUP_NAME, id: GROUP_NAME, number, members };
    if (group !== null) machine.ask(() => group.found(request, () => undefined));
  }

  /** The membership after the next change; null if there is nothing to change. */
  #nextMembers({ members, progress, applied }: GroupStatus): readonly GroupMember[] | null {
    const machines = new Map(this.#parts.machines().map((machine) => [machine.id as string, machine]));
    for (const { replica, number, part } of members) {
      const machine = machines.get(replica);
      const wanted = this.#wanted.get(replica);
      // A replica that temporarily runs on another data directory is not replaced.
      const isLost =
        machine?.data.isAside === false &&
        machine.isRunning &&
        (machine.data.groupNumber !== number || machine.groupStatus?.fault === 'ERR_CORRUPT');
      const isOther = wanted !== undefined && part !== wanted && !(part === 'learner' && wanted === 'voter');
      if (isLost || isOther || wanted === undefined) {
        const others = members.filter((member) => member.number !== number);
        if (others.some((other) => other.part === 'voter')) return others;
        // The last voter leaves only once there is another.
        continue;
      }
      const held = progress.find((member) => member.number === number)?.index ?? 0;
      if (part !== 'learner' || held < applied) continue;
      return members.map((member) => (member.number === number ? { ...member, part: 'voter' } : member));
    }
    for (const [replica, wanted] of this.#wanted) {
      const machine = machines.get(replica);
      if (members.some((member) => member.replica === replica) || machine?.group == null || machine.data.isAside)
        continue;
      if (machine.data.groupNumber !== null) {
        // It was a member before, and its votes and entries belong to its old number.
        const { group } = machine;
        if (machine.data.isGroupDamaged) machine.forgetGroup();
        else machine.ask(() => group.leave(GROUP_NAME, () => undefined));
        continue;
      }
      const added = this.#memberOn(machine, wanted === 'voter' ? 'learner' : wanted);
      this.#initializeOn(machine, added.number, members);
      return [...members, added];
    }
    return null;
  }
}
