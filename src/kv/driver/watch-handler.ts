import { BaristaError } from '../../base/errors.js';
import type { ClientId } from '../../base/ids.js';
import { type Done, fail, outcomeOf, type Refused, refused } from '../../base/outcome.js';
import { PrefixIndex } from '../../base/prefix-index.js';
import type { Cancel } from '../../base/time.js';
import type { WatchCursor, WatchReply, WatchRequest } from '../core/messages/watch.js';
import type { Replica } from '../core/replica/replica.js';
import type { KvOperation } from '../machine/kv.js';
import type { ReadContext } from './context.js';
import { type OpenWatch, OpenWatches } from './open-watches.js';
import type { UnflushedClaims } from './unflushed-claims.js';
import { CoalescedTask } from './waits.js';

export type Core = Replica<KvOperation, Uint8Array>;

type Reply = WatchReply<Uint8Array> | Refused;
type Answer = Done<WatchReply<Uint8Array>>;

const MISSED = refused(
  'ERR_FOLDED',
  'cannot continue the watch: a repair, or a part of the snapshot of a lost replica, has changed values without a write',
);

/** A watch that has received all there is, and waits for more. */
interface HeldWatch {
  /** The request without its session needs, which are met. */
  readonly request: WatchRequest;
  readonly watch: OpenWatch;
  /** The position of the watch when it asked. */
  readonly begun: WatchCursor;
  readonly done: Answer;
  readonly cancel: Cancel;
  /** The watch's cursor if its keys may have changed since; null while it is idle, and then it costs nothing. */
  from: WatchCursor | null;
}

/** Serves watches as long polls. A change wakes only the watches of its key's prefixes. */
export class WatchHandler {
  readonly #parts: ReadContext;
  #core: Core;
  readonly #waiting = new Set<HeldWatch>();
  readonly #named = new Map<ClientId, HeldWatch>();
  /** The watches for which something may have arrived. */
  readonly #due = new Set<HeldWatch>();
  /** The other watches, by prefix. */
  readonly #idle = new PrefixIndex<HeldWatch>();
  readonly #checkSoon: CoalescedTask;
  readonly #open = new OpenWatches();
  readonly #unflushed: UnflushedClaims;

  constructor(core: Core, parts: ReadContext, unflushed: UnflushedClaims) {
    this.#unflushed = unflushed;
    this.#parts = parts;
    this.#core = core;
    this.#checkSoon = new CoalescedTask(parts.timers, () => this.#check());
    this.open(core);
  }

  /** Switches to another core. It may hold less, so each watch returns to the cursor of its request. */
  open(core: Core): void {
    this.#core = core;
    core.reader.observe((key) => {
      if (!this.#idle.isEmpty) this.#changing(key);
    });
    core.reader.observeSilent((keys) => {
      this.#open.missed(
        keys,
        Array.from(this.#waiting, ({ watch }) => watch),
      );
      this.wakeAll();
    });
    this.#idle.clear();
    for (const wait of this.#waiting) this.#wake(wait, wait.begun);
    this.changed();
  }

  readonly watch = (request: WatchRequest, done: Answer): void => {
    const { outage, gate, settings } = this.#parts;
    const earlier = request.name === null ? undefined : this.#named.get(request.name);
    if (earlier !== undefined) this.#end(earlier);
    const refusal = outage() ?? gate.overload();
    if (refusal !== null) return done(fail(refusal));
    const { from } = request;
    const watch = this.#open.of(request);
    const reply = watch.hasMissed ? MISSED : this.#core.reader.watch(request, this.#parts.clock.now());
    if (request.budgetMs === 0 || from.kind !== 'cursor' || !isAtEnd(reply)) return this.#answer(done, reply);
    if (this.#waiting.size >= settings.watchesMax) {
      return done(fail(new BaristaError('ERR_OVERLOADED', `${settings.watchesMax} watches already wait`)));
    }
    this.#wait({ ...request, needs: null }, watch, this.#core.reader.watches.narrowed(from.cursor), done);
  };

  get size(): number {
    return this.#waiting.size;
  }

  /** Checks the watches soon, because there may be changes to report. */
  changed(): void {
    if (this.#due.size > 0) this.#checkSoon.ask();
  }

  /** Wakes all watches before a step that may report keys without changing them. */
  wakeAll(): void {
    const current = this.#core.reader.watches.standing;
    for (const wait of this.#waiting) if (wait.from === null) this.#wake(wait, current);
    this.#idle.clear();
  }

  /** Answers all waiting watches with the current state, and cancels every timer. */
  close(): void {
    for (const wait of [...this.#waiting]) this.#end(wait);
  }

  #wait(request: WatchRequest, watch: OpenWatch, begun: WatchCursor, done: Answer): void {
    const { timers, settings } = this.#parts;
    const { name, budgetMs } = request;
    const wait: HeldWatch = {
      request,
      watch,
      begun,
      done,
      cancel: timers.after(Math.min(budgetMs, settings.waitMsMax), () => this.#end(wait)),
      from: null,
    };
    this.#waiting.add(wait);
    if (name !== null) this.#named.set(name, wait);
    // Writes of a transfer in progress are reported once the replica claims them.
    if (this.#core.reader.watches.awaitsClaims) this.#wake(wait, begun);
    else this.#markIdle(wait);
  }

  #wake(wait: HeldWatch, from: WatchCursor): void {
    wait.from = from;
    this.#due.add(wait);
  }

  /** Marks a watch as up to date. */
  #markIdle(wait: HeldWatch): void {
    wait.from = null;
    this.#due.delete(wait);
    this.#idle.add(wait.request.prefix, wait);
  }

  /** Wakes the watches of a key that is about to change. Their position is the current one of the replica. */
  #changing(key: string): void {
    let current: WatchCursor | null = null;
    this.#idle.forEachMatch(key, (wait) => {
      current ??= this.#core.reader.watches.standing;
      this.#wake(wait, current);
      this.#idle.delete(wait.request.prefix, wait);
    });
  }

  #check(): void {
    if (this.#parts.outage() !== null) return;
    const replies = new SharedReplies(this.#core, this.#parts.clock.now());
    const { awaitsClaims } = this.#core.reader.watches;
    for (const wait of [...this.#due]) {
      const { reply, isShared } = this.#reply(wait, replies);
      if (!isAtEnd(reply)) this.#release(wait, reply, isShared);
      else if (awaitsClaims) wait.from = reply.cursor;
      else this.#markIdle(wait);
    }
  }

  /** Answers a watch with the current state. */
  #end(wait: HeldWatch): void {
    const { reply } = this.#reply(wait, new SharedReplies(this.#core, this.#parts.clock.now()));
    this.#release(wait, reply);
  }

  #reply({ from, request, watch }: HeldWatch, replies: SharedReplies): SharedReply {
    if (watch.hasMissed) return { reply: MISSED, isShared: false };
    if (from !== null && this.#parts.outage() === null) return replies.next(request, from);
    return { reply: this.#core.reader.watches.upToDate(), isShared: false };
  }

  #release(wait: HeldWatch, reply: Reply, isShared = false): void {
    const { prefix, name } = wait.request;
    wait.cancel();
    this.#waiting.delete(wait);
    this.#due.delete(wait);
    this.#idle.delete(prefix, wait);
    if (name !== null && this.#named.get(name) === wait) this.#named.delete(name);
    this.#answer(wait.done, reply, isShared);
  }

  /** `isShared` is true if another answer holds the same memory. */
  #answer(done: Answer, reply: Reply, isShared = false): void {
    const outage = this.#parts.outage();
    if (outage !== null) return done(fail(outage));
    this.#parts.gate.answer(
      done,
      outcomeOf<WatchReply<Uint8Array>>(reply),
      this.#unflushed.rest,
      isShared ? 0 : bytesOfReply(reply),
    );
  }
}

interface SharedReply {
  readonly reply: Reply;
  /** True if another watch gets the same reply. */
  readonly isShared: boolean;
}

/** Replies from one state of the replica. Watches at the same position that ask for the same share a reply. */
class SharedReplies {
  readonly #core: Core;
  readonly #now: number;
  /** The last reply for each prefix. */
  readonly #made = new Map<string, { readonly of: WatchCursor; readonly changesMax: number; readonly reply: Reply }>();

  constructor(core: Core, now: number) {
    this.#core = core;
    this.#now = now;
  }

  next(request: WatchRequest, of: WatchCursor): SharedReply {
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
