import { messageOf } from '../../../../src/base/errors.js';
import { pickOf, type Random } from '../../../../src/base/random.js';
import { areVotersSettled, quorumOf } from '../../../../src/group/postgres/failover/record.js';
import { Machine } from './machine.js';
import { backUpByHand, promoteByHand, restoreByHand, startByHand } from './operator.js';
import { SEGMENT_RECORDS } from './wal.js';
import { FailoverWorld } from './world.js';

/** The virtual milliseconds with faults, and those within which a quorum must serve afterwards. */
const FAULTS_MS = 30_000;
const RECOVERY_MS = 180_000;
/** The virtual milliseconds for which disks stay full. That is time for a takeover even on the slowest clocks. */
const FULL_MS = 40_000;
/** A majority must commit in each of this many periods of so many virtual milliseconds, while a fault lasts. */
const PERIODS = 3;
const PERIOD_MS = 5_000;
const MACHINES_MAX = 7;

export interface FailoverHistory {
  /** Null if every check held. */
  readonly violation: string | null;
  readonly epochs: number;
  /** How often commits were acknowledged. */
  readonly acknowledgements: number;
  /** True if another member replaced a primary whose disk was full. */
  readonly hasTakeover: boolean;
  /** True if a majority had to commit beside a fault that never ended. */
  readonly hasLastingFault: boolean;
  /** True if a standby received WAL that it could not replay. */
  readonly hasStranded: boolean;
  /** The steps of operations at which a machine crashed. */
  readonly crashSteps: ReadonlySet<string>;
}

type Fault = (world: FailoverWorld, machine: Machine, ms: number) => void;

const FAULTS: Readonly<Record<string, Fault>> = {
  crash: (world, machine, ms) => world.crashFor(machine, ms, 'loses power'),
  'long crash': (world, machine, ms) => world.crashFor(machine, 3 * ms, 'loses power'),
  'crash of PostgreSQL': (_, { process }) => process?.server.crash(false),
  hang: (_, { process }) => process?.server.hang(),
  suspension: (world, machine, ms) => {
    machine.suspendedUntil = world.now + ms;
  },
  isolation: (world, machine, ms) => {
    for (const other of world.machines) cut(world, machine, other, 2 * ms);
  },
  'cut link': (world, machine, ms) => cut(world, machine, pickOf(world.machines, world.random), 2 * ms),
  'bad setting': (world, machine, ms) => {
    machine.hasBadSetting = true;
    machine.process?.server.crash(false);
    world.after(ms, () => Object.assign(machine, { hasBadSetting: false }));
  },
  'clean stop': (world, machine, ms) => {
    const { process } = machine;
    process?.agent.stop(() => (machine.process === process ? world.crashFor(machine, ms, 'has stopped') : undefined));
  },
  'restart in place': (_, { process }) => process?.agent.restart(() => undefined),
  'recycled WAL': (_, { data }) => data?.recycle(SEGMENT_RECORDS),
  'lost data directory': (world, machine, ms) => {
    if (!canLoseDisk(world)) return;
    world.crashFor(machine, ms, 'loses its data');
    Object.assign(machine, { data: null, dataStatus: null });
  },
  'start by hand': byHand(startByHand),
  'promotion by hand': byHand(promoteByHand),
  'restore by hand': byHand(restoreByHand),
  'removal of one of two': (world, machine, ms) => {
    const { voters } = world.group.committed;
    if (voters.length !== 2 || !voters.includes(machine.number) || !canLoseDisk(world)) return;
    world.crashFor(machine, ms, 'loses power');
    world.after(world.random.below(3_000), () => {
      if (world.group.committed.voters === voters && canLoseDisk(world))
        world.group.change({ voters: voters.filter((voter) => voter !== machine.number) });
    });
  },
  switchover: ({ group }, { number }) => {
    const { record } = group.committed;
    if (record?.isReady === true && record.isPaused !== true) group.change({ record: { ...record, switchTo: number } });
  },
  pause: ({ group }) => {
    const { record } = group.committed;
    if (record !== null) group.change({ record: { ...record, isPaused: record.isPaused !== true } });
  },
  'change of members': (world, { number }) => {
    const { group, machines } = world;
    const { voters } = group.committed;
    if (!isSettled(world)) return;
    // `barista group remove` refuses while another member still needs a copy.
    if (voters.length > 3 && voters.includes(number) && isWhole(world)) {
      group.change({ voters: voters.filter((voter) => voter !== number) });
    } else if (machines.length < MACHINES_MAX) {
      const added = new Machine(world, machines.length + 1);
      machines.push(added);
      added.start();
      group.change({ voters: [...voters, added.number] });
    }
  },
};

/** Stops a member for an operator's work on its data, which may cost the group that disk. */
function byHand(work: (machine: Machine, random: Random) => void): Fault {
  return (world, machine, ms) => {
    if (!canLoseDisk(world)) return;
    world.crashFor(machine, ms, 'is stopped by an operator');
    work(machine, world.random);
  };
}

/** Plays one history of PostgreSQL failovers, in which faults overlap, and checks it. */
export function playFailovers(seed: number, onTrace?: (line: string) => void): FailoverHistory {
  const world = new FailoverWorld(seed, onTrace);
  const { random, scheduler, checker, group } = world;
  let [hasTakeover, hasLastingFault] = [false, false];
  try {
    // Each history has its own subset of the faults, so that rare combinations occur often in some.
    const names = ['crash', ...Object.keys(FAULTS).filter(() => random.below(2) === 0)];
    const gapMs = pickOf([1_000, 3_000, 6_000], random);
    if (random.below(8) === 0) pickOf(world.machines, random).data = world.initdb(1 + random.below(5));
    for (const machine of world.machines) machine.start();
    while (world.now < FAULTS_MS && checker.violation === null) {
      scheduler.runUntil(world.now + random.below(gapMs));
      const primary = group.committed.record?.primary ?? null;
      const machine =
        primary !== null && random.below(2) === 0 ? world.machine(primary) : pickOf(world.machines, random);
      const name = pickOf(names, random);
      for (const other of world.machines) if (other.backup === null) backUpByHand(other);
      world.trace(`${name} at member ${machine.number}`);
      FAULTS[name]?.(world, machine, random.below(5_000));
    }
    if (checker.violation === null) recover(world);
    if (checker.violation === null && random.below(2) === 0) hasTakeover = fillDisks(world);
    if (checker.violation === null) hasLastingFault = outlastFault(world);
  } catch (thrown) {
    checker.fail(`exception: ${messageOf(thrown)}`);
  }
  const epochs = group.committed.record?.epoch ?? 0;
  return {
    violation: checker.violation,
    epochs,
    acknowledgements: checker.promises,
    hasTakeover,
    hasLastingFault,
    hasStranded: world.hasStranded,
    crashSteps: world.crashSteps,
  };
}

/** Ends the faults. A quorum must then acknowledge commits, and afterwards every member must catch up. */
function recover(world: FailoverWorld): void {
  const { group, checker, machines } = world;
  world.hasFaults = false;
  world.cuts.clear();
  const absent = absentees(world);
  world.trace(`the faults end; absent: ${absent.map(({ number }) => number).join()}`);
  for (const machine of absent) machine.crash();
  const present = machines.filter((machine) => !absent.includes(machine));
  if (!untilCommits(world, present)) return;
  const caughtUp = new Set<number>();
  isReached(world, 'not every member catches up', machines, () => {
    for (const { number, data, process } of machines) {
      if (checker.isComplete(data) && process?.agent.state().role !== 'prepares') caughtUp.add(number);
    }
    return group.committed.voters.every((number) => caughtUp.has(number));
  });
}

function untilCommits(world: FailoverWorld, running: readonly Machine[]): boolean {
  const before = world.checker.promises;
  const commits = (): boolean => world.serving.length === 1 && world.checker.promises > before + 2;
  return isReached(world, 'no commit is acknowledged', running, commits);
}

function isReached(world: FailoverWorld, goal: string, running: readonly Machine[], isDone: () => boolean): boolean {
  const { group, checker } = world;
  for (const until = world.now + RECOVERY_MS; checker.violation === null; world.scheduler.runUntil(world.now + 250)) {
    for (const machine of running) machine.start();
    const { record } = group.committed;
    if (record?.isPaused === true) group.change({ record: { ...record, isPaused: undefined } });
    if (isDone()) return true;
    if (world.now > until) checker.fail(`${goal} within ${RECOVERY_MS} ms after the faults`);
  }
  return false;
}

/**
 * Fills the disk of the primary of a healthy group, or all disks. In the first case commits must resume while it is still
 * full, even if members crash meanwhile. In the second, the primary must stay. Returns true after a takeover.
 */
function fillDisks(world: FailoverWorld): boolean {
  const { group, checker, machines, random, scheduler } = world;
  // The last faults may still be in effect.
  scheduler.runUntil(world.now + FULL_MS / 2);
  const [primary] = world.serving;
  const { record, voters } = group.committed;
  if (primary === undefined || !isWhole(world) || record?.switchTo !== undefined) return false;
  const full = random.below(4) === 0 ? machines : [primary];
  const hasSuccessor = full.length === 1 && voters.length > 2;
  world.trace(`full disk at members ${full.map(({ number }) => number).join()}`);
  for (const machine of full) machine.isFull = true;
  world.hasFaults = hasSuccessor && random.below(2) === 0;
  scheduler.runUntil(world.now + FULL_MS);
  world.hasFaults = false;
  if (primary.process?.agent.state().role === 'serves')
    checker.fail('a primary with a full disk reports that it serves');
  if (!hasSuccessor && group.committed.record?.epoch !== record?.epoch)
    checker.fail('a primary is replaced, although no other member could commit');
  if (hasSuccessor) untilCommits(world, machines);
  for (const machine of full) machine.isFull = false;
  if (checker.violation === null) recover(world);
  return hasSuccessor;
}

/**
 * Gives one voter of a healthy group a fault that never ends, most often the primary. The others must resume their
 * commits, and then keep committing. Returns false if they are not a majority.
 */
function outlastFault(world: FailoverWorld): boolean {
  const { group, checker, machines, random, scheduler } = world;
  // The last faults may still be in effect.
  scheduler.runUntil(world.now + FULL_MS / 2);
  const [primary] = world.serving;
  const { voters } = group.committed;
  if (primary === undefined || voters.length < 3 || !isWhole(world)) return false;

  const machine = random.below(4) === 0 ? world.machine(pickOf(voters, random)) : primary;
  const name = pickOf(['suspension', 'isolation', 'bad setting'], random);
  world.trace(`lasting ${name} at member ${machine.number}`);
  FAULTS[name]?.(world, machine, 10 * RECOVERY_MS);
  scheduler.runUntil(world.now + PERIOD_MS);
  if (!untilCommits(world, machines)) return true;
  for (let period = 0; period < PERIODS; period++) {
    const before = checker.promises;
    scheduler.runUntil(world.now + PERIOD_MS);
    if (checker.promises === before) checker.fail(`commits stop during a lasting ${name} at member ${machine.number}`);
  }
  return true;
}

/** Draws members that stay down. The others are a quorum, of the group and of the voters that have a database. */
function absentees(world: FailoverWorld): readonly Machine[] {
  const { record, voters } = world.group.committed;
  if (record === null || !record.established || !isSettled(world)) return [];
  const hasNone = ({ number, data }: Machine): boolean =>
    voters.includes(number) && (data?.system !== record.system || data?.isTampered === true);
  const spare = voters.length - quorumOf(voters) - world.machines.filter(hasNone).length;
  const drawn = Array.from({ length: Math.max(spare, 0) }, () => world.machine(pickOf(voters, world.random)));
  return [...new Set(drawn)];
}

/** True if the voters of the primary record are those of the group. */
function isSettled({ group }: FailoverWorld): boolean {
  const { record, voters } = group.committed;
  return record?.voters.length === voters.length && record.voters.every((number) => voters.includes(number));
}

/** Durability is promised only while each commit remains on a disk. */
function canLoseDisk(world: FailoverWorld): boolean {
  const { record, voters } = world.group.committed;
  return isWhole(world) && (voters.length > 2 || (voters.length === 2 && record !== null && areVotersSettled(record)));
}

/** True if every voter has the database. */
function isWhole(world: FailoverWorld): boolean {
  const { record, voters } = world.group.committed;
  if (record === null || !record.established || !isSettled(world)) return false;
  return voters.every((number) => {
    const { dataStatus, data } = world.machine(number);
    const isIntact = data !== null && data.system === record.system && !data.isTampered;
    return isIntact && dataStatus?.counts === true && dataStatus.generation === record.generation;
  });
}

function cut(world: FailoverWorld, a: Machine, b: Machine, ms: number): void {
  world.cuts.add(world.pairOf(a, b));
  world.after(ms, () => world.cuts.delete(world.pairOf(a, b)));
}
