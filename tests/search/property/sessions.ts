import { bytesOf, textOf } from '../../../src/base/byte-codec.js';
import { type ClientId, originOf, type ReplicaId } from '../../../src/base/ids.js';
import { type Random, seededRandom } from '../../../src/base/random.js';
import { decodeToken, encodeToken } from '../../../src/client/session/token.js';
import { partsOf } from '../../../src/kv/core/messages/calls.js';
import { type ClusterTerms, PROTOCOL_VERSION } from '../../../src/kv/core/messages/messages.js';
import type { FoundValue } from '../../../src/kv/core/messages/read.js';
import { START, type WatchCursor } from '../../../src/kv/core/messages/watch.js';
import type { CoreLimits } from '../../../src/kv/core/model/limits.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import { type AcceptStamp, nameStamp, stampOrder } from '../../../src/kv/core/model/write.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { GUARANTEES, type Guarantee, Session } from '../../../src/kv/core/sessions/session.js';
import { type KvOperation, kvMachine, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';

const order = stampOrder('higher');
const ADD_TO_NEEDS = new VersionVector();
const NOTHING_HEARD = { holders: [], everywhere: null };
const CHOICES: readonly (readonly Guarantee[])[] = [
  GUARANTEES,
  ['monotonic-reads'],
  ['read-your-writes', 'monotonic-reads'],
  ['monotonic-reads', 'writes-follow-reads'],
];

interface Node {
  readonly storage: MemoryStorage<KvOperation>;
  replica: Replica<KvOperation, Uint8Array>;
  /** False while it syncs with no other. Clients still reach it. */
  isLinked: boolean;
}

interface Reader {
  session: Session<KvOperation>;
  /** By key, a removal that is no later than the one which the session has read. */
  readonly removed: Map<string, AcceptStamp>;
  /** By key, the write from before that removal which the session has read since, because the tombstone was dropped. */
  readonly recreated: Map<string, AcceptStamp>;
}

interface Made extends AcceptStamp {
  readonly key: string;
  /** True for a delete, and for a put that expires. */
  readonly removes: boolean;
  readonly leavesValue: boolean;
}

/** What a replica is known to hold when it serves a read. */
type Held = (write: Made) => boolean;

/**
 * One random history of sessions that move between replicas, and read keys that others delete: singly, together, in
 * scans, in histories and in watches. Replicas are cut off beyond a short horizon, compact, drop tombstones, restart and
 * leave transfers unfinished. Once a session has found a key absent, it must see nothing from before the delete, and its
 * writes must follow that delete. Returns what went wrong, or null.
 */
export function runSessions(seed: number): string | null {
  return new History(seed).play();
}

class History {
  readonly #random: Random;
  readonly #terms: ClusterTerms;
  readonly #limits: Partial<CoreLimits>;
  readonly #nodes: Node[];
  readonly #readers: Reader[];
  /** Keys that begin with `l` also take appends. */
  readonly #keys: string[];
  /** Every accepted write. Its index is the text that it writes. */
  readonly #made: Made[] = [];
  #clients = 0;
  #now = 1_000_000;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
    const clock = this.#pick(['logical', 'hybrid'] as const);
    const retryWindowMs = this.#pick([0, 0, 3]);
    const terms = { protocol: PROTOCOL_VERSION, cluster: 'test', tieBreak: 'higher', clock, retryWindowMs } as const;
    this.#terms = this.#random.below(6) === 0 ? { ...terms, history: 'whole' } : terms;
    const [tombstonesMax, absentKeysMax] = [this.#pick([0, 1, 100, 100]), this.#pick([0, 1, 2, 100])];
    this.#limits = { aloneWritesMax: 0, tombstonesMax, absentKeysMax };
    this.#keys = ['k0', 'l1', 'k2', 'k3', 'l4', 'k5'].slice(0, 2 + this.#random.below(5)).sort();
    this.#nodes = ['a', 'b', 'c', 'd'].slice(0, 3 + this.#random.below(2)).map((id) => {
      const storage = new MemoryStorage<KvOperation>(kvOperationCodec);
      return { storage, replica: this.#open(id as ReplicaId, storage), isLinked: true };
    });
    const horizonMs = this.#pick([50, 300, null]);
    for (const { replica } of this.#nodes) {
      for (const peer of this.#nodes) replica.meet(peer.replica.origin);
      replica.setHorizon(horizonMs, this.#now);
    }
    this.#readers = [0, 1, 2].map(() => ({
      session: new Session<KvOperation>(this.#client(), this.#pick(CHOICES)),
      removed: new Map(),
      recreated: new Map(),
    }));
  }

  play(): string | null {
    for (let left = 100 + this.#random.below(150); left > 0; left--) {
      this.#now += this.#random.below(30);
      const wrong = this.#step(this.#pick(this.#nodes), this.#pick(this.#readers));
      if (wrong !== null) return wrong;
    }
    return null;
  }

  #step(node: Node, reader: Reader): string | null {
    const dice = this.#random.below(100);
    if (dice < 16) return this.#write(node, null);
    if (dice < 20) return this.#write(node, reader);
    if (dice < 38) return this.#get(node, reader, this.#pick(this.#keys));
    if (dice < 42) return this.#getMany(node, reader);
    if (dice < 47) return this.#scan(node, reader);
    if (dice < 50) return this.#history(node, reader, this.#pick(this.#keys));
    if (dice < 53) return this.#watch(node, reader);
    if (dice < 56)
      reader.session = Session.resume(this.#client(), decodeToken(encodeToken(reader.session.state, ''), ''));
    else if (dice < 58) node.replica = this.#open(node.replica.id, node.storage);
    else if (dice < 61) node.isLinked = !node.isLinked;
    else if (dice < 75) while (node.replica.compact(this.#now));
    else this.#pull(node, this.#pick(this.#nodes));
    return null;
  }

  #open(id: ReplicaId, storage: MemoryStorage<KvOperation>): Node['replica'] {
    const [terms, limits] = [this.#terms, this.#limits];
    return new Replica({
      origin: originOf(id, 1),
      terms,
      machine: kvMachine,
      storage,
      limits,
      steady: () => this.#now,
    });
  }

  #pull({ replica, isLinked }: Node, peer: Node): void {
    if (replica === peer.replica || !isLinked || !peer.isLinked) return;
    const { id } = peer.replica;
    const writesMax = this.#pick([1, 2, 100]);
    for (let left = this.#pick([1, 2, 100, 100]); left > 0; left--) {
      const request = replica.nextPull(id, { writesMax, bytesMax: 1_000_000, report: true, compare: true });
      const batch = peer.replica.serve(request, this.#now);
      const outcome = 'kind' in batch ? batch : replica.integrate(id, request, batch, this.#now);
      if (outcome.kind !== 'integrated') break;
      if (!outcome.more) return;
    }
    replica.interrupted(id);
  }

  /** Writes one key, or two in a batch. Without a reader, a new client writes. */
  #write({ replica }: Node, reader: Reader | null): string | null {
    const session = reader?.session ?? new Session<KvOperation>(this.#client());
    const [key, other] = [this.#pick(this.#keys), this.#pick(this.#keys)];
    const first = { key, operation: this.#operation(key, this.#made.length) };
    const request =
      key !== other && this.#random.below(3) === 0
        ? session.batch([first, { key: other, operation: this.#operation(other, this.#made.length + 1) }])
        : session.write(key, first.operation);
    const reply = replica.accept(request, this.#now);
    if (reply.kind !== 'accepted') return null;
    const { stamp } = reply;
    const follows = session.state.guarantees.includes('writes-follow-reads');
    for (const [key, removal] of reader?.removed ?? []) {
      const what = `${nameStamp(removal)} of ${key}, which its session had read`;
      if (order(stamp, removal) <= 0) return `the write ${nameStamp(stamp)} does not follow ${what}`;
      if (follows && !this.#hasRemoval(replica.seen(), key, removal))
        return `${replica.id} took a write without ${what}`;
    }
    for (const { key, operation } of partsOf(request)) {
      const removes = operation.kind === 'delete' || 'ttlMs' in operation;
      this.#made.push({ ...stamp, key, removes, leavesValue: !removes && operation.kind !== 'setRemove' });
      session.recordWrite(key, stamp, kvMachine.isBlind(operation));
    }
    return null;
  }

  #operation(key: string, index: number): KvOperation {
    const value = bytesOf(`${index};`);
    const dice = this.#random.below(10);
    if (dice < 4) return { kind: 'delete' };
    if (dice < 7) return { kind: 'put', value };
    if (!key.startsWith('l'))
      return dice < 8 ? { kind: 'put', value, ttlMs: this.#pick([1, 40]) } : { kind: 'put', value };
    return dice < 9 ? { kind: 'append', bytes: value } : { kind: 'setRemove', member: 'none' };
  }

  #get(node: Node, reader: Reader, key: string): string | null {
    const reply = node.replica.read(reader.session.read(key), this.#now);
    if (reply.kind === 'absent') {
      reader.session.recordAbsence(key, reply);
      this.#sawAbsent(reader, key, this.#heldAt(node, true));
    }
    return reply.kind === 'found' ? this.#saw(node, reader, key, reply, reader.session.needsOf(key)) : null;
  }

  #getMany(node: Node, reader: Reader): string | null {
    const { session } = reader;
    const keys = this.#keys.filter(() => this.#random.below(2) === 0);
    const reply = node.replica.reader.readMany({ keys, needs: session.readMany(keys), ...session.reading }, this.#now);
    if (reply.kind !== 'values') return null;
    const held = this.#heldAt(node);
    for (const [at, key] of keys.entries()) {
      const found = reply.values[at] ?? null;
      const wrong = found && this.#saw(node, reader, key, found, session.needsOf(key));
      if (wrong !== null) return wrong;
      if (found === null) this.#sawAbsent(reader, key, held);
    }
    session.recordOmissions(reply, (key) => keys.includes(key));
    return null;
  }

  /** Reads some pages of one snapshot, while the replica changes. */
  #scan(node: Node, reader: Reader): string | null {
    const { session } = reader;
    const range = { from: this.#pick([null, ...this.#keys]), before: this.#pick([null, null, 'k3', 'l4']) };
    const isIn = (key: string): boolean => key >= (range.from ?? '') && key < (range.before ?? 'z');
    const reverse = this.#random.below(2) === 0;
    const left = (reverse ? this.#keys.toReversed() : this.#keys).filter(isIn);
    const held = this.#heldAt(node);
    let [after, snapshot]: [string | null, number | null] = [null, null];
    do {
      const position = { range, reverse, after, snapshot, hold: true, entriesMax: 1 + this.#random.below(2) };
      const page = node.replica.reader.scan(
        { ...position, needs: session.readRange(isIn), ...session.reading },
        this.#now,
      );
      if (page.kind !== 'page') return null;
      session.recordOmissions(page, isIn);
      for (const key of left.splice(0, page.upTo === null ? left.length : left.indexOf(page.upTo) + 1)) {
        const found = page.entries.find((entry) => entry.key === key);
        const wrong = found === undefined ? null : this.#saw(node, reader, key, found, ADD_TO_NEEDS);
        if (wrong !== null) return wrong;
        if (found === undefined) this.#sawAbsent(reader, key, held);
      }
      [after, snapshot] = [page.upTo, page.snapshot];
      this.#write(node, null);
      if (this.#random.below(3) === 0) while (node.replica.compact(this.#now));
    } while (after !== null && this.#random.below(4) > 0);
    return null;
  }

  #history(node: Node, reader: Reader, key: string): null {
    const request = { key, after: null, only: null, writesMax: 100, needs: reader.session.read(key).needs };
    const page = node.replica.reader.history(request, NOTHING_HEARD, this.#now);
    if (page.kind !== 'history') return null;
    const writes = [page.base ?? [], page.writes].flat();
    for (const { stamp } of writes) reader.session.recordRead(key, stamp, ADD_TO_NEEDS);
    reader.session.recordAbsence(key, page);
    if ((writes.at(-1)?.operation.kind ?? 'delete') === 'delete' && page.base === null) {
      this.#sawAbsent(reader, key, this.#heldAt(node, true));
    }
    return null;
  }

  /** Builds a copy of some keys from a watch. Those that it lacks at the end were read as absent. */
  #watch(node: Node, reader: Reader): string | null {
    const { session } = reader;
    const prefix = this.#pick(['', 'k', 'l', 'k0']);
    const isIn = (key: string): boolean => key.startsWith(prefix);
    const asked = { prefix, needs: session.readRange(isIn), changesMax: this.#pick([1, 100]), budgetMs: 0, name: null };
    const present = new Set<string>();
    let cursor: WatchCursor = START;
    for (let more = true; more;) {
      const reply = node.replica.reader.watch({ ...asked, from: { kind: 'cursor', cursor } }, this.#now);
      if (reply.kind !== 'changes') return null;
      session.recordOmissions(reply, isIn);
      for (const { key, value, standing, basis } of reply.changes) {
        const found = value && { value, stamp: standing, ...(basis && { basis }) };
        const wrong = found && this.#saw(node, reader, key, found, ADD_TO_NEEDS);
        if (wrong !== null) return wrong;
        if (found === null) session.recordRead(key, standing, ADD_TO_NEEDS, basis);
        present[found === null ? 'delete' : 'add'](key);
      }
      ({ cursor, more } = reply);
    }
    const held = this.#heldAt(node);
    const isAbsent = (key: string): boolean => isIn(key) && !present.has(key);
    for (const key of this.#keys.filter(isAbsent))
      this.#sawAbsent(reader, key, (it) => held(it) && cursor.told.includes(it));
    return null;
  }

  /**
   * The writes that a replica claims, and with `withReceived` those in its log. A gap or a snapshot transfer voids claims.
   * Reads may hide an unclaimed write, so it counts only if the claimed ones would have given the key a value.
   */
  #heldAt({ replica, storage }: Node, withReceived = false): Held {
    const { gaps = [], awaited = null } = storage.loadState()?.compaction ?? {};
    const seen = gaps.length > 0 || awaited !== null ? new VersionVector() : replica.seen().clone();
    const isLogged = (write: Made): boolean => storage.history(write.key).some((it) => order(it, write) === 0);
    const claimedOn = (key: string): Made[] => this.#made.filter((it) => it.key === key && seen.includes(it));
    const isShown = (write: Made): boolean =>
      replica.seen().includes(write) || claimedOn(write.key).sort(order).at(-1)?.leavesValue === true;
    return (write) => seen.includes(write) || (withReceived && isLogged(write) && isShown(write));
  }

  /** The key was absent at a replica that held some write of it, so the session has read a removal at or after that. */
  #sawAbsent({ removed, recreated }: Reader, key: string, held: Held): void {
    const writes = this.#made.filter((write) => write.key === key).sort(order);
    const removal = writes.findLast((write) => write.removes && held(write));
    const known = removed.get(key);
    if (removal === undefined || (known !== undefined && order(removal, known) < 0)) return;
    removed.set(key, removal);
    recreated.delete(key);
  }

  #saw(
    node: Node,
    reader: Reader,
    key: string,
    found: FoundValue<Uint8Array>,
    before: VersionVector | null,
  ): string | null {
    const { replica } = node;
    reader.session.recordRead(key, found.stamp, before, found.basis);
    const removal = reader.removed.get(key);
    if (removal === undefined) return null;
    const parts = (textOf(found.value) ?? '').split(';').slice(0, -1);
    const old = parts.map((index) => this.#made[Number(index)] as Made).find((write) => order(write, removal) < 0);
    if (old === undefined) return null;
    // A write that arrives after the tombstone was dropped recreates the key, for every session.
    const isDropped = this.#nodes.some((it) => this.#hasRemoval(it.replica.reader.claimed.forgotten, key, removal));
    if (isDropped && this.#hasRemoval(replica.seen(), key, removal)) {
      reader.recreated.set(key, old);
      return null;
    }
    // The session then depends on that write instead of the delete, so a replica that lacks the delete may show it too.
    const recreated = reader.recreated.get(key);
    if (recreated !== undefined && order(old, recreated) >= 0) return null;
    return `${replica.id} showed ${nameStamp(old)} of ${key} to a session that had read its removal ${nameStamp(removal)}`;
  }

  /** True if the vector covers this removal of the key, or a later one. */
  #hasRemoval(seen: VersionVector, key: string, removal: AcceptStamp): boolean {
    return this.#made.some((it) => it.key === key && it.removes && order(it, removal) >= 0 && seen.includes(it));
  }

  #client(): ClientId {
    return `c${this.#clients++}` as ClientId;
  }

  #pick<T>(from: readonly T[]): T {
    return from[this.#random.below(from.length)] as T;
  }
}
