import { BaristaError, toBaristaError } from '../../base/errors.js';
import { checkThrottle, LinkLimit, type ThrottleOptions } from '../../base/flow/link-limit.js';
import type { ReplicaId } from '../../base/ids.js';
import { type Done, fail, type Outcome, succeed } from '../../base/outcome.js';
import type { Timers } from '../../base/time.js';
import type { ThrottleRequest } from '../core/messages/admin.js';
import type { LinkConnection } from '../core/ports/connections.js';

/** Keeps what operators have set at run time. Both methods throw if the disk fails. */
export interface ThrottleStore {
  load(): readonly ThrottleRequest[];
  save(throttles: readonly ThrottleRequest[]): void;
}

interface LinkLimitsParts {
  readonly self: () => ReplicaId;
  readonly hasHub: boolean;
  /** Null if the replica has no data directory. */
  readonly store: ThrottleStore | null;
  /** A monotonic clock. */
  readonly steady: () => number;
  /** Called after each change of a peer's limit. */
  readonly changed: (peer: ReplicaId, limit: LinkLimit) => void;
}

/** The refusal of a link that this replica has paused. A peer's refusal arrives as a plain error with the same reason. */
export class PausedHere extends BaristaError {}

/** The operator's throttles of a replica's links. They belong to the peer's ID, so they outlast its link and its address. */
export class LinkLimits {
  readonly hub: LinkLimit;
  readonly #parts: LinkLimitsParts;
  readonly #peers = new Map<ReplicaId, LinkLimit>();
  /** The changes at run time. The configured throttles are not stored, so that they end with their option. */
  readonly #stored = new Map<ReplicaId | null, ThrottleOptions>();

  /** `configured` overrides the stored throttles. Throws ERR_OPTION if one is invalid. */
  constructor(parts: LinkLimitsParts, configured: readonly ThrottleRequest[]) {
    this.#parts = parts;
    this.hub = new LinkLimit(parts.steady);
    for (const { peer, ...change } of parts.store?.load() ?? []) {
      this.#stored.set(peer, change);
      this.#set(peer, change);
    }
    for (const { peer, ...change } of configured) {
      const wrong = this.#check(peer, change);
      if (wrong !== null) throw wrong;
      this.#set(peer, change);
    }
  }

  /** The peers whose links are limited or paused. */
  get peers(): readonly ReplicaId[] {
    return [...this.#peers].filter(([, limit]) => limit.isSet).map(([peer]) => peer);
  }

  of(peer: ReplicaId): LinkLimit | undefined {
    return this.#peers.get(peer);
  }

  /** The error for the calls of a paused link; null if it is not paused. */
  refusalOf(peer: ReplicaId): BaristaError | null {
    if (this.#peers.get(peer)?.throttle.paused !== true) return null;
    const self = this.#parts.self();
    const advice = `Resume it at replica ${self}: barista throttle ${peer} --resume.`;
    const message = `replica ${self} has paused its link to replica ${peer}`;
    return new PausedHere('ERR_NOT_LINKED', message, { advice, reason: 'paused' });
  }

  /** Changes the throttle of a peer, or with null of the hub. It takes effect even if a full disk cannot store it. */
  change(peer: ReplicaId | null, change: ThrottleOptions): Outcome<void> {
    const wrong = this.#check(peer, change);
    if (wrong !== null) return fail(wrong);
    this.#set(peer, change);
    const before = this.#stored.get(peer);
    const { bytesPerSecond = before?.bytesPerSecond, paused = before?.paused } = change;
    if (bytesPerSecond == null && paused !== true) this.#stored.delete(peer);
    else this.#stored.set(peer, { bytesPerSecond, paused });
    try {
      this.#parts.store?.save(Array.from(this.#stored, ([peer, throttle]) => ({ peer, ...throttle })));
    } catch (thrown) {
      const error = toBaristaError(thrown, 'ERR_STORAGE');
      return fail(error.told(`the change is in effect, but only until a restart: ${error.message}`));
    }
    return succeed(undefined);
  }

  /** Returns a connection that makes no calls while the link is paused, except for the heartbeat of the pause. */
  pausable<Op>(peer: ReplicaId, connection: LinkConnection<Op>, timers: Timers): LinkConnection<Op> {
    const guarded =
      <Request, Reply>(call: (request: Request, timeoutMs: number, done: Done<Reply>) => void): typeof call =>
      (request, timeoutMs, done) => {
        const refusal = this.refusalOf(peer);
        if (refusal === null) call.call(connection, request, timeoutMs, done);
        else timers.soon(() => done(fail(refusal)));
      };
    const news = guarded(connection.news);
    return {
      pull: guarded(connection.pull),
      news: (notice, timeoutMs, done) =>
        notice.paused === undefined ? news(notice, timeoutMs, done) : connection.news(notice, timeoutMs, done),
      beginImport: guarded(connection.beginImport),
      importBatch: guarded(connection.importBatch),
      close: () => connection.close(),
    };
  }

  #check(peer: ReplicaId | null, change: ThrottleOptions): BaristaError | null {
    if (peer !== null || this.#parts.hasHub) return checkThrottle(change);
    return new BaristaError('ERR_OPTION', 'this replica has no hub to throttle', { advice: 'Name a replica instead.' });
  }

  #set(peer: ReplicaId | null, change: ThrottleOptions): void {
    if (peer === null) return this.hub.set(change);
    const limit = this.#peers.get(peer) ?? new LinkLimit(this.#parts.steady);
    this.#peers.set(peer, limit);
    limit.set(change);
    this.#parts.changed(peer, limit);
  }
}
