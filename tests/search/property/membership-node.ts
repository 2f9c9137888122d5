import { crc32 } from 'node:zlib';
import {
  baseIdOf,
  incarnationOf,
  nextSuffixedId,
  type Origin,
  originOf,
  type ReplicaId,
  replicaIdOf,
} from '../../../src/base/ids.js';
import type { Random } from '../../../src/base/random.js';
import type { BundlePeer } from '../../../src/client/bundle/bundle-peer.js';
import type { ClusterTerms, PullBatch, PullRequest } from '../../../src/kv/core/messages/messages.js';
import type { Write } from '../../../src/kv/core/model/write.js';
import type { FlushedStorage } from '../../../src/kv/core/ports/storage.js';
import { Replica } from '../../../src/kv/core/replica/replica.js';
import { OVERTAKEN_MAX } from '../../../src/kv/driver/settings.js';
import { type KvOperation, kvMachineWith, kvOperationCodec } from '../../../src/kv/machine/kv.js';
import type { Merge } from '../../../src/kv/machine/merge.js';
import { Procedures } from '../../../src/kv/machine/procedures.js';
import { DurableStorage } from '../../../src/kv/storage/durable.js';
import { MemoryStorage } from '../../../src/kv/storage/memory.js';
import { FaultyDirectory, PowerLoss } from '../../../src/lab/sim/disk/faulty-directory.js';
import { MemoryTable } from '../../../src/lab/sim/disk/memory-table.js';

/** A merge procedure that replicas come to have at different times. */
export const LATE_PROCEDURE = 'late@1';

/** What it does depends on all that is there. */
const late: Merge = ({ value, current, reads = [] }) => {
  return new Uint8Array([
    ...(current ?? []).slice(-20),
    ...value,
    ...reads.flatMap((read) => [...(read ?? [0]).slice(-3)]),
  ]);
};

/** Small, so that small files have many. */
const SECTOR_BYTES = 64;

export interface Pull {
  /** A bundle of the peer that answers; absent: the peer does. */
  readonly way?: BundlePeer;
  readonly request: PullRequest;
  /** Null until the peer has answered. */
  readonly batch: PullBatch<KvOperation> | null;
}

/** A disk whose machine can lose power. */
export class Disk {
  readonly #random: Random;
  readonly #directory: FaultyDirectory;
  readonly #table = new MemoryTable();
  readonly #checkpointLogBytes: number;

  constructor(random: Random) {
    this.#random = random;
    this.#directory = new FaultyDirectory(random.below(1_000_000), { sectorBytes: SECTOR_BYTES });
    this.#checkpointLogBytes = [1, 300, 3_000, 30_000][random.below(4)] as number;
  }

  open(): DurableStorage<KvOperation> {
    this.#table.holdCommits = this.#random.below(2) === 0;
    return new DurableStorage({
      directory: this.#directory,
      table: this.#table,
      codec: kvOperationCodec,
      checksum: (bytes) => crc32(bytes),
      limits: { checkpointLogBytes: this.#checkpointLogBytes, commitKeys: 1 + this.#random.below(3) },
      logOptions: { sectorBytes: SECTOR_BYTES, segmentBytesMax: 2_000 },
    });
  }

  /** Advances a checkpoint that is in progress. */
  commit(): void {
    this.#table.held.shift()?.();
  }

  /** Power will be lost during the flush that comes, or just after. */
  loseSoon(): void {
    this.#directory.crashAt(1 + this.#random.below(4));
  }

  /** Unflushed data is lost, except that a flush in flight survives whole or not at all. */
  lose(): void {
    if (this.#random.below(2) === 0) this.#directory.crash();
    else this.#directory.kill();
    this.#table.crash();
  }
}

export interface NodeParts {
  readonly id: ReplicaId;
  readonly terms: ClusterTerms;
  /** Under which it begins, or the next that is free; absent: 1. */
  readonly incarnation?: number;
  /** The incarnations that any data ever had: they come of clocks, so that no two are the same. */
  readonly taken?: Set<Origin>;
  /** Null: it keeps its data in memory that outlives its process. */
  readonly disk: Disk | null;
  readonly random: Random;
  /** True if it drops every permanently overwritten value, even small ones. */
  readonly letsGo: boolean;
  /** Whom it is linked with as it starts, by id. */
  readonly peers: readonly string[];
  /** Called with each stamp that it issued, once that is durable. */
  readonly onStamped: (write: Write<KvOperation>) => void;
}

/** The state that a replica starts from: a data directory, or the memory of a suspended machine. */
interface Data {
  readonly disk: Disk | null;
  readonly storage: FlushedStorage<KvOperation>;
  readonly origin: Origin;
}

/** A replica, its storage, and its pulls in flight. Its process can exit, and restart from what it persisted. */
export class Node {
  readonly pulls = new Map<Node, Pull | null>();
  /** False while it is away: nothing reaches it, its own clients may. */
  there = true;
  /** Leftover data directories that it was once started on by mistake. */
  readonly #others: Data[] = [];
  /** How often it learned of a later incarnation of its id since its process started. */
  #overtaken = 0;
  readonly #parts: NodeParts;
  readonly #taken: Set<Origin>;
  #disk: Disk | null;
  readonly #procedures = new Procedures();
  readonly #machine = kvMachineWith(this.#procedures);
  #storage: FlushedStorage<KvOperation>;
  #replica: Replica<KvOperation, Uint8Array>;
  #life = 0;
  #doomed = false;
  /** Stamps that are not durable yet. */
  #stamped: Write<KvOperation>[] = [];

  constructor(parts: NodeParts) {
    this.#parts = parts;
    this.#taken = parts.taken ?? new Set();
    this.#disk = parts.disk;
    this.#storage = this.#watch(parts.disk?.open() ?? new MemoryStorage(kvOperationCodec));
    this.#replica = this.#open(this.#originAfter(parts.id, (parts.incarnation ?? 1) - 1));
  }

  get id(): ReplicaId {
    return this.#replica.id;
  }

  /** The id that it was started under. */
  get givenId(): ReplicaId {
    return this.#parts.id;
  }

  get replica(): Replica<KvOperation, Uint8Array> {
    return this.#replica;
  }

  get storage(): FlushedStorage<KvOperation> {
    return this.#storage;
  }

  /**
   * The process dies at the end of the next step, before its reply is sent. Only where that can roll something back.
   */
  doom(isDoomed: boolean): void {
    this.#doomed = isDoomed && this.#disk !== null;
  }

  /**
   * Ends a step. True if its changes are durable, so its reply may be sent. Otherwise the process has died, its changes
   * may or may not have survived, and `restart` is due.
   */
  keep(): boolean {
    const { random } = this.#parts;
    const disk = this.#disk;
    if (disk === null) return this.#tell();
    if (random.below(4) === 0) disk.commit();
    if (!this.#doomed) {
      if (!this.#storage.dirty) return this.#tell();
      let answered = false;
      this.#storage.flush(({ ok }) => {
        answered = ok;
      });
      if (!answered) throw new Error(`${this.id} cannot flush`);
      return this.#tell();
    }
    if (random.below(3) === 0) return false;
    disk.loseSoon();
    try {
      this.#storage.flush(({ ok }) => ok && this.#tell());
    } catch (thrown) {
      if (!(thrown instanceof PowerLoss)) throw thrown;
    }
    return false;
  }

  /** It is given the procedure that some lack. */
  learn(): void {
    this.#procedures.add(LATE_PROCEDURE, late);
  }

  /** Ends the current incarnation and starts the next, as a driver does, without restarting the process. */
  renew(now: number): void {
    const overtaken = this.#overtaken + (this.#replica.incarnation.successor === null ? 0 : 1);
    this.#replica.leave(now);
    if (!this.keep()) return this.restart();
    this.#end();
    this.#overtaken = overtaken;
    this.#begin(this.#replica.origin);
  }

  /** The process exits and restarts from its persisted data, under a new incarnation if it has left. */
  restart(): void {
    const { origin } = this.#replica;
    this.#end();
    this.#begin(origin);
  }

  /** The number of its leftover data directories that it is not running on. */
  get parked(): number {
    return this.#others.length;
  }

  /**
   * Starts it without its data, on an empty disk or none, under the first free incarnation from `incarnation` on. The
   * old data is kept as a leftover unless `isLeft` is false.
   */
  startEmpty(disk: Disk | null, incarnation: number, isLeft = true): void {
    this.#end();
    this.#tell();
    if (isLeft) this.#others.push({ disk: this.#disk, storage: this.#storage, origin: this.#replica.origin });
    this.#disk = disk;
    this.#storage = this.#watch(disk?.open() ?? new MemoryStorage(kvOperationCodec));
    this.#replica = this.#open(this.#originAfter(this.#parts.id, incarnation - 1));
  }

  /** It is started on the data that it has not run on for longest. */
  startOnParked(): void {
    const next = this.#others.shift();
    if (next === undefined) return;
    this.#end();
    this.#tell();
    this.#others.push({ disk: this.#disk, storage: this.#storage, origin: this.#replica.origin });
    this.#disk = next.disk;
    this.#storage = next.storage;
    this.#begin(next.origin);
  }

  /** The process ends. */
  #end(): void {
    const disk = this.#disk;
    this.#doomed = false;
    this.#overtaken = 0;
    this.#life += 1;
    this.pulls.clear();
    if (disk !== null) {
      disk.lose();
      this.#storage = this.#watch(disk.open());
      this.#stamped = this.#stamped.filter(({ origin: of, acceptTime }) => {
        return this.#storage.run(of, acceptTime - 1, acceptTime).next().done !== true;
      });
    }
    this.#tell();
  }

  #begin(origin: Origin): void {
    this.#replica = this.#open(origin);
    if (!this.#replica.incarnation.hasLeft) return;
    const isShared = this.#overtaken > OVERTAKEN_MAX;
    const id = isShared ? nextSuffixedId(this.id) : this.id;
    if (isShared) this.#overtaken = 0;
    this.#replica = this.#open(
      this.#originAfter(id, Math.max(this.#replica.membership.latestOf(id), incarnationOf(origin))),
    );
  }

  #originAfter(id: ReplicaId, latest: number): Origin {
    let incarnation = latest + 1;
    while (this.#taken.has(originOf(id, incarnation))) incarnation += 1;
    this.#taken.add(originOf(id, incarnation));
    return originOf(id, incarnation);
  }

  #open(origin: Origin): Replica<KvOperation, Uint8Array> {
    const { terms, peers, letsGo } = this.#parts;
    return new Replica({
      origin,
      terms,
      machine: this.#machine,
      storage: this.#storage,
      life: this.#life,
      peers,
      limits: {
        aloneWritesMax: 0,
        watchOtherWrites: 0,
        keptBytesMax: letsGo ? -1 : 256,
      },
    });
  }

  /** Notes what stamps the replica gives. */
  #watch(storage: FlushedStorage<KvOperation>): FlushedStorage<KvOperation> {
    const insert = storage.insert.bind(storage);
    storage.insert = (write, position) => {
      insert(write, position);
      if (baseIdOf(replicaIdOf(write.origin)) !== this.#parts.id || write.valueDropped === true) return;
      this.#stamped.push(write);
    };
    return storage;
  }

  #tell(): true {
    for (const write of this.#stamped.splice(0)) this.#parts.onStamped(write);
    return true;
  }
}
