import { randomBytes } from 'node:crypto';
import { clearTimeout, setTimeout } from 'node:timers';
import { setImmediate as yieldTurn } from 'node:timers/promises';
import { BLOCK_BYTES } from '../../attachments/hashing.js';
import { isContent } from '../../attachments/reference.js';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import { type Origin, originOf, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import { plural } from '../../base/printable.js';
import { KeyArchive } from '../../kv/core/bases/archive.js';
import type * as messages from '../../kv/core/messages/attachment.js';
import type { Answering, AttachmentCallName } from '../../kv/core/messages/calls.js';
import type { FlushedStorage } from '../../kv/core/ports/storage.js';
import type { Driver } from '../../kv/driver/driver.js';
import { type KvOperation, kvMachine } from '../../kv/machine/kv.js';
import { Collector } from './collector.js';
import type { ContentStore } from './content-store.js';
import type { Files } from './files.js';
import {
  COLLECT_MS_MAX,
  EXAMINED_MAX,
  FIRST_COLLECT_MS_MAX,
  LIMITED_PIECE_MS,
  MISSING_PAGE,
  RESERVE_BYTES,
  UNSENT_MS,
} from './limits.js';
import { findReferences, type Keys, nameIn, namesInRevision } from './references.js';
import { type ReachablePeer, Replicator, type ReplicatorParts, untilPaid } from './replicator.js';
import { UnsentContent } from './unsent-content.js';

/** A check replies once it has hashed this much content, or has run this long. */
const CHECK_BYTES = 64 * 1024 * 1024;
const CHECK_MS = 1_000;

interface AttachmentParts extends Pick<ReplicatorParts, 'store' | 'reach' | 'steady' | 'timers' | 'log'> {
  readonly files: Files;
  readonly storage: FlushedStorage<KvOperation>;
  readonly driver: Driver;
  readonly graceMs: number;
}

/** The state of a replica's attachments, for operators. */
export interface AttachmentCounts {
  /** The number and the size of the distinct contents that it holds. */
  readonly count: number;
  readonly bytes: number;
  /** The number of references whose content it is waiting for. */
  readonly missing: number;
  /** Totals since the start. */
  readonly collected: number;
  readonly corrupt: number;
}

/** Serves, replicates and collects the content of a replica's attachments. */
export class AttachmentService {
  readonly #parts: AttachmentParts;
  readonly #runId = randomBytes(6).toString('base64url');
  readonly store: ContentStore;
  readonly #keys: Keys;
  readonly #replicator: Replicator;
  readonly #unsent: UnsentContent;
  readonly #collector: Collector;
  readonly #closing = new AbortController();
  #timer: NodeJS.Timeout;
  /** The last of the passes, which run one at a time. */
  #pass: Promise<void> = Promise.resolve();
  /** The number of events that called for a search of the keys: the start, and each loss of a last holder. */
  #searchesDue = 1;
  /** The number of them that preceded the last complete search. */
  #searchesDone: number;

  readonly calls: Answering<KvOperation, Uint8Array, AttachmentCallName> = {
    writeAttachment: this.#unlessPaused((request, done) => settle(this.#write(request), done)),
    readAttachment: this.#unlessPaused((request, done) => settle(this.#read(request), done)),
    missingAttachments: this.#unlessPaused((request, done) => settle(this.#missing(request), done)),
    checkAttachments: ({ after }, done) => settle(this.#check(after), done),
  };

  constructor(parts: AttachmentParts) {
    const { store, storage, driver, graceMs } = parts;
    this.#parts = parts;
    this.store = store;
    this.#keys = new KeyArchive(storage, kvMachine);
    this.#unsent = new UnsentContent({
      ...parts,
      isReferenced: (name) => this.isReferenced(name),
      members: () => otherMembers(driver),
      onLoss: (isExposed) => this.#lost(isExposed),
    });
    this.#replicator = new Replicator({
      ...parts,
      unsent: this.#unsent,
      peers: () => reachablePeers(driver),
      origin: () => driver.feeds.core.origin,
    });
    this.#collector = new Collector({
      ...parts,
      keys: this.#keys,
      conflicts: () => driver.retainedConflicts().flatMap((conflict) => nameIn(conflict) ?? []),
      isCurrent: () => !driver.observe().isCatchingUp,
      onFound: (name) => this.#replicator.want(name),
      signal: this.#closing.signal,
    });
    store.onStored = (name, source) => {
      if (source !== undefined) this.#unsent.confirmed(name, source);
      this.#collector.touch(name);
      this.#replicator.stored(name);
    };
    storage.onStored = (write) => {
      const own = nameIn(write);
      for (const name of own === null ? namesInRevision(write) : [own]) {
        this.#collector.touch(name);
        this.#replicator.want(name);
      }
    };
    this.#searchesDone = storage.keyCount === 0 && storage.size === 0 ? 1 : 0;
    // The first search only resumes replication. A client may be about to refer to content that it has uploaded.
    const firstMs = Math.min(graceMs / 2, FIRST_COLLECT_MS_MAX);
    this.#timer = store.isUsed ? this.#later(0, false, firstMs) : this.#later(firstMs, true);
  }

  counts(): AttachmentCounts {
    const { count, bytes, corrupt } = this.store;
    return { count, bytes, corrupt, missing: this.#replicator.missing, collected: this.#collector.collected };
  }

  /** The attachments whose content the replica is waiting for. */
  get wanted(): readonly messages.AttachmentName[] {
    return this.#replicator.list(0, Number.POSITIVE_INFINITY);
  }

  /** True if the key's value, a write in the log or a conflict refers to the content. */
  isReferenced(name: messages.AttachmentName): boolean {
    return this.#writerOf(name) !== undefined || this.#parts.driver.retainedConflicts().some((it) => refers(it, name));
  }

  /** The attachments that would be lost with this replica, and the notice for them. A replica without peers has neither. */
  unsent(): { readonly count: number; readonly notice: string | null } {
    const { driver } = this.#parts;
    if (this.#awaitedPeers === 0 && driver.feeds.core.membership.alone) return { count: 0, notice: null };

    this.#unsent.noteMembers();
    const { count, waitedMs } = this.#unsent.measure();
    const notice = `no other replica is known to have the content of ${plural(count, 'attachment')}. Keep this replica running and linked until that is uploaded`;
    // Only a search tells which claims have a reference.
    return { count: this.#isSearched ? count : this.#unsent.countMax, notice: waitedMs < UNSENT_MS ? null : notice };
  }

  /** The notice for content that does not replicate to this replica. It is due long before the disk is full for keys. */
  get roomNotice(): string | null {
    const count = this.#replicator.withoutRoom;
    if (count === 0) return null;
    return `its disk has no room for the content of ${plural(count, 'attachment')}, because ${RESERVE_BYTES / 2 ** 20} MiB are reserved for other writes. Free some space; replication then resumes automatically`;
  }

  /** The replicas that wrote the references of missing content, or have offered it. Each may have the only copy. */
  awaitedFrom(): readonly ReplicaId[] {
    const writers = this.#replicator.list(0, EXAMINED_MAX).flatMap((name) => this.#writerOf(name) ?? []);
    return [...new Set([...writers, ...this.#replicator.offerers].map(replicaIdOf))];
  }

  #writerOf(name: messages.AttachmentName): Origin | undefined {
    const { storage } = this.#parts;
    const base = storage.base(name.key);
    return (base !== null && refers(base, name) ? base : storage.history(name.key).find((it) => refers(it, name)))
      ?.origin;
  }

  get #awaitedPeers(): number {
    const { driver } = this.#parts;
    return [...driver.peers].filter((peer) => !driver.isRetired(peer as ReplicaId)).length;
  }

  /**
   * This replica cannot reach the caller, and so cannot ask whether that has its unsent content. It lists that as missing,
   * and a caller that has it then begins an upload, which ends with the first piece.
   */
  async #missing({ skip, from }: messages.MissingAttachmentsRequest): Promise<messages.MissingAttachmentsReply> {
    const missing = this.#replicator.list(skip);
    if (from === undefined) return { missing };
    // A refusal is shorter than the list, and than the piece that would follow it.
    const [smallest] = missing.toSorted((a, b) => a.size - b.size);
    if (smallest !== undefined) await this.store.checkRoom(smallest);
    if (!this.#unsent.isMember(from)) return { missing };
    return { missing: [...missing, ...this.#unsent.next(Math.max(MISSING_PAGE - 1 - missing.length, 0))] };
  }

  /** Names this run of the replica. Content that it has had stays, but the next run may be on a reverted disk. */
  get holder(): string {
    return `${this.#parts.driver.feeds.core.origin}.${this.#runId}`;
  }

  get hasPeers(): boolean {
    return this.#parts.driver.peers.size > 0;
  }

  isAtPeer(name: messages.AttachmentName): Promise<boolean> {
    return this.#replicator.isAtPeer(name);
  }

  /** Resolves when nothing uses the storage or the files any more. */
  async close(): Promise<void> {
    clearTimeout(this.#timer);
    this.#closing.abort();
    await Promise.all([this.store.close(), this.#replicator.close(), this.#pass]);
  }

  /** True if no search of the keys is due. References that arrive later are noted as they are stored. */
  get #isSearched(): boolean {
    return this.#searchesDone === this.#searchesDue;
  }

  /** Handles the loss of a member. A peer that cannot reach this replica learns of its copies only from the pushes. */
  #lost(isExposed: boolean): void {
    if (this.store.count > 0) this.#replicator.askAgain();
    if (!isExposed) return;
    this.#searchesDue += 1;
    this.#pass = this.#pass.then(() => (this.#isSearched ? undefined : this.#run(false)));
  }

  /** True if the replica is known to have neither content nor references. */
  get #isUnused(): boolean {
    return this.#isSearched && !this.store.isUsed && this.#replicator.missing === 0;
  }

  #later(
    delayMs: number,
    collects: boolean,
    nextMs = Math.min(this.#parts.graceMs / 2, COLLECT_MS_MAX),
  ): NodeJS.Timeout {
    return setTimeout(() => {
      this.#pass = this.#pass.then(async () => {
        await this.#run(collects);
        if (!this.#closing.signal.aborted) this.#timer = this.#later(nextMs, true);
      });
    }, delayMs).unref();
  }

  async #run(collects: boolean): Promise<void> {
    if (this.#isUnused || this.#closing.signal.aborted) return;
    try {
      const due = this.#searchesDue;
      const forget = this.#replicator.forgetting();
      const referenced = await this.#collector.search();
      this.#searchesDone = due;
      forget(referenced);
      if (collects) await this.#collector.collect(referenced);
    } catch (thrown) {
      const { code, message } = toBaristaError(thrown);
      if (!this.#closing.signal.aborted) this.#parts.log.warn({ code }, `cannot collect attachments: ${message}`);
    }
  }

  #contactOf({ caller }: messages.ContentRequest): ReachablePeer['contact'] | undefined {
    return caller === undefined ? undefined : this.#parts.driver.linkTo(caller)?.contact;
  }

  #unlessPaused<Request extends messages.ContentRequest, Reply>(
    answer: (request: Request, done: Done<Reply>) => void,
  ): typeof answer {
    return (request, done) => {
      const refusal = this.#contactOf(request)?.refusal ?? null;
      if (refusal === null) answer(request, done);
      else done(fail(refusal));
    };
  }

  /** A peer pushes one piece at a time, so a late reply keeps it within the limit of its link. */
  async #write(request: messages.WriteAttachmentRequest): Promise<messages.WriteAttachmentReply> {
    const received = await this.#received(request);
    const limit = this.#contactOf(request)?.limit;
    await untilPaid(limit, this.#parts.timers, () => this.#closing.signal.aborted);
    const bytesMax = limit?.bytesIn(LIMITED_PIECE_MS) ?? BLOCK_BYTES;
    return bytesMax < BLOCK_BYTES ? { received, bytesMax } : { received };
  }

  /** Stores a piece. With an empty last one, a peer says that it has the content, and asks whether this replica has it too. */
  async #received(request: messages.WriteAttachmentRequest): Promise<number> {
    const { key, content, offset, bytes, from } = request;
    if (from !== undefined && content?.size === offset && bytes.length === 0) {
      const name = { ...content, key };
      if (this.store.has(name)) {
        this.#unsent.confirmed(name, from);
        return name.size;
      }
      this.#replicator.offered(name, from);
    }
    return this.store.write(request);
  }

  async #read({
    name,
    offset,
    bytesMax,
    replicates,
    from,
  }: messages.ReadAttachmentRequest): Promise<messages.ReadAttachmentReply> {
    if (!isContent(name)) throw new BaristaError('ERR_PROTOCOL', 'the attachment has an invalid hash or size');
    this.#collector.touch(name);
    const bytes = await this.store.read(name, offset, bytesMax);
    if (bytes !== null && from !== undefined && offset < name.size) {
      this.#unsent.lacked(name, from);
      if (offset + bytes.length >= name.size) this.#replicator.served();
    }
    if (bytes !== null) return { bytes, received: name.size };
    this.#checkOpen();
    // A caller cannot make the replica fetch content that its key does not refer to.
    if (this.isReferenced(name)) this.#replicator.want(name);
    // Two replicas that both miss the content would otherwise keep asking each other.
    if (!replicates) this.#replicator.hurry(name);
    return { bytes, received: await this.store.received(name) };
  }

  async #check(after: string | null): Promise<messages.CheckAttachmentsReply> {
    const missing: messages.AttachmentName[] = [];
    let intact = 0;
    if (this.#isUnused) return { intact, missing, upTo: null };
    const until = performance.now() + CHECK_MS;
    for (let from = after; ; await yieldTurn()) {
      this.#checkOpen();
      const { found, upTo } = findReferences(this.#keys, from, CHECK_BYTES);
      for (const { name } of found.filter(({ isCurrent }) => isCurrent)) {
        if (await this.store.check(name)) intact += 1;
        else {
          missing.push(name);
          this.#replicator.want(name);
        }
      }
      if (upTo === null || missing.length > 0 || performance.now() >= until) return { intact, missing, upTo };
      from = upTo;
    }
  }

  #checkOpen(): void {
    if (this.#closing.signal.aborted) throw new BaristaError('ERR_CLOSED', 'the replica is closing');
  }
}

function refers(write: Parameters<typeof nameIn>[0], { key, hash, size }: messages.AttachmentName): boolean {
  const name = write.key === key ? nameIn(write) : null;
  return name?.hash === hash && name.size === size;
}

/** The members that can be relied on for a copy. A revoked replica may have been stolen. */
function otherMembers(driver: Driver): readonly Origin[] {
  const { membership, origin } = driver.feeds.core;
  return membership.view().filter((member) => member !== origin && !driver.isRevoked(replicaIdOf(member)));
}

function reachablePeers(driver: Driver): readonly ReachablePeer[] {
  return [...(driver.peers as Set<ReplicaId>)].flatMap((id) => {
    const link = driver.linkTo(id);
    return link?.contact.works === true
      ? [
          {
            id,
            origin: originOf(id, driver.feeds.core.membership.latestOf(id)),
            address: link.address,
            needsPushes: link.contact.oneWay === 'out',
            isCovered: link.isCovered,
            contact: link.contact,
          },
        ]
      : [];
  });
}

function settle<T>(work: Promise<T>, done: Done<T>): void {
  work.then(
    (value) => done(succeed(value)),
    (thrown: unknown) => done(fail(toBaristaError(thrown))),
  );
}
