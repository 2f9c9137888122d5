import { type Address, formatAddress } from '../base/address.js';
import { BaristaError } from '../base/errors.js';
import type { ReplicaId } from '../base/ids.js';
import { succeed } from '../base/outcome.js';
import { Queries } from '../client/query/queries.js';
import type { ThrottleRequest } from '../kv/core/messages/admin.js';
import type { StoredLinks } from '../kv/core/ports/connections.js';
import type { ReplicaOptions } from '../server/assembly/options.js';
import { MemoryFiles } from '../server/attachments/files.js';
import { type Data, dataInMemory } from '../server/data.js';
import { type EmbeddedReplica, embed, type Started } from '../server/embedded.js';
import type { Environment } from '../server/environment.js';
import { ReplicaSource } from '../server/query-source.js';
import { type RunningReplica, startReplica } from '../server/replica.js';
import type { WebAccessOptions } from '../server/web/api.js';
import type { WebEndpoint } from '../server/web/endpoint.js';
import type { TestReplicaOptions } from './api.js';
import type { Machine } from './machine.js';
import type { Network } from './network.js';
import { type Listening, MemoryConnection } from './replica-connection.js';
import { PROMPT_MS_MAX } from './time.js';

/** The options of `openReplica` that need real sockets or processes. */
const UNSUPPORTED = ['tls', 'join', 'discover', 'group', 'order', 'sql', 'hub', 'hubToken', 'hubCa'] as const;
/** A shorter period would always leave a prompt event, and time would race. */
const PERIOD_MS_MIN = 2 * PROMPT_MS_MAX;
/** The port of the first replica. It exists only in the simulated network. */
const FIRST_PORT = 7070;

export interface ReplicaParts {
  readonly id: ReplicaId;
  /** The number of replicas that the cluster had before. */
  readonly number: number;
  readonly machine: Machine;
  readonly network: Network;
  readonly find: (address: Address) => ReplicaNode | undefined;
}

/** A replica of a test cluster, with the storage that it keeps while it is closed. */
export class ReplicaNode {
  readonly id: ReplicaId;
  readonly machine: Machine;
  readonly address: Address;
  /** The address for devices. */
  readonly url: string;
  /** Null while it is closed. */
  running: RunningReplica | null = null;
  listening: Listening | null = null;
  readonly #parts: ReplicaParts;
  #options: TestReplicaOptions;
  #opened: Promise<EmbeddedReplica> | null = null;
  #queries: Queries | null = null;
  #links: StoredLinks = { links: [], cut: [] };
  #data: Data | null = null;
  #files = new MemoryFiles();
  /** The last incarnation or run number. */
  #lastNumber = 0;
  /** Once the program has called `serveDevices`, only the rules of that call admit devices, also after a restart. */
  #hasOwnServer = false;
  #ownPort: WebEndpoint | null = null;

  constructor(parts: ReplicaParts) {
    const { id, number } = parts;
    this.#parts = parts;
    this.id = id;
    this.machine = parts.machine;
    this.#options = { id };
    // The domain `test` is reserved for tests (RFC 6761). The port makes the address unique.
    this.address = {
      host: `${id
        .toLowerCase()
        .replaceAll(/[^a-z0-9]+/g, '-')
        .slice(0, 32)}.test`,
      port: FIRST_PORT + number,
    };
    this.url = `http://${formatAddress(this.address)}`;
  }

  /** False if its peers were listed, so that later replicas are not linked with it by default. */
  get acceptsAll(): boolean {
    return this.#options.peers === undefined;
  }

  /** Where devices connect; null if they cannot. */
  get endpoint(): WebEndpoint | null {
    const latest = this.running?.web?.endpoints.at(-1) ?? null;
    return this.#hasOwnServer && latest === this.#ownPort ? null : latest;
  }

  /** Opens the replica, by default with its last options. */
  async open(options = this.#options): Promise<EmbeddedReplica> {
    if (this.#opened !== null) {
      const advice = 'Close it first, or give the new replica another id.';
      throw new BaristaError('ERR_LOCKED', `${this.machine.name} is open already`, { advice });
    }
    const { peers: _peers, web, dataDir: _dataDir, ...rest } = options;
    const unsupported = UNSUPPORTED.find(
      (name) => ((rest as Readonly<Record<string, unknown>>)[name] ?? false) !== false,
    );
    if (unsupported !== undefined) {
      const advice = 'Test it with `openReplica` of "barista", on real ports.';
      throw new BaristaError('ERR_OPTION', `a test cluster does not support the option ${unsupported}`, { advice });
    }
    const address = formatAddress(this.address);
    this.#opened = embed({ ...rest, listen: address, advertise: address }, (checked) => this.#start(checked, web));
    try {
      const replica = await this.#opened;
      this.#options = { ...options, newIncarnation: false };
      this.#interceptServe(replica);
      return replica;
    } catch (thrown) {
      this.#opened = null;
      throw thrown;
    }
  }

  async close(): Promise<void> {
    const replica = await this.#opened?.catch(() => null);
    this.#parts.network.disconnect(this.machine);
    await replica?.close();
  }

  /** Replaces the storage of the closed replica by an empty one. Its links stay, as a configuration would. */
  erase(): void {
    this.#data = null;
    this.#files = new MemoryFiles();
  }

  /** Adds a link to the peer, as an operator does. */
  link({ id: peer, address }: ReplicaNode): void {
    if (this.running !== null) return this.running.service.link({ peer, address, incarnation: null }, () => undefined);
    const links = this.#links.links.filter((link) => link.peer !== peer);
    const cut = this.#links.cut.filter((id) => id !== peer);
    this.#links = { links: [...links, { peer, address, by: 'operator' }], cut };
  }

  /** Tries the failing links again without waiting for their backoff. */
  reconnect(): void {
    const driver = this.running?.driver;
    for (const peer of (driver?.peers ?? []) as Iterable<ReplicaId>) {
      const address = driver?.linkTo(peer)?.address;
      if (address !== undefined) driver?.link({ peer, address, incarnation: null }, () => undefined);
    }
  }

  /** Makes live queries notice that values have expired. Their own timers run on real time. */
  refreshQueries(): void {
    if (this.running !== null) this.#queries?.wake();
  }

  async #start(checked: ReplicaOptions, web: TestReplicaOptions['web']): Promise<Started> {
    const { machine } = this;
    const { antiEntropyMs, heartbeatMs } = checked;
    const periods = {
      antiEntropyMs: antiEntropyMs && Math.max(antiEntropyMs, PERIOD_MS_MIN),
      heartbeatMs: heartbeatMs && Math.max(heartbeatMs, PERIOD_MS_MIN),
    };
    const running = await startReplica({ ...checked, ...periods }, this.#environment());
    const close: RunningReplica['close'] = (done) => {
      [this.running, this.listening] = [null, null];
      this.#parts.network.disconnect(machine);
      running.close(() => {
        this.#opened = null;
        done();
      });
    };
    const endpoints = await running.openWeb();
    try {
      if (!this.#hasOwnServer) await endpoints.serveInProcess(this.#awaiting(rulesOf(web)), this.url);
    } catch (thrown) {
      await new Promise<void>(close);
      throw thrown;
    }
    this.#ownPort = endpoints.endpoints[0] ?? null;
    this.running = running;
    this.#queries = new Queries(new ReplicaSource(running.driver.feeds, machine.clock));
    const write: RunningReplica['service']['write'] = (request, done) => {
      running.service.write(request, done);
      machine.wrote();
    };
    const undo: RunningReplica['service']['undo'] = (request, done) => {
      running.service.undo(request, done);
      machine.wrote();
    };
    return { replica: { ...running, service: { ...running.service, write, undo }, close }, queries: this.#queries };
  }

  #interceptServe(replica: EmbeddedReplica): void {
    const serve = replica.serveDevices.bind(replica);
    replica.serveDevices = (server, rules = {}) => {
      this.#hasOwnServer = true;
      this.#ownPort?.close();
      return serve(server, this.#awaiting(rules));
    };
  }

  /** Makes simulated time wait for the hooks among the rules. */
  #awaiting<Rules extends WebAccessOptions>(rules: Rules): Rules {
    const { machine } = this;
    return { ...rules, authorize: machine.awaiting(rules.authorize), validate: machine.awaiting(rules.validate) };
  }

  #environment(): Environment {
    const { machine, network, find } = this.#parts;
    const { clock, steady, timers, random } = machine;
    return {
      clock,
      steady,
      timers,
      random,
      openData: async ({ newIncarnation }) => this.#openData(newIncarnation),
      openFiles: () => this.#files,
      connect: ({ address }) =>
        new MemoryConnection(network, machine, formatAddress(address), () => find(address)?.listening ?? null),
      isExposed: async () => false,
      listen: ({ service }, done) => {
        this.listening = { machine, service };
        const load = { connections: 0, heldBytes: 0 };
        done(succeed({ address: this.address, isLocal: true, load, close: (closed) => closed(succeed(undefined)) }));
      },
    };
  }

  #openData(newIncarnation: boolean): Data {
    if (newIncarnation) this.#data?.renew(this.#nextNumber(), this.#data.id());
    const save = (links: StoredLinks): void => {
      this.#links = links;
    };
    let throttles: readonly ThrottleRequest[] = [];
    this.#data ??= {
      ...dataInMemory(this.id, this.#nextNumber()),
      links: { load: () => this.#links, save },
      throttles: {
        load: () => throttles,
        save: (saved) => {
          throttles = saved;
        },
      },
      beginRun: () => this.#nextNumber(),
    };
    return this.#data;
  }

  /** The clock, unless that has not advanced since the last call. */
  #nextNumber(): number {
    this.#lastNumber = Math.max(this.machine.clock.now(), this.#lastNumber + 1);
    return this.#lastNumber;
  }
}

/** The part of the option `web` that is not about its port. */
function rulesOf(web: TestReplicaOptions['web']): WebAccessOptions {
  if (typeof web !== 'object' || web === null) return {};
  const { listen: _listen, tls: _tls, ...rules } = { listen: 0, tls: undefined, ...web };
  return rules;
}
