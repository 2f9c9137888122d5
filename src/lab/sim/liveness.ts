import { INTERVALS } from '../../kv/core/compaction/retention.js';
import type { ReadRequest } from '../../kv/core/messages/messages.js';
import { CORE_LIMITS } from '../../kv/core/model/limits.js';
import { kvMachine } from '../../kv/machine/kv.js';
import { shownOf } from './observe.js';
import type { Plan } from './plan.js';
import type { Recorder } from './recorder.js';
import type { SimMachine } from './sim-machine.js';
import type { World } from './world.js';

/**
 * The rounds of anti-entropy within which all replicas must converge, after the faults have ended and the operator has
 * nothing left to do.
 */
export const ROUNDS_MAX = 60;
/** The same over slow links, in addition to twice the time that the data needs. */
const SLOW_ROUNDS_MAX = 20;
/** The longest time, in milliseconds, for which an operator may repeatedly find something to do. */
const OPERATOR_MS_MAX = 3_600_000;
/** The rounds after which compaction is complete: stability reports have then crossed the cluster twice. */
const COMPACTION_ROUNDS = 20;
/** Milliseconds after which a call that a running process has not answered counts as never answered. */
const ANSWER_MS_MAX = 60_000;
/** The most keys on which each session is checked. */
const KEYS_MAX = 50;

/** The time, in milliseconds, within which devices must be in sync once the replicas are, and for which they must stay so. */
const DEVICES_MS_MAX = 30 * 60_000;
const DEVICES_QUIET_MS = 20_000;

/** The approximate size of a write on the wire, without its key and value. */
const WRITE_BYTES = 60;

/**
 * Ends all faults, starts every replica, and runs until they converge. Wrong clocks stay wrong. Returns the number of
 * rounds; null if it took too many. `onEnd` is called as soon as that is known.
 */
export function converge(world: World, plan: Plan, onEnd?: (hasAgreed: boolean) => void): number | null {
  const { scheduler, recorder } = world;
  world.links.calm();
  world.endDoubles();
  for (const machine of world.machines.values()) world.bringBack(machine);
  for (const machine of world.machines.values()) healMachine(world, machine);
  for (const machine of world.machines.values()) world.startOnOwn(machine);
  for (const { host } of world.clients.values()) host.process.wake();
  for (const device of world.fleet?.devices.values() ?? []) device.heal();
  const healedAt = scheduler.now;
  let begun = scheduler.now;
  for (let round = 0; ;) {
    scheduler.runUntil(scheduler.now + plan.antiEntropyMs, 3_000_000);
    if (typeof plan.maxDriftMs === 'number') world.liftDriftLimits();
    // The count restarts whenever the operator had to act, since that delay is not the replicas' fault.
    if (world.operator.actedAt > begun || [...world.machines.values()].some(({ isRunning }) => !isRunning)) {
      begun = scheduler.now;
    }
    round = Math.round((scheduler.now - begun) / plan.antiEntropyMs);
    const wrong = divergence(world);
    if (wrong === null && world.operator.actedAt < scheduler.now) {
      onEnd?.(true);
      for (const machine of world.machines.values()) machine.data.keepPower();
      settleDevices(world, plan);
      for (const client of world.clients.values()) client.probe();
      // The retention of an interrupted transfer's writes starts when compaction claims them.
      if ([...world.machines.values()].some((machine) => machine.hasUnclaimedWrites)) ageWrites(world, plan);
      ageWrites(world, plan);
      checkServed(world);
      // A device learns of a conflict on a key that it does not follow with its next state.
      for (const device of world.fleet?.devices.values() ?? []) device.heal();
      settleDevices(world, plan);
      return round;
    }
    const max = roundsMax(world, plan);
    if (round >= max || scheduler.now > healedAt + OPERATOR_MS_MAX + max * plan.antiEntropyMs) {
      onEnd?.(false);
      recorder.failed(`no agreement after ${round} rounds: ${wrong}`);
      return null;
    }
  }
}

/** Makes all writes old enough to be compacted, and runs until they are. */
function ageWrites({ scheduler, machines, progress }: World, { retryWindowMs, antiEntropyMs, compactMs }: Plan): void {
  // Arrivals are recorded in intervals of the retention, and count from the end of their interval.
  const ms = Math.ceil(2 * retryWindowMs * (1 + 1 / INTERVALS));
  scheduler.skipped.wallMs += ms;
  scheduler.skipped.uptimeMs += ms;
  if (progress !== null) {
    // These runs have long periods, and idle links with heartbeats rarely exchange reports. So an operator asks.
    for (let left = 2 * machines.size; left > 0; left--) {
      const request = { peers: null, budgetMs: ANSWER_MS_MAX / 2, compact: true };
      for (const machine of machines.values()) machine.ask((driver) => driver.stabilize(request, () => undefined));
      scheduler.runUntil(scheduler.now + ANSWER_MS_MAX, 3_000_000);
    }
    return;
  }
  const compactionMs = COMPACTION_ROUNDS * Math.max(antiEntropyMs, compactMs);
  scheduler.runUntil(scheduler.now + Math.max(ANSWER_MS_MAX, compactionMs), 3_000_000);
}

/** Runs until the devices have sent their writes, and have the state on which the replicas agree. */
function settleDevices(world: World, plan: Plan): void {
  const { fleet, scheduler, recorder } = world;
  if (fleet === null) return;
  const deadline = scheduler.now + DEVICES_MS_MAX + 2 * (1 + fleet.devices.size) * transferMs(world);
  // A state may be on its way to a device, so all must be quiet for a while.
  for (let quietSince = scheduler.now; scheduler.now < quietSince + DEVICES_QUIET_MS;) {
    scheduler.runUntil(scheduler.now + DEVICES_QUIET_MS / 4, 3_000_000);
    // A device's write may be the first that a replica with a fast clock accepts.
    if (typeof plan.maxDriftMs === 'number') world.liftDriftLimits();
    const wrong = fleet.unsettled ?? divergence(world);
    if (wrong === null) continue;
    if (scheduler.now > deadline) return recorder.failed(`devices do not settle: ${wrong}`);
    quietSince = scheduler.now;
  }
}

/** Makes a machine run the newest version on a healthy disk. */
function healMachine(world: World, machine: SimMachine): void {
  const newest = world.newestProtocol;
  machine.data.repairDisk();
  machine.byzantine.until = 0;
  machine.host.process.wake();
  machine.host.process.resume();
  machine.protocol = newest;
  if (machine.replica !== null && machine.replica.terms.protocol !== newest) world.end(machine, 'kill');
  world.start(machine);
}

/**
 * Returns the most rounds until convergence. Slow links add the transfer time, with an allowance for retransmissions.
 */
function roundsMax(world: World, plan: Plan): number {
  const { antiEntropyMs } = plan;
  const repairRounds = repairMs(world, plan) / antiEntropyMs;
  if (world.network.slowest === Number.POSITIVE_INFINITY) return ROUNDS_MAX + repairRounds;
  return SLOW_ROUNDS_MAX + repairRounds + (2 * transferMs(world)) / antiEntropyMs;
}

/**
 * Returns the time, in milliseconds, that background repair needs to reach every key at every neighbour, beyond its first range.
 * It compares one range with one neighbour in each period of compaction. With the usual limits, one range has all keys of a run.
 */
function repairMs({ machines }: World, { compactMs }: Plan): number {
  let ranges = 1;
  for (const { replica } of machines.values()) {
    if (replica === null) continue;
    const { compareKeys } = replica.rules.limits ?? CORE_LIMITS;
    ranges = Math.max(ranges, Math.ceil(replica.status.counts.keys / compareKeys));
  }
  return (ranges - 1) * (machines.size - 1) * compactMs;
}

/** Returns the time, in milliseconds, that all data of a replica needs over the slowest link, once for each machine. */
function transferMs({ machines, network }: World): number {
  const most = Math.max(0, ...[...machines.values()].map(bytesAt));
  return (1_000 * most * machines.size) / network.slowest;
}

/** Returns the size of a replica's data on the wire: its log, and the values that may rest on compacted writes. */
function bytesAt({ replica, wallMs }: SimMachine): number {
  if (replica === null) return 0;
  let bytes = 0;
  const overwritten = new Set<string>();
  for (const write of replica.log(null)) {
    bytes += replica.bytesOf(write) + WRITE_BYTES;
    if (kvMachine.isBlind(write.operation)) overwritten.add(write.key);
  }
  for (const { key, value } of replica.reader.entries(null, wallMs)) {
    if (!overwritten.has(key)) bytes += key.length + value.length + WRITE_BYTES;
  }
  return bytes;
}

/** Describes a difference between the replicas; null if there is none. */
function divergence(world: World): string | null {
  const machines = [...world.machines.values()];
  for (const machine of machines) {
    if (machine.replica === null) return `${machine.id} does not run`;
    if (machine.replica.status.isBehind) return `${machine.id} takes over what it missed`;
    if (machine.replica.incarnation.copied !== null)
      return `${machine.id} is refused: ${machine.replica.incarnation.copied}`;
  }
  // If all linked pairs are equal, so are all replicas.
  const pairs = machines.flatMap((a) => world.peersOf(a.id).map((b) => [a, b] as const));
  for (const [a, b] of pairs) {
    const [ours, theirs] = [a.replica?.seen(), b.replica?.seen()];
    if (ours === undefined || theirs?.equals(ours) !== true) return `${a.origin} claims ${ours}, ${b.origin} ${theirs}`;
  }
  const stores = new Map(machines.map((machine) => [machine, storeOf(machine)]));
  for (const [a, b] of pairs) {
    const difference = stores.get(a) === stores.get(b) ? null : differenceOf(a, b);
    if (difference !== null) return difference;
  }
  return null;
}

function storeOf({ replica, wallMs }: SimMachine): string {
  const lines: string[] = [];
  for (const { key, value } of replica?.reader.entries(null, wallMs) ?? []) lines.push(key, shownOf(value));
  return lines.join('\n');
}

/** Describes a difference between two stores at the same time of day; null if there is none. */
function differenceOf(a: SimMachine, b: SimMachine): string | null {
  const asOf = Math.max(...[a, b].map((machine) => machine.readingFor(0)[1]));
  const [theirs, ours] = [valuesOf(a, asOf), valuesOf(b, asOf)];
  const key = [...ours.keys(), ...theirs.keys()].find((it) => ours.get(it) !== theirs.get(it));
  if (key === undefined) return null;
  return `${key} is ${theirs.get(key)} at ${a.origin}, ${ours.get(key)} at ${b.origin}, which claim the same`;
}

/** Returns the values that are there at that time of day, which the replica's own clock may not have reached. */
function valuesOf({ replica, wallMs }: SimMachine, asOf: number): ReadonlyMap<string, string> {
  const values = new Map<string, string>();
  for (const { key, value } of replica?.reader.entries(null, wallMs) ?? []) {
    const reply = replica?.read({ key, needs: null }, wallMs);
    if (reply?.kind === 'found' && (reply.expires ?? Number.POSITIVE_INFINITY) > asOf) values.set(key, shownOf(value));
  }
  return values;
}

/** Checks, after convergence, that every call has completed, every session is served, and no lost write is stable. */
function checkServed({ machines, clients, scheduler, recorder, settings }: World): void {
  for (const { id, host } of machines.values()) {
    for (const { name, since } of host.endpoint?.calls ?? []) {
      // A heartbeat is a notice whose answer is held back.
      const answerMs = ANSWER_MS_MAX + (name === 'news' ? (settings.heartbeatMs ?? 0) : 0);
      if (since < scheduler.now - answerMs) recorder.failed(`${id} never answered a ${name} of ${since} ms`);
    }
  }
  const isAnyHidden = [...machines.values()].some((machine) => machine.host.isHidden);
  for (const { host, isIdle, refusal, session, keys } of clients.values()) {
    if (!isIdle) recorder.failed(`client ${host.name} still waits`);
    if (refusal !== null && !isAnyHidden)
      recorder.failed(`client ${host.name} is not served, though all is well: ${refusal}`);
    for (const key of [...keys].slice(0, KEYS_MAX)) {
      for (const machine of machines.values()) checkRead(machine, host.name, session.read(key), recorder);
    }
  }
}

/** Checks that a replica lacks nothing for a client's read but lost writes, and calls none of those stable. */
function checkRead(
  { id, replica, wallMs }: SimMachine,
  client: string,
  request: ReadRequest,
  recorder: Recorder,
): void {
  const reply = replica?.read(request, wallMs);
  if (reply?.kind !== 'missing') return;
  for (const [origin, acceptTime] of reply.missing.entries()) {
    if (replica?.reader.stateOf({ origin, acceptTime }, { holders: [], everywhere: null }).stable === true)
      recorder.failed(`${id} calls a write stable that it lacks: ${acceptTime}@${origin}`);
  }
  const lacking = [...reply.missing.entries()].filter(
    ([origin, acceptTime]) => !recorder.lostWrites.includes(origin, acceptTime),
  );
  if (lacking.length > 0) recorder.failed(`${id} cannot serve ${client} ${request.key}: it lacks ${lacking.join(' ')}`);
}
