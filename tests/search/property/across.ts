import { bytesOf, textOf } from '../../../src/base/byte-codec.js';
import { hashText } from '../../../src/base/hash.js';
import { type ClientId, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { type Random, seededRandom } from '../../../src/base/random.js';
import type { Submission } from '../../../src/kv/core/messages/calls.js';
import type { ClusterTerms } from '../../../src/kv/core/messages/messages.js';
import type { CoreLimits } from '../../../src/kv/core/model/limits.js';
import { stampOrder, type Write } from '../../../src/kv/core/model/write.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { type KvOperation, kvMachineWith, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { Procedures } from '../../../src/kv/machine/procedures.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';

const TERMS: ClusterTerms = {
  protocol: 1,
  cluster: 'test',
  tieBreak: 'higher',
  clock: 'logical',
  retryWindowMs: 0,
  history: 'whole',
};
const order = stampOrder(TERMS.tieBreak);

/** Its result records everything that it read, and in which order. */
export function tellingProcedures(): Procedures {
  const procedures = new Procedures();
  procedures.add('tell@1', ({ value, current, reads = [] }) => {
    const told = [current, ...reads].map((bytes) => (bytes === undefined ? '-' : textOf(bytes))).join('|');
    return hashText(told) % 5 === 0 ? undefined : bytesOf(`${textOf(value)}~${hashText(told) % 100_000}`);
  });
  return procedures;
}

interface Node {
  readonly storage: MemoryStorage<KvOperation>;
  replica: Replica<KvOperation, Uint8Array>;
}

/**
 * A random history of replicas that write cross-key operations, alone and in batches, pull from each other, compact
 * what is stable, and restart. Whenever a replica claims all that it holds, and at the end, its store must equal a
 * plain sequential fold of all claimed writes. Returns what went wrong, or null.
 */
export function runAcross(seed: number, limits: Partial<CoreLimits> = {}): string | null {
  return new History(seed, limits).play();
}

class History {
  readonly #random: Random;
  readonly #nodes: readonly Node[];
  readonly #machine = kvMachineWith(tellingProcedures());
  readonly #limits: Partial<CoreLimits>;
  readonly #accepted: Write<KvOperation>[] = [];
  /** Now and then few keys get long histories. */
  readonly #isLong: boolean;
  readonly #keys: readonly string[];
  #written = 0;

  constructor(seed: number, limits: Partial<CoreLimits>) {
    this.#limits = limits;
    this.#random = seededRandom(seed);
    this.#isLong = seed % 25 === 0;
    this.#keys = this.#isLong ? ['a', 'b'] : ['a', 'b', 'c', 'd', 'e'];
    this.#nodes = ['1', '2', '3'].map((id) => {
      const storage = new MemoryStorage<KvOperation>(kvOperationCodec);
      return { storage, replica: this.#open(storage, id) };
    });
    for (const { replica } of this.#nodes) for (const peer of this.#nodes) replica.meet(peer.replica.origin);
  }

  #open(storage: MemoryStorage<KvOperation>, id: string): Replica<KvOperation, Uint8Array> {
    const origin = originOf(id as ReplicaId, 1);
    return new Replica({
      origin,
      terms: TERMS,
      machine: this.#machine,
      storage,
      limits: { aloneWritesMax: 0, ...this.#limits },
    });
  }

  play(): string | null {
    for (let left = this.#isLong ? 800 : 40 + this.#random.below(120); left > 0; left--) {
      const node = this.#pick(this.#nodes);
      const dice = this.#random.below(20);
      if (dice < 9) this.#write(node);
      else if (dice < 16) this.#pull(node, this.#pick(this.#nodes), 1 + this.#random.below(4));
      else if (dice < 19) this.#fold(node);
      else node.replica = this.#open(node.storage, node.replica.id);
      const wrong = this.#check(node);
      if (wrong !== null) return wrong;
    }
    for (let round = 0; round < 4; round++) {
      for (const node of this.#nodes) {
        for (const peer of this.#nodes) this.#pull(node, peer, 1_000);
        this.#fold(node, true);
      }
    }
    for (const node of this.#nodes) {
      const wrong = this.#check(node, true);
      if (wrong !== null) return wrong;
    }
    return null;
  }

  #fold({ replica }: Node, isLast = false): void {
    if (this.#isLong && !isLast && this.#random.below(20) > 0) return;
    while (replica.compact(0));
  }

  #write({ replica }: Node): void {
    const client = `c${this.#random.below(3)}` as ClientId;
    const clientTime = ++this.#written;
    const keys = this.#keys.slice(this.#random.below(3)).filter(() => this.#random.below(3) === 0);
    const head = { client, clientTime, after: 0, needs: null };
    const parts = (keys.length === 0 ? [this.#pick(this.#keys)] : keys).map((key) => ({
      key,
      operation: this.#operation(),
    }));
    const [only] = parts as [(typeof parts)[number]];
    const request: Submission<KvOperation> = parts.length === 1 ? { ...head, ...only } : { ...head, parts };
    const reply = replica.accept(request, 0);
    if (reply.kind !== 'accepted') throw new Error(`a write was answered ${JSON.stringify(reply)}`);
    for (const { key, operation } of parts) this.#accepted.push({ ...reply.stamp, client, clientTime, key, operation });
  }

  #operation(): KvOperation {
    const value = bytesOf(`${this.#written}`);
    // Of a long history little is overwritten.
    const kind = this.#isLong && this.#random.below(30) > 0 ? 3 + this.#random.below(5) : this.#random.below(8);
    switch (kind) {
      case 0:
      case 1:
        return { kind: 'put', value };
      case 2:
        return { kind: 'delete' };
      case 3:
        return { kind: 'append', bytes: value };
      default: {
        const reads = this.#keys.filter(() => this.#random.below(3) === 0);
        const expects = this.#random.below(4) === 0 ? 'absent' : null;
        return { kind: 'merge', procedure: 'tell@1', expects, value, ...(reads.length === 0 ? {} : { reads }) };
      }
    }
  }

  #pull(to: Node, from: Node, steps: number): void {
    if (to === from) return;
    for (let left = steps; left > 0; left--) {
      const request = to.replica.nextPull(from.replica.id, { writesMax: 2, bytesMax: 1_000_000, report: true });
      const batch = from.replica.serve(request, 0);
      if ('kind' in batch) throw new Error(batch.message);
      const outcome = to.replica.integrate(from.replica.id, request, batch, 0);
      if (outcome.kind !== 'integrated') throw new Error(`a pull ended as ${JSON.stringify(outcome)}`);
      if (!outcome.more) return;
    }
    if (this.#random.below(2) === 0) to.replica.interrupted(from.replica.id);
  }

  #check({ replica }: Node, isLast = false): string | null {
    const seen = replica.seen();
    const claimed = this.#accepted.filter(({ origin, acceptTime }) => seen.covers(origin, acceptTime));
    if (isLast && claimed.length < this.#accepted.length) return `${replica.id} does not hold all`;
    for (const { origin, acceptTime } of replica.log(null)) if (!seen.covers(origin, acceptTime)) return null;
    const expected = this.#plainFold(claimed);
    const store = new Map(Array.from(replica.reader.entries(null, 0), ({ key, value }) => [key, textOf(value)]));
    for (const key of this.#keys) {
      const [shown, wanted] = [store.get(key) ?? null, textOf(expected.get(key) ?? bytesOf('')) || null];
      if (shown !== wanted) return `replica ${replica.id} shows ${key} = ${shown}, and not ${wanted}`;
    }
    return null;
  }

  /** All writes, in order. Writes with one stamp read the state before any of them. */
  #plainFold(writes: readonly Write<KvOperation>[]): ReadonlyMap<string, Uint8Array> {
    let store = new Map<string, Uint8Array>();
    let next = store;
    let last: Write<KvOperation> | null = null;
    for (const write of [...writes].sort(order)) {
      if (last === null || order(last, write) !== 0) [store, next] = [next, new Map(next)];
      last = write;
      const folding = this.#machine.begin(store.get(write.key));
      const readings = this.#machine.reads(write.operation).map((key) => ({ value: store.get(key), lacks: null }));
      folding.apply(write.operation, write.acceptTime, readings);
      const value = folding.value();
      if (value === undefined) next.delete(write.key);
      else next.set(write.key, value);
    }
    return next;
  }

  #pick<T>(from: readonly T[]): T {
    return from[this.#random.below(from.length)] as T;
  }
}
