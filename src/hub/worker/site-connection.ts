import type { WebSocket } from 'ws';
import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import { monotonicMs } from '../../net/system.js';
import type { Engine, Row, Site } from '../engine.js';
import { MESSAGE_BYTES_MAX, RECHECK_MS, WORKER_HELD_BYTES_MAX } from '../limits.js';
import {
  decodeMessage,
  encodeMessage,
  failureOf,
  type Message,
  malformed,
  type Replies,
  type Request,
  type Response,
  requestOf,
} from '../protocol.js';
import { type Claim, provenSite } from './credentials.js';

/** The counters of a worker. */
export interface Tally {
  rows: number;
  feedEntries: number;
  /** The size of the requests in progress. */
  heldBytes: number;
  /** Completed calls, by name and then by outcome: `ok`, `stale` or an error code. */
  readonly calls: Map<string, Map<string, number>>;
}

/** What the connections of a worker share. */
export interface Shared {
  readonly engine: Engine;
  readonly log: Log;
  readonly tally: Tally;
  /** The heads of the feeds at the last poll. */
  heads: ReadonlyMap<string, number>;
}

export function countCall({ calls }: Tally, call: string, outcome: string): void {
  const outcomes = calls.get(call) ?? new Map<string, number>();
  calls.set(call, outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1));
}

/** Answers the calls of one authenticated replica. */
export class SiteConnection {
  readonly #socket: WebSocket;
  readonly #claim: Claim;
  readonly #shared: Shared;
  #feeds: readonly string[];
  #checkedAt = monotonicMs();
  #isBusy = false;
  #isWoken = false;

  constructor(socket: WebSocket, claim: Claim, site: Site, shared: Shared) {
    this.#socket = socket;
    this.#claim = claim;
    this.#shared = shared;
    this.#feeds = site.feeds;
    socket.on('message', (bytes: Buffer) => void this.#receive(bytes));
  }

  /** Notifies the site if it follows one of these feeds, once until it asks for its state. */
  wake(grown: ReadonlySet<string>): void {
    if (this.#isWoken || !this.#feeds.some((feed) => grown.has(feed))) return;
    this.#isWoken = true;
    this.#socket.send(encodeMessage({ wake: true }));
  }

  async #receive(bytes: Buffer): Promise<void> {
    // A site makes one call at a time, and reads each response.
    if (this.#isBusy || this.#socket.bufferedAmount > MESSAGE_BYTES_MAX) return this.#socket.terminate();
    this.#isBusy = true;
    const { tally, log } = this.#shared;
    let [call, held] = ['unknown', 0];
    let response: Message<Response>;
    try {
      const message = decodeMessage(bytes);
      const request = requestOf(message);
      call = request.call;
      if (tally.heldBytes + message.size > WORKER_HELD_BYTES_MAX) throw overloaded();
      held = message.size;
      tally.heldBytes += held;
      const { head: reply, rows } = await this.#answer(request, message.rows);
      response = { head: { reply }, rows };
      countCall(tally, call, 'isCommitted' in reply && !reply.isCommitted ? 'stale' : 'ok');
    } catch (thrown) {
      const error = toBaristaError(thrown);
      response = { head: { error: failureOf(error) }, rows: [] };
      countCall(tally, call, error.code);
      log.debug?.({ site: this.#claim.site, code: error.code }, error.message);
      if (error.code === 'ERR_DENIED' || error.code === 'ERR_PROTOCOL') setImmediate(() => this.#socket.close());
    }
    tally.heldBytes -= held;
    this.#isBusy = false;
    this.#socket.send(encodeMessage(response.head, response.rows));
  }

  async #answer(request: Request, rows: readonly Row[]): Promise<Message<Replies[keyof Replies]>> {
    const { engine, tally } = this.#shared;
    const { site } = this.#claim;
    if (request.call === 'state') {
      this.#isWoken = false;
      const { position } = this.#check(
        await (request.report === null ? engine.site(site) : engine.report(site, request.report)),
      );
      const heads = this.#feeds.map((feed) => [feed, this.#shared.heads.get(feed) ?? 0] as const);
      return { head: { position, heads }, rows: [] };
    }
    if (monotonicMs() - this.#checkedAt > RECHECK_MS) this.#check(await engine.site(site));
    switch (request.call) {
      case 'commit': {
        const isCommitted = await engine.commit(site, { ...request, rows });
        if (isCommitted) tally.rows += rows.length;
        return { head: { isCommitted }, rows: [] };
      }
      case 'sweep':
        return { head: { next: await engine.sweep(site, request.after) }, rows: [] };
      case 'feed': {
        if (!this.#feeds.includes(request.feed))
          throw malformed(`site ${site} does not follow the feed ${request.feed}`);
        const entries = await engine.feed(request.feed, request.after);
        tally.feedEntries += entries.length;
        return {
          head: { seqs: entries.map(({ seq }) => seq) },
          rows: entries.map(({ key, value }) => ({ key, value, stamp: '', expires: null })),
        };
      }
    }
  }

  /** Checks the credentials again, so that a revocation ends open connections too. */
  #check(stored: Site | null): Site {
    const site = provenSite(this.#claim, stored, Date.now());
    this.#feeds = site.feeds;
    this.#checkedAt = monotonicMs();
    return site;
  }
}

function overloaded(): BaristaError {
  const advice = 'The site retries automatically. If this persists, the database is too slow for the load.';
  return new BaristaError('ERR_OVERLOADED', 'too many pages are waiting for the database', { advice });
}
