import type { ReplicaId } from '../../../../src/base/ids.js';
import { PROTOCOL_VERSION, type PullBatch, type PullRequest } from '../../../../src/kv/core/messages/messages.js';
import { Replica } from '../../../../src/kv/core/replica/replica.js';
import type { Guarantee } from '../../../../src/kv/core/sessions/session.js';
import type { KvOperation } from '../../../../src/kv/machine/kv.js';
import { type FaultKind, REPLICAS_MAX } from './bounds.js';
import { ClientStates, type Line } from './client-states.js';
import { Inputs } from './inputs.js';
import { Interner } from './interner.js';
import { Ledgers } from './ledger.js';
import type { OpenReplica } from './live-replica.js';
import { ReplicaStates } from './replica-states.js';

export interface WorldOptions {
  readonly replicas: number;
  /** The program of each client. Each line may run at any replica. */
  readonly programs: readonly (readonly Line[])[];
  readonly guarantees: readonly Guarantee[];
  /** The guarantees that are checked; by default those that the sessions ask for. */
  readonly promised?: readonly Guarantee[];
  /** The most cuts, crashes and lost requests of clients in a run. */
  readonly faults: number;
  readonly faultKinds: readonly FaultKind[];
  /** The most writes in a batch. */
  readonly batch: number;
  /** The most pulls with a message in transit at a time. */
  readonly pulls: number;
  /**
   * The most pulls that ask for a stability report, so that writes can be compacted. If it is above 0 there is no retry
   * window.
   */
  readonly reports: number;
  /** True to make replicas track the runs of requesters, as in production; see `ReplicaSetup`. */
  readonly lives: boolean;
  /** False: the search tries every order of independent steps. That is much slower, and finds no more. */
  readonly reduce: boolean;
  /** The replica to search; by default the production one. */
  readonly open?: OpenReplica;
}

/** A message of a pull in transit: a request, or the batch that answers it. */
interface Pull {
  readonly request: PullRequest;
  readonly batch: PullBatch<KvOperation> | null;
  /** The number of the input by which the peer serves the request, or the asker takes the batch. */
  readonly input: number;
}

/** A replica with its pulls. */
export interface Node {
  readonly replica: number;
  /** For each peer, the number of the message in transit plus 1; 0 if there is none. */
  readonly pulls: readonly number[];
  /**
   * The pull whose message the replica sent last, plus 1, while the replica has taken no step since and the message is
   * unconsumed; else 0.
   */
  readonly fresh: number;
}

/** The state of a world without its replicas. */
export interface Rest {
  readonly clients: readonly number[];
  readonly ledger: number;
  readonly faults: number;
  readonly reports: number;
}

/** A retry window longer than any run of a small world. */
const LONG_WINDOW = 1_000_000;

/** Limits that allow several numbers to be combined into one of 53 bits. */
const NUMBERS_MAX = 2 ** 24;
const FRESH_MAX = 2 ** 5;
const PULLS_MAX = 2 ** 17;

/**
 * A small world: replicas that pull from each other, messages in transit, and clients that change replicas. A state is
 * a row of numbers: one for each replica with its pulls, and one for the clients, the ledger and the remaining faults.
 * Equal parts have equal numbers, so equal rows are equal worlds.
 */
export class World {
  readonly options: WorldOptions;
  readonly ids: readonly ReplicaId[];
  readonly keys: readonly string[];
  readonly replicas: ReplicaStates;
  readonly inputs: Inputs;
  readonly clients: ClientStates;
  readonly ledgers = new Ledgers();
  readonly #pulls = new Interner<Pull>();
  readonly #nodes: Node[] = [];
  readonly #nodeNumbers = new Map<number, number>();
  readonly #pullsNumbers = new Map<number | string, number>();
  readonly #rests = new Interner<Rest>();

  constructor(options: WorldOptions) {
    this.options = options;
    if (options.replicas > REPLICAS_MAX) throw tooLarge();
    this.ids = Array.from({ length: options.replicas }, (_, i) => `r${i + 1}` as ReplicaId);
    this.keys = [...new Set(options.programs.flat().map(({ key }) => key))].sort();
    const { guarantees, promised = guarantees, programs } = options;
    const retryWindowMs = this.yields ? LONG_WINDOW : 0;
    this.replicas = new ReplicaStates({
      open: options.open ?? ((config) => new Replica(config)),
      terms: { protocol: PROTOCOL_VERSION, cluster: 'explore', tieBreak: 'higher', clock: 'logical', retryWindowMs },
      ids: this.ids,
      keys: this.keys,
      batchWrites: options.batch,
      lives: options.lives,
    });
    this.inputs = new Inputs(this.replicas);
    this.clients = new ClientStates({ programs, keys: this.keys, guarantees, promised });
  }

  /** The length of a state's row. */
  get width(): number {
    return this.ids.length + 1;
  }

  /** True if a client's write has no effect after the same or a later write of that client. */
  get yields(): boolean {
    return this.options.reports === 0;
  }

  start(): Uint32Array {
    const { options, ids } = this;
    const pulls = ids.map(() => 0);
    const mortal = this.crashesAhead(options.faults);
    const nodes = ids.map((_, index) =>
      this.nodeNumber({ replica: this.replicas.start(index, mortal), pulls, fresh: 0 }),
    );
    const clients = options.programs.map((_, index) => this.clients.start(index));
    const { faults, reports } = options;
    return Uint32Array.of(...nodes, this.restNumber({ clients, ledger: this.ledgers.empty, faults, reports }));
  }

  /** True if a replica may still crash when this many faults are left. */
  crashesAhead(faults: number): boolean {
    return faults > 0 && this.options.faultKinds.includes('crash');
  }

  node(number: number): Node {
    return this.#nodes[number] as Node;
  }

  nodeNumber(node: Node): number {
    const { replica, pulls, fresh } = node;
    const key = (this.#pullsNumber(pulls) * NUMBERS_MAX + replica) * FRESH_MAX + fresh;
    if (replica >= NUMBERS_MAX || key > Number.MAX_SAFE_INTEGER) throw tooLarge();
    let number = this.#nodeNumbers.get(key);
    if (number === undefined) {
      number = this.#nodes.push(node) - 1;
      this.#nodeNumbers.set(key, number);
    }
    return number;
  }

  /** Returns the number of a list of pulls. */
  #pullsNumber(pulls: readonly number[]): number {
    let key: number | string = 0;
    if (pulls.length > 3 || this.#pulls.size >= PULLS_MAX) key = pulls.join();
    else for (const pull of pulls) key = key * PULLS_MAX + pull;
    let number = this.#pullsNumbers.get(key);
    if (number === undefined) {
      number = this.#pullsNumbers.size;
      this.#pullsNumbers.set(key, number);
    }
    return number;
  }

  /** True if a replica has just sent a message that is still unconsumed; see `Expansion`. */
  isFresh(state: Uint32Array): boolean {
    for (let i = 0; i < this.ids.length; i++) if (this.node(state[i] as number).fresh > 0) return true;
    return false;
  }

  rest(number: number): Rest {
    return this.#rests.at(number);
  }

  restNumber(rest: Rest): number {
    const { clients, ledger, faults, reports } = rest;
    return this.#rests.numberOf(`${clients.join('.')} ${ledger} ${faults} ${reports}`, () => rest);
  }

  pull(number: number): Pull {
    return this.#pulls.at(number);
  }

  /** Returns the number of a message that a replica sent. */
  pullNumber(request: PullRequest, batch: PullBatch<KvOperation> | null, peer: number): number {
    const input = batch === null ? this.inputs.serve(request) : this.inputs.take(peer, request, batch);
    return this.#pulls.numberOf(input, () => ({ request, batch, input }));
  }
}

export function tooLarge(): RangeError {
  return new RangeError('the world is too large to be searched');
}
