import { BaristaError, toBaristaError } from '../../base/errors.js';
import { type ClientId, compareIds, type ReplicaId } from '../../base/ids.js';
import type { Log } from '../../base/log.js';
import { type Done, fail, outcomeOf, type Refused, succeed } from '../../base/outcome.js';
import type { Cancel, Clock, Timers } from '../../base/time.js';
import type { Awaited } from '../core/anti-entropy/surveyor.js';
import {
  type LogReply,
  type LogRequest,
  PAGE_BYTES_MAX,
  type Status,
  type StoreReply,
  type StoreRequest,
} from '../core/messages/admin.js';
import type { ReadReply, ReadRequest } from '../core/messages/messages.js';
import type {
  FoundValue,
  HoldsReply,
  HoldsRequest,
  ReadManyReply,
  ReadManyRequest,
  ScanReply,
  ScanRequest,
  WriteState,
  WriteStateRequest,
} from '../core/messages/read.js';
import type { WatchCursor, WatchReply, WatchRequest } from '../core/messages/watch.js';
import type { Heard } from '../core/reader.js';
import type { Replica } from '../core/replica.js';
import { VersionVector } from '../core/version-vector.js';
import { hasSameStamp, type Write } from '../core/write.js';
import type { KvOperation } from '../machine/kv.js';
import { DigestHandler } from './digest-handler.js';
import { HistoryHandler } from './history-handler.js';
import type { Link } from './link.js';
import type { FlushGate } from './loop/flush-gate.js';
import type { Waiting } from './observation.js';
import type { DriverSettings } from './settings.js';

/** The total size of the values in one reply that is not divided into pages. */
const VALUES_BYTES_MAX = 8 * 1024 * 1024;

type Core = Replica<KvOperation, Uint8Array>;
type StoredEntry = StoreReply<Uint8Array>['entries'][number];

interface AnswersParts {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly settings: DriverSettings;
  readonly gate: FlushGate;
  readonly log: Log;
  /** The error while nothing can be read; null if reads are possible. */
  readonly outage: () => BaristaError | null;
  readonly links: ReadonlyMap<ReplicaId, Link<KvOperation>>;
  readonly notices: () => readonly string[];
  /** Returns what is known of the writes that other replicas hold. */
  readonly heard: () => Heard;
  /** Asks other replicas what they hold, because a caller waits for that. */
  readonly askNeighbours: () => void;
}

/**
 * Answers requests that only read the replica: at once, when the data is durable, or when the data that the caller
 * waits for has arrived.
 */
export class Answers {
  readonly histories: HistoryHandler;
  readonly digests: DigestHandler;
  /** The writes whose state callers wait for. */
  readonly awaited = new AwaitedStates();
  readonly #heard: () => Heard;
  readonly #links: ReadonlyMap<ReplicaId, Link<KvOperation>>;
  readonly #outage: () => BaristaError | null;
  readonly #notices: () => readonly string[];
  readonly #gate: FlushGate;
  readonly #clock: Clock;
  readonly #waits: Waits;
  readonly #watches: WatchHandler;
  readonly #log: Log;
  /** The missing merge procedures that were logged. */
  readonly #lacks = new Set<string>();
  #core: Core;

  constructor(core: Core, parts: AnswersParts) {
    this.#core = core;
    this.#outage = parts.outage;
    this.#notices = parts.notices;
    this.#gate = parts.gate;
    this.#clock = parts.clock;
    this.#log = parts.log;
    this.#waits = new Waits(parts.timers, parts.settings, parts.askNeighbours);
    this.#watches = new WatchHandler(core, parts);
    this.#links = parts.links;
    this.#heard = parts.heard;
    this.histories = new HistoryHandler({ ...parts, core: () => this.#core });
    this.digests = new DigestHandler({ ...parts, core: () => this.#core });
  }

  /** The calls that wait for other replicas. */
  get waiting(): Omit<Waiting, 'flush'> {
    const { size: replication } = this.awaited;
    return { arrival: this.#waits.size - replication, replication, change: this.#watches.size };
  }

  /** Continues with another core. */
  open(core: Core): void {
    this.#core = core;
    this.#watches.open(core);
  }

  /**
   * Checks the waiting calls, because writes may have arrived or other replicas may hold more than before. Logs each
   * missing merge procedure once.
   */
  changed(): void {
    this.#waits.changed();
    this.#watches.changed();
    for (const procedure of this.#core.lacks) {
      if (this.#lacks.has(procedure)) continue;
      this.#lacks.add(procedure);
      const what = `the replica lacks merge procedure ${procedure}: values that need it cannot be read, and nothing after them is folded. Start it with --procedures`;
      this.#log.warn({ code: 'ERR_PROCEDURE', procedure }, what);
    }
  }

  /** Answers all waiting calls with the current state, and cancels every timer. */
  close(): void {
    this.#waits.close();
    this.#watches.close();
    this.digests.close();
  }

  read(request: ReadRequest, done: Done<ReadReply<Uint8Array>>): void {
    const refusal = this.#outage() ?? this.#gate.overload();
    if (refusal !== null) return done(fail(refusal));
    // Writes of other replicas are durable there, so the answer waits for own writes only.
    const reply = this.#core.read(request, this.#clock.now());
    this.#gate.answer(done, outcomeOf(reply), 'own writes', reply.kind === 'found' ? reply.value.length : 0);
  }

  readMany(request: ReadManyRequest, done: Done<ReadManyReply<Uint8Array>>): void {
    const refusal = this.#outage() ?? this.#gate.overload();
    if (refusal !== null) return done(fail(refusal));
    const reply = this.#core.reader.readMany(request, this.#clock.now());
    const bytes = reply.kind === 'values' ? bytesOf(reply.values) : 0;
    if (bytes > VALUES_BYTES_MAX) {
      const message = `the values of ${request.keys.length} keys take ${bytes} bytes, the limit is ${VALUES_BYTES_MAX}`;
      return done(fail(new BaristaError('ERR_FRAME_TOO_LARGE', message, { advice: 'Read fewer keys at a time.' })));
    }
    this.#gate.answer(done, outcomeOf(reply), 'own writes', bytes);
  }

  scan(request: ScanRequest, done: Done<ScanReply<Uint8Array>>): void {
    const refusal = this.#outage() ?? this.#gate.overload();
    if (refusal !== null) return done(fail(refusal));
    const reply = this.#core.reader.scan(request, this.#clock.now());
    this.#gate.answer(done, outcomeOf(reply), 'own writes', reply.kind === 'page' ? bytesOf(reply.entries) : 0);
  }

  holds({ needs, budgetMs }: HoldsRequest, done: Done<HoldsReply>): void {
    const look = () => {
      const missing = this.#core.reader.missing(needs);
      const value = needs.size > 0 ? { missing } : { missing, now: this.#core.reading(this.#clock.now()) };
      return { value, isEnough: missing === null };
    };
    this.#wait(budgetMs, look, done);
  }

  writeState(request: WriteStateRequest, done: Done<WriteState>): void {
    const { stamp, holders, stable, budgetMs } = request;
    const look = () => {
      const value = this.#core.reader.stateOf(stamp, this.#heard());
      return { value, isEnough: value.holders.length >= holders && (value.stable || !stable) };
    };
    const forget = this.awaited.add(request, look);
    this.#wait(budgetMs, look, (outcome) => {
      forget();
      done(outcome);
    });
  }

  watch(request: WatchRequest, done: Done<WatchReply<Uint8Array>>): void {
    this.#watches.watch(request, done);
  }

  status(done: Done<Status>): void {
    const outage = this.#outage();
    if (outage !== null) return done(fail(outage));
    const links = [...this.#links.values()]
      .map(({ peer, address, lastError, drift, progress, oneWay }) => {
        return { peer, address, lastError, drift, progress, ...(oneWay === null ? {} : { oneWay }) };
      })
      .sort((a, b) => compareIds(a.peer, b.peer));
    const { origin, terms, logSize: writes, base, stable, waitsFor, unmet, retired, lacks } = this.#core;
    const seen = this.#core.seen();
    const told = { waitsFor, unmet, retired, lacks, horizon: this.#core.horizon, notices: this.#notices() };
    this.#gate.answer(done, succeed({ origin, terms, seen, writes, base, stable, ...told, links }));
  }

  store(request: StoreRequest, done: Done<StoreReply<Uint8Array>>): void {
    const outage = this.#outage();
    if (outage !== null) return done(fail(outage));
    const entries = this.#core.entries(request.after, this.#clock.now());
    let page: ReturnType<typeof takePage<StoredEntry>>;
    try {
      page = takePage(entries, request.entriesMax, PAGE_BYTES_MAX, bytesOfEntry);
    } catch (thrown) {
      return done(fail(toBaristaError(thrown)));
    }
    const { items, more } = page;
    const bytes = items.reduce((sum, entry) => sum + bytesOfEntry(entry), 0);
    this.#gate.answer(done, succeed({ entries: items, more }), 'anything', bytes);
  }

  log(request: LogRequest, done: Done<LogReply<KvOperation>>): void {
    const outage = this.#outage();
    if (outage !== null) return done(fail(outage));
    const replica = this.#core;
    const bytesOfWrite = (write: Write<KvOperation>): number => replica.bytesOf(write);
    // Writes with the same stamp stay on one page, because the next page begins after a stamp.
    const page = takePage(replica.log(request.after), request.writesMax, PAGE_BYTES_MAX, bytesOfWrite, hasSameStamp);
    const bytes = page.items.reduce((sum, write) => sum + replica.bytesOf(write), 0);
    this.#gate.answer(done, succeed({ entries: page.items, more: page.more }), 'anything', bytes);
  }

  #wait<T>(budgetMs: number, look: () => { readonly value: T; readonly isEnough: boolean }, done: Done<T>): void {
    const refusal = this.#outage() ?? this.#gate.overload();
    if (refusal !== null) return done(fail(refusal));
    const overload = this.#waits.wait(budgetMs, look, (value) => this.#gate.answer(done, succeed(value)));
    if (overload !== null) done(fail(overload));
  }
}

function bytesOfEntry({ key, value }: StoredEntry): number {
  return key.length + value.length;
}

function bytesOf(values: readonly (FoundValue<Uint8Array> | null)[]): number {
  return values.reduce((sum, found) => sum + (found?.value.length ?? 0), 0);
}

type Reply = WatchReply<Uint8Array> | Refused;
type Answer = Done<WatchReply<Uint8Array>>;

/** A watch that has received all there is, and waits for more. */
interface HeldWatch {
  /** The request without its session needs, which are met. */
  readonly request: WatchRequest;
  /** The position of the watch when it asked. */
  readonly begun: WatchCursor;
  readonly done: Answer;
  readonly cancel: Cancel;
  /**
   * The position of the watch, if something may have arrived for it since. Null if nothing has: then its position is
   * that of the replica, and the watch costs nothing while other keys change.
   */
  from: WatchCursor | null;
}

interface WatchHandlerParts {
  readonly timers: Timers;
  readonly clock: Clock;
  readonly gate: FlushGate;
  /** The error while nothing can be read; null if reads are possible. */
  readonly outage: () => BaristaError | null;
  readonly settings: Pick<DriverSettings, 'watchesMax' | 'waitMsMax'>;
}

/**
 * Answers watches: at once if there are changes, else when one arrives or the budget is spent. A change finds the
 * waiting watches by the prefixes of its key, and only those are checked.
 */
class WatchHandler {
  readonly #parts: WatchHandlerParts;
  #core: Core;
  readonly #waiting = new Set<HeldWatch>();
  readonly #named = new Map<ClientId, HeldWatch>();
  /** The watches for which something may have arrived. */
  readonly #due = new Set<HeldWatch>();
  /** The other watches, by prefix. */
  readonly #idle = new Map<string, Set<HeldWatch>>();
  /** The number of these prefixes of each length. */
  readonly #lengths = new Map<number, number>();
  readonly #lookSoon: CoalescedTask;

  constructor(core: Core, parts: WatchHandlerParts) {
    this.#parts = parts;
    this.#core = core;
    this.#lookSoon = new CoalescedTask(parts.timers, () => this.#look());
    this.open(core);
  }

  /**
   * Continues with another core. It may hold less than the one before, so each watch returns to the position at which
   * it asked.
   */
  open(core: Core): void {
    this.#core = core;
    core.reader.observe((key) => this.#changing(key));
    this.#idle.clear();
    this.#lengths.clear();
    for (const wait of this.#waiting) this.#wake(wait, wait.begun);
    this.changed();
  }

  watch(request: WatchRequest, done: Answer): void {
    const { outage, gate, settings } = this.#parts;
    const earlier = request.name === null ? undefined : this.#named.get(request.name);
    if (earlier !== undefined) this.#end(earlier);
    const refusal = outage() ?? gate.overload();
    if (refusal !== null) return done(fail(refusal));
    const { from } = request;
    const reply = this.#core.reader.watch(request, this.#parts.clock.now());
    if (request.budgetMs === 0 || from.kind !== 'cursor' || !isAtEnd(reply)) return this.#answer(done, reply);
    if (this.#waiting.size >= settings.watchesMax) {
      return done(fail(new BaristaError('ERR_OVERLOADED', `${settings.watchesMax} watches already wait`)));
    }
    this.#wait({ ...request, needs: null }, this.#core.reader.watches.narrowed(from.cursor), done);
  }

  get size(): number {
    return this.#waiting.size;
  }

  /** Checks the watches soon, because there may be changes to report. */
  changed(): void {
    if (this.#due.size > 0) this.#lookSoon.ask();
  }

  /** Answers all waiting watches with the current state, and cancels every timer. */
  close(): void {
    for (const wait of [...this.#waiting]) this.#end(wait);
  }

  #wait(request: WatchRequest, begun: WatchCursor, done: Answer): void {
    const { timers, settings } = this.#parts;
    const { name, budgetMs } = request;
    const wait: HeldWatch = {
      request,
      begun,
      done,
      cancel: timers.after(Math.min(budgetMs, settings.waitMsMax), () => this.#end(wait)),
      from: null,
    };
    this.#waiting.add(wait);
    if (name !== null) this.#named.set(name, wait);
    // Writes of a transfer in progress are reported once the replica claims them.
    if (this.#core.reader.watches.hasUnclaimed) this.#wake(wait, begun);
    else this.#rest(wait);
  }

  #wake(wait: HeldWatch, from: WatchCursor): void {
    wait.from = from;
    this.#due.add(wait);
  }

  /** Marks a watch as up to date. */
  #rest(wait: HeldWatch): void {
    const { prefix } = wait.request;
    wait.from = null;
    this.#due.delete(wait);
    const waits = this.#idle.get(prefix);
    if (waits !== undefined) waits.add(wait);
    else {
      this.#idle.set(prefix, new Set([wait]));
      this.#lengths.set(prefix.length, (this.#lengths.get(prefix.length) ?? 0) + 1);
    }
  }

  #forgetIdle(prefix: string): void {
    if (!this.#idle.delete(prefix)) return;
    const left = (this.#lengths.get(prefix.length) ?? 1) - 1;
    if (left === 0) this.#lengths.delete(prefix.length);
    else this.#lengths.set(prefix.length, left);
  }

  /** Wakes the watches of a key that is about to change. Their position is the current one of the replica. */
  #changing(key: string): void {
    let standing: WatchCursor | null = null;
    for (const length of this.#lengths.keys()) {
      if (length > key.length) continue;
      const prefix = key.slice(0, length);
      const waits = this.#idle.get(prefix);
      if (waits === undefined) continue;
      standing ??= this.#core.reader.watches.standing;
      for (const wait of waits) this.#wake(wait, standing);
      this.#forgetIdle(prefix);
    }
  }

  #look(): void {
    if (this.#parts.outage() !== null) return;
    const cuts = new Cuts(this.#core, this.#parts.clock.now());
    const { hasUnclaimed } = this.#core.reader.watches;
    for (const wait of [...this.#due]) {
      const { reply, isShared } = this.#reply(wait, cuts);
      if (!isAtEnd(reply)) this.#release(wait, reply, isShared);
      else if (hasUnclaimed) wait.from = reply.cursor;
      else this.#rest(wait);
    }
  }

  /** Answers a watch with the current state. */
  #end(wait: HeldWatch): void {
    const { reply } = this.#reply(wait, new Cuts(this.#core, this.#parts.clock.now()));
    this.#release(wait, reply);
  }

  #reply({ from, request }: HeldWatch, cuts: Cuts): Cut {
    if (from !== null && this.#parts.outage() === null) return cuts.next(request, from);
    return { reply: this.#core.reader.watches.upToDate(), isShared: false };
  }

  #release(wait: HeldWatch, reply: Reply, isShared = false): void {
    const { prefix, name } = wait.request;
    wait.cancel();
    this.#waiting.delete(wait);
    this.#due.delete(wait);
    const idle = this.#idle.get(prefix);
    if (idle?.delete(wait) === true && idle.size === 0) this.#forgetIdle(prefix);
    if (name !== null && this.#named.get(name) === wait) this.#named.delete(name);
    this.#answer(wait.done, reply, isShared);
  }

  /** `isShared` is true if another answer holds the same memory. */
  #answer(done: Answer, reply: Reply, isShared = false): void {
    const outage = this.#parts.outage();
    if (outage !== null) return done(fail(outage));
    // Writes of other replicas are durable there, so the answer waits for own writes only.
    this.#parts.gate.answer(
      done,
      outcomeOf<WatchReply<Uint8Array>>(reply),
      'own writes',
      isShared ? 0 : bytesOfReply(reply),
    );
  }
}

interface Cut {
  readonly reply: Reply;
  /** True if another watch gets the same reply. */
  readonly isShared: boolean;
}

/** Replies from one state of the replica. Watches at the same position that ask for the same share a reply. */
class Cuts {
  readonly #core: Core;
  readonly #now: number;
  /** The last reply for each prefix. */
  readonly #made = new Map<string, { readonly of: WatchCursor; readonly changesMax: number; readonly reply: Reply }>();

  constructor(core: Core, now: number) {
    this.#core = core;
    this.#now = now;
  }

  next(request: WatchRequest, of: WatchCursor): Cut {
    const { prefix, changesMax } = request;
    const made = this.#made.get(prefix);
    if (made?.changesMax === changesMax && isAlike(made.of, of)) return { reply: made.reply, isShared: true };
    const reply = this.#core.reader.watch({ ...request, from: { kind: 'cursor', cursor: of } }, this.#now);
    this.#made.set(prefix, { of, changesMax, reply });
    return { reply, isShared: false };
  }
}

function isAlike(a: WatchCursor, b: WatchCursor): boolean {
  if (a === b) return true;
  return a.store === null && b.store === null && a.told.equals(b.told) && a.target.equals(b.target);
}

/** True if the reply has no changes and nothing is left. */
function isAtEnd(reply: Reply): reply is Extract<Reply, { kind: 'changes' }> {
  return reply.kind === 'changes' && reply.changes.length === 0 && !reply.more;
}

function bytesOfReply(reply: Reply): number {
  if (reply.kind !== 'changes') return 0;
  return reply.changes.reduce((sum, { value, lost }) => sum + (value?.length ?? 0) + (lost?.length ?? 0), 0);
}

interface WaitSettings {
  /** The number of calls that wait at a time. */
  readonly waitsMax: number;
  /** The longest time that a call waits, whatever it asks for. */
  readonly waitMsMax: number;
}

/** The current value that a caller waits for, and whether it is enough. */
interface Look<T> {
  readonly value: T;
  readonly isEnough: boolean;
}

interface Wait {
  /** Answers if the value is enough, or if this is the `last` look. True if it answered. */
  look(last: boolean): boolean;
  readonly cancel: Cancel;
}

/** The delay before neighbours are asked again, in milliseconds. It doubles each time, up to the maximum. */
const ASK_MS = 4;
/** The longest delay. */
const ASK_MS_MAX = 1_024;

/**
 * Holds callers that wait for the replica to receive something, or to learn that others hold it. Each is answered when
 * that is so, or with the current state when its budget is spent.
 */
class Waits {
  readonly #timers: Timers;
  readonly #waitsMax: number;
  readonly #waitMsMax: number;
  readonly #ask: () => void;
  readonly #waiting = new Set<Wait>();
  readonly #lookSoon: CoalescedTask;
  #asking: { readonly delayMs: number; readonly cancel: Cancel } | null = null;

  /** `ask` asks the neighbours what they hold. It is called at growing intervals while a caller waits. */
  constructor(timers: Timers, settings: WaitSettings, ask: () => void) {
    this.#timers = timers;
    this.#waitsMax = settings.waitsMax;
    this.#waitMsMax = settings.waitMsMax;
    this.#ask = ask;
    this.#lookSoon = new CoalescedTask(timers, () => {
      for (const wait of [...this.#waiting]) wait.look(false);
    });
  }

  get size(): number {
    return this.#waiting.size;
  }

  /** Waits until the value is enough, and calls `done` once. Returns an error if too many calls wait already. */
  wait<T>(budgetMs: number, look: () => Look<T>, done: (value: T) => void): BaristaError | null {
    const now = look();
    if (now.isEnough || budgetMs === 0) {
      done(now.value);
      return null;
    }
    if (this.#waiting.size >= this.#waitsMax) {
      return new BaristaError('ERR_OVERLOADED', `${this.#waitsMax} calls already wait for what is to come`);
    }
    const wait: Wait = {
      look: (last) => {
        const { value, isEnough } = look();
        if (!isEnough && !last) return false;
        this.#waiting.delete(wait);
        wait.cancel();
        done(value);
        return true;
      },
      cancel: this.#timers.after(Math.min(budgetMs, this.#waitMsMax), () => wait.look(true)),
    };
    this.#waiting.add(wait);
    this.#askAgain(ASK_MS);
    return null;
  }

  /** Checks the waiting calls soon, because something may have arrived. */
  changed(): void {
    if (this.#waiting.size > 0) this.#lookSoon.ask();
  }

  /** Answers all waiting calls with the current state, and cancels every timer. */
  close(): void {
    this.#asking?.cancel();
    this.#asking = null;
    for (const wait of [...this.#waiting]) wait.look(true);
  }

  #askAgain(delayMs: number): void {
    if (this.#asking !== null && this.#asking.delayMs <= delayMs) return;
    this.#asking?.cancel();
    const ask = (): void => {
      this.#asking = null;
      if (this.#waiting.size === 0) return;
      this.#ask();
      this.#askAgain(Math.min(2 * delayMs, ASK_MS_MAX));
    };
    this.#asking = { delayMs, cancel: this.#timers.after(delayMs, ask) };
  }
}

/** Runs a task soon. Requests that arrive before it runs share one run. */
class CoalescedTask {
  readonly #timers: Timers;
  readonly #run: () => void;
  #isDue = false;

  constructor(timers: Timers, run: () => void) {
    this.#timers = timers;
    this.#run = run;
  }

  ask(): void {
    if (this.#isDue) return;
    this.#isDue = true;
    this.#timers.soon(() => {
      this.#isDue = false;
      this.#run();
    });
  }
}

/**
 * The number of rounds in which only neighbours are asked, if there are enough of them to hold the write. Later rounds
 * begin surveys of other replicas.
 */
const ROUNDS_OF_NEIGHBOURS = 4;
/**
 * The number of rounds before the members are asked for stability reports too. Replicas that do not know surveys
 * forward those requests.
 */
const ROUNDS_OF_SURVEYS = 8;

interface AwaitedState {
  readonly request: WriteStateRequest;
  readonly look: () => Look<WriteState>;
  /** The number of times that others were asked since the wait began. */
  rounds: number;
}

/** The writes whose state callers wait for. */
class AwaitedStates {
  readonly #waiting = new Set<AwaitedState>();

  get size(): number {
    return this.#waiting.size;
  }

  /** Adds a waiting call. The returned function removes it. */
  add(request: WriteStateRequest, look: () => Look<WriteState>): () => void {
    const waiting = { request, look, rounds: 0 };
    this.#waiting.add(waiting);
    return () => this.#waiting.delete(waiting);
  }

  /** Counts one more round of questions. True if this round should ask the members for stability reports. */
  nextRound(): boolean {
    let attest = false;
    for (const waiting of this.#waiting) {
      waiting.rounds += 1;
      attest ||= waiting.rounds > ROUNDS_OF_SURVEYS;
    }
    return attest;
  }

  /**
   * The awaited writes for which replicas beyond the neighbours must be asked; null if there are none. `neighbours` is
   * the number of neighbours, and `seen` the vector of this replica.
   */
  beyond(neighbours: number, seen: VersionVector): Awaited | null {
    const writes = new VersionVector();
    const stable = new VersionVector();
    for (const { request, look, rounds } of this.#waiting) {
      const { stamp, holders } = request;
      const isNear = !request.stable && holders <= 1 + neighbours && rounds <= ROUNDS_OF_NEIGHBOURS;
      if (isNear || !seen.covers(stamp.origin, stamp.acceptTime) || look().isEnough) continue;
      writes.raise(stamp.origin, stamp.acceptTime);
      if (request.stable) stable.raise(stamp.origin, stamp.acceptTime);
    }
    return writes.size === 0 ? null : { writes, stable: stable.size === 0 ? null : stable };
  }
}

/**
 * Takes the first items of a longer sequence: at most `itemsMax`, and none after `bytesMax` bytes, but at least one if
 * there is one. An item that `goesWith` the item before it stays on the same page.
 */
function takePage<T>(
  items: Iterable<T>,
  itemsMax: number,
  bytesMax: number,
  bytesOf: (item: T) => number,
  goesWith: (item: T, before: T) => boolean = () => false,
): { readonly items: readonly T[]; readonly more: boolean } {
  const page: T[] = [];
  let bytes = 0;
  for (const item of items) {
    const last = page.at(-1);
    const isFull = page.length >= itemsMax || bytes >= bytesMax;
    if (last !== undefined && isFull && !goesWith(item, last)) return { items: page, more: true };
    page.push(item);
    bytes += bytesOf(item);
  }
  return { items: page, more: false };
}
