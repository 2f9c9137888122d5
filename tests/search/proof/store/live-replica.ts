import { messageOf } from '../../../../src/base/errors.js';
import { type Origin, originOf, type ReplicaId } from '../../../../src/base/ids.js';
import type {
  ClusterTerms,
  PullBatch,
  PullRequest,
  ReadRequest,
  WriteRequest,
} from '../../../../src/kv/core/messages/messages.js';
import type { VersionVector } from '../../../../src/kv/core/model/version-vector.js';
import type { AcceptStamp, Write } from '../../../../src/kv/core/model/write.js';
import type { ReplicaStorage } from '../../../../src/kv/core/ports/storage.js';
import type { ReplicaConfig } from '../../../../src/kv/core/replica/config.js';
import type { Replica } from '../../../../src/kv/core/replica/replica.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../../src/kv/storage/memory.js';
import { canonical } from './canonical.js';

/** The methods of a replica that a search uses. */
export type Steps = Pick<
  Replica<KvOperation, Uint8Array>,
  | 'meet'
  | 'accept'
  | 'read'
  | 'serve'
  | 'nextPull'
  | 'integrate'
  | 'interrupted'
  | 'compact'
  | 'seen'
  | 'log'
  | 'status'
  | 'fingerprint'
>;

/** Creates the replica to search. Tests of the search supply a faulty one. */
export type OpenReplica = (config: ReplicaConfig<KvOperation, Uint8Array>) => Steps;

export interface ReplicaSetup {
  readonly open: OpenReplica;
  readonly terms: ClusterTerms;
  readonly ids: readonly ReplicaId[];
  readonly keys: readonly string[];
  readonly batchWrites: number;
  /**
   * False: each request is served as if it came from a newer run of its sender. That disables the detection of copied
   * data directories (`CopyDetector`, `OwnStamps`), and the state that it needs. In a world without copies nothing else
   * changes.
   */
  readonly lives: boolean;
}

/** An input for one step of a replica. Peers are numbered as in the setup. */
export type Input =
  | { readonly kind: 'ask'; readonly peer: number; readonly report: boolean }
  | { readonly kind: 'serve'; readonly request: PullRequest }
  | {
      readonly kind: 'take';
      readonly peer: number;
      readonly request: PullRequest;
      readonly batch: PullBatch<KvOperation>;
    }
  | { readonly kind: 'interrupted'; readonly peer: number }
  | { readonly kind: 'write'; readonly request: WriteRequest<KvOperation> }
  | { readonly kind: 'read'; readonly request: ReadRequest }
  | { readonly kind: 'compact' }
  /** The process exits, and restarts with its stored data. */
  | { readonly kind: 'restart' };

export type Output =
  | { readonly kind: 'request'; readonly request: PullRequest }
  | { readonly kind: 'batch'; readonly batch: PullBatch<KvOperation> }
  | { readonly kind: 'stamp'; readonly stamp: AcceptStamp }
  | { readonly kind: 'value'; readonly stamp: AcceptStamp | null }
  /** ERR_DEP. */
  | { readonly kind: 'missing' }
  | { readonly kind: 'nothing' }
  | { readonly kind: 'refused'; readonly message: string }
  /** A failed assertion. */
  | { readonly kind: 'broken'; readonly message: string };

/** The state that a replica shows. */
export interface Facts {
  readonly origin: Origin;
  readonly seen: VersionVector;
  readonly log: readonly Write<KvOperation>[];
  readonly base: number;
  /** The stamp of the write that set each key's value; null if the key is absent. */
  readonly shown: ReadonlyMap<string, AcceptStamp | null>;
}

/** A wall clock for the replica, whose logical clock never reads it. */
const NOW = 0;
const NOTHING: Output = { kind: 'nothing' };

/** Runs the production replica with storage in memory, as steps with inputs and outputs. */
export class LiveReplica {
  readonly #setup: ReplicaSetup;
  readonly #origin: Origin;
  readonly #storage: ReplicaStorage<KvOperation> = new MemoryStorage<KvOperation>(kvOperationCodec);
  #life = 0;
  #served = 0;
  #steps: Steps;

  /** The members know each other from the start, as linked replicas do. */
  constructor(setup: ReplicaSetup, index: number) {
    this.#setup = setup;
    this.#origin = originOf(this.#id(index), 1);
    this.#steps = this.#open();
    for (const id of setup.ids) this.#steps.meet(originOf(id, 1));
  }

  step(input: Input): Output {
    try {
      return this.#step(input);
    } catch (thrown) {
      return { kind: 'broken', message: messageOf(thrown) };
    }
  }

  /**
   * Returns a string that identifies the state. Replicas with equal fingerprints behave identically. Without `restarts`
   * that holds only until a restart.
   */
  fingerprint(restarts: boolean): string {
    const storage = this.#storage;
    const kept = [...keysOf(storage)].map((key) => [key, storage.base(key), storage.history(key)]);
    // These values are read only when a replica is opened.
    const beside = restarts ? [storage.highestTime, storage.loadSeen(), storage.loadState()] : null;
    const own = this.#steps.fingerprint({ lives: this.#setup.lives });
    return `${own} | ${canonical(kept)} ${canonical(beside)}`;
  }

  facts(): Facts {
    const shown = this.#setup.keys.map((key) => {
      const reply = this.#steps.read({ key, needs: null }, NOW);
      return [key, reply.kind === 'found' ? reply.stamp : null] as const;
    });
    return {
      origin: this.#origin,
      seen: this.#steps.seen(),
      log: [...this.#steps.log(null)],
      base: this.#steps.status.base,
      shown: new Map(shown),
    };
  }

  #step(input: Input): Output {
    const steps = this.#steps;
    switch (input.kind) {
      case 'ask': {
        const limits = { writesMax: this.#setup.batchWrites, bytesMax: 1_000_000, report: input.report };
        return { kind: 'request', request: steps.nextPull(this.#id(input.peer), limits) };
      }
      case 'serve': {
        const { request } = input;
        this.#served += 1;
        const batch = steps.serve(this.#setup.lives ? request : { ...request, life: this.#served }, NOW);
        if ('kind' in batch) return { kind: 'refused', message: `a pull was refused: ${batch.message}` };
        // The remaining count is information for operators and has no effect.
        return { kind: 'batch', batch: { ...batch, left: null } };
      }
      case 'take': {
        const outcome = steps.integrate(this.#id(input.peer), input.request, input.batch, NOW);
        if (outcome.kind === 'integrated') return NOTHING;
        return { kind: 'refused', message: `a batch was rejected: ${canonical(outcome)}` };
      }
      case 'interrupted':
        steps.interrupted(this.#id(input.peer));
        return NOTHING;
      case 'write': {
        const reply = steps.accept(input.request, NOW);
        if (reply.kind === 'accepted') return { kind: 'stamp', stamp: reply.stamp };
        if (reply.kind === 'missing') return { kind: 'missing' };
        return { kind: 'refused', message: `a write was refused: ${reply.message}` };
      }
      case 'read': {
        const reply = steps.read(input.request, NOW);
        if (reply.kind === 'missing') return { kind: 'missing' };
        return { kind: 'value', stamp: reply.kind === 'found' ? reply.stamp : null };
      }
      case 'compact':
        steps.compact(NOW);
        return NOTHING;
      case 'restart':
        if (this.#setup.lives) this.#life += 1;
        this.#steps = this.#open();
        return NOTHING;
    }
  }

  #open(): Steps {
    const { open, terms, lives: hasCopies } = this.#setup;
    const config = { origin: this.#origin, terms, machine: kvMachine, storage: this.#storage, life: this.#life };
    return open({ ...config, hasCopies, hasFirstSync: false });
  }

  #id(index: number): ReplicaId {
    const id = this.#setup.ids[index];
    if (id === undefined) throw new RangeError(`there is no replica ${index}`);
    return id;
  }
}

function* keysOf(storage: ReplicaStorage<KvOperation>): Generator<string> {
  const keys = storage.keys();
  for (let next = keys.next(); next.done !== true; next = keys.next()) yield next.value;
}
