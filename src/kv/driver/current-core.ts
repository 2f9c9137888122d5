import type { PullRequest } from '../core/messages/messages.js';
import type { DriverContext } from './context.js';
import type { Core } from './watch-handler.js';

interface CurrentCoreParts extends Pick<DriverContext, 'clock'> {
  readonly open: () => Core;
  /** Called with each core but the first. */
  readonly reopened: (core: Core) => void;
}

/**
 * Holds the core, which a rollback or a new incarnation replaces. That can happen during any call that answers or
 * flushes, so callers read `replica` again for each step.
 */
export class CurrentCore {
  #replica: Core;
  readonly #parts: CurrentCoreParts;
  /** The pull requests of the current core. Batches that answer requests of an earlier core are dropped. */
  #requests = new WeakSet<PullRequest>();

  constructor(parts: CurrentCoreParts) {
    this.#parts = parts;
    this.#replica = parts.open();
  }

  get replica(): Core {
    return this.#replica;
  }

  /** Opens a new core on the data in the storage. */
  reopen(): void {
    const { open, clock, reopened } = this.#parts;
    const { accepted } = this.#replica.restrictions;
    this.#replica = open();
    // An accepted pull may force a new incarnation, which reopens the core. The acceptance must survive that.
    for (const peer of accepted) this.#replica.restrictions.acceptFrom(peer, clock.now());
    reopened(this.#replica);
  }

  addRequest(request: PullRequest): void {
    this.#requests.add(request);
  }

  /** True if the current core made the request, so that it may take the reply. */
  hasRequest(request: PullRequest): boolean {
    return this.#requests.has(request);
  }

  /** Invalidates the replies to all requests so far, because the core is about to be replaced. */
  forgetRequests(): void {
    this.#requests = new WeakSet();
  }
}
