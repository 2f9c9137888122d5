import type { Address } from '../../src/base/address.js';
import { checkId } from '../../src/base/checks.js';
import { BaristaError } from '../../src/base/errors.js';
import { type ClientId, compareIds, incarnationOf, type Origin, type ReplicaId } from '../../src/base/ids.js';
import { type Done, type Outcome, succeed } from '../../src/base/outcome.js';
import { isUnreachable } from '../../src/base/retry/failures.js';
import { Client } from '../../src/client/client.js';
import type { LogReply, PullOutcome, StabilizeReply, Status, StoreReply } from '../../src/kv/core/messages/admin.js';
import type { Conflict, ConflictsReply } from '../../src/kv/core/messages/conflict.js';
import type { BatchCheck, BatchPart, ReadReply, WriteReply } from '../../src/kv/core/messages/messages.js';
import type { VersionVector } from '../../src/kv/core/model/version-vector.js';
import { type Guarantee, Session, type SessionState } from '../../src/kv/core/sessions/session.js';
import type { KvOperation } from '../../src/kv/machine/kv.js';
import { checkOnDevice } from '../../src/kv/machine/kv-batch.js';
import { mayMismatch } from '../../src/kv/machine/type-mismatch.js';
import { checkCount } from '../../src/lab/sim/script-limits.js';
import { describeNoEffect, isPrinted } from '../output/format.js';
import type { Simulation } from '../worlds/simulation.js';
import type { ReplicaHandle, ScriptConnection, World } from '../worlds/world.js';
import type { Cluster, ClusterOptions, Ids } from './cluster.js';
import { conflictPages, logPages, storePages } from './pages.js';
import type { GetResult, LogEntry, Remarks, WriteResult } from './results.js';
import { ScriptedDevices } from './scripted-devices.js';
import { type RunningServer, ScriptedGroup, unlinked } from './scripted-group.js';
import { stabilizePart } from './stabilize.js';
import { type Layout, namedIn, Topology, whyIdle } from './topology.js';

/** Milliseconds that the master waits for a replica to execute an admin request. */
const ADMIN_TIMEOUT_MS = 10_000;
/**
 * Milliseconds after which a replica replies to a pull request, finished or not. The master then repeats the request,
 * and so detects a hung replica.
 */
const PULL_BUDGET_MS = 1_000;
const PULL_TIMEOUT_MS = 5_000;
/** A pull over a link that is too slow for it never ends. This many requests take 10 minutes. */
const PULL_REQUESTS_MAX = 600;
/** How often a pull from a slow peer is repeated. */
const PULL_REPEATS_MAX = 60;
/** The largest value that is pipelined. Many larger ones in flight would use too much memory. */
const PIPELINED_BYTES_MAX = 16 * 1024;
/**
 * After one sweep all replicas have the same writes, after two they all know it, and in the third they compact them.
 */
const COMPACT_SWEEPS = 3;

interface Server {
  readonly id: ReplicaId;
  /** The incarnation; null once the server was retired, since it may have taken its next one. */
  incarnation: number | null;
  readonly handle: ReplicaHandle;
  /** The shared connection for the pipelined calls of all clients. Null until first used. */
  ordered: ScriptConnection | null;
  /** The address; null until the server listens. */
  address: Address | null;
  paused: boolean;
  wasPaused: boolean;
  /** The error with which the server exited unexpectedly; null if it did not. */
  exitError: BaristaError | null;
}

interface LinkedClient {
  readonly client: Client;
  /**
   * The same session, over the ordered connection to the client's only linked replica. Null if there is no such
   * replica, or if it may be missing writes that the session needs.
   */
  pipelined: Client | null;
  readonly connections: Map<ReplicaId, ScriptConnection>;
}

/** A cluster over a world. It tracks the links, and sends the requests of the master and the clients to replicas. */
export class LinkedCluster implements Cluster {
  readonly #world: World;
  readonly #guarantees: readonly Guarantee[];
  readonly #timeoutMs: number;
  /** True if replicas act only on requests and use no clock, so that no result depends on the time of a call. */
  readonly #isPassive: boolean;
  readonly #hasWallClock: boolean;
  readonly #tracksStability: boolean;
  /** Ends the sleep in progress; null if there is none. */
  #sleeping: AbortController | null = null;
  readonly #servers = new Map<string, Server>();
  readonly #clients = new Map<string, LinkedClient>();
  /** The highest known incarnation of each id. */
  readonly #incarnations = new Map<string, number>();
  /** The incarnation under which each id last joined. */
  readonly #joinedAs = new Map<string, number>();
  /** The ids that were retired after they last joined. */
  readonly #retired = new Set<string>();
  readonly #topology = new Topology();
  /** The links that a command or a kill has ever broken. To break one of them again is no mistake. */
  readonly #broken = new Topology();
  readonly group: ScriptedGroup;
  readonly devices: ScriptedDevices;

  constructor(world: World, { guarantees, timeoutMs, clock, antiEntropyMs, stability = false }: ClusterOptions) {
    this.#world = world;
    this.#guarantees = guarantees;
    this.#timeoutMs = timeoutMs;
    this.#isPassive = clock === 'logical' && antiEntropyMs === null;
    this.#hasWallClock = clock === 'hybrid';
    this.#tracksStability = stability;
    const runningServer = ({ id, address, handle }: Server): readonly RunningServer[] =>
      address === null ? [] : [{ id, address, admin: handle.admin }];
    this.devices = new ScriptedDevices(world, (device) =>
      this.#liveServers().filter(({ id, paused }) => !paused && this.#topology.linked(id, device)),
    );
    this.group = new ScriptedGroup(
      world,
      {
        running: () =>
          this.#liveServers()
            .filter(({ paused }) => !paused)
            .flatMap(runningServer),
        server: (id) => runningServer(this.#runningServer(id))[0] as RunningServer,
        adminOf: (id) => this.#servers.get(id)?.handle.admin ?? null,
        connectionsOf: (client) => this.#client(client).connections,
        isLinked: (a, b) => this.#topology.linked(a, b),
      },
      timeoutMs,
    );
  }

  joinServer(id: string): Promise<void> {
    return this.#joining(id, 'replicas', () => {
      const incarnation = (this.#incarnations.get(id) ?? 0) + 1;
      this.#incarnations.set(id, incarnation);
      this.#joinedAs.set(id, incarnation);
      this.#retired.delete(id);
      return this.#start(id, incarnation);
    });
  }

  restartServer(id: string): Promise<void> {
    return this.#joining(id, 'replicas', () => {
      const incarnation = this.#joinedAs.get(id);
      if (incarnation === undefined) throw this.#unknownIdError('server', id, 'there was never a');
      if (!this.#world.keepsData) {
        const advice = `Run the script with --durable or --data-dir, or start the server empty: joinServer ${id}`;
        throw new BaristaError('ERR_OPTION', `server ${id} has no stored data`, { advice });
      }
      return this.#start(id, incarnation);
    });
  }

  async killServer(id: string): Promise<void> {
    const server = this.#server(id);
    await this.devices.syncAll(id);
    await this.group.catchUp();
    const incarnation = await this.#incarnationOf(server);
    this.#incarnations.set(id, Math.max(incarnation, this.#incarnations.get(id) ?? 0));
    this.#forget(server);
    await server.handle.kill();
  }

  joinClient(id: string, serverId: string, guarantees = this.#guarantees): Promise<void> {
    return this.#joining(id, 'clients', () => {
      const server = this.#server(serverId);
      const client = new Client(new Session<KvOperation>(id as ClientId, guarantees), this.#timeoutMs);
      this.#clients.set(id, { client, pipelined: null, connections: new Map() });
      this.#topology.link(id, server.id);
      return this.#attach(id, server);
    });
  }

  async joinDevice(id: string, serverId: string, prefixes: readonly string[]): Promise<Remarks> {
    await this.#joining(id, 'clients', async () => {
      const server = this.#server(serverId);
      await this.devices.add(id, prefixes);
      this.#topology.link(id, server.id);
    });
    return this.devices.sync(id);
  }

  async breakConnection(a: string, b: string): Promise<Remarks> {
    const [server, other] = this.#ends(a, b);
    if (typeof other === 'string' && this.devices.has(other)) await this.devices.sync(other);
    await this.group.catchUp();
    const wasLinked = this.#topology.linked(a, b);
    this.#topology.unlink(a, b);
    if (typeof other !== 'string') {
      await Promise.all([this.#syncLink(server, other), this.#syncLink(other, server)]);
      return undefined;
    }
    if (!wasLinked && !this.#broken.linked(a, b)) return [`no effect: ${other} was never linked with ${server.id}`];
    this.#broken.link(a, b);
    if (this.devices.has(other)) return undefined;
    this.#detach(other, server);
    await this.#enablePipelining([this.#client(other)]);
    return undefined;
  }

  async createConnection(a: string, b: string): Promise<void> {
    const [server, other] = this.#ends(a, b);
    const wasLinked = this.#topology.linked(a, b);
    this.#topology.link(a, b);
    if (typeof other === 'string' && this.devices.has(other)) return void (await this.devices.sync(other));
    if (typeof other === 'string') return wasLinked ? undefined : this.#attach(other, server);
    await Promise.all([this.#syncLink(server, other), this.#syncLink(other, server)]);
  }

  async relink(layout: Layout): Promise<Remarks> {
    for (const id of namedIn(layout)) this.#server(id);
    await this.group.catchUp();
    const replicas = this.#liveServers().map(({ id }) => id);
    const changed = this.#topology.arrange(layout, replicas);
    // Links are cut first, so that no write crosses an old link and a new one.
    for (const isLinked of [false, true]) {
      const due = changed.filter(([a, b]) => this.#topology.linked(a, b) === isLinked);
      const ends = due.map(([a, b]) => [this.#server(a), this.#server(b)] as const);
      await Promise.all(ends.flatMap(([a, b]) => [this.#syncLink(a, b), this.#syncLink(b, a)]));
    }
    const why = whyIdle(layout, replicas);
    return why === null ? undefined : [why];
  }

  isLinked(a: string, b: string): boolean {
    return this.#topology.linked(a, b);
  }

  async sync(from: string, to: string): Promise<void> {
    for (const id of [from, to]) this.#runningServer(id);
    if (from === to)
      throw new BaristaError('ERR_INVALID_LINK', `${to} cannot sync with itself`, { advice: 'Name two replicas.' });
    if (!this.#topology.linked(from, to)) {
      const advice = `Link them first: createConnection ${from} ${to}`;
      throw new BaristaError('ERR_NOT_LINKED', `${from} and ${to} are not linked`, { advice });
    }
    const { outcomes } = await this.#pullFrom(to, [from], this.#tracksStability);
    const error = outcomes[0]?.error ?? null;
    if (error === null) return;
    throw BaristaError.of(error.code, `replica ${to} could not pull from replica ${from}: ${error.message}`);
  }

  async stabilize(): Promise<Remarks> {
    this.devices.endDelays();
    let failure: Error | null = null;
    // The first sweep may bring a replica what it needs to accept the writes of a device.
    for (let sweeps = this.devices.ids.length === 0 ? 1 : 2; sweeps > 0; sweeps--) {
      await this.devices.syncAll();
      failure = (await this.#sweep(false)) ?? failure;
    }
    if (this.#tracksStability && failure === null) await this.compact();
    const remarks = await this.devices.syncAll();
    await this.#enablePipelining(this.#clients.values());
    if (failure !== null) throw failure;
    return remarks;
  }

  async compact(): Promise<void> {
    this.devices.endDelays();
    await this.devices.syncAll();
    let failure: Error | null = null;
    for (let sweep = 0; sweep < COMPACT_SWEEPS; sweep++) failure = (await this.#sweep(true)) ?? failure;
    if (failure !== null) throw failure;
  }

  async retireServer(id: string): Promise<void> {
    if (!this.#incarnations.has(id)) throw this.#unknownIdError('server', id, 'there was never a');
    const asked = this.#liveServers().find((server) => server.id !== id && !server.paused);
    if (asked === undefined) {
      const advice = 'Join or resume another server first.';
      throw new BaristaError('ERR_UNKNOWN_ID', 'there is no other running server to ask', { advice });
    }
    const { admin } = asked.handle;
    await this.#world.answer<void>((done) => admin.retire({ id: id as ReplicaId }, ADMIN_TIMEOUT_MS, done));
    this.#retired.add(id);
    // Calls that are in flight may fail while the server takes its next incarnation.
    for (const linked of this.#clients.values()) if (linked.connections.has(id as ReplicaId)) linked.pipelined = null;
    const server = this.#servers.get(id);
    if (server !== undefined) server.incarnation = null;
  }

  write(clientId: string, key: string, operation: KvOperation): Promise<WriteResult> {
    return this.#write(clientId, [{ key, operation }], (client, done) => client.write(key, operation, done));
  }

  async batch(
    clientId: string,
    parts: readonly BatchPart<KvOperation>[],
    checks: readonly BatchCheck[] = [],
  ): Promise<WriteResult> {
    if (checks.length > 0 && this.devices.has(clientId)) throw checkOnDevice();
    return this.#write(clientId, parts, (client, done) => client.batch(parts, done, checks));
  }

  async #write(
    clientId: string,
    parts: readonly BatchPart<KvOperation>[],
    ask: (client: Client, done: Done<WriteReply>) => void,
  ): Promise<WriteResult> {
    if (this.devices.has(clientId)) {
      await this.devices.sync(clientId);
      const remarks = await this.devices.get(clientId).write(parts);
      return [...remarks, ...((await this.devices.sync(clientId)) ?? [])];
    }
    const { client, connections } = this.#client(clientId);
    const isLinked = connections.size > 0;
    // Every operation consumes a client time, even one that reaches no replica.
    const reply = await this.#world
      .answer<WriteReply>((done) => ask(client, done))
      .catch((thrown: unknown) => {
        throw isLinked ? thrown : unlinked(clientId);
      });
    if (reply.kind === 'missing') return 'ERR_DEP';
    if (!parts.some(({ operation }) => mayMismatch(operation))) return undefined;
    const remarks: string[] = [];
    for (const { key, operation } of parts) {
      const why = await this.#world.answer<string | null>((done) =>
        client.explainNoEffect(key, operation, reply.stamp, done),
      );
      if (why !== null) remarks.push(describeNoEffect(key, why));
    }
    return remarks;
  }

  async get(clientId: string, key: string): Promise<GetResult> {
    if (this.devices.has(clientId)) {
      await this.devices.sync(clientId);
      return this.devices.get(clientId).get(key);
    }
    const { client } = this.#client(clientId);
    return this.#world.answer<GetResult>((done) => client.read(key, (outcome) => done(resultOf(outcome))));
  }

  pipelineWrite(clientId: string, key: string, operation: KvOperation, done: Done<WriteResult>): boolean {
    if (mayMismatch(operation) || ('value' in operation && operation.value.length > PIPELINED_BYTES_MAX)) return false;
    const client = this.#pipelinedClient(clientId);
    client?.write(key, operation, (outcome) => {
      if (!outcome.ok) done(outcome);
      else done(succeed(outcome.value.kind === 'missing' ? 'ERR_DEP' : undefined));
    });
    return client !== null;
  }

  pipelineGet(clientId: string, key: string, done: Done<GetResult>): boolean {
    const client = this.#pipelinedClient(clientId);
    client?.read(key, (outcome) => done(resultOf(outcome)));
    return client !== null;
  }

  waitFor(begin: (done: Done<void>) => void): Promise<void> {
    return this.#world.answer(begin);
  }

  /** Returns the client to use for pipelined calls; null if calls cannot be pipelined. */
  #pipelinedClient(clientId: string): Client | null {
    const linked = this.#clients.get(clientId);
    if (linked === undefined || linked.pipelined === null) return null;
    const server = this.#onlyServer(linked);
    return server === null || server.paused ? null : linked.pipelined;
  }

  /**
   * Enables pipelining for each client that is linked with exactly one replica, if that replica has all writes that its
   * session needs. That replica can serve every request of the session, so no reply depends on earlier ones.
   */
  async #enablePipelining(clients: Iterable<LinkedClient>): Promise<void> {
    const due = [...clients].filter(({ pipelined }) => pipelined === null);
    await Promise.all(
      due.map(async (linked) => {
        const server = this.#onlyServer(linked);
        if (server === null || server.paused || !this.#isPassive) return;
        server.ordered ??= server.handle.connectClient();
        const connection = server.ordered;
        const needs = needsOf(linked.client.session);
        if (needs.size > 0) {
          const status = this.#world
            .answer<Status>((done) => connection.status(PULL_BUDGET_MS, done))
            .catch(() => null);
          if ((await status)?.seen.dominates(needs) !== true) return;
        }
        linked.pipelined = new Client(linked.client.session, this.#timeoutMs);
        linked.pipelined.attach(server.id, connection);
      }),
    );
  }

  #onlyServer({ connections }: LinkedClient): Server | null {
    const [id, ...others] = connections.keys();
    const server = id === undefined || others.length > 0 ? undefined : this.#servers.get(id);
    return server === undefined || server.exitError !== null ? null : server;
  }

  async *store(id: string): AsyncGenerator<{ readonly key: string; readonly value: Uint8Array }> {
    if (this.devices.has(id)) {
      await this.devices.sync(id);
      return yield* await this.devices.get(id).store();
    }
    const { admin } = this.#runningServer(id).handle;
    const pages = storePages((request) =>
      this.#world.answer<StoreReply<Uint8Array>>((done) => admin.store(request, ADMIN_TIMEOUT_MS, done)),
    );
    for await (const page of pages) yield* page.filter(isPrinted);
  }

  async *log(id: string): AsyncGenerator<LogEntry> {
    const { admin } = this.#runningServer(id).handle;
    const stable = this.#tracksStability ? (await this.#status(id)).stable : null;
    const pages = logPages((request) =>
      this.#world.answer<LogReply<KvOperation>>((done) => admin.log(request, ADMIN_TIMEOUT_MS, done)),
    );
    for await (const page of pages) {
      yield* page
        .filter(isPrinted)
        .map((write) => ({ write, isStable: stable === null ? null : write.acceptTime <= stable }));
    }
  }

  async *conflicts(id: string): AsyncGenerator<Conflict<KvOperation>> {
    const { admin } = this.#runningServer(id).handle;
    const pages = conflictPages((request) =>
      this.#world.answer<ConflictsReply<KvOperation>>((done) => admin.conflicts(request, ADMIN_TIMEOUT_MS, done)),
    );
    for await (const page of pages) yield* page.filter(isPrinted);
  }

  session(clientId: string): SessionState {
    return this.#client(clientId).client.session.state;
  }

  async clock(id: string): Promise<VersionVector> {
    return (await this.#status(id)).seen;
  }

  #status(id: string): Promise<Status> {
    const { admin } = this.#runningServer(id).handle;
    return this.#world.answer<Status>((done) => admin.status(ADMIN_TIMEOUT_MS, done));
  }

  async members(id: string): Promise<readonly Origin[]> {
    return (await this.clock(id)).sorted().map(([origin]) => origin);
  }

  async setClock(id: string, offsetMs: number): Promise<void> {
    const { handle } = this.#runningServer(id);
    if (this.#hasWallClock) return handle.setClock(offsetMs);
    const advice = 'Begin the script with: options --clock hybrid';
    throw new BaristaError('ERR_OPTION', 'the logical clock ignores the time of day', { advice });
  }

  async pause(id: string): Promise<void> {
    const server = this.#server(id);
    await this.devices.syncAll(id);
    await this.group.catchUp();
    server.paused = true;
    server.wasPaused = true;
    await server.handle.pause();
  }

  /**
   * Resolves when the replica has served the requests that arrived while it was paused, and has been sent the link
   * changes.
   */
  async resume(id: string): Promise<Remarks> {
    const server = this.#server(id);
    if (!server.paused) return server.wasPaused ? undefined : [`no effect: ${id} was never paused`];
    await server.handle.resume();
    server.paused = false;
    const connections = [...this.#clients.values()].flatMap(({ connections }) => connections.get(server.id) ?? []);
    await Promise.all(
      connections.map((connection) =>
        this.#world.answer<Status>((done) => connection.status(ADMIN_TIMEOUT_MS, done)).catch(() => undefined),
      ),
    );
    const others = this.#liveServers().filter((other) => other !== server);
    await Promise.all(others.map((other) => this.#syncLink(server, other)));
    return undefined;
  }

  async sleep(ms: number): Promise<void> {
    this.#sleeping = new AbortController();
    await this.#world.sleep(ms, this.#sleeping.signal);
    this.#sleeping = null;
  }

  wake(): boolean {
    this.#sleeping?.abort();
    return this.#sleeping !== null;
  }

  simulation(): Simulation {
    const { simulation } = this.#world;
    if (simulation !== null) return simulation;
    const advice = 'Run the script with: barista master --world simulated';
    throw new BaristaError('ERR_OPTION', 'simulate, at and check require virtual time', { advice });
  }

  ids(): Ids {
    const devices = this.devices.ids;
    return {
      ...(devices.length === 0 ? {} : { devices }),
      servers: this.#liveServers().map((server) => server.id),
      clients: [...this.#clients.keys()].sort(compareIds),
    };
  }

  async close(): Promise<void> {
    this.wake();
    this.devices.close();
    for (const { client } of this.#clients.values()) client.close();
    for (const { handle, ordered, address } of this.#servers.values()) {
      // A replica that is still starting has no connection.
      if (address !== null) handle.admin.close();
      ordered?.close();
    }
    await this.#world.close();
  }

  /**
   * Checks the id, and lets `join` register it, before the first await, so that joins may overlap. A failed join
   * releases the id.
   */
  async #joining(id: string, what: 'replicas' | 'clients', join: () => Promise<void>): Promise<void> {
    const wrong = checkId(id);
    if (wrong !== null) throw wrong;
    const server = this.#servers.get(id);
    if (this.#clients.has(id)) throw new BaristaError('ERR_DUPLICATE_ID', `client ${id} already exists`);
    if (this.devices.has(id)) throw new BaristaError('ERR_DUPLICATE_ID', `device ${id} already exists`);
    if (server !== undefined && server.exitError === null) {
      throw new BaristaError('ERR_DUPLICATE_ID', `server ${id} already exists`);
    }
    const count = what === 'replicas' ? this.#liveServers().length : this.#clients.size + this.devices.ids.length;
    const excess = checkCount(what, count + 1);
    if (excess !== null) throw excess;
    await join();
  }

  /** Starts a replica and links it with every live one. */
  #start(id: string, incarnation: number): Promise<void> {
    const onDeath = (error: BaristaError): void => {
      server.exitError = error;
      this.#topology.remove(id);
    };
    const handle = this.#world.startReplica(id as ReplicaId, incarnation, onDeath);
    const server: Server = {
      id: id as ReplicaId,
      incarnation: this.#retired.has(id) ? null : incarnation,
      handle,
      ordered: null,
      address: null,
      paused: false,
      wasPaused: false,
      exitError: null,
    };
    this.#servers.set(id, server);
    for (const other of this.#liveServers()) if (other !== server) this.#topology.link(id, other.id);
    return this.#linkWhenReady(server);
  }

  async #linkWhenReady(server: Server): Promise<void> {
    try {
      server.address = await server.handle.ready;
    } catch (error) {
      this.#forget(server);
      throw error;
    }
    const others = this.#liveServers().filter((other) => other !== server && other.address !== null);
    await Promise.all(others.flatMap((other) => [this.#syncLink(server, other), this.#syncLink(other, server)]));
  }

  /** Notifies a replica of whether it is linked with another. A paused replica is notified when it resumes. */
  async #syncLink(server: Server, other: Server): Promise<void> {
    const { address } = other;
    if (server.paused || server.address === null || address === null || server.exitError !== null) return;
    const { admin } = server.handle;
    const { id: peer, incarnation } = other;
    if (this.#topology.linked(server.id, peer)) {
      await this.#world.answer<void>((done) => admin.link({ peer, address, incarnation }, ADMIN_TIMEOUT_MS, done));
    } else {
      await this.#world.answer<void>((done) => admin.unlink({ peer }, ADMIN_TIMEOUT_MS, done));
    }
  }

  async #attach(clientId: string, server: Server): Promise<void> {
    await server.handle.ready;
    const linked = this.#client(clientId);
    const connection = server.handle.connectClient();
    linked.connections.set(server.id, connection);
    linked.client.attach(server.id, connection);
    linked.pipelined = null;
    await this.#enablePipelining([linked]);
  }

  #detach(clientId: string, server: Server): void {
    const linked = this.#client(clientId);
    linked.client.detach(server.id);
    linked.connections.delete(server.id);
    linked.pipelined = null;
  }

  /**
   * Makes the replicas of each partition exchange writes until they have the same ones. Returns the first error, or
   * null.
   */
  async #sweep(compact: boolean): Promise<Error | null> {
    const awake = this.#liveServers().filter((server) => !server.paused);
    const parts = this.#topology.parts(awake.map((server) => server.id));
    const pulls = parts.map(async (part) => {
      const pullFrom = (replica: string, neighbours: readonly string[]): Promise<StabilizeReply> =>
        this.#pullFrom(replica, neighbours, compact);
      const [alone] = part.ids;
      // A replica without neighbours has nothing to pull, but may have writes to compact.
      if (compact && alone !== undefined && part.ids.length === 1) await pullFrom(alone, []);
      await stabilizePart(part, pullFrom);
    });
    const failed = (await Promise.allSettled(pulls)).find((result) => result.status === 'rejected');
    return failed === undefined ? null : (failed.reason as Error);
  }

  async #pullFrom(replica: string, neighbours: readonly string[], compact: boolean): Promise<StabilizeReply> {
    const { admin } = this.#runningServer(replica).handle;
    const outcomes: PullOutcome[] = [];
    let repeats = 0;
    for (let peers = neighbours as readonly ReplicaId[], left = PULL_REQUESTS_MAX; left > 0; left--) {
      const request = { peers, budgetMs: PULL_BUDGET_MS, compact };
      const reply: StabilizeReply = await this.#world.answer((done) => admin.stabilize(request, PULL_TIMEOUT_MS, done));
      const inFlight = reply.outcomes.filter(({ done, error }) => !done && error === null);
      for (const outcome of repeats < PULL_REPEATS_MAX ? reply.outcomes : []) {
        if (await this.#wasOnlySlow(outcome)) inFlight.push(outcome);
      }
      if (inFlight.some(({ error }) => error !== null)) repeats += 1;
      outcomes.push(...reply.outcomes.filter((outcome) => !inFlight.includes(outcome)));
      if (inFlight.length === 0) return { seen: reply.seen, outcomes };
      peers = inFlight.map(({ peer }) => peer);
    }
    const advice = 'Use a shorter --delay, or sync fewer writes at a time.';
    throw new BaristaError('ERR_TIMEOUT', `replica ${replica} did not finish its pull within 10 minutes`, { advice });
  }

  /** A replica soon gives up on a silent peer. If the master then gets a reply from that peer, the pull is worth repeating. */
  async #wasOnlySlow({ peer, error }: PullOutcome): Promise<boolean> {
    if (this.#world.isPatient !== true || error === null || !isUnreachable(error.code)) return false;
    try {
      await this.#status(peer);
      return true;
    } catch {
      return false;
    }
  }

  /** Queries a server's current incarnation, since a retired replica takes the next one automatically. */
  async #incarnationOf(server: Server): Promise<number> {
    const joinedAs = this.#joinedAs.get(server.id) ?? 0;
    const { admin } = server.handle;
    // A server that cannot be queried has a later incarnation only if it was retired.
    if (server.paused || server.address === null) return joinedAs + (this.#retired.has(server.id) ? 1 : 0);
    try {
      return incarnationOf((await this.#world.answer<Status>((done) => admin.status(PULL_BUDGET_MS, done))).origin);
    } catch {
      return joinedAs + 1;
    }
  }

  #liveServers(): Server[] {
    return [...this.#servers.values()]
      .filter(({ exitError }) => exitError === null)
      .sort((a, b) => compareIds(a.id, b.id));
  }

  #forget(server: Server): void {
    for (const id of this.#topology.neighbours(server.id)) {
      this.#broken.link(id, server.id);
      if (this.#clients.has(id)) this.#detach(id, server);
    }
    this.#topology.remove(server.id);
    this.#servers.delete(server.id);
    server.ordered?.close();
  }

  #server(id: string): Server {
    const server = this.#servers.get(id);
    if (server === undefined) throw this.#unknownIdError('server', id);
    if (server.exitError !== null) throw server.exitError;
    return server;
  }

  /** Builds the error, with advice, for an id that is unknown or of the wrong kind. */
  #unknownIdError(kind: 'server' | 'client', id: string, absence = 'there is no'): BaristaError {
    if (this.devices.has(id))
      return new BaristaError('ERR_UNKNOWN_ID', `${absence} ${kind} ${id}`, {
        advice: `${id} is a device. Name a ${kind}.`,
      });
    const isOther = kind === 'server' ? this.#clients.has(id) : this.#servers.has(id);
    const wasKilled = kind === 'server' && this.#joinedAs.has(id);
    const join = kind === 'server' ? `joinServer ${id}` : `joinClient ${id} SERVER`;
    const advice = wasKilled
      ? `It was killed, or failed to start. Start it first: ${this.#world.keepsData ? `restartServer ${id}, or ` : ''}joinServer ${id}`
      : isOther
        ? `${id} is a ${kind === 'server' ? 'client' : 'server'}. Name a ${kind}.`
        : id.includes(',')
          ? `Separate IDs with spaces, as in ${id.split(',').join(' ').trim()}`
          : `Join it first: ${join}`;
    return new BaristaError('ERR_UNKNOWN_ID', `${absence} ${kind} ${id}`, { advice });
  }

  #runningServer(id: string): Server {
    const server = this.#server(id);
    if (server.paused) throw new BaristaError('ERR_PAUSED', `server ${id} is paused`);
    return server;
  }

  #client(id: string): LinkedClient {
    const client = this.#clients.get(id);
    if (client === undefined) throw this.#unknownIdError('client', id);
    return client;
  }

  /** Returns the two ends of a link, given in either order: a server, and another server or the id of a client or device. */
  #ends(a: string, b: string): readonly [Server, Server | string] {
    const clients = [a, b].filter((id) => this.#clients.has(id) || this.devices.has(id));
    if (a === b) throw new BaristaError('ERR_INVALID_LINK', `${a} cannot be linked with itself`);
    if (clients.length === 2 && clients.some((id) => this.devices.has(id))) {
      throw new BaristaError('ERR_INVALID_LINK', `neither ${a} nor ${b} is a server`);
    }
    if (clients.length === 2) throw new BaristaError('ERR_INVALID_LINK', `${a} and ${b} are both clients`);
    const [client] = clients;
    if (client === undefined) return [this.#server(a), this.#server(b)];
    return [this.#server(client === a ? b : a), client];
  }
}

/** Returns the writes that any request of the session may need. */
function needsOf(session: Session<KvOperation>): VersionVector {
  const { writeNeeds, otherNeeds, keyNeeds } = session.state;
  const needs = writeNeeds.clone();
  for (const vector of [otherNeeds, ...keyNeeds.map(([, own]) => own)]) needs.merge(vector);
  return needs;
}

function resultOf(outcome: Outcome<ReadReply<Uint8Array>>): Outcome<GetResult> {
  if (!outcome.ok) return outcome.error.code === 'ERR_CONN' ? succeed({ kind: 'ERR_CONN' }) : outcome;
  const { value: reply } = outcome;
  if (reply.kind === 'found') return succeed({ kind: 'found', value: reply.value });
  return succeed({ kind: reply.kind === 'absent' ? 'ERR_KEY' : 'ERR_DEP' });
}
