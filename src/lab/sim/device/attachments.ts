import { BaristaError } from '../../../base/errors.js';
import { type Done, fail, type Outcome } from '../../../base/outcome.js';
import type { Random } from '../../../base/random.js';
import { runTask, type Task } from '../../../base/task.js';
import { Budget } from '../../../device/attachments/core/budget.js';
import { type ContentEvent, Contents } from '../../../device/attachments/core/contents.js';
import { CoreKeys } from '../../../device/attachments/core/core-keys.js';
import type { Entry } from '../../../device/attachments/core/ledger.js';
import { blockOf, type Held } from '../../../device/attachments/core/records.js';
import type { Receipt } from '../../../device/attachments/core/uploader.js';
import type { StoragePort } from '../../../device/core/storage.js';
import { isUnder } from '../../../device/protocol/values.js';
import type { DeviceContentEvent } from '../../check/device/events.js';
import type { SimProcess } from '../process.js';
import type { ReplicaNetwork } from '../replica-calls.js';
import { OVER_QUOTA, SimBlobs } from './blobs.js';
import type { ContentServers, Piece } from './content-servers.js';
import { nameIn, type SimTab } from './tab.js';
import { type PlannedWrite, unpadded } from './writes.js';

/** Each content has two blocks, and a piece at most one. */
const BLOCK_BYTES = 50;
const CONTENT_BYTES = 2 * BLOCK_BYTES;
/** The longest time that a request or a reply travels, and the share of them that is lost while there are faults. */
const TRIP_MS_MAX = 60;
const LOST_ONE_IN = 20;
/** The delay of a notice between tabs. */
const NOTICE_MS = 2;
/** The documented time for which a device checks the servers for content that it has evicted. */
const CHECKED_MS = 7 * 86_400_000;

export interface SimAttachmentsParts {
  readonly device: string;
  readonly network: ReplicaNetwork;
  readonly random: Random;
  readonly servers: readonly string[];
  readonly stores: ContentServers;
  isFull(): boolean;
  /** Where a request to an address leads, and with which permissions; null while the device is offline. */
  route(server: string): { readonly replica: string; readonly rights: Piece['rights'] } | null;
}

interface Opened {
  readonly keys: CoreKeys;
  readonly contents: Contents;
  isLoaded: boolean;
}

/**
 * The attachments of a simulated device: the real core in each tab. Once they are enabled, every put of the device is a
 * reference, whose hash is the name of its write.
 */
export class SimAttachments {
  readonly blobs: SimBlobs;
  isHealed = false;
  readonly #parts: SimAttachmentsParts;
  readonly #budgets = new WeakMap<SimProcess, Budget>();
  readonly #opened = new Map<SimTab, Opened>();
  /** By content, the time that the world had skipped when it was stored. No clock's error counts in it. */
  readonly #skippedAt = new Map<string, number>();
  /** Null until attachments are enabled. */
  #cacheBytes: number | null = null;

  constructor(parts: SimAttachmentsParts) {
    this.#parts = parts;
    this.blobs = new SimBlobs(parts.network.scheduler, parts.random, parts.isFull);
  }

  enable(cacheBytes: number, quotaBytes: number): void {
    this.#cacheBytes ??= cacheBytes;
    this.blobs.quotaBytes = quotaBytes;
  }

  /** Subjects the other storage of a tab to the quota, and lets the cache yield to it. */
  guard(storage: StoragePort, process: SimProcess): StoragePort {
    const { blobs } = this;
    const budget = new Budget(blobs.portOf(process), process, process);
    this.#budgets.set(process, budget);
    const limited = <T>(isDurable: boolean, done: Done<T>, start: (done: Done<T>) => void): void => {
      if (blobs.isOverQuota) return void process.after(1, () => done(fail(OVER_QUOTA)));
      start((outcome) => {
        if (outcome.ok && isDurable) blobs.flush();
        done(outcome);
      });
    };
    const guarded = budget.guard({
      ...storage,
      append: (record, done) => limited(true, done, (next) => storage.append(record, next)),
      commit: (commit, done) => limited(commit.isDurable === true, done, (next) => storage.commit(commit, next)),
    });
    const chosen = (): StoragePort => (this.#cacheBytes === null ? storage : guarded);
    return {
      ...storage,
      append: (record, done) => chosen().append(record, done),
      commit: (commit, done) => chosen().commit(commit, done),
    };
  }

  /** Starts the attachments of a tab whose storage is loaded, if they are enabled. */
  open(tab: SimTab): void {
    const { core, process } = tab;
    const { random, servers, stores } = this.#parts;
    const cacheBytes = this.#cacheBytes;
    if (cacheBytes === null || this.#opened.has(tab)) return;
    const keys = new CoreKeys(core, servers, writeIn);
    const contents = new Contents({
      ...{ keys, cacheBytes, random, clock: process, timers: process, blockBytes: BLOCK_BYTES },
      blobs: this.blobs.portOf(process),
      budget: this.#budgets.get(process) as Budget,
      send: (server, held, offset, bytes, done) => this.#send(process, server, held, offset, bytes, done),
      tell: (notice) => this.#tell(tab, notice),
      changed: () => undefined,
    });
    contents.ledger.subscribe((before, after) => {
      if (before?.isEvicted !== true || after !== undefined) return;
      const skippedMs = this.#skippedMs - (this.#skippedAt.get(before.id) ?? this.#skippedMs);
      // A device cannot distinguish a step of its clock from a sleep. But it must first find the content at a server.
      const isAgedByClock = process.now() - before.at > CHECKED_MS && stores.has(before);
      if (skippedMs > CHECKED_MS || isAgedByClock) this.#note('aged', before);
    });
    const opened = { keys, contents, isLoaded: false };
    this.#opened.set(tab, opened);
    runTask(contents.ledger.load(), () => {
      opened.isLoaded = true;
      core.subscribe(() => contents.lead(core.isLeader));
      contents.lead(core.isLeader);
    });
  }

  /** Stores the content of each put, and then makes the write, as `put` does. */
  write(tab: SimTab, planned: PlannedWrite): void {
    const contents = this.#opened.get(tab)?.contents;
    const { name: hash } = planned;
    const all = planned.parts.flatMap(([kind, key], i): Held[] =>
      kind === 'put'
        ? [{ id: `${hash}.${i}.`, key, hash, size: CONTENT_BYTES, at: tab.process.now(), isPut: true }]
        : [],
    );
    if (contents === undefined || all.length === 0) return tab.write(planned);
    const stored = (held: Held): void => this.#note('stored', held);
    for (const { id } of all) this.#skippedAt.set(id, this.#skippedMs);
    function* store(to: Contents): Task<void> {
      for (const held of all) {
        yield* to.queue({ ...held, stage: 'storing' });
        for (const index of [0, 1]) yield* to.putBlock(held, index, new Uint8Array(BLOCK_BYTES), true);
        yield* to.queue({ ...held, stage: 'stored' });
        stored(held);
      }
    }
    runTask(store(contents), (outcome) => {
      tab.checked(outcome);
      if (outcome.ok) tab.write(planned);
      else for (const held of all) contents.ledger.remove(held);
    });
  }

  /** Why the tab's uploads have not ended; null if they have. */
  unsettledIn(tab: SimTab): string | null {
    const { keys, contents, isLoaded } = this.#opened.get(tab) ?? {};
    if (keys === undefined || contents === undefined) return null;
    const { device } = this.#parts;
    if (!isLoaded || contents.isBusy) return `${device} is transferring content: ${contents.error?.message}`;
    const isDue = (entry: Entry): boolean =>
      entry.isQueued && entry.stage !== 'storing' && entry.stage !== 'stored' && !isListed(keys, entry);
    const due = [...contents.ledger.entries.values()].find(isDue);
    if (due !== undefined) return `${device} has not uploaded ${due.hash} on ${due.key}: ${contents.error?.message}`;
    return contents.isRetrying ? `${device} is retrying: ${contents.error?.message}` : null;
  }

  /** Records what the tab knows of each content in the end. */
  observeEnd(tab: SimTab, readable: readonly string[]): void {
    const opened = this.#opened.get(tab);
    for (const entry of opened?.contents.ledger.entries.values() ?? []) {
      if ([0, 1].every((index) => this.blobs.data.has(blockOf(entry, index)))) this.#note('held', entry);
      if (isListed((opened as Opened).keys, entry)) this.#note('listed', entry);
      if (!isUnder(readable, entry.key)) this.#note('forbidden', entry);
    }
  }

  get #skippedMs(): number {
    return this.#parts.network.scheduler.skipped.wallMs;
  }

  #send(
    process: SimProcess,
    server: string,
    held: Held,
    offset: number,
    bytes: Uint8Array | null,
    done: Done<Receipt>,
  ): void {
    const { network, random, stores, route } = this.#parts;
    const lost = fail<Receipt>(new BaristaError('ERR_CONN', `a request to ${server} has failed`));
    const isLost = (): boolean => !this.isHealed && random.below(LOST_ONE_IN) === 0;
    const target = route(server);
    const length = bytes && Math.min(bytes.length, BLOCK_BYTES / (1 + random.below(2)));
    network.scheduler.after(1 + random.below(TRIP_MS_MAX), () => {
      const outcome: Outcome<Receipt> =
        target === null || isLost()
          ? lost
          : stores.serve(target.replica, { held, offset, bytes: length, rights: target.rights });
      process.after(random.below(TRIP_MS_MAX), () => done(isLost() ? lost : outcome));
    });
  }

  #tell(from: SimTab, notice: ContentEvent): void {
    for (const [tab, { contents }] of this.#opened) {
      if (tab.process.isDead) this.#opened.delete(tab);
      else if (tab !== from) tab.process.after(NOTICE_MS, () => contents.receive(notice));
    }
  }

  #note(state: DeviceContentEvent['state'], { key, hash }: Held): void {
    const { network, device } = this.#parts;
    const { recorder } = network;
    recorder.history({ type: 'deviceContent', at: recorder.now, by: device, state, key, write: hash });
  }
}

function isListed(keys: CoreKeys, { key, hash, problem }: Entry): boolean {
  return problem !== undefined || keys.reference(key, hash).problem !== null;
}

/** The name of the write that has put a value. Appended values are in parentheses, and counts are numbers. */
function writeIn(value: string | readonly [string] | Uint8Array): string | undefined {
  const name = value instanceof Uint8Array ? nameIn(value) : unpadded(String(value));
  return /^[a-z][a-z\d]*$/i.test(name) ? name : undefined;
}
