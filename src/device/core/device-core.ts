import { BaristaError } from '../../base/errors.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import { runTask, type Task, TaskQueue, until } from '../../base/task.js';
import type { Cancel, Clock, Timers } from '../../base/time.js';
import type { Procedures } from '../../kv/machine/procedures.js';
import { PREFIXES_MAX, SEEN_MAX, WRITE_LENGTH_MAX } from '../protocol/limits.js';
import type { Answers, Dial, Part, Request, WireOperation } from '../protocol/messages.js';
import { isUnder, outermost } from '../protocol/values.js';
import { Download } from './download.js';
import { Link } from './link.js';
import { type Meta, randomHex, settledOf } from './meta.js';
import type { OutboxRecord, PendingPart } from './outbox.js';
import type { StoragePort } from './storage.js';
import { Store, type Update } from './store.js';
import { behindError, type SyncContext, SyncSession } from './sync-session.js';
import { View } from './view.js';

/** The most pending writes, and their total length as JSON. Further writes are rejected. */
const PENDING_MAX = 100_000;
const PENDING_LENGTH_MAX = 128 * 1024 * 1024;

export interface CoreOptions {
  readonly user: string;
  readonly servers: readonly string[];
  readonly token: (done: Done<string | undefined>) => void;
  readonly procedures: Procedures;
  readonly storage: StoragePort;
  readonly dial: Dial;
  readonly clock: Clock;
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
}

export type CoreEvent =
  /** The view has changed: at these keys, or anywhere if that is null. It is a whole state during the event. */
  | { readonly kind: 'data'; readonly keys: ReadonlySet<string> | null }
  /** This instance has written to the storage. Other instances on it should `refresh`. */
  | { readonly kind: 'stored' }
  | { readonly kind: 'link' }
  | { readonly kind: 'closed' };

export type Parts = readonly (readonly [key: string, operation: WireOperation])[];

/** A device without I/O of its own (docs/internals/protocol/devices.md). Each tab has one, on a shared storage. */
export class DeviceCore {
  readonly #options: CoreOptions;
  readonly #store: Store;
  readonly #link: Link;
  readonly #sync: SyncContext;
  readonly #writes = new TaskQueue();
  readonly #listeners = new Set<(event: CoreEvent) => void>();
  #session: SyncSession | null = null;
  #isLeader = false;
  /** The state of the leader's connection, while another instance leads. */
  #shared: LinkState = { link: 'connecting', server: null, error: null, caughtUp: false };
  /** The number of writes that have begun, and are not stored yet. */
  #writing = 0;
  #closed: BaristaError | null = null;

  constructor(options: CoreOptions) {
    this.#options = options;
    const store = new Store(options.storage, options.random, {
      changed: (keys) => {
        this.#session?.stored();
        this.#emit({ kind: 'data', keys });
      },
      stored: () => this.#emit({ kind: 'stored' }),
    });
    const changed = (): void => this.#emit({ kind: 'link' });
    const begin = (): SyncSession => {
      this.#session = new SyncSession(this.#sync, this.#isLeader);
      return this.#session;
    };
    this.#store = store;
    this.#link = new Link({ ...options, begin, changed });
    const shared = {
      link: this.#link,
      download: new Download(store),
      steps: new TaskQueue(),
      offset: null,
      sentUpTo: 0,
    };
    this.#sync = { ...options, ...shared, store, serverCount: options.servers.length, changed };
  }

  get meta(): Meta {
    return this.#store.meta;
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

  get isLeader(): boolean {
    return this.#isLeader;
  }

  /** The pending operations on a key; undefined if there are none. */
  pendingOn(key: string): readonly PendingPart[] | undefined {
    return this.#store.outbox.pendingOn.get(key);
  }

  get isWriting(): boolean {
    return this.#writing > 0;
  }

  get linkState(): LinkState {
    const link = this.#link;
    if (this.#closed !== null || this.#options.servers.length === 0) return { ...this.#shared, link: 'offline' };
    if (!this.#isLeader) return this.#shared;
    const session = link.isWelcomed ? this.#session : null;
    const isBehind = session?.welcome?.coverage === 'behind';
    const error = isBehind ? behindError(link.server) : (session?.pushError ?? link.error);
    const idle = link.isDown ? 'offline' : 'connecting';
    return {
      link: session === null ? idle : isBehind ? 'behind' : 'online',
      server: session === null ? null : link.server,
      error: error && { code: error.code, message: error.message, advice: error.advice },
      caughtUp: session?.isCaughtUp === true,
    };
  }

  subscribe(listener: (event: CoreEvent) => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Starts or stops syncing. One leader for each storage is enough, and several are safe. */
  lead(isLeader: boolean): void {
    if (isLeader === this.#isLeader || this.#closed !== null) return;
    this.#isLeader = isLeader;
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

  /** Loads what other instances have stored. */
  refresh(done: Done<void>): void {
    this.#run(this.#store.refresh(), done);
  }

  /** Reads one consistent view. `read` may be called several times, and must have no effects before its last read. */
  read<T>(read: (view: View) => T, done: Done<T>): void {
    const { procedures, clock } = this.#options;
    this.#run(
      this.#store.read(() => read(new View(this.#store, procedures, clock.now(), this.#offset))),
      done,
    );
  }

  /** Stores a write or batch of valid operations durably, and returns its number. Calls keep their order. */
  write(parts: Parts, done: Done<number>): void {
    if (this.#closed !== null) return done(fail(this.#closed));
    this.#writing += 1;
    const finish: Done<number> = (outcome) => {
      this.#writing -= 1;
      done(outcome);
      if (!outcome.ok) this.#emit({ kind: 'link' });
    };
    this.#writes.add(this.#append(parts, finish), (outcome) => outcome.ok || finish(outcome));
  }

  /** Calls `done` once the writes so far have been passed to the storage. */
  afterWrites(done: Done<void>): void {
    this.#writes.add(
      until<void>((next) => next(succeed(undefined))),
      done,
    );
  }

  /** Adds prefixes. It needs no server, and is the first call, since it also loads the storage. */
  follow(prefixes: readonly string[], done: Done<void>): void {
    this.#update(done, () => {
      const follow = [...new Set([...this.meta.follow, ...prefixes])];
      if (follow.length > PREFIXES_MAX)
        throw new BaristaError('ERR_OPTION', `a device follows at most ${PREFIXES_MAX} prefixes`);
      return follow.length === this.meta.follow.length ? null : { meta: { follow } };
    });
  }

  /** Stops following a prefix, and deletes the keys that no other prefix covers. Pending writes stay. */
  unfollow(prefix: string, done: Done<void>): void {
    this.#update(done, () => {
      const { meta, pages } = this.#store;
      if (!meta.follow.includes(prefix)) return null;
      const follow = meta.follow.filter((other) => other !== prefix);
      const loaded = outermost(
        [...meta.loaded, ...follow].filter((it) => isUnder(meta.loaded, it) && isUnder(follow, it)),
      );
      const dropped = pages.range({ from: '', before: null }).entries.filter(([key]) => !isUnder(loaded, key));
      const denied = meta.denied.filter((other) => other !== prefix);
      const version = randomHex(this.#options.random, 16);
      return {
        meta: { follow, loaded, denied, version },
        changes: new Map(dropped.map(([key]) => [key, [key]])),
        pages: 'rewrite',
      };
    });
  }

  /** Removes a problem from the list. Returns false if it is not there. */
  forget(id: string, done: Done<boolean>): void {
    const task = this.#store.update(() => {
      const problems = this.meta.problems.filter((problem) => problem.id !== id);
      return problems.length === this.meta.problems.length ? null : { meta: { problems } };
    });
    this.#run(task, done);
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
    this.#emit({ kind: 'closed' });
    this.#listeners.clear();
  }

  get #offset(): number {
    return (this.#isLeader ? this.#sync.offset : null) ?? this.meta.offset;
  }

  /** Starts the append. The next write need not wait for its end. */
  *#append(operations: Parts, done: Done<number>): Task<void> {
    const store = this.#store;
    const { clock, random } = this.#options;
    const at = Math.floor(clock.now());
    const record = yield* store.read((): OutboxRecord => {
      const { cursor, contact } = store.meta;
      if (operations.length > 1) store.pages.need(operations.map(([key]) => key));
      const parts = operations.map(([key, operation]): Part => [key, operation, store.pages.get(key)?.[2] ?? 0]);
      const seen = [...(cursor?.seen ?? [])].sort((a, b) => b[1] - a[1]).slice(0, SEEN_MAX);
      const overwrites = parts.some(([, { kind }, saw]) => saw > 0 && ['put', 'delete', 'merge'].includes(kind));
      // A time before the last contact shows that the clock was reset, so the time is estimated when the write is sent.
      const made = contact > 0 && at + this.#offset >= contact - 1_000 ? at + this.#offset : 0;
      return {
        tag: random.below(2 ** 32),
        made,
        at,
        after: seen[0]?.[1] ?? 0,
        seen: overwrites ? seen : undefined,
        parts,
      };
    });
    const text = JSON.stringify(record);
    if (text.length > WRITE_LENGTH_MAX) {
      throw new BaristaError('ERR_BATCH', `the write takes ${text.length} characters as JSON`, { advice: 'Split it.' });
    }
    const { outbox } = store;
    if (
      outbox.pendingCount + this.#writing - this.#writes.size > PENDING_MAX ||
      outbox.pendingLength >= PENDING_LENGTH_MAX
    ) {
      throw new BaristaError('ERR_OVERLOADED', 'the outbox is full', {
        advice: 'Connect to a server, which empties it.',
      });
    }
    runTask(store.append(record, text), done);
  }

  #update(done: Done<void>, decide: () => Update | null): void {
    this.#run(this.#store.update(decide), (outcome) => done(outcome.ok ? succeed(undefined) : outcome));
  }

  #run<T>(task: Task<T>, done: Done<T>): void {
    if (this.#closed === null) runTask(task, done);
    else done(fail(this.#closed));
  }

  #emit(event: CoreEvent): void {
    for (const listener of this.#listeners) listener(event);
  }
}
