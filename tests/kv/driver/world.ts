import { expect } from 'vitest';
import { type ClientId, originOf, type ReplicaId } from '../../../src/base/ids.js';
import type { LogFields } from '../../../src/base/log.js';
import type { Done, Outcome } from '../../../src/base/outcome.js';
import { seededRandom } from '../../../src/base/random.js';
import type { StabilizeReply, Status } from '../../../src/kv/core/messages/admin.js';
import type { CallName } from '../../../src/kv/core/messages/calls.js';
import {
  type ClusterTerms,
  PROTOCOL_VERSION,
  type ReadReply,
  type WriteReply,
} from '../../../src/kv/core/messages/messages.js';
import type { CoreLimits } from '../../../src/kv/core/model/limits.js';
import type { FlushedStorage } from '../../../src/kv/core/ports/storage.js';
import type { Driver } from '../../../src/kv/driver/driver.js';
import { DEFAULT_SETTINGS, type DriverSettings } from '../../../src/kv/driver/settings.js';
import { type KvOperation, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { CALM } from '../../../src/lab/sim/actions.js';
import { Network } from '../../../src/lab/sim/network.js';
import { Recorder } from '../../../src/lab/sim/recorder.js';
import { startReplica } from '../../../src/lab/sim/replica.js';
import {
  REPLICA_CALLS,
  type ReplicaHost,
  type ReplicaNetwork,
  type SimConnection,
} from '../../../src/lab/sim/replica-calls.js';
import { Scheduler } from '../../../src/lab/sim/scheduler.js';

export const TERMS: ClusterTerms = {
  protocol: PROTOCOL_VERSION,
  cluster: 'test',
  tieBreak: 'higher',
  clock: 'logical',
  retryWindowMs: 600_000,
};

/** Replicas on virtual time. By default each message takes 1 to 3 milliseconds. */
export class World {
  readonly scheduler = new Scheduler();
  readonly network: ReplicaNetwork;
  /** The replicas' log lines, as `id: message`. */
  readonly said: string[] = [];
  /** The limits of the replicas that start from now on, where they differ from a server's. */
  limits: Partial<CoreLimits> = {};
  /** The test of the disk, for the replicas that start from now on. */
  testWrite: ((bytes: number) => string | null) | undefined;
  readonly #calls = new Map<string, number>();
  #clientTime = 0;

  constructor(seed = 1, delayMs: readonly [number, number] = [1, 3]) {
    const open: typeof REPLICA_CALLS.open = (channel) => {
      const connection = REPLICA_CALLS.open(channel);
      const call = connection.call.bind(connection);
      connection.call = (name, ...rest) => {
        this.#calls.set(name, this.calls(name) + 1);
        call(name, ...rest);
      };
      return connection;
    };
    const recorder = new Recorder(this.scheduler, () => undefined);
    this.network = new Network({ ...REPLICA_CALLS, open }, this.scheduler, seededRandom(seed), recorder);
    this.network.conditions = { ...CALM, delayMs };
  }

  /** The number of calls of that name that were sent. */
  calls(name: CallName): number {
    return this.#calls.get(name) ?? 0;
  }

  start(
    id: string,
    settings: Partial<DriverSettings> = {},
    terms = TERMS,
    maxDriftMs: number | null | 'default' = null,
    storage: FlushedStorage<KvOperation> = new MemoryStorage(kvOperationCodec),
    machine = id,
  ): Node {
    const say = (_fields: LogFields, message: string): void => void this.said.push(`${id}: ${message}`);
    const host = this.network.host(machine);
    const driver = startReplica(host, {
      origin: originOf(id as ReplicaId, 1),
      terms,
      settings: { ...DEFAULT_SETTINGS, ...settings },
      maxDriftMs: maxDriftMs === 'default' ? undefined : maxDriftMs,
      limits: this.limits,
      testWrite: this.testWrite,
      storage,
      log: { info: say, warn: say },
    });
    return { id: id as ReplicaId, host, driver, line: this.network.host('operator').connect(host.address) };
  }

  answer<T>(call: (done: Done<T>) => void): Outcome<T> {
    const answers: Outcome<T>[] = [];
    call((outcome) => answers.push(outcome));
    for (;;) {
      const [outcome] = answers;
      if (outcome !== undefined) return outcome;
      if (!this.scheduler.step()) throw new Error('a call never answered');
    }
  }

  sleep(ms: number): void {
    const until = this.scheduler.now + ms;
    this.scheduler.after(ms, () => undefined);
    while (this.scheduler.now < until) this.scheduler.step();
  }

  link(a: Node, b: Node): void {
    for (const [node, peer] of [
      [a, b],
      [b, a],
    ] as const) {
      const request = { peer: peer.id, address: peer.host.address, incarnation: null };
      expect(this.answer<void>((done) => node.line.link(request, 1_000, done))).toMatchObject({ ok: true });
    }
  }

  put(node: Node, key: string, bytes = 100): void {
    const operation = { kind: 'put', value: new Uint8Array(bytes) } as const;
    const request = { client: 'c' as ClientId, clientTime: ++this.#clientTime, key, operation, after: 0, needs: null };
    expect(this.answer<WriteReply>((done) => node.line.write(request, 1_000, done))).toMatchObject({ ok: true });
  }

  has(node: Node, key: string): boolean {
    const reply = this.answer<ReadReply<Uint8Array>>((done) => node.line.read({ key, needs: null }, 1_000, done));
    return reply.ok && reply.value.kind === 'found';
  }

  stabilize(node: Node, peers: readonly Node[] | null, budgetMs = 10_000): StabilizeReply {
    const request = { peers: peers?.map(({ id }) => id) ?? null, budgetMs, compact: false };
    const outcome = this.answer<StabilizeReply>((done) => node.line.stabilize(request, 60_000, done));
    if (!outcome.ok) throw outcome.error;
    return outcome.value;
  }

  status(node: Node): Status {
    const outcome = this.answer<Status>((done) => node.line.status(1_000, done));
    if (!outcome.ok) throw outcome.error;
    return outcome.value;
  }
}

export interface Node {
  readonly id: ReplicaId;
  readonly host: ReplicaHost;
  readonly driver: Driver;
  readonly line: SimConnection;
}
