import { ARCHIVE_KEYS, CLOCK_ERROR_MS, LATEST_CLOCK_MS } from '../../base/limits.js';
import { droppedAt } from '../../kv/core/keys/trail.js';
import { dateOf, type Write } from '../../kv/core/model/write.js';
import type { Replica } from '../../kv/core/replica/replica.js';
import { HYBRID_TICKS_PER_MS } from '../../kv/core/time/clock.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { DurableStorage } from '../../kv/storage/durable.js';
import { KnownClocks, type Told } from './known-clocks.js';
import { EARLIEST_MS, wallClockAt } from './process.js';
import type { Recorder } from './recorder.js';
import type { Scheduler } from './scheduler.js';

/** The accept time may serve as the time of day while it is this close. */
const CLOSE_MS = 1_001;
/** How many times faster than uptime a fast clock may drop values. */
const DROP_RATE = 24;

/** A replica's process, as the check sees it. */
export interface Watched {
  readonly id: string;
  readonly replica: Replica<KvOperation, Uint8Array>;
  readonly storage: DurableStorage<KvOperation>;
  readonly steady: () => number;
}

/**
 * Checks by the true time, which no replica has, when replicas hide and drop values, and which dates and expiries they
 * give to writes. A replica may be wrong only as far as the clocks that it has read allow (known-clocks.ts).
 */
export class ExpiryCheck {
  readonly #recorder: Recorder;
  readonly #scheduler: Scheduler;
  readonly #told = new WeakMap<object, Told>();
  /** By replica id, the time up to which it may drop values, and the true time at which that was judged. */
  readonly #droppable = new Map<string, { readonly upTo: number; readonly at: number }>();
  /** By replica id, what its process knows of the clocks. */
  readonly #clocks = new Map<string, KnownClocks>();
  /** The largest error that any clock has had. */
  #worstMs = 0;
  /** The last error of each clock, and the sum of their steps ahead. Each step may pass for downtime, once. */
  readonly #errorsMs = new Map<string, number>();
  #gainedMs = 0;
  /** The latest expiry of a value that some replica has dropped. A slower clock does not bring such a value back. */
  droppedUpTo = 0;

  constructor(recorder: Recorder, scheduler: Scheduler) {
    this.#recorder = recorder;
    this.#scheduler = scheduler;
  }

  /** Notes that the clock of a replica's machine was moved. */
  stepped(id: string, stepMs: number): void {
    this.#clocks.get(id)?.stepped(stepMs);
  }

  watch({ id, replica, storage, steady }: Watched): void {
    const clocks = new KnownClocks();
    this.#clocks.set(id, clocks);
    /** How far the machine's clock and the true time were ahead of the monotonic clock at the last step. */
    let offsets: { readonly own: number; readonly world: number } | null = null;
    let isNewDisk = !storage.loadState()?.compaction?.clocks?.swept;
    let judge: ((write: Write<KvOperation>) => void) | null = null;
    const begin = (now: number, step: typeof judge = null): void => {
      const errorMs = now - this.#trueMs;
      this.#worstMs = Math.max(this.#worstMs, Math.abs(errorMs));
      this.#gainedMs += Math.max(errorMs - (this.#errorsMs.get(id) ?? 0), 0);
      this.#errorsMs.set(id, errorMs);
      const isSet = now >= EARLIEST_MS && now < LATEST_CLOCK_MS;
      const next = { own: now - steady(), world: this.#trueMs - steady() };
      offsets ??= next;
      clocks.update(isSet ? errorMs : null, next.own - offsets.own, steady(), next.world - offsets.world);
      offsets = next;
      judge = step;
    };
    const { accept, serve, integrate, compact, timeOfDay } = replica;
    storage.onStored = (write) => judge?.(write);
    replica.timeOfDay = (now) => {
      begin(now, judge);
      const time = timeOfDay.call(replica, now);
      this.#judge(`${id} hid values by a time of day`, time, [-clocks.errorMsMax, clocks.errorMsMax]);
      return time;
    };
    replica.accept = (request, now) => {
      const after = replica.seen();
      begin(now, (write) => after.includes(write) || this.#accepted(id, write, clocks));
      const reply = accept.call(replica, request, now);
      judge = null;
      return reply;
    };
    replica.serve = (request, now) => {
      begin(now);
      const reply = serve.call(replica, request, now);
      if ('wall' in reply && reply.wall !== undefined) this.#told.set(reply.wall, clocks.told);
      return reply;
    };
    replica.integrate = (peer, request, batch, now, askedAt = now) => {
      begin(now);
      const told = batch.wall && this.#told.get(batch.wall);
      if (told !== undefined && askedAt !== null && batch.from.startsWith(`${peer}#`))
        clocks.heard(peer, told, now - askedAt, steady());
      return integrate.call(replica, peer, request, batch, now, askedAt);
    };
    const advance = (): number => {
      const upTo = this.#mayDropUpTo(id, clocks, isNewDisk);
      isNewDisk &&= upTo === Number.POSITIVE_INFINITY;
      return upTo;
    };
    const { claimed } = replica.reader;
    const { droppable } = claimed;
    // A download of a device advances that time too.
    claimed.droppable = (now) => {
      begin(now, judge);
      advance();
      return droppable.call(claimed, now);
    };
    replica.compact = (now, expiredUpTo) => {
      begin(now);
      const upTo = advance();
      judge = (write) => this.#dropped(id, droppedAt(write) ?? 0, upTo);
      const more = compact.call(replica, now, expiredUpTo);
      judge = null;
      return more;
    };
  }

  get #trueMs(): number {
    return wallClockAt(this.#scheduler, 0);
  }

  #accepted(id: string, write: Write<KvOperation>, clocks: KnownClocks): void {
    const { operation, summary } = write;
    if (summary !== undefined || write.valueDropped === true) return;
    // The ledger stores the conflict of a late write under that write's stamp, without a date.
    if (write.key.startsWith(ARCHIVE_KEYS)) return;
    // An operation on a dropped value takes the date of its expiry.
    const isRaised = write.date !== undefined && write.date <= this.droppedUpTo;
    const most = isRaised ? Number.POSITIVE_INFINITY : clocks.errorMsMax;
    // An overruled write has the date at which its device made it.
    const least = write.overruled === true ? Number.NEGATIVE_INFINITY : -clocks.errorMsMax;
    this.#judge(`${id} gave a write a date`, dateOf(write), [least, most]);
    if (!('ttlMs' in operation) || operation.ttlMs === undefined || operation.expires === undefined) return;
    const start = operation.expires - operation.ttlMs * HYBRID_TICKS_PER_MS;
    this.#judge(`${id} began a time to live at a time`, start, clocks.startMs);
  }

  #mayDropUpTo(id: string, { slowestMs }: KnownClocks, isNewDisk: boolean): number {
    const [at, before] = [this.#trueMs, this.#droppable.get(id)];
    const reach = before === undefined || isNewDisk ? at + slowestMs : before.upTo + DROP_RATE * (at - before.at);
    // The time of a replica without a set clock may be counted on from any earlier error.
    const upTo = Math.max(before?.upTo ?? 0, Math.min(reach, at + Math.min(slowestMs, this.#worstMs)));
    this.#droppable.set(id, { upTo, at });
    return Math.min(upTo, at + slowestMs);
  }

  #dropped(id: string, expires: number, upToMs: number): void {
    if (expires <= this.droppedUpTo) return;
    this.droppedUpTo = expires;
    this.#judge(`${id} dropped a value with an expiry`, expires, [Number.NEGATIVE_INFINITY, upToMs - this.#trueMs]);
  }

  #judge(what: string, time: number, [least, most]: readonly [number, number]): void {
    const errorMs = Math.floor(time / HYBRID_TICKS_PER_MS) - this.#trueMs;
    // A stamp of a wrong clock, or an expiry that a session saw by one, stands in for the time within a minute.
    const slackMs = CLOSE_MS + Math.min(Math.max(this.#worstMs, this.#gainedMs), CLOCK_ERROR_MS);
    if (errorMs >= least - slackMs && errorMs <= most + slackMs) return;
    this.#recorder.failed(`${what} that is off by ${errorMs} ms, while its clocks allow ${least} to ${most}`);
  }
}
