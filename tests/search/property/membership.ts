import {
  type ClientId,
  incarnationOf,
  type Origin,
  originOf,
  type ReplicaId,
  replicaIdOf,
} from '../../../src/base/ids.js';
import { TTL_MS_MAX } from '../../../src/base/limits.js';
import type { Refused } from '../../../src/base/outcome.js';
import { type Random, seededRandom } from '../../../src/base/random.js';
import type { BundlePeer } from '../../../src/client/bundle/bundle-peer.js';
import { partsOf, type Submission } from '../../../src/kv/core/messages/calls.js';
import { type ClusterTerms, PROTOCOL_VERSION, type PullRequest } from '../../../src/kv/core/messages/messages.js';
import type { ScanRequest } from '../../../src/kv/core/messages/read.js';
import { VersionVector } from '../../../src/kv/core/model/version-vector.js';
import type { AcceptStamp } from '../../../src/kv/core/model/write.js';
import { Session } from '../../../src/kv/core/sessions/session.js';
import { acceptTimeSpan } from '../../../src/kv/core/time/clock.js';
import { type KvOperation, kvMachine } from '../../../src/kv/machine/kv.js';
import { answerOf, Bundles } from './membership-bundles.js';
import { Judge, type KeyUse, nameOf, stateOf, useOf } from './membership-judge.js';
import { Disk, LATE_PROCEDURE, Node } from './membership-node.js';
import type { Watchers } from './membership-watchers.js';

const HEAL_ROUNDS = 60;
const HANDING_ON_ROUNDS = 10;
const encoder = new TextEncoder();

/** The frequency of each event per hundred steps; the remaining steps are pulls. */
interface Mix {
  readonly accept: number;
  readonly read: number;
  readonly compact: number;
  readonly cut: number;
  readonly restart: number;
  readonly join: number;
  readonly leave: number;
}

interface Reader {
  readonly session: Session<KvOperation>;
  readonly last: Map<string, AcceptStamp>;
}

interface Scan {
  readonly shown: Map<string, AcceptStamp>;
  readonly after: string | null;
  readonly snapshot: number | null;
}

/** How writes travel: by pulls from each other, by bundles too, or by bundles alone. */
export type Exchange = 'pulls' | 'both' | 'bundles';

/**
 * Random histories in which replicas join (some after writing alone), compact what is stable, go offline, are retired,
 * return and restart, while they pull from each other in steps that are interrupted and resumed. At the end all are
 * online and pull until nothing changes. Their stores must then be equal, hold the last of all accepted writes, and be
 * fully compacted. Returns what went wrong, or null.
 *
 * With even seeds the replicas keep their data on disks. Each step is flushed before its reply is sent, and a restarted
 * replica has lost its unflushed data to a kill or power loss, possibly in the middle of a flush.
 *
 * With `watchers`, watches read changes from varying replicas; at the end each must have received every change once.
 *
 * Clients write puts and deletes; with `operations`, each key gets either increments, appends, or any operation. With
 * `batches` they also write several keys atomically, and read all keys in one state, which must never show a partial
 * batch. With `across` nothing is pruned, and merges read other keys than their own.
 */
export function runMembership(seed: number, clock: 'logical' | 'hybrid', options: HistoryOptions = {}): string | null {
  return new History(seed, clock, options).play();
}

export interface HistoryOptions {
  readonly exchange?: Exchange;
  readonly watchers?: Watchers;
  readonly operations?: boolean;
  readonly batches?: boolean;
  readonly across?: boolean;
  /** Replicas are started by mistake on an empty disk, or on none, at times with a clock that is behind; and then on their own data again. */
  readonly mistakes?: boolean;
  /** Replicas lose their data, and continue from a backup that any of them made. */
  readonly backups?: boolean;
  /** True: near the end one replica stays offline for long, and the others must make progress without it. */
  readonly away?: boolean;
}

class History {
  readonly #random: Random;
  readonly #onDisk: boolean;
  readonly #terms: ClusterTerms;
  readonly #mix: Mix;
  readonly #nodes: Node[] = [];
  readonly #readers: Reader[];
  readonly #keys: string[];
  readonly #judge: Judge;
  /** A separate random source for merges, so that all other draws are unaffected. */
  readonly #merging: Random;
  readonly #lasting: Random;
  /** Randomness for which replicas drop which values, and for what programs learn of the time. */
  readonly #letting: Random;
  /** Puts so far: each has a value of its own. */
  #puts = 0;
  /** The reasons of recent pull failures. */
  #failures: string[] = [];
  #now = 1_000_000;
  readonly #exchange: Exchange;
  readonly #bundles: Bundles;
  readonly #watchers: Watchers | null;
  /** Of all keys of a node, page by page. */
  readonly #scans = new Map<Node, Scan>();
  readonly #batches: boolean;
  readonly #across: boolean;
  readonly #mistakes: boolean;
  readonly #away: boolean;
  /** The available backups; null if there are none. */
  readonly #backups: Bundles | null;
  /** A separate random source for mistakes, so that all other draws are unaffected. */
  readonly #mistaking: Random;
  readonly #taken = new Set<Origin>();
  #healing = false;
  /** True while a node that pulls does not ask what the members attest. */
  #isQuiet = false;
  /** The first wrong thing in the middle of a transfer. */
  #wrong: string | null = null;

  constructor(seed: number, clock: 'logical' | 'hybrid', options: HistoryOptions) {
    const { exchange = 'pulls', watchers = null, operations = false, batches = false, across = false } = options;
    this.#mistakes = options.mistakes === true;
    this.#away = options.away === true;
    this.#mistaking = seededRandom(seed ^ 0x1d5);
    this.#backups = options.backups === true ? new Bundles(this.#mistaking) : null;
    this.#watchers = watchers;
    this.#random = seededRandom(seed);
    this.#merging = seededRandom(seed ^ 0x3e26e);
    this.#lasting = seededRandom(seed ^ 0x77c);
    this.#letting = seededRandom(seed ^ 0x1e7);
    this.#exchange = exchange;
    this.#batches = batches;
    this.#across = across;
    this.#bundles = new Bundles(this.#random);
    this.#onDisk = seed % 2 === 0;
    const retryWindowMs = clock === 'hybrid' ? this.#pick([300, 1_000, 3_000]) : this.#pick([20, 60, 200]);
    const terms = { protocol: PROTOCOL_VERSION, cluster: 'test', tieBreak: 'higher', clock, retryWindowMs } as const;
    this.#terms = across ? { ...terms, history: 'whole' } : terms;
    this.#judge = new Judge(acceptTimeSpan(clock, retryWindowMs));
    const rare = (): number => this.#pick([0, 1, 2, 4]);
    this.#mix = { accept: 25, read: 8, compact: 10, cut: 6, restart: rare(), join: rare(), leave: rare() };
    this.#readers = range(2 + this.#random.below(2)).map((i) => ({
      session: new Session<KvOperation>(`c${i}` as ClientId),
      last: new Map(),
    }));
    this.#keys = range(1 + this.#random.below(5)).map((i) =>
      operations ? `${this.#pick(['n', 'n', 'l', 'm'])}${i}` : `k${i}`,
    );
    const founders = range(2 + this.#random.below(3)).map(() => this.#join());
    // Most know each other from the start. Others write alone, or in groups, before they sync.
    if (this.#random.below(4) === 0) return;
    for (const node of founders) {
      for (const peer of founders) node.replica.meet(peer.replica.origin);
      this.#keeps(node);
    }
  }

  play(): string | null {
    for (let left = 60 + this.#random.below(240); left > 0; left--) {
      if (this.#terms.clock === 'hybrid') this.#now += this.#random.below(60);
      const wrong = this.#step() ?? this.#watchers?.step(this.#nodes, this.#now) ?? null;
      if (wrong !== null) return wrong;
    }
    return this.#heal() ?? this.#watchers?.finish(this.#nodes, this.#now) ?? null;
  }

  #step(): string | null {
    const node = this.#pick(this.#nodes);
    if (this.#backups !== null && this.#mistaking.below(12) === 0) this.#backUp(node, this.#backups);
    if (this.#backups !== null && this.#mistaking.below(12) === 0) this.#loseDisk(node, this.#backups);
    if (this.#mistakes && this.#mistaking.below(40) === 0) this.#startWrongly(node);
    // A second machine with the id of one that is there.
    if (this.#mistakes && this.#mistaking.below(200) === 0 && this.#nodes.length < 7) this.#join(node.id);
    if (this.#exchange !== 'pulls' && this.#random.below(8) === 0) return this.#makeBundle(node);
    let dice = this.#random.below(100);
    const falls = (share: number): boolean => {
      dice -= share;
      return dice < 0;
    };
    if (falls(this.#mix.restart)) {
      if (!this.#onDisk || this.#random.below(3) === 0) {
        this.#restart(node);
        return null;
      }
      // It dies before it answers the next request.
      node.doom(true);
      dice = this.#random.below(100 - this.#mix.restart);
    }
    if (falls(this.#mix.accept)) return this.#accept(node);
    if (falls(this.#mix.read)) return this.#read(node) ?? (this.#batches ? this.#readTogether(node) : null);
    if (falls(this.#mix.compact)) this.#compact(node);
    else if (falls(this.#mix.cut)) this.#cut(node);
    else if (falls(this.#mix.join)) {
      if (this.#nodes.length < 7) this.#join();
    } else if (falls(this.#mix.leave)) this.#leaveOrReturn(node);
    else this.#pullStep(node, this.#pick(this.#nodes), 1 + this.#random.below(3));
    // While transfers are in flight.
    return this.#batches && this.#random.below(2) === 0 ? this.#readTogether(node) : null;
  }

  #join(id = `n${this.#nodes.length}` as ReplicaId): Node {
    const node = new Node({
      id,
      taken: this.#taken,
      terms: this.#terms,
      incarnation: this.#mistakes ? 100 : 1,
      disk: this.#onDisk ? new Disk(this.#random) : null,
      random: this.#random,
      onStamped: (write) => this.#judge.stamped(write),
      letsGo: this.#letting.below(3) > 0,
      peers: [],
    });
    if (this.#merging.below(2) === 0) node.learn();
    this.#nodes.push(node);
    return node;
  }

  /** True if the node's changes are durable; otherwise it has died and restarted. */
  #keeps(node: Node): boolean {
    if (node.keep()) return true;
    this.#restart(node);
    return false;
  }

  #accept(node: Node): string | null {
    const reader = this.#pick(this.#readers);
    if (this.#letting.below(3) === 0) {
      const heard = this.#nodes[this.#letting.below(this.#nodes.length)] as Node;
      reader.session.recordTime(heard.replica.seen().highestTime());
    }
    const request = this.#batches ? this.#submission(reader) : this.#write(reader);
    // If no answer comes, or it is lost, the client asks again, elsewhere.
    for (let asked = node, isLost = this.#random.below(10) === 0; ; isLost = false) {
      const reply = asked.replica.accept(request, this.#now);
      if (reply.kind === 'refused' && reply.code === 'ERR_PROCEDURE') {
        // It was notified before it could take it, and no other replica was asked yet.
        if (asked === node) return null;
        asked = node;
        continue;
      }
      if (reply.kind !== 'accepted') return `a write was answered ${JSON.stringify(reply)}`;
      if (this.#keeps(asked) && !isLost) {
        for (const { key, operation } of partsOf(request)) {
          reader.session.recordWrite(key, reply.stamp, kvMachine.isBlind(operation));
          reader.last.set(key, reply.stamp);
        }
        return null;
      }
      asked = this.#pick(this.#nodes);
    }
  }

  #write({ session }: Reader): Submission<KvOperation> {
    const key = this.#pick(this.#keys);
    return session.write(key, this.#drawn(key));
  }

  #submission({ session }: Reader): Submission<KvOperation> {
    const first = this.#random.below(this.#keys.length);
    const count = this.#random.below(3) === 0 ? 2 + this.#random.below(3) : 1;
    const keys = [...this.#keys.slice(first), ...this.#keys.slice(0, first)].slice(0, count);
    const parts = keys.map((key) => ({ key, operation: this.#drawn(key) }));
    const [only] = parts;
    if (only === undefined || parts.length > 1) return session.batch(parts);
    return session.write(only.key, only.operation);
  }

  #drawn(key: string): KvOperation {
    return (
      (this.#batches && !this.#across ? null : this.#merged(key)) ?? this.#limited(key, this.#operation(useOf(key)))
    );
  }

  /** Half of the values have a time to live. It expires within the history only on keys that take any operation. */
  #limited(key: string, operation: KvOperation): KvOperation {
    if (operation.kind !== 'put' && operation.kind !== 'putIfAbsent') return operation;
    if (this.#lasting.below(2) === 0) return operation;
    const ttlMs = useOf(key) === 'any' ? ([1, 30, 1_000, 60_000][this.#lasting.below(4)] as number) : TTL_MS_MAX;
    return { ...operation, ttlMs };
  }

  /**
   * Occasionally a merge, on keys that take any operation; sometimes with a procedure that some replicas still lack.
   */
  #merged(key: string): KvOperation | null {
    if (useOf(key) !== 'any' || this.#merging.below(3) > 0) return null;
    const value = encoder.encode(`${this.#merging.below(50)}`);
    const procedure = ['add-to-list@1', 'highest@1', 'first-wins@1', LATE_PROCEDURE][this.#merging.below(4)] as string;
    const expects = [null, 'absent' as const, encoder.encode('[]')][this.#merging.below(3)] ?? null;
    if (!this.#across) return { kind: 'merge', procedure, value, expects };
    const reads = this.#keys.filter(() => this.#merging.below(3) === 0);
    const reading = [procedure, 'if-there@1', 'unless-there@1', LATE_PROCEDURE][this.#merging.below(4)] as string;
    return { kind: 'merge', procedure: reading, value, expects, ...(reads.length === 0 ? {} : { reads }) };
  }

  #operation(use: KeyUse): KvOperation {
    const count = ++this.#puts;
    const value = encoder.encode(use === 'any' ? `${count}` : '');
    switch (use) {
      case 'put':
        if (this.#random.below(4) === 0) return { kind: 'delete' };
        return { kind: 'put', value: new Uint8Array([count >> 8, count & 255]) };
      case 'increment':
        return { kind: 'increment', by: 1 + this.#random.below(9) };
      case 'append':
        return { kind: 'append', bytes: encoder.encode(`${count};`) };
      case 'any':
        return this.#pick<KvOperation>([
          { kind: 'put', value },
          { kind: 'put', value: encoder.encode('[]') },
          { kind: 'delete' },
          { kind: 'increment', by: count },
          { kind: 'append', bytes: value },
          { kind: 'setAdd', member: `${count % 5}` },
          { kind: 'setRemove', member: `${count % 5}` },
          { kind: 'putIfAbsent', value },
        ]);
    }
  }

  #read(node: Node): string | null {
    const reader = this.#pick(this.#readers);
    const key = this.#pick(this.#keys);
    const reply = node.replica.read(reader.session.read(key), 0);
    if (reply.kind !== 'found') return null;
    const last = reader.last.get(key);
    // Where an operation may take no effect its stamp need not show.
    if (useOf(key) !== 'any' && last !== undefined && this.#judge.isOlder(reply.stamp, last)) {
      return `${node.id} showed ${nameOf(reply.stamp)} of ${key} to who had seen ${nameOf(last)}`;
    }
    reader.session.recordRead(key, reply.stamp, undefined, reply.basis);
    reader.last.set(key, reply.stamp);
    return null;
  }

  /** All keys in one state: at once, or page by page while other things happen. */
  #readTogether(node: Node): string | null {
    if (this.#random.below(3) === 0) return this.#scanOn(node);
    const reply = node.replica.reader.readMany({ keys: this.#keys, needs: null }, 0);
    if (reply.kind !== 'values') return null;
    const shown = new Map(this.#keys.map((key, i) => [key, reply.values[i]?.stamp ?? null]));
    return this.#judged(node, shown);
  }

  #scanOn(node: Node): string | null {
    const scan = this.#scans.get(node) ?? { shown: new Map(), after: null, snapshot: null };
    this.#scans.delete(node);
    const request: ScanRequest = {
      range: { from: null, before: null },
      reverse: false,
      after: scan.after,
      entriesMax: 1,
      hold: true,
      snapshot: scan.snapshot,
      needs: null,
    };
    const reply = node.replica.reader.scan(request, this.#now);
    if (reply.kind !== 'page') return null;
    for (const { key, stamp } of reply.entries) scan.shown.set(key, stamp);
    if (reply.upTo !== null) this.#scans.set(node, { ...scan, after: reply.upTo, snapshot: reply.snapshot });
    if (reply.upTo !== null) return null;
    return this.#judged(node, new Map(this.#keys.map((key) => [key, scan.shown.get(key) ?? null])));
  }

  #judged(node: Node, shown: ReadonlyMap<string, AcceptStamp | null>): string | null {
    // The checker does not yet know of writes that it has stamped but not made durable.
    if (node.storage.dirty) return null;
    const wrong = this.#judge.judgeTogether(shown);
    return wrong === null ? null : `${node.id} shows a batch in halves: ${wrong}`;
  }

  #compact(node: Node): void {
    for (let more = true; more; more = more && this.#random.below(3) > 0) {
      more = node.replica.compact(this.#now);
      this.#judge.compacted(node);
      if (!this.#keeps(node)) return;
    }
  }

  #pullStep(node: Node, peer: Node, writesMax: number): void {
    if (node.id === peer.id) return;
    // There is one link for each id, now to this machine, now to that.
    for (const other of node.pulls.keys()) if (other !== peer && other.id === peer.id) this.#cutPull(node, other);
    const sent = node.pulls.get(peer) ?? null;
    const way = sent === null ? this.#wayFrom(peer, node) : (sent.way ?? null);
    if (way === null && (!node.there || !peer.there || this.#exchange === 'bundles')) return;
    if (sent === null) {
      const report = this.#random.below(2) === 0 && !this.#isQuiet;
      const request = node.replica.nextPull(peer.id, { writesMax, bytesMax: 1_000_000, report, compare: report });
      if (this.#keeps(node)) node.pulls.set(peer, { request, batch: null, ...(way === null ? {} : { way }) });
      return;
    }
    const { request } = sent;
    if (sent.batch === null) {
      if (way === null) this.#heedSuccessor(peer, node, request);
      const batch = way === null ? peer.replica.serve(request, this.#now) : answerOf(way, request);
      if (way === null && !this.#keeps(peer)) return;
      if ('kind' in batch) return this.#failed(node, peer, batch);
      node.pulls.set(peer, { ...sent, batch });
      return;
    }
    const outcome = node.replica.integrate(peer.id, request, sent.batch, this.#now);
    if (!this.#keeps(node)) return;
    if (outcome.kind === 'renew') {
      this.#failures.push(`${node.replica.origin}: ${outcome.message}`);
      node.replica.incarnation.noteSuccessor(sent.batch.seen);
      this.#renew(node);
    } else if (outcome.kind === 'deferred') throw new Error(`${node.id} from ${peer.id}: deferred`);
    else if (outcome.kind === 'refused') this.#failed(node, peer, outcome);
    else if (outcome.more) {
      node.pulls.set(peer, null);
      this.#wrong ??= this.#judge.judgeEnds(node);
    } else node.pulls.delete(peer);
  }

  /** Half of the requests go to a bundle, if one is available. */
  #wayFrom(peer: Node, node: Node): BundlePeer | null {
    if (this.#exchange === 'pulls') return null;
    if (this.#exchange === 'both') {
      return this.#healing || this.#random.below(2) === 0 ? null : this.#bundles.wayFrom(peer, node, 'any');
    }
    return this.#bundles.wayFrom(peer, node, this.#healing ? 'last' : 'any');
  }

  /** Other activity continues during the export. */
  #makeBundle(node: Node): string | null {
    let wrong: string | null = null;
    const since = this.#bundles.since(this.#nodes);
    const meanwhile = (): void => {
      if (this.#random.below(3) === 0) wrong ??= this.#step();
    };
    this.#bundles.make(
      node,
      since,
      () => this.#now,
      () => this.#keeps(node),
      meanwhile,
    );
    return wrong;
  }

  /** What a driver does about a pull that failed. */
  #failed(node: Node, peer: Node, { code, message }: Refused): void {
    this.#failures.push(`${node.replica.origin}: ${code} ${message}`);
    node.pulls.delete(peer);
    node.replica.interrupted(peer.id);
    if (code === 'ERR_RETIRED') this.#renew(node);
    else if (!['ERR_BEHIND', 'ERR_IDENTITY', 'ERR_BUNDLE_GAP'].includes(code))
      throw new Error(`${node.replica.origin} from ${peer.replica.origin}: ${code} ${message}`);
  }

  #renew(node: Node): void {
    this.#restart(node, () => node.renew(this.#now));
  }

  /** What a driver does about a request of a peer that knows of a later incarnation of its id. */
  #heedSuccessor(node: Node, peer: Node, request: PullRequest): void {
    if (!node.replica.isAddressed(request)) return;
    node.replica.incarnation.noteSuccessor(request.seen);
    if (node.replica.incarnation.successor === null) return;
    this.#failures.push(`${node.replica.origin}: ${peer.id} knows of ${node.replica.incarnation.successor}`);
    this.#renew(node);
  }

  #startWrongly(node: Node): void {
    if (node.parked > 0 && this.#mistaking.below(3) > 0) return this.#restart(node, () => node.startOnParked());
    if (node.parked > 2) return;
    const disk = this.#mistaking.below(2) === 0 ? new Disk(this.#mistaking) : null;
    this.#restart(node, () => node.startEmpty(disk, 1 + this.#mistaking.below(200)));
  }

  /** A replica that lost its data continues from a backup. The others have all that it had. */
  #loseDisk(node: Node, backups: Bundles): void {
    const others = this.#nodes.filter((other) => other !== node);
    const isKnown = others.every(
      ({ replica }) => !replica.status.isBehind && replica.seen().dominates(node.replica.seen()),
    );
    const backup = backups.whole();
    if (!isKnown || node.replica.status.isBehind || backup === undefined) return;
    const disk = this.#onDisk ? new Disk(this.#mistaking) : null;
    const known = [...backup.bundle.end.seen.entries()].filter(([origin]) => replicaIdOf(origin) === node.givenId);
    const incarnation = Math.max(0, ...known.map(([origin]) => incarnationOf(origin))) + 1;
    this.#restart(node, () => node.startEmpty(disk, incarnation + this.#mistaking.below(50), this.#mistakes));
    this.#restore(node, backup.peer);
  }

  #backUp(node: Node, backups: Bundles): void {
    if (node.replica.status.isBehind) return;
    const keeps = (): boolean => this.#keeps(node);
    backups.make(
      node,
      new VersionVector(),
      () => this.#now,
      keeps,
      () => undefined,
    );
  }

  /** Restores a backup into a newly initialized replica, as `barista restore` does. */
  #restore(node: Node, backup: BundlePeer): void {
    const maker = originOf('backup' as ReplicaId, 1);
    for (let more = true; more;) {
      const request = node.replica.nextPull(replicaIdOf(maker), { writesMax: 3, bytesMax: 1_000_000, report: true });
      node.keep();
      const batch = answerOf(backup, request);
      if ('kind' in batch) throw new Error(`the backup is refused: ${batch.code} ${batch.message}`);
      const outcome = node.replica.integrate(replicaIdOf(maker), request, { ...batch, from: maker }, this.#now);
      node.keep();
      if (outcome.kind !== 'integrated') throw new Error(`the backup was not taken: ${JSON.stringify(outcome)}`);
      more = outcome.more;
    }
  }

  #restart(node: Node, start = (): void => node.restart()): void {
    this.#scans.delete(node);
    start();
    for (const peer of this.#nodes) {
      // What it had answered may still arrive.
      if (peer.pulls.get(node)?.batch != null && this.#random.below(2) === 0) continue;
      peer.pulls.delete(node);
      peer.replica.interrupted(node.id);
    }
  }

  #cut(node: Node): void {
    const peers = [...node.pulls.keys()];
    if (peers.length === 0) return;
    this.#cutPull(node, this.#pick(peers));
  }

  #cutPull(node: Node, peer: Node): void {
    node.pulls.delete(peer);
    node.replica.interrupted(peer.id);
  }

  #leaveOrReturn(node: Node): void {
    node.there = !node.there;
    if (node.there || this.#random.below(2) === 0) return;
    const other = this.#pick(this.#nodes);
    if (other === node || !other.there) return;
    other.replica.retire(node.id);
    this.#keeps(other);
  }

  #heal(): string | null {
    this.#healing = true;
    for (const node of this.#nodes) {
      node.there = true;
      node.doom(false);
      node.learn();
    }
    const stuck = this.#away ? this.#healWithout(this.#nodes[this.#mistaking.below(this.#nodes.length)] as Node) : null;
    if (stuck !== null) return stuck;
    // Starts each leftover data directory once more, in turn, while the other replicas pull what it has.
    for (const node of this.#nodes) {
      for (let left = node.parked; left > 0; left--) {
        for (let round = 0; round < HANDING_ON_ROUNDS; round++) this.#healRound();
        this.#restart(node, () => node.startOnParked());
      }
    }
    let before = '';
    for (let round = 0; round < HEAL_ROUNDS; round++) {
      this.#healRound();
      if (round < 24) continue;
      const state = this.#nodes.map(stateOf).join('\n');
      if (state === before && !this.#isRepairing()) break;
      before = state;
    }
    let wrong = this.#wrong ?? this.#judge.judge(this.#nodes, this.#keys, this.#now);
    for (const node of this.#nodes) wrong ??= this.#readTogether(node);
    if (wrong === null) return null;
    const states = this.#nodes.map((node) => `${node.replica.origin} ${stateOf(node)}`.slice(0, 4_000));
    return `${wrong}\n${this.#failures.join('\n')}\n${states.join('\n')}`;
  }

  /**
   * All replicas but one converge, although they restarted and have forgotten its attestations. An empty replica is
   * initialized at the end, and must be able to join. In half of the histories everything is compacted first. Returns
   * what went wrong, or null.
   */
  #healWithout(away: Node): string | null {
    for (let left = this.#mistaking.below(2) * HEAL_ROUNDS; left > 0; left--) this.#healRound();
    away.there = false;
    const others = this.#nodes.filter((node) => node !== away);
    for (let round = 0; round < HEAL_ROUNDS; round++) this.#healRound(others);
    // The writes that they all miss are lost with it, so they are notified that it will not return.
    if (others.every(({ replica }) => replica.status.isBehind))
      for (const { replica } of others) replica.retire(away.id);
    for (const node of others) this.#restart(node);
    const newcomer = this.#join();
    newcomer.learn();
    others.unshift(newcomer);
    for (let round = 0; round < HEAL_ROUNDS; round++) this.#healRound(others, true);
    const [first] = others as [Node];
    for (const { replica } of others) {
      const isSame = !replica.status.isBehind && replica.seen().equals(first.replica.seen());
      if (isSame) continue;
      const states = others.map(
        (node) => `${node.replica.origin} behind ${node.replica.status.isBehind} ${stateOf(node)}`,
      );
      return `without ${away.replica.origin}, ${replica.origin} never holds what the others do\n${this.#failures.join('\n')}\n${states.join('\n')}`;
    }
    return this.#return(away);
  }

  /** True while a background repair bisects a range that differs. No store changes until it has found the key. */
  #isRepairing(): boolean {
    return this.#nodes.some(({ replica }) => this.#nodes.some(({ id }) => replica.status.isComparing(id)));
  }

  #return(away: Node): null {
    away.there = true;
    return null;
  }

  /** With `isQuiet` they request attestations only while there is something to compact, as drivers do. */
  #healRound(nodes: readonly Node[] = this.#nodes, isQuiet = false): void {
    this.#failures = [];
    this.#now += Math.ceil(this.#terms.retryWindowMs / 8) + 1;
    for (const node of nodes) {
      this.#isQuiet = isQuiet && !node.replica.hasToCompact(this.#now);
      for (const peer of nodes) this.#pullAll(node, peer);
      this.#isQuiet = false;
      while (node.replica.compact(this.#now));
      this.#judge.compacted(node);
      this.#keeps(node);
    }
  }

  #pullAll(node: Node, peer: Node): void {
    if (node.id === peer.id) return;
    this.#cutPull(node, peer);
    if (this.#exchange === 'bundles') {
      const since = this.#random.below(2) === 0 ? new VersionVector() : node.replica.seen();
      this.#bundles.make(
        peer,
        since,
        () => this.#now,
        () => this.#keeps(peer),
        () => undefined,
      );
    }
    for (let steps = 0; steps < 3 || node.pulls.has(peer); steps++) {
      if (steps > 3_000) throw new Error(`the pull of ${node.id} from ${peer.id} does not end`);
      this.#pullStep(node, peer, 3);
      // A snapshot that is being received mixes two states.
      if (this.#batches && node.replica.status.isBehind) this.#wrong ??= this.#readTogether(node);
      if (steps >= 2 && !node.pulls.has(peer)) return;
    }
  }

  #pick<T>(from: readonly T[]): T {
    return from[this.#random.below(from.length)] as T;
  }
}

function range(length: number): number[] {
  return Array.from({ length }, (_, i) => i);
}
