import { BaristaError } from '../../base/errors.js';
import type { Done } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import { type Task, type TaskQueue, until } from '../../base/task.js';
import type { Cancel, Clock, Timers } from '../../base/time.js';
import { editOf } from '../protocol/edits.js';
import { DEVICE_PROTOCOL, nextPageBytes, PAGE_BYTES_MIN, PUSH_WRITES_MAX } from '../protocol/limits.js';
import type {
  Edit,
  Mark,
  MarkReport,
  PushedWrite,
  ServerMessage,
  StatePage,
  Welcome,
  WireError,
  Writer,
} from '../protocol/messages.js';
import { fromWireError } from '../protocol/values.js';
import type { Download } from './download.js';
import type { Drafts } from './drafts.js';
import { lastWriterIn, olderError } from './editions.js';
import { type Doubt, doubtOfCopy, expiredAt, renewed } from './identity.js';
import type { Link, Session } from './link.js';
import { randomHex, settledOf } from './meta.js';
import { type QueuedWrite, withStable } from './outbox.js';
import { withoutContext } from './patch-context.js';
import type { ServerClock } from './server-clock.js';
import type { Store } from './store.js';
import { lastWriterOf, namedWriters } from './writers.js';

/** How long a device stays with a server that is behind it, if it has another. */
const BEHIND_MS = 5_000;
/** The pause before a delayed push is repeated. It doubles each time, and then the device tries the next server. */
const PUSH_RETRY_MS = 250;
const PUSH_RETRIES_MAX = 6;
/** The most writes of the push after a delayed one: a few more than a server refuses at a time. */
const PUSH_WRITES_MIN = 24;
/** How often a device with writes that are not stable asks about them. */
const STABLE_CHECK_MS = 60_000;
/** The error of the device's corrected clock that is considered normal. */
const CLOCK_ERROR_MS = 5_000;
/** How long the application may take to supply a token. */
const TOKEN_MS = 30_000;

/** What the sessions of one device share. */
export interface SyncContext {
  readonly user: string;
  readonly token: (done: Done<string | undefined>) => void;
  readonly serverCount: number;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly store: Store;
  readonly link: Link;
  readonly download: Download;
  readonly drafts: Drafts;
  /** Orders the steps of all sessions, so that none overlaps with those of its predecessor. */
  readonly steps: TaskQueue;
  readonly serverClock: ServerClock;
  /** The highest number that a server may have accepted from this instance. */
  sentUpTo: number;
  changed(): void;
}

type Received = Extract<ServerMessage, { type: 'welcome' | 'state' | 'pushed' }>;

/**
 * The device's side of one connection: it stores the server's states, and sends the writes that its mark lacks.
 *
 * 1. `#hello` names the device's writers, its prefixes and its cursor.
 * 2. `#welcomed` checks the server's mark, and normally starts the first push.
 * 3. `#page` collects a state, and stores it when it is whole. Only that settles a pending write.
 * 4. `#pushed` checks the next mark, and starts the next push. One push is in flight at a time.
 *
 * These steps run one after another. Whenever one waits, the connection may end, and another tab may change the storage.
 */
export class SyncSession implements Session {
  welcome: Welcome | null = null;
  /** True if the last message completed a state, and that is stored. */
  isCaughtUp = false;
  /** Why the server delays the outbox; null if it does not. */
  pushError: BaristaError | null = null;
  readonly #context: SyncContext;
  /** False for a connection that only carries requests. */
  readonly #syncs: boolean;
  /** The device's identity and followed prefixes in the hello. */
  #terms = '';
  /** The token of the hello, and the last write that was stored before it was requested. */
  #token: string | undefined;
  #authorized = 0;
  /** The last writer that the server was told of. */
  #named: Writer = ['', 0];
  #helloAt = 0;
  /** The server's mark; null while a push is in flight, or none may be sent. */
  #mark: Mark | null = null;
  /** The last push, and the limits of the next. */
  #push = {
    /** When it was sent; 0 before the first. */
    at: 0,
    /** The number of the server's mark that it follows, and that of the stored state's mark at that time. */
    after: 0,
    heard: 0,
    bytes: PAGE_BYTES_MIN,
    count: PUSH_WRITES_MAX,
    /** True if it reached `bytes`. Only such a push shows what the link can carry. */
    isFull: false,
    /** `sentUpTo` without this push. */
    sentBefore: 0,
    failures: 0,
  };
  readonly #timers = new Map<string, Cancel>();
  #hasEnded = false;

  constructor(context: SyncContext, syncs: boolean) {
    this.#context = context;
    this.#syncs = syncs;
    context.timers.soon(() => this.#step(this.#hello()));
  }

  receive(message: Received): void {
    if (message.type === 'welcome') {
      if (this.welcome === null && message.time > 0) this.#context.serverClock.measure(message.time, this.#helloAt);
      this.#step(this.#welcomed(message));
    } else if (message.type === 'state') this.#step(this.#page(message));
    else if (message.type === 'pushed') this.#step(this.#pushed(message));
  }

  ended(): void {
    this.#hasEnded = true;
    for (const cancel of this.#timers.values()) cancel();
  }

  /** Reacts to a change of the storage. */
  stored(): void {
    if (this.#hasEnded || this.#terms === '') return;
    if (this.#terms !== this.#currentTerms) return this.#context.link.restart();
    this.#nameWriters();
    // Writes of one turn share a push.
    if (this.#mark !== null && !this.#timers.has('push')) this.#after('push', 0, () => this.#sendPush());
  }

  get #currentTerms(): string {
    const { id, renewals, follow } = this.#context.store.meta;
    return JSON.stringify([id, renewals, follow]);
  }

  /** Tells the server of new writers, whose marks it must include from now on. */
  #nameWriters(): void {
    const { store, link } = this.#context;
    const { welcome } = this;
    const named = this.#named;
    const last = lastWriterOf(store);
    if (welcome === null || this.#hasEnded) return;
    // A server of an earlier release would accept all writes under the first writer.
    if (welcome.lastWriter === undefined && !this.#coversWriters(welcome)) return link.fail(olderError(link.server));
    if (last[0] === named[0]) return;
    this.#named = last;
    link.send({ type: 'writers', writers: namedWriters(store).filter(([, first]) => first >= named[1]) });
  }

  /** False if the device has a writer that the server did not know. The mark may then omit writes that the server has. */
  #coversWriters(report: MarkReport): boolean {
    const { store } = this.#context;
    return lastWriterIn(report, store.meta) === lastWriterOf(store)[0];
  }

  #step(task: Task<void>): void {
    const guarded = function* (session: SyncSession): Task<void> {
      if (!session.#hasEnded) yield* task;
    };
    this.#context.steps.add(guarded(this), (outcome) => {
      if (this.#hasEnded) return;
      if (outcome.ok) this.#context.changed();
      else this.#context.link.fail(outcome.error);
    });
  }

  #after(name: string, ms: number, run: () => void): void {
    this.#timers.get(name)?.();
    if (this.#hasEnded) return;
    const cancel = this.#context.timers.after(ms, () => {
      this.#timers.delete(name);
      run();
    });
    this.#timers.set(name, cancel);
  }

  /** Asks the application for its current token. */
  *#currentToken(): Task<string | undefined> {
    const { store, timers } = this.#context;
    this.#authorized = store.outbox.highest;
    return yield* until<string | undefined>((done) => {
      let isOver = false;
      const once: typeof done = (outcome) => {
        if (isOver) return;
        isOver = true;
        cancel();
        done(outcome);
      };
      const error = new BaristaError('ERR_TIMEOUT', `the token function took more than ${TOKEN_MS / 1_000} seconds`);
      const cancel = timers.after(TOKEN_MS, () => once({ ok: false, error }));
      this.#timers.set('token', () => once({ ok: false, error }));
      this.#context.token(once);
    });
  }

  *#hello(): Task<void> {
    const { store, download, link, serverClock, user } = this.#context;
    const askedAt = serverClock.steady;
    const token = yield* this.#currentToken();
    if (this.#hasEnded || !link.choose(token || undefined, serverClock.steady - askedAt)) return;
    yield* store.refresh();
    const sync = this.#syncs ? { sync: yield* download.request() } : {};
    if (this.#hasEnded) return;
    this.#terms = this.#currentTerms;
    this.#helloAt = serverClock.steady;
    this.#token = token;
    this.#named = lastWriterOf(store);
    link.send({
      type: 'hello',
      version: DEVICE_PROTOCOL,
      user,
      device: store.meta.id,
      writers: namedWriters(store),
      ...(token && { token }),
      ...sync,
    });
  }

  *#welcomed(welcome: Welcome): Task<void> {
    const { store, download, link, serverCount, serverClock } = this.#context;
    const { cluster, coverage, mark, time, ahead } = welcome;
    const isFirst = this.welcome === null;
    if (cluster !== (store.meta.cluster ?? cluster)) {
      const message = `${link.server} belongs to the cluster ${cluster}, and the device to ${store.meta.cluster}`;
      throw new BaristaError('ERR_CLUSTER_MISMATCH', message, { advice: 'Open the device under another name.' });
    }
    this.welcome = welcome;
    this.#nameWriters();
    if (this.#hasEnded) return;
    if (!this.#syncs) return link.worked();
    // The first contact is stored before the first push. `expiredAt` relies on it: a device without one has sent nothing,
    // so a missing mark cannot be an expired one.
    if (store.meta.contact === 0)
      yield* store.update(() => ({ meta: { contact: time, ahead, offset: serverClock.propose(), cluster } }));
    if (yield* this.#renewIfInDoubt(mark, coverage === 'behind' ? null : welcome)) return;
    if (coverage !== 'behind') {
      this.#timers.get('behind')?.();
      yield* download.begin(welcome);
    } else if (serverCount > 1) this.#after('behind', BEHIND_MS, () => link.fail(behindError(link.server)));
    // In two cases the first push waits for a state. After a restore of the server, the device first learns from it which
    // writes are pending again. And if the mark may have expired, the state decides which writes may still be sent.
    if (!isFirst || coverage === 'rewound') return;
    // A full storage cannot store the first state, which ends the connection. So the first push must not wait for a step.
    yield* this.#context.drafts.release();
    if (expiredAt(store, welcome, coverage === 'behind') === null) this.#pushAfter(mark);
  }

  /** Gives up the unsure writes if the mark is in doubt. True if the session has ended, as it does once a renewal is stored. */
  *#renewIfInDoubt(mark: Mark, report: MarkReport | null = null): Task<boolean> {
    const context = this.#context;
    const { store, download } = context;
    // A mark below the stored one normally has expired. But another tab may have stored a later state, or begun a writer,
    // since the server read it. Such a report is merely old, and must not make the device give up its pending writes.
    const expired = (): Doubt | null =>
      report !== null && download.isCurrent && this.#coversWriters(report)
        ? expiredAt(store, report, this.welcome?.coverage === 'rewound')
        : null;
    const doubt = (): Doubt | null => doubtOfCopy(store, mark, context.sentUpTo) ?? expired();
    if (doubt() === null) return this.#hasEnded;
    // `update` loads what the other tabs have stored, and the doubt is judged again. The unknown write of the mark may be
    // one of theirs, or one of them may have given up the writer already.
    const isRenewed = yield* store.update(() => {
      const found = this.#terms === this.#currentTerms ? doubt() : null;
      return found && renewed(store, found, context.random);
    });
    if (isRenewed) context.sentUpTo = 0;
    return this.#hasEnded;
  }

  *#page(page: StatePage): Task<void> {
    const { download, link, random, store, serverClock } = this.#context;
    const { welcome } = this;
    const { end } = page;
    if (welcome === null) return;
    this.isCaughtUp = false;
    if (end === undefined) link.send({ type: 'ack' });
    const isMatching = yield* download.take(page);
    // The stored keys differ from the server's. Only a hello can ask for their comparison.
    if (!isMatching && !this.#hasEnded) link.restart();
    if (!isMatching || end === undefined) return;
    const isRewound = welcome.coverage === 'rewound';
    if (yield* this.#renewIfInDoubt(end.mark, end)) return;
    // Another tab may have begun a writer, and sent its writes, before this server was told of it. The state may then have
    // their effects without their mark, and the view would apply them a second time. Such a state is not stored.
    const isCurrent = (): boolean => this.#terms === this.#currentTerms && this.#coversWriters(end);
    const more = () => (isCurrent() ? { version: randomHex(random, 16), offset: serverClock.propose() } : null);
    const { loaded } = store.meta;
    const isStored = yield* download.finish(welcome, end, more);
    if (this.#hasEnded) return;
    // The server sends another state when it hears of the new writer. That one continues these pages.
    if (!isStored && download.isCurrent && !this.#coversWriters(end)) return link.send({ type: 'ack' });
    // If the state has dropped a prefix under which the device has written, no later change would show a conflict there.
    // The server searches unfollowed keys only if a hello names them.
    if (!isStored || download.hasLeft(loaded)) return link.restart();
    link.send({ type: 'ack' });
    link.worked();
    this.isCaughtUp = true;
    if (isRewound) this.welcome = { ...welcome, coverage: 'covered' };
    // A push may have waited for this state: either the first, or one that the server delayed with ERR_BEHIND.
    if (this.#push.at === 0) this.#pushAfter(end.mark);
    else if (this.pushError?.code === 'ERR_BEHIND') this.#sendPush();
    const stableUpTo = store.meta.stable.at(-1)?.[0] ?? 0;
    if (end.mark.number > stableUpTo && !this.#timers.has('stable')) this.#checkStable();
  }

  #pushAfter(mark: Mark): void {
    this.#mark = mark;
    this.#sendPush();
  }

  #sendPush(): void {
    const context = this.#context;
    const { meta, outbox } = context.store;
    const mark = this.#mark;
    const welcome = this.welcome;
    if (mark === null || welcome === null || this.#hasEnded) return;
    const last = Math.max(mark.number, meta.first - 1);
    // A server that is behind may lack writes that have left the outbox, or that it does not accept a second time. Later
    // writes must not overtake them, so the device waits until the server has them from its peers.
    const unsendableUpTo = welcome.resend ? meta.trimmed : meta.confirmed;
    if (welcome.coverage === 'behind' && last < unsendableUpTo) return;
    const next = outbox.after(last, this.#push.count);
    if (next.some(({ draft, number }) => draft && number > context.drafts.sendable)) {
      this.#mark = null;
      return this.#step(this.#pushReleased(mark));
    }
    const writes: PushedWrite[] = [];
    let room = this.#push.bytes;
    for (const write of next) {
      if (room <= 0) break;
      const { number, tag, after, seen, had, edits, covers, settles } = write;
      // A server that has not heard of a refusal would accept the write, which the application may have repeated since.
      const parts = outbox.isRefused(number) ? [] : write.parts.map(withoutContext);
      const again = number <= meta.confirmed ? { again: true as const } : {};
      const at = Math.max(write.at, 0);
      writes.push({
        number,
        tag,
        made: this.#madeOf(write),
        at,
        after,
        seen,
        parts,
        had,
        edits,
        covers,
        settles,
        ...again,
      });
      room -= write.length;
    }
    if (writes.length === 0) return;
    this.#timers.get('push')?.();
    this.#timers.delete('push');
    this.#mark = null;
    this.#push = {
      ...this.#push,
      at: context.clock.now() || 1,
      after: mark.number,
      heard: meta.mark,
      isFull: room <= 0,
      sentBefore: context.sentUpTo,
    };
    context.sentUpTo = Math.max(context.sentUpTo, (writes.at(-1) as PushedWrite).number);
    const packed = writes.map((write, at): PushedWrite | Edit => {
      const previous = writes[at - 1];
      return (welcome.edits && previous && editOf(previous, write)) ?? write;
    });
    const { number, tag } = mark;
    context.link.send({
      type: 'push',
      after: [number, tag],
      heard: meta.mark,
      authorized: this.#authorized,
      writes: packed,
    });
  }

  *#pushReleased(mark: Mark): Task<void> {
    yield* this.#context.drafts.release();
    this.#pushAfter(mark);
  }

  /** The time that was estimated when the write was made, unless the device's clock turns out to have been reset. */
  #madeOf({ made, at }: QueuedWrite): number {
    const { offset } = this.#context.serverClock;
    const now = this.#context.clock.now() + offset;
    // A time in the future is wrong by an unknown amount, so the write counts as made as early as possible.
    return Math.floor([made, at + offset].find((time) => time > 0 && time <= now + CLOCK_ERROR_MS) ?? 0);
  }

  *#pushed({ mark, error }: Extract<Received, { type: 'pushed' }>): Task<void> {
    const context = this.#context;
    const { clock, store } = context;
    const push = this.#push;
    if (push.isFull) push.bytes = nextPageBytes(push.bytes, clock.now() - push.at);
    // A server takes only a few refused writes at a time, and the rest of a long push would be sent many times.
    push.count = error === undefined ? Math.min(2 * push.count, PUSH_WRITES_MAX) : PUSH_WRITES_MIN;
    // A copy of the device has moved the mark first, so the server has accepted nothing of this push. Its writes need not
    // become unsure.
    if (doubtOfCopy(store, mark, 0) !== null) context.sentUpTo = push.sentBefore;
    if (yield* this.#renewIfInDoubt(mark)) return;
    // The mark has expired during the connection. Pushing after it would send accepted writes again, and they would count
    // twice. The next welcome decides which writes may be sent.
    if (mark.number < push.after) return context.link.restart();
    if (error?.code === 'ERR_DENIED' && this.#authorized < (store.outbox.after(mark.number, 1)[0]?.number ?? 0)) {
      // The denied write is newer than the token, so the user may have gained the permission since the hello. The server
      // has only delayed it. If the token is the same, the next push gets the refusal. Another token needs another hello,
      // and so does a device without one, whose cookie may have changed.
      const token = yield* this.#currentToken();
      if (this.#hasEnded) return;
      return token !== undefined && token === this.#token ? this.#pushAfter(mark) : context.link.restart();
    }
    this.#pushNext(mark, error);
  }

  /** Continues after the reply to a push: at once, or after a pause if the server has delayed writes. */
  #pushNext(mark: Mark, error: WireError | undefined): void {
    const { random, store } = this.#context;
    const push = this.#push;
    // A reply with neither progress nor an error counts as a delay. Otherwise the same push would be repeated at once, and
    // for ever.
    const stuck =
      mark.number === push.after ? { code: 'ERR_OUTCOME', message: 'the server did not record the writes' } : undefined;
    const delay = error ?? stuck;
    this.pushError = delay === undefined ? null : fromWireError(delay);
    const isBehind = error?.code === 'ERR_BEHIND';
    // A mark holds only a few refusals, so the server may wait for the device to store them. Their state normally repeats
    // the push (`#page`), but it can arrive before this reply.
    const hasHeardMore = isBehind && store.meta.mark > push.heard;
    if (this.pushError === null || hasHeardMore) {
      push.failures = 0;
      return this.#pushAfter(mark);
    }
    // The state with this mark is still on its way, so the delay is no reason to try another server.
    if (isBehind && mark.number > settledOf(store.meta)) push.failures = 0;
    if (push.failures >= PUSH_RETRIES_MAX) throw this.pushError;
    const pauseMs = PUSH_RETRY_MS * 2 ** push.failures;
    push.failures += 1;
    this.#mark = mark;
    this.#after('push', pauseMs - random.below(pauseMs / 2), () => this.#sendPush());
  }

  #checkStable(): void {
    const { link, store, clock } = this.#context;
    this.#after('stable', STABLE_CHECK_MS, () => {
      link.ask({ kind: 'progress', holders: 0, stable: false }, (outcome) => {
        if (!outcome.ok || this.#hasEnded) return;
        const { stable: number } = outcome.value;
        if (number < store.meta.mark) this.#checkStable();
        const now = clock.now() + this.#context.serverClock.offset;
        const record = function* (): Task<void> {
          yield* store.update(() => {
            const { stable, mark } = store.meta;
            const upTo = Math.min(number, mark);
            return upTo > (stable.at(-1)?.[0] ?? 0) ? { meta: { stable: withStable(stable, upTo, now) } } : null;
          });
        };
        if (number > 0) this.#step(record());
      });
    });
  }
}

export function behindError(server: string): BaristaError {
  const advice =
    'The device syncs once the server has caught up. If its data is gone, start it with --web-rewind or the web option rewind: true. If another replica is gone, run barista retire ID.';
  return new BaristaError('ERR_BEHIND', `${server} lacks writes that the device has seen`, { advice });
}
