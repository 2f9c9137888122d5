import { BaristaError } from '../../../../src/base/errors.js';
import { type Done, fail, succeed } from '../../../../src/base/outcome.js';
import { pickOf } from '../../../../src/base/random.js';
import type { Group, GroupView, PeerReply } from '../../../../src/group/postgres/failover/ports.js';
import type { PrimaryRecord, StoredRecord } from '../../../../src/group/postgres/failover/record.js';
import type { Environment } from './environment.js';
import type { Machine, Process } from './machine.js';

const NO_QUORUM = new BaristaError('ERR_NO_MAJORITY', 'the group has no reachable leader');

/** A committed state of the group. */
interface Entry {
  readonly record: StoredRecord | null;
  readonly voters: readonly number[];
}

/**
 * Models a consensus group as a linearizable register. A member applies changes late, sees an old state after a restart,
 * and believes in a deposed leader for a while. Replies are delayed and lost.
 */
export class ModelGroup {
  readonly #world: Environment<Machine>;
  readonly #log: Entry[];
  #leader: Machine | null = null;

  constructor(world: Environment<Machine>, voters: readonly number[]) {
    this.#world = world;
    this.#log = [{ record: null, voters }];
  }

  get committed(): Entry {
    return this.#log.at(-1) as Entry;
  }

  /** Commits a change that an operator makes. Returns false if the group has no leader. */
  change({ record, voters = this.committed.voters }: { record?: PrimaryRecord; voters?: readonly number[] }): boolean {
    if (this.#leader === null || !this.#hasQuorum(this.#leader)) return false;
    const stored = record === undefined ? this.committed.record : { ...record, version: this.#log.length };
    this.#log.push({ record: stored, voters });
    return true;
  }

  /** Replaces a leader that has lost its quorum, and replicates the log. */
  tick(): void {
    const { random, machines } = this.#world;
    if (this.#leader === null || !this.#hasQuorum(this.#leader)) {
      const able = machines.filter((machine) => this.#hasQuorum(machine));
      this.#leader = able.length > 0 && random.below(5) === 0 ? pickOf(able, random) : null;
    }
    for (const machine of machines) {
      const { process } = machine;
      if (process === null || !machine.isAwake) continue;
      if (this.#reachesLeader(machine) && random.below(3) > 0) this.#catchUp(process, random.below(4) > 0);
      else if (!this.#reachesLeader(machine) && random.below(8) === 0) process.leader = null;
    }
  }

  /** Returns the group as one process sees it. */
  portOf(machine: Machine, process: Process): Group {
    const world = this.#world;
    const entry = (): Entry => this.#log[process.applied] as Entry;
    /** Runs `apply` at the leader, and returns its result unless the request or the reply is lost. */
    const request = <T>(done: Done<T>, apply: () => T): void =>
      world.after(world.latency(), () => {
        const isServed = this.#reachesLeader(machine, process);
        const value = isServed ? apply() : null;
        const upTo = this.#log.length - 1;
        if (!isServed || world.isFaulty(50))
          return process.after(world.random.below(2_000), () => done(fail(NO_QUORUM)));
        process.after(world.latency(), () => {
          process.applied = Math.max(process.applied, upTo);
          done(succeed(value as T));
        });
      });
    return {
      view: (): GroupView => {
        const { voters } = entry();
        const isLeader = process.leader === machine.number;
        return { id: 'group', self: machine.number, isLeader, voters, members: voters, hasFault: false };
      },
      read: () => entry().record,
      confirm: (done) => request(done, () => undefined),
      write: (before, record, done) =>
        request(done, () => before?.version === this.committed.record?.version && this.change({ record })),
      ask: (number, done) => {
        const peer = world.machine(number);
        world.after(world.latency(), () => {
          const reply = world.areConnected(machine, peer) ? replyOf(peer) : world.cutReply;
          process.after(reply === 'silent' ? 1_000 : world.latency(), () => done(reply));
        });
      },
    };
  }

  /** The index that a restarted member has applied: that of an old snapshot. */
  snapshotIndex(applied: number): number {
    return this.#world.random.below(applied + 1);
  }

  #catchUp(process: Process, isWhole: boolean): void {
    process.leader = this.#leader?.number ?? null;
    process.applied = isWhole ? this.#log.length - 1 : Math.min(process.applied + 1, this.#log.length - 1);
  }

  #hasQuorum(leader: Machine): boolean {
    const { voters } = this.committed;
    if (!leader.isAwake || !voters.includes(leader.number)) return false;
    const reached = voters.filter((number) => {
      const machine = this.#world.machine(number);
      return machine.isAwake && this.#world.areConnected(leader, machine);
    });
    const witnesses = Number(this.#world.hasWitness);
    return 2 * (reached.length + witnesses) > voters.length + witnesses;
  }

  #reachesLeader(machine: Machine, process = machine.process): boolean {
    const leader = this.#leader;
    if (leader === null || process === null || !this.committed.voters.includes(machine.number)) return false;
    return this.#world.areConnected(machine, leader) && this.#hasQuorum(leader);
  }
}

function replyOf(peer: Machine): PeerReply {
  const { process } = peer;
  if (process === null) return 'refused';
  return peer.isAwake ? { state: process.agent.state(), hasLeader: process.leader !== null } : 'silent';
}
