import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { MissingReply } from '../../kv/core/messages/missing.js';
import type { VersionVector } from '../../kv/core/model/version-vector.js';
import type { Session as Needs } from '../../kv/core/sessions/session.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { CallOptions, Missing, OnMissing, SessionOptions, Stamp } from './calls.js';
import { checkedMs, Deadline, pause } from './deadline.js';
import { REPEAT_MS, SLICE_MS } from './limits.js';
import type { Ask, AskOptions, Pin, Route } from './route.js';

const ON_MISSING: readonly OnMissing[] = ['wait', 'try-another', 'report'];

type Defaults = Required<Pick<SessionOptions, 'timeoutMs' | 'onMissing' | 'waitMs' | 'retryAt'>> & {
  readonly user?: string;
};

/** Sends a session's requests over a route, and handles a replica that lacks writes which the session needs. */
export class SessionRequests {
  readonly route: Route;
  /** The protocol's session, which tracks what has been read and written. */
  readonly needs: Needs<KvOperation>;
  readonly defaults: Defaults;

  constructor(route: Route, needs: Needs<KvOperation>, defaults: Defaults) {
    this.route = route;
    this.needs = needs;
    this.defaults = defaults;
  }

  /** Repeats a request according to `onMissing`, until it is served or times out. */
  async serve<T extends { readonly kind: string }>(
    what: string,
    options: CallOptions,
    ask: Ask<T>,
    how?: Omit<AskOptions<T>, 'what' | 'deadline' | 'isEnough'>,
  ): Promise<T> {
    const timeoutMs = options.timeoutMs ?? this.defaults.timeoutMs;
    const deadline = new Deadline(timeoutMs, options.signal);
    const onMissing = checkedOnMissing(options.onMissing ?? this.defaults.onMissing);
    const waitMs = checkedMs('waitMs', options.waitMs ?? this.defaults.waitMs);

    // A watch may switch to another replica immediately, instead of waiting at the first.
    const triesOthers = onMissing === 'try-another' || (onMissing !== 'report' && how?.isWatch === true);
    const request: AskOptions<T> = triesOthers ? { what, deadline, isEnough: isServed } : { what, deadline };
    if (how !== undefined) Object.assign(request, how);
    // Returning the promise itself would take two more microtasks.
    if (onMissing === 'report' || onMissing === 'try-another') return await this.route.ask(ask, request);

    const begunAt = performance.now();
    const reply = await this.route.ask(ask, request);
    if (!isMissing(reply)) return reply;
    // A call that asks to wait beyond its own timeout is cut short by that.
    const timesOut = options.waitMs !== undefined && waitMs > timeoutMs;
    return this.#repeat(reply, ask, request, { begunAt, until: begunAt + waitMs, timesOut });
  }

  /** Waits for the missing writes, and repeats the request. If time runs out, the result is the last refusal, unless `timesOut`. */
  async #repeat<T extends { readonly kind: string }>(
    first: T,
    ask: Ask<T>,
    request: AskOptions<T>,
    { begunAt, until, timesOut }: { readonly begunAt: number; readonly until: number; readonly timesOut: boolean },
  ): Promise<T> {
    const { what, deadline, pin, isWrite = false } = request;
    // A write that times out may have been accepted, so it is repeated only if its reply can arrive in time.
    const reserveMs = isWrite ? Math.max(2 * (performance.now() - begunAt), REPEAT_MS) : 0;
    let reply = first;
    for (let waits = 0; isMissing(reply) && reply.lost !== true; waits++) {
      const leftMs = until - performance.now();
      if (leftMs <= 0) break;
      let isWriting = false;
      try {
        // A replica may hold the writes, and so end each wait immediately, but still be unable to serve the request. An
        // embedded one replies within the same turn, so without a pause it would never receive what it needs.
        if (waits > 0) await pause(what, deadline, Math.min(leftMs, REPEAT_MS));
        await this.#waitFor(reply.missing, Math.ceil(Math.min(leftMs, deadline.leftMs, SLICE_MS)), deadline, pin);
        if (timesOut) deadline.check(what);
        else if (deadline.leftMs <= reserveMs) break;
        isWriting = isWrite;
        reply = await this.route.ask(ask, request);
      } catch (thrown) {
        if (timesOut || isWriting || toBaristaError(thrown).code !== 'ERR_TIMEOUT') throw thrown;
        break;
      }
    }
    return reply;
  }

  #waitFor(needs: VersionVector, budgetMs: number, deadline: Deadline, pin: Pin | undefined): Promise<unknown> {
    return this.route.ask((connection, timeoutMs, done) => connection.holds({ needs, budgetMs }, timeoutMs, done), {
      what: 'waiting for missing writes',
      deadline,
      waitsMs: budgetMs,
      ...(pin === undefined ? {} : { pin }),
    });
  }
}

function isMissing(reply: { readonly kind: string }): reply is MissingReply {
  return reply.kind === 'missing';
}

function isServed(reply: { readonly kind: string }): boolean {
  return !isMissing(reply);
}

export function missingOf({ missing, lost }: MissingReply): Missing {
  const stamps: Stamp[] = missing.sorted().map(([origin, acceptTime]) => ({ origin, acceptTime }));
  return { kind: 'missing', code: 'ERR_DEP', missing: stamps, ...(lost && { lost }) };
}

export function checkedOnMissing(onMissing: OnMissing): OnMissing {
  if (ON_MISSING.includes(onMissing)) return onMissing;
  throw new BaristaError('ERR_OPTION', `onMissing must be one of ${ON_MISSING.join(', ')}, not ${onMissing}`);
}
