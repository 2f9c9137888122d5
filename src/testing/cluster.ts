import { performance } from 'node:perf_hooks';
import { setTimeout as sleep, setImmediate as yieldTurn } from 'node:timers/promises';
import { formatAddress } from '../base/address.js';
import { checkId } from '../base/checks.js';
import { BaristaError } from '../base/errors.js';
import type { ReplicaId } from '../base/ids.js';
import { EARLIEST_CLOCK_MS, LATEST_CLOCK_MS, TTL_MS_MAX } from '../base/limits.js';
import { promised } from '../base/outcome.js';
import { type Random, seededRandom } from '../base/random.js';
import { checkOptions } from '../client/session/call-options.js';
import { kindName } from '../client/session/kind-name.js';
import type { Device } from '../device/api.js';
import { PING_SLOT_MS } from '../device/protocol/limits.js';
import type { EmbeddedReplica } from '../server/embedded.js';
import type { ClusterOptions, TestCluster, TestDeviceOptions, TestNode, TestReplicaOptions } from './api.js';
import { checkLinkOptions } from './bad-link.js';
import { lagsOf } from './convergence.js';
import { DeviceNode } from './device-node.js';
import { Machine } from './machine.js';
import { Network } from './network.js';
import { Patience } from './patience.js';
import { ReplicaNode } from './replica-node.js';
import { SimulatedTime } from './time.js';

const SEEDS = 2 ** 32;
/** The longest `advance`: twice the longest time to live. */
const ADVANCE_MS_MAX = 2 * TTL_MS_MAX;
/** A longer `advance` runs the timers of its first and last minute, and skips the time between while no bad link needs it. */
const TIMED_MS = 60_000;
/** A transfer may pause this long between two messages. */
const PAUSE_MS = 1_000;
/** The steps in which time passes while a bad link carries data. */
const MOVING_STEP_MS = 100;
/** The simulated time that `converge` lets pass for each real millisecond. Hashes and signatures are computed in real time. */
const CONVERGE_STEP_MS = 25;
/** The turns of the event loop after which live queries have delivered their results. */
const QUERY_TURNS = 3;

type Node = ReplicaNode | DeviceNode;

/** Creates an empty cluster in this process. It uses no port and no file, and does not keep the process alive. */
export function createCluster(options: ClusterOptions = {}): TestCluster {
  checkOptions(options, { seed: true, now: true }, 'createCluster');
  const { seed, now } = options;
  if (seed !== undefined && !(Number.isInteger(seed) && seed >= 0 && seed < SEEDS))
    throw wrong(`seed must be an integer from 0 to ${SEEDS - 1}, not ${describe(seed)}`);
  // Fake timers may have set the date to 1970. They do not reach the `performance` of the module.
  const today = isSet(Date.now()) ? Date.now() : Math.floor(performance.timeOrigin + process.uptime() * 1_000);
  // Devices ping at multiples of `PING_SLOT_MS` on their clocks, so only then does a seed replay at any time of day.
  const current = seed === undefined ? today : Math.floor(today / PING_SLOT_MS) * PING_SLOT_MS;
  const startMs = now === undefined ? current : timeOf(now, 'now');
  if (!isSet(startMs)) {
    const message = 'the cluster must start in the years 2020 to 2069, since replicas take any other clock as not set';
    const advice = 'Pass such a date as the option now. If it comes from fake timers, start them at such a date.';
    throw new BaristaError('ERR_OPTION', message, { advice });
  }
  return new Cluster(seed, startMs);
}

function isSet(clockMs: number): boolean {
  return clockMs >= EARLIEST_CLOCK_MS && clockMs < LATEST_CLOCK_MS;
}

/** The methods are arrow functions, so that a test can pass `cluster.openDevice` to the application. */
class Cluster implements TestCluster {
  readonly #time: SimulatedTime;
  readonly #network: Network;
  /** Draws the seeds of the network and of the machines. The test has its own sequence, which they do not disturb. */
  readonly #seeds: Random;
  readonly #testRandom: Random;
  readonly #replicas: ReplicaNode[] = [];
  #replicasAdded = 0;
  readonly #devices = new Map<string, DeviceNode>();
  readonly #deviceMachines = new Map<string, Machine>();
  /** The node of each object that the cluster has returned. */
  readonly #nodeOf = new WeakMap<TestNode, Node>();
  #closed: Promise<void> | null = null;

  constructor(seed: number | undefined, startMs: number) {
    this.#time = new SimulatedTime(startMs);
    this.#seeds = seededRandom(seed ?? 0);
    this.#testRandom = this.#newRandom();
    this.#network = new Network(this.#time, seed === undefined ? null : this.#newRandom(), () => this.#reconnect());
  }

  get now(): number {
    return this.#time.now;
  }

  readonly openReplica = async (options: TestReplicaOptions): Promise<EmbeddedReplica> => {
    this.#checkOpen();
    const invalid = checkId(options?.id);
    if (invalid !== null) throw invalid;
    const known = this.#replicas.find(({ id }) => id === options.id);
    const defaults = known === undefined ? this.#replicas.filter(({ acceptsAll }) => acceptsAll) : [];
    const peers = options.peers === undefined ? defaults : this.#replicasNamed(options.peers, 'peers');
    const node = known ?? this.#addReplica(options.id as ReplicaId);
    const replica = await this.#opened(node, node.open(options)).catch((thrown: unknown) => {
      if (known === undefined) this.#replicas.splice(this.#replicas.indexOf(node), 1);
      throw thrown;
    });
    for (const peer of peers.filter((other) => other !== node)) {
      node.link(peer);
      peer.link(node);
    }
    return replica;
  };

  readonly openDevice = async (given: TestDeviceOptions = {}): Promise<Device> => {
    this.#checkOpen();
    if (typeof given !== 'object' || given === null) throw wrong(`openDevice takes options, not ${kindName(given)}`);
    const { name = 'app', user = 'anonymous', id = user, servers: named, storage: _storage, ...rest } = given;
    if (named === undefined && this.#replicas.length === 0)
      throw wrong('the cluster has no replica yet: open one first, or pass servers: []');
    const servers = named === undefined ? [...this.#replicas] : this.#replicasNamed(named, 'servers');
    const setup = { options: { ...rest, name, user }, servers };
    if (typeof id !== 'string') throw wrong(`id and user must be strings, not ${kindName(id)}`);
    // A partition or a wrong clock stays with the machine when another user logs in.
    const machine = this.#deviceMachines.get(id) ?? this.#newMachine(`device ${id}`);
    this.#deviceMachines.set(id, machine);
    const key = JSON.stringify([id, name, user]);
    const node = this.#devices.get(key) ?? new DeviceNode(machine, this.#network, setup);
    this.#devices.set(key, node);
    return this.#opened(node, node.open(setup));
  };

  readonly partition: TestCluster['partition'] = (...given) => {
    this.#checkOpen();
    const machinesOf = (side: TestNode | readonly TestNode[]): Machine[] => [
      ...new Set([side].flat().map((node) => this.#find(node, 'partition').machine)),
    ];
    const sides = given.map(machinesOf);
    const named = sides.flat();
    if (named.length > new Set(named).size) throw wrong('partition names a machine twice');
    const count = this.#replicas.length + this.#deviceMachines.size;
    // A test that meant to separate these nodes would otherwise pass without a partition.
    const hasSideOfAll = named.length > 1 && sides.some(({ length }) => length === count);
    if (named.length === 0 || hasSideOfAll)
      throw wrong('this partition separates nothing: pass each side as one argument, as in partition([a, b], c)');
    this.#network.partition(sides);
    this.#reconnect();
  };

  readonly heal = (given?: unknown): void => {
    this.#checkOpen();
    if ([given].flat().some((node) => this.#nodeOf.has(node as TestNode)))
      throw wrong('heal takes no node: to keep others apart, call partition with them');
    this.#network.partition([]);
    this.#reconnect();
  };

  readonly setLink: TestCluster['setLink'] = (nodes, options) => {
    this.#checkOpen();
    const machines = [nodes].flat().map((node) => this.#find(node, 'setLink').machine);
    const [a, b = null] = machines;
    if (a === undefined || a === b || machines.length !== (Array.isArray(nodes) ? 2 : 1))
      throw wrong('setLink takes a node, or an array of two nodes on different machines');
    if (options === undefined) throw wrong('setLink takes options; pass {} for a good link');
    checkLinkOptions(options);
    this.#network.setLink(a, b, options);
  };

  readonly restart: TestCluster['restart'] = async (stopped, options = {}) => {
    this.#checkOpen();
    checkOptions(options, { erase: true }, 'restart');
    if (typeof (options.erase ?? false) !== 'boolean')
      throw wrong(`erase must be a boolean, not ${describe(options.erase)}`);
    const node = this.#find(stopped, 'restart');
    await node.close();
    if (options.erase === true) node.erase();
    this.#checkOpen();
    return (await this.#opened<TestNode>(node, node.open())) as typeof stopped;
  };

  readonly retire = async (replica: EmbeddedReplica): Promise<void> => {
    this.#checkOpen();
    const node = this.#find(replica, 'retire');
    const others = this.#replicas.flatMap((other) => (other === node ? [] : (other.running ?? [])));
    if (!(node instanceof ReplicaNode) || others.length === 0)
      throw wrong('retire takes a replica, and needs another that is open');
    await node.close();
    for (const { service } of others) await promised<void>((done) => service.retire({ id: node.id }, done));
  };

  readonly setClock: TestCluster['setClock'] = (target, time) => {
    this.#checkOpen();
    const node = this.#find(target, 'setClock');
    node.machine.setClock(timeOf(time, 'the time'));
    node.refreshQueries();
  };

  readonly advance = async (ms: number): Promise<void> => {
    this.#checkOpen();
    if (!(typeof ms === 'number' && ms >= 0 && ms <= ADVANCE_MS_MAX))
      throw wrong(`advance takes from 0 to ${ADVANCE_MS_MAX} milliseconds, not ${describe(ms)}`);
    await this.#pass(ms);
    await this.#refreshQueries();
  };

  readonly converge = async (): Promise<void> => {
    this.#checkOpen();
    this.#reconnect();
    const patience = new Patience();
    const synced = new Map<DeviceNode, string>();
    /** The messages that had entered a bad link when the last lag ended. A device cannot know of one that is on its way. */
    let awaited: number | null = null;
    for (let round = 0; ; round++) {
      const begunMs = this.#time.elapsedMs;
      await this.#time.idle();
      // A live query of the program may write in turn.
      await this.#refreshQueries();
      await this.#time.idle();
      this.#checkOpen();
      const lags = lagsOf(this.#replicas, [...this.#devices.values()], this.#network, synced);
      awaited = lags.length > 0 ? null : (awaited ?? this.#network.sent);
      if (awaited !== null && !this.#network.isMoving(awaited)) return;
      if (patience.isSpent) {
        const message = `the cluster did not converge: ${lags.map((lag) => lag.message).join('; ') || 'data still moves'}`;
        const advice = 'If the test expects that, call cluster.advance() instead.';
        throw new BaristaError('ERR_TIMEOUT', message, { advice });
      }

      for (const { hurry } of lags) hurry?.();
      if (lags.length > 0 && lags.every(({ awaitsSpell }) => awaitsSpell)) {
        await this.#pass(this.#time.untilAlarmMs);
        patience.waitedForSpell();
        continue;
      }
      const isMoving = this.#network.isMoving();
      if (isMoving) await this.#time.run(MOVING_STEP_MS);
      else if (round > 0) await Promise.all([this.#time.run(CONVERGE_STEP_MS), sleep(1)]);
      patience.waited(this.#time.elapsedMs - begunMs, lags, isMoving);
    }
  };

  readonly random = (): number => this.#testRandom.below(SEEDS) / SEEDS;

  readonly close = (): Promise<void> => {
    this.#closed ??= Promise.all(this.#nodes.map((node) => node.close())).then(() => this.#time.close());
    return this.#closed;
  };

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  get #nodes(): readonly Node[] {
    return [...this.#replicas, ...this.#devices.values()];
  }

  #newRandom(): Random {
    return seededRandom(this.#seeds.below(SEEDS));
  }

  #newMachine(name: string): Machine {
    return new Machine(name, this.#time, this.#newRandom());
  }

  #addReplica(id: ReplicaId): ReplicaNode {
    const node = new ReplicaNode({
      id,
      number: this.#replicasAdded++,
      machine: this.#newMachine(`replica ${id}`),
      network: this.#network,
      find: (address) => this.#replicas.find((other) => formatAddress(other.address) === formatAddress(address)),
    });
    this.#replicas.push(node);
    return node;
  }

  async #opened<T extends TestNode>(node: Node, opening: Promise<T>): Promise<T> {
    const opened = await opening;
    this.#nodeOf.set(opened, node);
    if (node instanceof ReplicaNode) this.#reconnect();
    return opened;
  }

  #find(given: TestNode, call: string): Node {
    const node = this.#nodeOf.get(given);
    if (node !== undefined) return node;
    throw wrong(
      `${call} takes a replica or device that this cluster has opened, as its openReplica or openDevice returned it`,
    );
  }

  #replicasNamed(names: readonly string[], option: string): readonly ReplicaNode[] {
    if (!Array.isArray(names)) throw wrong(`${option} must be an array, not ${kindName(names)}`);
    return names.map((name) => {
      const found = this.#replicas.find(({ id, url, address }) => [id, url, formatAddress(address)].includes(name));
      if (found !== undefined) return found;
      const ids = this.#replicas.map(({ id }) => id).join(', ') || 'none';
      throw wrong(`${option} names ${describe(name)}, which is no replica of the cluster; it has ${ids}`);
    });
  }

  /** Lets time pass. It skips only time in which no data moves, a minute after the beginning or the change of a spell. */
  async #pass(ms: number): Promise<void> {
    const time = this.#time;
    let leftMs = ms;
    while (leftMs > 2 * TIMED_MS && this.#closed === null) {
      const isCalm = time.untilAlarmMs > TIMED_MS;
      await time.run(TIMED_MS);
      leftMs -= TIMED_MS;
      if (!isCalm || this.#network.isMoving() || time.timerMs - this.#network.movedAt < PAUSE_MS) continue;
      const skippedMs = Math.min(leftMs - TIMED_MS, time.untilAlarmMs);
      time.skip(skippedMs);
      leftMs -= skippedMs;
    }
    await time.run(leftMs);
  }

  /** Ends all backoffs, once the broken connections have been reported. Time would otherwise have to pass for them. */
  #reconnect(): void {
    this.#time.skip(0);
    this.#time.promptly(0, () => {
      for (const node of this.#nodes) node.reconnect();
    });
  }

  async #refreshQueries(): Promise<void> {
    for (const node of this.#nodes) node.refreshQueries();
    for (let turn = 0; turn < QUERY_TURNS; turn++) await yieldTurn();
  }

  #checkOpen(): void {
    if (this.#closed !== null) throw new BaristaError('ERR_CLOSED', 'the cluster was closed');
  }
}

function timeOf(time: Date | number, what: string): number {
  // A test framework may have replaced the class `Date`.
  const ms = typeof time === 'object' ? time?.getTime?.() : time;
  if (typeof ms === 'number' && ms >= 0 && Number.isSafeInteger(Math.floor(ms))) return Math.floor(ms);
  throw wrong(`${what} must be a valid Date, or milliseconds since 1970, not ${describe(time)}`);
}

function describe(value: unknown): string {
  if (typeof value === 'string') return JSON.stringify(value);
  return typeof value === 'number' || value instanceof Date ? `${value}` : kindName(value);
}

function wrong(message: string): BaristaError {
  return new BaristaError('ERR_OPTION', message);
}
