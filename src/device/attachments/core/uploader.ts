import { CHECKED_MAX } from '../../../attachments/reference.js';
import { BaristaError } from '../../../base/errors.js';
import { type Done, succeed } from '../../../base/outcome.js';
import type { Random } from '../../../base/random.js';
import { backoffMs } from '../../../base/retry/backoff.js';
import { runTask, type Task, until } from '../../../base/task.js';
import type { Cancel, Clock, Timers } from '../../../base/time.js';
import type { Keys, KeysEvent } from './keys.js';
import type { Entry, Ledger } from './ledger.js';
import type { ContentProblem, Held } from './records.js';
import { Turns } from './turns.js';

/** The most uploads in progress. Each holds one block in memory. */
const UPLOADS_MAX = 4;
/** The pause after a failure. It doubles up to the maximum, and is shortened by up to half at random. */
const PAUSE_MS = 250;
const PAUSE_MS_MAX = 30_000;
/** The longest pause for content that is listed as a problem, or only waits to be replicated. */
const IDLE_MS_MAX = 600_000;
/** Content is listed as a problem once a server that can be reached has failed to take it this often in a row. */
const FAILURES_MAX = 6;
/** How long content waits for its reference, or to be replicated, and how long the record of evicted content stays. */
const KEPT_MS = 7 * 86_400_000;
/** How long a `put` may take to write its reference, by a timer. A step of the clock must not make it look abandoned. */
const PUT_MS = 3_600_000;
/** The most servers that a record names. */
const HOLDERS_MAX = 8;

/** The ranks of turns: decisions that need no server, uploads by the logarithm of their size, and checks. */
const LOCAL = 0;
const CHECK = 20;

/** The failures that say nothing about one content. */
const OF_LINK = /^ERR_(CONN|TIMEOUT|OVERLOADED|CLOSED|STORAGE|BEHIND|RETIRED)$/;

/** A server's answer. `holder` names the run of its process, as `id#run`; null if a proxy has removed the name. */
export type Receipt = { readonly holder: string | null } & (
  | { readonly kind: 'received'; readonly bytes: number; readonly isReplicated: boolean }
  /** The key does not refer to the content at this server. */
  | { readonly kind: 'unreferenced' }
  /** The user has no permission, even with a new token. */
  | { readonly kind: 'denied'; readonly message: string }
);

/** A server's answer for several contents: whether it has each of them whole, under its key. */
export interface Inventory {
  readonly holder: string | null;
  readonly held: readonly boolean[];
}

export interface UploaderParts {
  readonly keys: Keys;
  readonly ledger: Ledger;
  readonly blockBytes: number;
  /** Sends as much of `bytes` as suits the link. Without bytes, it asks how much the server has. */
  send(server: string, held: Held, offset: number, bytes: Uint8Array | null, done: Done<Receipt>): void;
  /** Asks about several contents in one request. */
  readonly check?: (server: string, contents: readonly Held[], done: Done<Inventory>) => void;
  /** A server has this many bytes of an upload. */
  progressed(id: string, bytes: number): void;
  /** `error` or `isBusy` may have changed. */
  changed(): void;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
}

/** The failures of one entry since its last progress, and its pause. */
interface Backoff {
  failures: number;
  refusals: number;
  /** False if the last attempt had an answer that only needs time. */
  hasFailed: boolean;
  cancel: Cancel | null;
}

/** One turn of an upload or a check. */
interface Transfer {
  /** The entry at the beginning of the turn. */
  readonly first: Entry;
  readonly server: string;
  /** Where the next piece begins; null if the server is only asked how much it has. */
  offset: number | null;
  /** The block in memory, and its index. */
  block?: Uint8Array | undefined;
  index: number;
  /** The number of pieces after which the server had no more than before. */
  stalls: number;
}

/**
 * Brings the content that a device wrote to the servers (docs/internals/protocol/devices.md). Content leaves the queue
 * only if a server has it, its key no longer needs it, or the user discards it. One uploader for each storage is enough,
 * and several are safe.
 */
export class Uploader {
  /** The last failure, until an upload succeeds or none is left to fail. */
  error: BaristaError | null = null;
  readonly #parts: UploaderParts;
  readonly #turns = new Turns();
  readonly #running = new Set<string>();
  readonly #backoffs = new Map<string, Backoff>();
  /** The number of bytes that a server had at the end of an upload's last turn. */
  readonly #offsets = new Map<string, number>();
  /** The entries that the user may not ask the server about on this connection. */
  readonly #unasked = new Set<string>();
  /** The entries that a request for several has not confirmed on this connection. Each is asked about alone. */
  readonly #doubted = new Set<string>();
  /** The timers of the entries that a `put` may still be working on. */
  readonly #recent = new Map<string, Cancel>();
  #isActive = false;
  #link = { servers: '', isStuck: false };
  /** The holders that have answered on this connection. Until there is one, any may be behind its address. */
  #holders = new Set<string>();
  /** Stands for a server that names no holder. It changes with each connection. */
  #unnamed = '';
  /** The failures of the link in a row, and the pause of all transfers after the last. */
  #failures = 0;
  #cancelPause: Cancel | null = null;
  #isDue = false;
  #failed = '';

  constructor(parts: UploaderParts) {
    this.#parts = parts;
    parts.keys.subscribe((event) => this.#react(event));
    parts.ledger.subscribe((before, after, isAnnounced = false) => {
      const { id } = (after ?? before ?? { id: '' }) as Held;
      this.#time(id, after, isAnnounced);
      const isRetried = before?.problem !== undefined && after?.problem === undefined;
      if (after === undefined || isRetried || (after.isQueued && before?.isQueued === false)) this.#forget(id);
      this.#consider(id);
    });
  }

  /** True while there are requests to make on this connection, without waiting for anything. */
  get isBusy(): boolean {
    return this.#running.size > 0 || (this.#link.servers !== '' && this.#turns.lowest <= CHECK);
  }

  /** True while content that is not listed as a problem waits to be tried again after a failure. */
  get isRetrying(): boolean {
    const { entries } = this.#parts.ledger;
    return [...this.#backoffs].some(([id, { hasFailed }]) => hasFailed && entries.get(id)?.problem === undefined);
  }

  /** Starts or stops uploading. */
  activate(isActive: boolean): void {
    if (isActive === this.#isActive) return;
    this.#isActive = isActive;
    this.#restart();
  }

  #react(event: KeysEvent): void {
    const { keys, ledger } = this.#parts;
    if (event.kind === 'closed') {
      this.activate(false);
      for (const cancel of this.#recent.values()) cancel();
    } else if (event.kind === 'written') this.#written(event.key, event.hash);
    else if (event.kind === 'changed') {
      if (event.keys === null) return this.#considerAll();
      for (const key of event.keys) for (const { id } of ledger.onKey(key)) this.#consider(id);
    } else {
      const { servers, isStuck } = keys.link;
      const before = this.#link;
      this.#link = { servers: servers.join(' '), isStuck };
      // A stuck device reconnects all the time, which must not disturb its uploads.
      const isSame = before.servers === this.#link.servers || (isStuck && before.servers !== '');
      if (servers.length > 0 && (!isSame || isStuck !== before.isStuck)) this.#restart();
      else if (isStuck !== before.isStuck) this.#considerAll();
    }
  }

  /** Times a `put` from the announcement of its entry until it has written the reference. */
  #time(id: string, after: Entry | undefined, isAnnounced: boolean): void {
    const end = (): void => {
      this.#recent.get(id)?.();
      this.#recent.delete(id);
    };
    if (after?.stage !== 'storing' && after?.stage !== 'stored') return end();
    if (isAnnounced && !this.#recent.has(id)) this.#recent.set(id, this.#parts.timers.after(PUT_MS, end));
  }

  /** A reference that is written again needs its content again: the servers may have collected it. */
  #written(key: string, hash: string): void {
    const { ledger } = this.#parts;
    if (!this.#isActive) return;
    const own = ledger.onKey(key).filter((entry) => entry.hash === hash && entry.stage !== undefined);
    if (own.length === 0) runTask(ledger.discover(hash), () => undefined);
    if (own.some(({ isQueued }) => isQueued)) return;
    // What the servers had replicated may be gone too, so the cache must not evict the content after a single upload.
    for (const entry of own)
      ledger.save({ ...entry, holders: [], isQueued: entry.isEvicted !== true, isReplicated: false });
  }

  /** Forgets what held for the last connection. */
  #restart(): void {
    for (const { cancel } of this.#backoffs.values()) cancel?.();
    this.#cancelPause?.();
    for (const state of [this.#backoffs, this.#unasked, this.#doubted, this.#offsets]) state.clear();
    this.#holders = new Set();
    this.#failures = 0;
    this.#cancelPause = null;
    this.#unnamed = `?${this.#parts.random.below(2 ** 32)}`;
    if (!this.#isActive) this.error = null;
    this.#considerAll();
  }

  #forget(id: string): void {
    this.#backoffs.get(id)?.cancel?.();
    for (const state of [this.#backoffs, this.#unasked, this.#offsets]) state.delete(id);
    if (id !== this.#failed) return;
    this.error = null;
    this.#parts.changed();
  }

  #considerAll(): void {
    for (const id of [...this.#parts.ledger.entries.keys()]) this.#consider(id);
  }

  /** Records what the keys show about an entry, and gives it a turn if there is something to do. */
  #consider(id: string): void {
    const { keys, ledger } = this.#parts;
    const entry = ledger.entries.get(id);
    if (entry?.stage === undefined) return this.#turns.set(id, null);
    const { isPending, problem, isWritten } = keys.reference(entry.key, entry.hash);
    // Every tab notes this, because it decides whether the content counts as an upload.
    if (entry.stage === 'stored' && (isWritten || problem !== null)) return ledger.save({ ...entry, stage: 'written' });
    if (!this.#isActive) return this.#turns.set(id, null);
    // The content of a refused write stays for a retry. That of an unsure one is sent, in case a server has accepted it.
    const isRefused = problem === 'refused' && !isWritten;
    if (isRefused && entry.isEvicted !== true && entry.stage === 'written') {
      return ledger.save({ ...entry, stage: 'refused', isQueued: true });
    }
    if (entry.stage === 'refused' && (isWritten || problem === 'unsure'))
      return ledger.save({ ...entry, stage: 'written' });
    // A server answers 409 until it has the reference, so content waits while its write is pending. A stuck device
    // sends it anyway: it cannot store the state that confirms the write until an upload has made room.
    const isWaiting = isPending ? !this.#link.isStuck : isRefused;
    const isPaused = this.#running.has(id) || this.#backoffs.get(id)?.cancel != null;
    const rank = this.#rankOf(entry);
    // One server behind an address lacked the content, and the device has since reconnected to one that has it. No
    // request follows that would clear the failure, so the status would report it for ever.
    if (rank === null && !isPaused && this.#backoffs.get(id)?.hasFailed === true) this.#forget(id);
    this.#turns.set(id, isWaiting || isPaused ? null : rank);
    this.#startSoon();
  }

  #startSoon(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    this.#parts.timers.soon(() => this.#start());
  }

  #rankOf(entry: Entry): number | null {
    const { id, key, hash, stage, size, isQueued, isEvicted, isReplicated, holders = [], problem } = entry;
    const isOld = this.#isOld(entry);
    if (stage === 'storing' || stage === 'stored') return isOld && !this.#recent.has(id) ? LOCAL : null;
    const isKnown = this.#holders.size > 0 && [...this.#holders].every((holder) => holders.includes(holder));
    // A step of the clock makes every record old, so the server is asked once more before one is dropped. An answer
    // counts only while its connection lasts: the server may have lost its disk since, and nobody would report the loss.
    const isAsked = this.#link.servers !== '' && (isKnown || this.#unasked.has(id));
    if (stage === 'refused' || (isEvicted === true && isOld && isAsked && problem === undefined)) return LOCAL;
    if (this.#unasked.has(id)) {
      // A server rejected the content while its write was listed as a problem, and the user has since retried or
      // dismissed that. Without another request, the content would stay in the queue until the next connection.
      return isQueued && this.#parts.keys.reference(key, hash).problem === null ? CHECK : null;
    }
    if (isQueued) return 1 + Math.ceil(Math.log2(1 + size / 65_536));
    return isKnown && (isReplicated === true || isEvicted === true) ? null : CHECK;
  }

  #isOld({ at }: Entry): boolean {
    return this.#parts.clock.now() - at > KEPT_MS;
  }

  #start(): void {
    const { keys, ledger, changed } = this.#parts;
    while (this.#isActive && this.#running.size < UPLOADS_MAX) {
      const rank = this.#turns.lowest;
      const { servers } = keys.link;
      if (rank > CHECK || (rank > LOCAL && (servers.length === 0 || this.#cancelPause !== null))) break;
      // One answer shows which holder is there, and normally that it needs no further check.
      if (rank === CHECK && this.#holders.size === 0 && this.#running.size > 0) break;
      const entry = ledger.entries.get(this.#turns.take() as string) as Entry;
      const server = servers[this.#failures % servers.length] as string;
      const all = rank === CHECK ? this.#checkedWith(entry) : [entry];
      for (const { id } of all) this.#running.add(id);
      const transfer = (): Task<void> =>
        all.length > 1 ? this.#checkAll(all, server) : this.#transfer(entry, server, rank);
      runTask(rank === LOCAL ? this.#tidy(entry) : transfer(), (outcome) => {
        for (const { id } of all) this.#running.delete(id);
        if (!outcome.ok) this.#fail(entry.id, outcome.error);
        for (const { id } of all) this.#consider(id);
        this.#startSoon();
      });
    }
    this.#isDue = false;
    changed();
  }

  /** Takes the turns of the entries that one request can check together with this one. A restart of a server makes all due. */
  #checkedWith(first: Entry): readonly Entry[] {
    const { ledger, check } = this.#parts;
    const isRoutine = ({ id, isQueued, isReplicated }: Entry): boolean =>
      !isQueued && isReplicated === true && !this.#doubted.has(id);
    const all = [first];
    if (check === undefined || this.#holders.size === 0 || !isRoutine(first)) return all;
    for (const id of this.#turns.waiting(CHECK)) {
      if (all.length === CHECKED_MAX) break;
      const entry = ledger.entries.get(id) as Entry;
      if (!isRoutine(entry)) continue;
      all.push(entry);
      this.#turns.set(id, null);
    }
    return all;
  }

  *#checkAll(entries: readonly Entry[], server: string): Task<void> {
    const { ledger, check } = this.#parts;
    const holders = this.#holders;
    // After a failure, the requests for single entries find its cause.
    const none = succeed({ holder: null, held: [] });
    const inventory = yield* until<Inventory>((done) =>
      check?.(server, entries, (outcome) => done(outcome.ok ? outcome : none)),
    );
    if (holders !== this.#holders) return;
    const holder = inventory.holder ?? this.#unnamed;
    if (inventory.held.length > 0) this.#meet(holder);
    for (const [at, { id }] of entries.entries()) {
      const entry = ledger.entries.get(id);
      if (inventory.held[at] === true && entry?.isQueued === false) this.#settle(entry, holder, true);
      else this.#doubted.add(id);
    }
  }

  /** Removes content whose write was dismissed or never made, and old records. */
  *#tidy({ id, key, hash }: Entry): Task<void> {
    const { keys, ledger } = this.#parts;
    // Another tab may have written the reference since the last refresh.
    yield* keys.refresh();
    const isShown = (yield* keys.shown(key)) === hash;
    const entry = ledger.entries.get(id);
    if (entry === undefined || this.#rankOf(entry) !== LOCAL) return;
    const { isWritten, problem } = keys.reference(key, hash);
    // Complete content is still queued if the user has dismissed its refused write, or has never written its batch.
    // Another write of the same reference may have succeeded, or have lost a conflict and be restored later. Removing
    // the content then could delete the only copy.
    if (!entry.isQueued || entry.stage === 'storing') ledger.remove(entry);
    else if (isShown || isWritten || problem === 'lost') ledger.save({ ...entry, stage: 'written' });
    else if (problem !== null) this.#pause(id, PAUSE_MS_MAX);
    else ledger.remove(entry);
  }

  /** Sends pieces from wherever the server is, until it has all of them or a smaller upload is waiting. */
  *#transfer(first: Entry, server: string, rank: number): Task<void> {
    const { keys, ledger, send } = this.#parts;
    const { id, size } = first;
    // Content that a server has had, or should not need, is only asked about.
    const offset = rank === CHECK || first.holders !== undefined ? null : (this.#offsets.get(id) ?? 0);
    const transfer: Transfer = { first, server, offset, index: -1, stalls: 0 };
    for (;;) {
      const bytes = yield* this.#nextPiece(transfer);
      const at = bytes === null ? 0 : (transfer.offset as number);
      const holders = this.#holders;
      const { isCaughtUp } = keys.link;
      const receipt = yield* until<Receipt>((done) => send(server, first, at, bytes, done));
      this.#failures = 0;
      const holder = receipt.holder ?? this.#unnamed;
      // If the device has reconnected during the request, the answer may be from a run that has ended. Counting that
      // run would make the records that name it look checked, and a server restored meanwhile would not be asked.
      if (holders === this.#holders) this.#meet(holder);

      const entry = ledger.entries.get(id);
      if (entry === undefined || !this.#isActive) return;
      if (receipt.kind !== 'received') return yield* this.#refused(entry, receipt, holder, isCaughtUp);
      if (receipt.bytes >= size) return this.#settle(entry, holder, receipt.isReplicated || this.#isOld(entry));
      // The disk of this server was reverted, so nothing that it confirmed counts any more.
      if (entry.holders?.includes(holder) === true) return this.#distrust(holder);

      this.#advance(transfer, entry, bytes, receipt.bytes);
      if (bytes !== null && this.#endsTurn(entry, server)) return;
    }
  }

  /** The rest of the block at the transfer's offset; null for a question, or if the device lacks that block. */
  *#nextPiece(transfer: Transfer): Task<Uint8Array | null> {
    const { ledger, blockBytes } = this.#parts;
    const { first, offset } = transfer;
    if (offset === null) return null;
    const index = Math.floor(offset / blockBytes);
    if (offset < first.size && index !== transfer.index) {
      transfer.index = index;
      transfer.block = yield* ledger.block(first, index);
    }
    return transfer.block?.subarray(offset % blockBytes) ?? null;
  }

  /** Records a holder that has answered on this connection. */
  #meet(holder: string): void {
    const holders = this.#holders;
    if (holders.has(holder)) return;
    // A run replaces the earlier ones of its replica.
    for (const other of holders) if (other.split('#')[0] === holder.split('#')[0]) holders.delete(other);
    holders.add(holder);
    this.#considerAll();
  }

  /** Continues from the `received` bytes of a server that lacks the rest. Throws if the upload cannot progress. */
  #advance(transfer: Transfer, entry: Entry, bytes: Uint8Array | null, received: number): void {
    const { ledger, progressed } = this.#parts;
    const { first, server, offset } = transfer;
    const { id, key } = first;
    const at = offset ?? 0;
    // A block can be missing although the record does not say so, as after an eviction that a full storage could not
    // record. With no bytes to send, the transfer would repeat its question for ever.
    if (entry.isEvicted === true || (offset !== null && bytes === null)) {
      const message = `the server lacks the content of ${JSON.stringify(key)}, and the device no longer has it`;
      throw new BaristaError('ERR_NO_CONTENT', message);
    }

    if (!entry.isQueued) {
      // A check has found a server without the content, such as one restored from a backup. The device may have the
      // last copy, so it returns to the queue, where the cache cannot evict it.
      ledger.save({ ...entry, holders: [], isQueued: true, isReplicated: false });
    } else if (bytes !== null && received <= at) {
      // The server has lost earlier pieces, or a proxy has chosen another server, so the upload resumes at its
      // offset. If that repeats, the device backs off, or it could resend the same pieces in a tight loop.
      transfer.stalls += 1;
      if (transfer.stalls > 1) throw BaristaError.of('ERR_CONN', `${server} keeps losing the beginning of an upload`);
    }

    if (bytes !== null && received > at) this.#backoffs.delete(id);
    transfer.offset = received;
    this.#offsets.set(id, received);
    progressed(id, received);
  }

  /** True if a smaller upload is waiting, or the device has left this server. */
  #endsTurn(entry: Entry, server: string): boolean {
    const { keys, ledger } = this.#parts;
    const isOvertaken = this.#turns.lowest < (this.#rankOf(ledger.entries.get(entry.id) ?? entry) ?? CHECK);
    return isOvertaken || !keys.link.servers.includes(server);
  }

  *#refused(
    { id, key, hash }: Entry,
    receipt: Exclude<Receipt, { kind: 'received' }>,
    holder: string,
    wasCaughtUp: boolean,
  ): Task<void> {
    const { keys, ledger } = this.#parts;
    yield* keys.refresh();
    const shown = yield* keys.shown(key);
    const entry = ledger.entries.get(id);
    if (entry === undefined) return;
    const { isChanging, problem, isReplaced } = keys.reference(key, hash);
    // Only the server's latest state tells that a write is not about to be sent again.
    if (isChanging || !wasCaughtUp || !keys.link.isCaughtUp) return void this.#pause(id, PAUSE_MS_MAX);
    const isNeeded = shown === undefined ? !isReplaced : shown === hash;
    // The write of the reference is listed as a problem, and the user may retry it. The rules below would take its
    // content out of the queue, or list a second problem for the same write.
    if (problem !== null) return this.#stopAsking(id);
    // This device replaced the reference before the upload, and the server no longer refers to it: nobody can read it.
    if (!isNeeded && isReplaced && entry.isQueued && receipt.kind === 'unreferenced') return ledger.remove(entry);
    // The key has another value, so the refusal is no problem for the user. The content stays in the cache, and other
    // servers are still asked: one that is restored from a backup may refer to it again.
    if (!isNeeded && (entry.isQueued || receipt.kind === 'unreferenced')) return this.#settle(entry, holder, true);
    // The user has lost access to the key since the upload. Only a check was denied. Listing that would report content
    // as refused although it was delivered.
    if (!entry.isQueued && receipt.kind === 'denied') return this.#stopAsking(id);
    // A server had this content before. Others may have replaced a key that the device cannot see, or the server lags.
    if (!entry.isQueued && shown === undefined) {
      return this.#isOld(entry) ? this.#settle(entry, holder, true) : void this.#pause(id, IDLE_MS_MAX);
    }
    if (receipt.kind === 'denied') {
      this.#list(entry, { kind: 'refused', code: 'ERR_DENIED', message: receipt.message });
      return void this.#pause(id, IDLE_MS_MAX, IDLE_MS_MAX);
    }
    // A proxy may have chosen a server that lags.
    const message = `the server does not know that ${JSON.stringify(key)} refers to this content`;
    throw BaristaError.of('ERR_GONE', message, { advice: 'The device keeps the content, and tries again.' });
  }

  #stopAsking(id: string): void {
    this.#forget(id);
    this.#unasked.add(id);
  }

  #distrust(holder: string): void {
    const { ledger } = this.#parts;
    for (const entry of [...ledger.entries.values()]) {
      if (entry.holders?.includes(holder) !== true) continue;
      ledger.save({ ...entry, holders: entry.holders.filter((other) => other !== holder) });
    }
  }

  /** Ends an upload or a check. */
  #settle(entry: Entry, holder: string, isReplicated: boolean): void {
    const before = entry.holders ?? [];
    const holders = [...before.filter((other) => other !== holder && other[0] !== '?'), holder].slice(-HOLDERS_MAX);
    const next = { ...entry, holders, isReplicated: isReplicated || entry.isReplicated === true };
    const isNew = entry.isQueued || entry.problem !== undefined || !before.includes(holder);
    if (isNew || this.#backoffs.get(entry.id)?.hasFailed === true) this.#forget(entry.id);
    if (isNew || next.isReplicated !== entry.isReplicated) {
      this.#parts.ledger.save({ ...next, isQueued: false, problem: undefined });
    }
    // Behind one address there may be several servers, and the next request may not reach one that was never asked.
    const isKnown = [...this.#holders].every((other) => holders.includes(other));
    if (!next.isReplicated || !isKnown) this.#pause(entry.id, IDLE_MS_MAX);
  }

  #fail(id: string, error: BaristaError): void {
    const { ledger, timers } = this.#parts;
    const entry = ledger.entries.get(id);
    if (entry === undefined || !this.#isActive) return;
    const { code, message } = error;
    this.error = error;
    this.#failed = id;
    const backoff = this.#pause(id, entry.problem === undefined ? PAUSE_MS_MAX : IDLE_MS_MAX);
    backoff.hasFailed = true;
    const isOfLink = OF_LINK.test(code);
    if (!isOfLink) {
      backoff.refusals += 1;
      if (backoff.refusals >= FAILURES_MAX) this.#list(entry, { kind: problemKindOf(code), code, message });
    }
    // Credentials that the server does not accept fail all content alike.
    const failsAll = isOfLink || code === 'ERR_DENIED';
    if (!failsAll || this.#cancelPause !== null) return;
    this.#cancelPause = timers.after(backoffMs(PAUSE_MS, this.#failures++, PAUSE_MS_MAX) / 4, () => {
      this.#cancelPause = null;
      this.#start();
    });
  }

  #list(entry: Entry, problem: ContentProblem): void {
    if (entry.problem?.code !== problem.code) this.#parts.ledger.save({ ...entry, problem });
  }

  #pause(id: string, msMax: number, msMin = PAUSE_MS): Backoff {
    const { timers, random } = this.#parts;
    const backoff = this.#backoffs.get(id) ?? { failures: 0, refusals: 0, hasFailed: false, cancel: null };
    const ms = backoffMs(msMin, backoff.failures++, msMax);
    this.#backoffs.set(id, backoff);
    backoff.hasFailed = false;
    backoff.cancel?.();
    if (!this.#isActive) return backoff;
    backoff.cancel = timers.after(ms - random.below(ms / 2), () => {
      backoff.cancel = null;
      this.#consider(id);
    });
    return backoff;
  }
}

/** The problem that content becomes after repeated failures with this code. */
function problemKindOf(code: string): 'lost' | 'unsure' | 'refused' {
  if (code === 'ERR_NO_CONTENT' || code === 'ERR_CONTENT_MISMATCH') return 'lost';
  return code === 'ERR_GONE' ? 'unsure' : 'refused';
}
