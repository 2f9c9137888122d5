import { BaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import { runTask, type Task, TaskQueue, until } from '../../base/task.js';
import type { Cancel, Clock, Timers } from '../../base/time.js';
import type { Procedures } from '../../kv/machine/procedures.js';
import type { Answers, Dial, Request } from '../protocol/messages.js';
import { PIPELINED, SendWindow } from '../protocol/send-window.js';
import { Appender } from './appender.js';
import { Download, type DownloadProgress } from './download.js';
import { Drafts } from './drafts.js';
import { type FollowMode, followed } from './following.js';
import type { Update } from './journal.js';
import { LastSync } from './last-sync.js';
import { Link } from './link.js';
import { type Meta, settledOf } from './meta.js';
import type { Outbox, Parts, PendingPart, WriteNotes } from './outbox.js';
import type { ProblemList, StoredProblem } from './problem-list.js';
import { ServerClock } from './server-clock.js';
import type { StoragePort } from './storage.js';
import { Store } from './store.js';
import type { SyncContext } from './sync-context.js';
import { behindError, partialError, SyncSession } from './sync-session.js';
import { View } from './view.js';
import { remembered } from './writers.js';

export type { Parts, WriteNotes };

/** Overwritten drafts are dropped once this many writes have been added, or this long after the first of them. */
const DRAFTS_DUE = 8;
const DRAFTS_DUE_MS = 1_000;

export type PartCheck = (view: View, at: number, number: number) => void;

export interface CoreOptions {
  readonly user: string;
  readonly servers: readonly string[];
  readonly token: (done: Done<string | undefined>) => void;
  /** True if the application has no token function. */
  readonly isTokenFixed?: boolean;
  readonly procedures: Procedures;
  readonly storage: StoragePort;
  readonly dial: Dial;
  readonly clock: Clock;
  /** A monotonic clock in milliseconds. Without one, a step of `clock` shifts the view until the next connection. */
  readonly steady?: () => number;
  readonly timers: Timers;
  /** It must be cryptographically strong outside a simulation, because it draws the device's ID. */
  readonly random: Random;
}

/** The state of the connection. It is plain data, so that the tab that syncs can pass it to the others. */
export interface LinkState {
  readonly link: 'connecting' | 'online' | 'behind' | 'offline';
  readonly server: string | null;
  readonly error: { readonly code: string; readonly message: string; readonly advice: string } | null;
  readonly caughtUp: boolean;
  /** Set if the server has only a part of the store. */
  readonly isPartial?: true;
  readonly download?: DownloadProgress | null;
  readonly syncedAt?: number | null;
}

/** The state before the first connection. */
export const CONNECTING: LinkState = { link: 'connecting', server: null, error: null, caughtUp: false };

/** What the application can tell the connection, in any tab. */
export type LinkCommand = 'pause' | 'resume' | 'reconnect';

export type CoreEvent =
  /** The view has changed: at these keys, or anywhere if that is null. It is a whole state during the event. */
  | { readonly kind: 'data'; readonly keys: ReadonlySet<string> | null }
  /** This instance has written to the storage. Other instances on it should `refresh`. */
  | { readonly kind: 'stored' }
  | { readonly kind: 'link' }
  /** The other instances should carry it out too. */
  | { readonly kind: 'command'; readonly command: LinkCommand }
  | { readonly kind: 'closed' };

/** A device without I/O of its own (docs/internals/protocol/devices.md). Each tab has one, on a shared storage. */
export class DeviceCore {
  readonly #options: CoreOptions;
  readonly #store: Store;
  readonly #link: Link;
  readonly #serverClock: ServerClock;
  readonly #sync: SyncContext;
  readonly #appender: Appender;
  readonly #lastSync = new LastSync();
  /** Concurrent commits of one instance would only take each other's numbers. */
  readonly #updates = new TaskQueue();
  readonly #listeners = new Set<(event: CoreEvent) => void>();
  readonly #commitListeners = new Set<() => void>();
  /** The `meta` for which they were last called. */
  #announced: Meta | null = null;
  #session: SyncSession | null = null;
  #isLeader = false;
  /** The state of the leader's connection, while another instance leads. */
  #shared = CONNECTING;
  #closed: BaristaError | null = null;
  /** The last write that was examined for drafts, and the timer of the next search. */
  #examined = 0;
  #dropTimer: Cancel | null = null;

  constructor(options: CoreOptions) {
    this.#options = options;
    const store = new Store(options.storage, options.random, {
      changed: (keys) => {
        this.#serverClock.check();
        this.#session?.stored();
        this.#dropDraftsSoon();
        this.#emit({ kind: 'data', keys });
        if (store.meta === this.#announced) return;
        this.#announced = store.meta;
        for (const listener of this.#commitListeners) listener();
      },
      stored: () => this.#emit({ kind: 'stored' }),
    });
    this.#serverClock = new ServerClock({
      clock: options.clock,
      steady: options.steady,
      stored: () => store.meta.offset,
      jumped: (isGuess) => options.timers.soon(() => this.#timeJumped(isGuess)),
    });
    const changed = (): void => {
      // The attempts to connect let an idle device notice a step of its clock.
      this.#serverClock.check();
      this.#emit({ kind: 'link' });
    };
    const begin = (): SyncSession => {
      this.#session = new SyncSession(this.#sync, this.#isLeader);
      return this.#session;
    };
    this.#store = store;
    this.#appender = new Appender(store, options.random, () => this.#view());
    this.#link = new Link({ ...options, begin, changed });
    const shared = {
      link: this.#link,
      download: new Download(store, options.clock),
      drafts: new Drafts(store),
      steps: new TaskQueue(),
      serverClock: this.#serverClock,
      sentUpTo: 0,
      pushWindow: new SendWindow(PIPELINED, 1),
      synced: () => this.#noteSync(),
    };
    this.#sync = { ...options, ...shared, store, serverCount: options.servers.length, changed };
  }

  get meta(): Meta {
    return this.#store.meta;
  }

  get problems(): ProblemList {
    return this.#store.problems;
  }

  /** The error of all calls after `close`; null before. */
  get closed(): BaristaError | null {
    return this.#closed;
  }

  /** The number of pending writes, and when the oldest was made, by the device's clock. */
  get pending(): { readonly count: number; readonly oldest: number | null } {
    const { outbox, meta } = this.#store;
    return { count: outbox.pendingCount, oldest: outbox.after(settledOf(meta), 1)[0]?.at ?? null };
  }

  /** The writes in memory. It is another object after the storage was erased or replaced. */
  get outbox(): Outbox {
    return this.#store.outbox;
  }

  get isLeader(): boolean {
    return this.#isLeader;
  }

  /** The last write that the connected server has accepted or refused, whether or not a state includes it; 0 if unknown. */
  get answered(): number {
    return this.#link.isWelcomed ? (this.#session?.pusher.answered ?? 0) : 0;
  }

  get isPaused(): boolean {
    return this.#link.isPaused;
  }

  /** The pending operations on a key, including those that are being stored; undefined if there are none. */
  pendingOn(key: string): readonly PendingPart[] | undefined {
    return this.#store.outbox.pendingOn.get(key);
  }

  get isWriting(): boolean {
    return this.#appender.count > 0;
  }

  get linkState(): LinkState {
    const shared = this.#isLeader ? null : this.#shared.syncedAt;
    return { ...this.#connectionState, syncedAt: shared ?? this.#lastSync.in(this.meta) };
  }

  get #connectionState(): LinkState {
    const link = this.#link;
    if (this.#closed !== null || this.#options.servers.length === 0) return { ...this.#shared, link: 'offline' };
    const download = this.#isLeader ? this.#sync.download.progress : (this.#shared.download ?? null);
    if (link.isPaused) return { link: 'offline', server: null, error: null, caughtUp: false, download };
    if (!this.#isLeader) return this.#shared;
    const session = link.isWelcomed ? this.#session : null;
    const isBehind = session?.welcome?.coverage === 'behind';
    const isPartial = session?.welcome?.partial === true;
    const failure = session?.pusher.error ?? link.error ?? (isPartial ? partialError(link.server) : null);
    const error = isBehind ? behindError(link.server) : failure;
    const unconnected = link.isDown ? 'offline' : 'connecting';
    const connected = isBehind ? 'behind' : 'online';
    return {
      link: session === null ? unconnected : connected,
      server: session === null ? null : link.server,
      error: error && { code: error.code, message: error.message, advice: error.advice },
      caughtUp: session?.isCaughtUp === true,
      ...(isPartial && { isPartial }),
      download,
    };
  }

  subscribe(listener: (event: CoreEvent) => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Like `subscribe`, but only for changes of `meta` and `problems`, and for the end. Writes cost these listeners nothing. */
  subscribeToCommits(listener: () => void): Cancel {
    this.#commitListeners.add(listener);
    return () => void this.#commitListeners.delete(listener);
  }

  /** Starts or stops syncing. One leader for each storage is enough, and several are safe. */
  lead(isLeader: boolean): void {
    if (isLeader === this.#isLeader || this.#closed !== null) return;
    this.#isLeader = isLeader;
    if (isLeader) this.#sync.drafts.keep();
    else this.#lastSync.forget();
    this.#link.want(isLeader);
  }

  /** Shows the connection of the instance that leads. */
  share(state: LinkState): void {
    this.#shared = state;
    this.#emit({ kind: 'link' });
  }

  /** Connects without waiting for the end of a pause, or checks the connection. */
  wake(): void {
    if (this.#closed === null) this.#link.wake();
  }

  /** Notes that a cookie may have changed, so that a refused device tries again soon. */
  mayHaveLoggedIn(): void {
    this.#link.refusals.cookieMayChange();
  }

  /** Like `wake`, when the application returns to the foreground. */
  probe(): void {
    if (this.#closed === null) this.#link.probe();
  }

  /** Carries out a command of this instance's application, or with `isOwn` false, that of another instance. */
  command(command: LinkCommand, isOwn = true): void {
    const link = this.#link;
    if (this.#closed !== null) return;
    if (isOwn) this.#emit({ kind: 'command', command });
    // A paused link takes only `resume`, and a running one takes all other commands.
    const hasEffect = command === 'resume' ? link.isPaused : !link.isPaused;
    if (!hasEffect) return;
    link.isPaused = command === 'pause';
    // Reads wait for the new attempt.
    link.isDown = false;
    link.refusals.clear();
    link.restart();
  }

  /** Loads what other instances have stored. */
  refresh(done: Done<void>): void {
    this.#run(this.#store.refresh(), done);
  }

  /** Reads one consistent view. `read` may be called several times, and must have no effects before its last read. */
  read<T>(read: (view: View) => T, done: Done<T>): void {
    this.#run(
      this.#store.read(() => read(this.#view())),
      done,
    );
  }

  /**
   * Stores a write or batch of valid operations durably, and returns its number. Calls keep their order. The view shows
   * the write at once, and drops it if it cannot be stored, or if `check` throws for one of its parts. That receives the
   * part's position, and the number under which the view shows it. Of the writes with one `settles`, only the first counts.
   */
  write(parts: Parts, done: Done<number>, check?: PartCheck, notes?: WriteNotes): void {
    if (this.#closed !== null) return done(fail(this.#closed));
    const write = this.#store.show(parts, Math.floor(this.#options.clock.now()), notes);
    const checkAll = (): void => {
      if (check) for (const [at, [, { number }]] of write.parts.entries()) check(this.#view(), at, number);
    };
    this.#appender.append(write, this.#serverClock.offset, checkAll, done);
    this.#emit({ kind: 'data', keys: new Set(parts.map(([key]) => key)) });
  }

  /** Calls `done` once the writes and updates so far have been passed to the storage. */
  afterWrites(done: Done<void>): void {
    this.#storeOffset();
    this.#storeLastSync();
    this.#appender.afterWrites(() =>
      this.#updates.add(
        until<void>((next) => next(succeed(undefined))),
        done,
      ),
    );
  }

  /** Changes the followed prefixes. It needs no server, and is the first call, since it also loads the storage. */
  follow(mode: FollowMode, prefixes: readonly string[], done: Done<void>): void {
    this.#update(done, () => followed(this.#store, mode, prefixes, this.#options.random));
  }

  /** Lists further problems, unless their IDs are listed, and removes those with the `dismissed` IDs. */
  changeProblems(problems: readonly StoredProblem[], dismissed: readonly string[], done: Done<void>): void {
    this.#update(done, () => {
      const isListed = (id: string): boolean => this.problems.has(id);
      return problems.every(({ id }) => isListed(id)) && !dismissed.some(isListed)
        ? null
        : { meta: {}, problems, dismissed };
    });
  }

  /** Rewrites the pages that have outdated values, and deletes the accepted writes up to the number `stable`. */
  purge(stable: number, done: Done<void>): void {
    const rewrite = (): Update => {
      const trimmed = Math.max(this.meta.trimmed, Math.min(stable, this.meta.mark));
      return { meta: { trimmed, ...remembered(this.#store, trimmed) }, pages: 'rewrite' };
    };
    // Only the next commit deletes what a checkpoint has superseded.
    this.#update((outcome) => (outcome.ok ? this.#update(done, () => ({ meta: {} })) : done(outcome)), rewrite);
  }

  /** Sends a request to a server. It fails once every server has failed. */
  ask<R extends Request>(request: R, done: Done<Answers[R['kind']]>): Cancel {
    if (this.#closed === null) return this.#link.ask(request, done);
    done(fail(this.#closed));
    return () => undefined;
  }

  /** Stops syncing, and fails all later calls. The caller closes the storage. */
  close(error = new BaristaError('ERR_CLOSED', 'the device was closed')): void {
    if (this.#closed !== null) return;
    this.#closed = error;
    const { code, message, advice } = error;
    this.#shared = { link: 'offline', server: null, error: { code, message, advice }, caughtUp: false };
    this.#link.close(error);
    this.#dropTimer?.();
    this.#emit({ kind: 'closed' });
    for (const listener of this.#commitListeners) listener();
    this.#listeners.clear();
  }

  #view(): View {
    const { procedures, clock } = this.#options;
    return new View(this.#store, procedures, clock.now(), this.#serverClock.offset);
  }

  /** The tab that syncs drops the drafts of all tabs. If that fails, it tries again before it sends them. */
  #dropDraftsSoon(): void {
    const { outbox } = this.#store;
    const { drafts } = this.#sync;
    const last = outbox.find(outbox.highest);
    if (!this.#isLeader || this.#closed || !last?.draft || last.number === this.#examined) return;

    const drop = (): void => {
      this.#dropTimer?.();
      this.#dropTimer = null;
      this.#examined = this.outbox.highest;
      const decide = (): Update | null => (this.#isLeader ? drafts.dropping() : null);
      if (decide()) this.#update(() => undefined, decide);
    };
    if (Math.abs(last.number - this.#examined) >= DRAFTS_DUE) drop();
    else this.#dropTimer ??= this.#options.timers.after(DRAFTS_DUE_MS, drop);
  }

  #timeJumped(isGuess: boolean): void {
    if (this.#closed !== null) return;
    this.#storeOffset();
    // Only a welcome measures the offset.
    if (isGuess && this.linkState.link === 'online') this.command('reconnect', !this.#isLeader);
    this.#emit({ kind: 'data', keys: null });
  }

  #noteSync(): void {
    if (this.pending.count > 0) return;
    if (this.#lastSync.note(this.meta, Math.floor(this.#options.clock.now()))) this.#storeLastSync();
    this.#emit({ kind: 'link' });
  }

  #storeLastSync(): void {
    const decide = (): Update | null => this.#lastSync.unstored(this.meta);
    if (decide()) this.#update(() => undefined, decide);
  }

  /** If this fails, the next state stores the offset. */
  #storeOffset(): void {
    const clock = this.#serverClock;
    const decide = (): Update | null => (clock.isUnstored ? { meta: { offset: clock.propose() } } : null);
    if (clock.isUnstored) this.#update(() => undefined, decide);
  }

  #update(done: Done<void>, decide: () => Update | null): void {
    if (this.#closed !== null) return done(fail(this.#closed));
    this.#updates.add(this.#store.update(decide), (outcome) => done(outcome.ok ? succeed(undefined) : outcome));
  }

  #run<T>(task: Task<T>, done: Done<T>): void {
    if (this.#closed === null) runTask(task, done);
    else done(fail(this.#closed));
  }

  #emit(event: CoreEvent): void {
    for (const listener of this.#listeners) listener(event);
  }
}
