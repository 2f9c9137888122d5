import { type Done, succeed } from '../../base/outcome.js';
import type { GroupStatus } from '../../group/host/calls.js';
import { Deadline } from '../session/deadline.js';
import type { Ask, Route } from '../session/route.js';

/** After this many milliseconds without a reply, a write first asks a member for its index. */
const RECENT_MS = 5_000;
/** The most milliseconds that it waits for that. */
const FETCH_MS = 5_000;

/**
 * The latest committed index of a group that a client knows, which its writes send as `since`. Any index is safe. A recent
 * one lets a busy group prove that a write whose first attempt was lost has not been executed.
 */
export class LogPosition {
  #index = 0;
  #seenAt = Number.NEGATIVE_INFINITY;
  readonly #route: Route | null;
  /** The writes that wait for the index, in the order of their calls; null if it is not being fetched. */
  #waiting: Done<void>[] | null = null;

  /** Without a route, the index comes only from replies. */
  constructor(route: Route | null = null) {
    this.#route = route;
  }

  get index(): number {
    return this.#index;
  }

  /** Takes the index of a reply; 0 if it has none. */
  observe(index: number): void {
    if (index > 0 && index >= this.#index) this.reset(index);
  }

  /** Takes the leader's index, which is lower than before if a rescue has lost entries. */
  reset(index: number): void {
    this.#index = index;
    this.#seenAt = Date.now();
  }

  /** Returns a promise that a write must await before it reads `index`; null if the index is recent. */
  refresh(what: string, deadline: Deadline): Promise<void> | null {
    // The wall clock also counts the time in which the machine slept.
    const isRecent = Math.abs(Date.now() - this.#seenAt) < RECENT_MS;
    const route = this.#route;
    if (route === null || (isRecent && this.#waiting === null)) return null;
    if (this.#waiting === null) void this.#fetch(route, what, Math.min(FETCH_MS, deadline.leftMs / 2));
    const waiting = this.#waiting ?? [];
    this.#waiting = waiting;
    return deadline.run<void>(what, (done) => void waiting.push(done));
  }

  async #fetch(route: Route, what: string, withinMs: number): Promise<void> {
    const ask: Ask<GroupStatus> = (connection, timeoutMs, done) =>
      connection.call('groupState', undefined, timeoutMs, done);
    try {
      const deadline = new Deadline(Math.max(Math.ceil(withinMs), 1), undefined);
      this.observe((await route.ask(ask, { what, deadline, isEnough: ({ id }) => id !== null })).applied);
    } catch {
      // The writes use the old index, and report their own errors.
    }
    // In a turn of their own, no later write can overtake those that waited.
    setImmediate(() => {
      const waiting = this.#waiting ?? [];
      this.#waiting = null;
      for (const done of waiting) done(succeed(undefined));
    });
  }
}
