import { BaristaError } from '../../base/errors.js';
import { parseLimited } from '../../base/json-scanner.js';
import { type Done, fail, succeed } from '../../base/outcome.js';
import type { Random } from '../../base/random.js';
import { backoffMs } from '../../base/retry/backoff.js';
import type { Cancel, Clock, Timers } from '../../base/time.js';
import { PING_MS, PING_SLOT_MS, REQUESTS_MAX } from '../protocol/limits.js';
import type { Answers, Channel, DeviceMessage, Dial, PushItem, Request, ServerMessage } from '../protocol/messages.js';
import { fromWireError } from '../protocol/values.js';
import { Refusals } from './refusals.js';

/** The pause after all servers have failed. It doubles with each round, and is shortened by up to half at random. */
const RETRY_MS = 500;
const RETRY_MS_MAX = 30_000;
/**
 * How long a reply may take, plus a millisecond for each character sent. It doubles after each timeout, because one
 * large message may fill a slow link.
 */
const REPLY_MS = 15_000;
const REPLY_MS_MAX = 20 * 60_000;
/** How long a reply may take after the application was suspended. */
const PROBE_MS = 5_000;
/**
 * While its token is refused, a device looks for another this often. A slow token function probably uses the network, so
 * the pause is at least this multiple of its time, up to `RETRY_MS_MAX`.
 */
const LOOK_MS = 1_000;
const LOOK_FACTOR = 500;

/** How long a device stays with a server whose first sync is unfinished, before it tries the others again. */
const PARTIAL_MS = 300_000;

/** The messages that a link passes on. */
export type Received = Extract<ServerMessage, { type: 'welcome' | 'state' | 'pushed' | 'pong' }>;

/** One connection, from the moment at which the link wants it. */
export interface Session {
  receive(message: Received): void;
  /** Called once, when the connection has ended. */
  ended(hasFailed: boolean): void;
}

export interface LinkParts {
  readonly servers: readonly string[];
  /** True if the application has no token function. */
  readonly isTokenFixed?: boolean;
  readonly dial: Dial;
  readonly clock: Clock;
  /** The monotonic clock, if there is one. */
  readonly steady?: () => number;
  readonly timers: Timers;
  readonly random: Random;
  /** Starts a session, which sends its hello when it is ready. */
  begin(): Session;
  /** The link's state has changed. */
  changed(): void;
}

interface Asked {
  readonly request: Request;
  readonly done: Done<never>;
}

/** Keeps a connection to one of the servers while it is wanted: failover, backoff, pings and requests. */
export class Link {
  /** The error that ended the last connection; null once a connection works. */
  error: BaristaError | null = null;
  isWelcomed = false;
  /** True if every server has failed since a connection last worked. */
  isDown = false;
  /** True while the application forbids connections. */
  isPaused = false;
  readonly refusals: Refusals;
  /** The servers whose last reply to a push was that their disk is full. */
  readonly fullServers = new Set<string>();
  readonly #parts: LinkParts;
  #lookMs = LOOK_MS;
  /** The token of the hello; null before it. */
  #presented: { readonly token: string | undefined } | null = null;
  #isWanted = false;
  #session: Session | null = null;
  #channel: Channel | null = null;
  #position = 0;
  #failures = 0;
  #replyMs = REPLY_MS;
  #isAwaiting = false;
  /** The pause before the next attempt, the deadline of a reply, or the time until the next ping. */
  #cancel: Cancel | null = null;
  readonly #asked = new Map<number, Asked>();
  readonly #sent = new Set<number>();
  #lastId = 0;
  /** The partial servers that were left in search of a whole one, and the end of the stay with one of them. */
  readonly #passedOver = new Set<string>();
  #cancelStay: Cancel | null = null;

  constructor(parts: LinkParts) {
    this.#parts = parts;
    this.refusals = new Refusals(() => parts.steady?.() ?? parts.clock.now());
  }

  get server(): string {
    const { servers } = this.#parts;
    return servers[this.#position % servers.length] ?? '';
  }

  /** The part of their length that large messages take on the link. */
  get packedRatio(): number {
    return this.#channel?.packedRatio?.() ?? 1;
  }

  /** Without `isWanted`, the link connects only while requests are in flight. */
  want(isWanted: boolean): void {
    this.#isWanted = isWanted;
    this.restart();
  }

  /** Replaces the connection without a pause. */
  restart(): void {
    this.#end();
    const isNeeded = this.#isWanted || this.#asked.size > 0;
    if (this.isPaused) this.#failRequests(pausedError());
    else if (this.#parts.servers.length > 0 && isNeeded) this.#session = this.#parts.begin();
    this.#parts.changed();
  }

  /**
   * Chooses a server that has not just refused this token, which the application took `tookMs` to supply. If there is none,
   * it ends the session without a connection, and returns false.
   */
  choose(token: string | undefined, tookMs: number): boolean {
    const { servers, isTokenFixed } = this.#parts;
    this.#lookMs = isTokenFixed
      ? RETRY_MS_MAX
      : Math.min(Math.max(Math.ceil(LOOK_FACTOR * tookMs), LOOK_MS), RETRY_MS_MAX);
    let waitMs = this.#lookMs;
    for (let left = servers.length; left > 0; left--, this.#position++) {
      waitMs = Math.min(waitMs, this.refusals.waitMs(this.server, token));
      if (waitMs === 0) return true;
    }
    this.#end();
    this.isDown = true;
    this.#arm(Math.ceil(waitMs), () => this.restart());
    this.#failRequests(this.error ?? new BaristaError('ERR_DENIED', 'the token was refused'));
    return false;
  }

  /** Connects now instead of after the pause, or checks the connection. The network may have changed. */
  wake(): void {
    this.refusals.endPause();
    if (this.#session === null) this.restart();
    else if (this.isWelcomed && !this.#isAwaiting) this.send({ type: 'ping' });
  }

  /** Like `wake`, after a suspension. That often ends a connection without notice, so the reply must come quickly. */
  probe(): void {
    // Reads wait for the new attempt.
    if (!this.isPaused) this.isDown = false;
    this.wake();
    if (this.isWelcomed) this.#arm(PROBE_MS, () => this.restart());
  }

  /** Notes that the connection has carried new data, so that the next pause is short. */
  progressed(): void {
    this.#failures = 0;
  }

  /** Like `progressed`, when nothing more is on its way. A large message may otherwise need the long time for a reply. */
  worked(): void {
    this.#failures = 0;
    this.#replyMs = REPLY_MS;
  }

  /** Leaves a server that works for the next one, without a pause. */
  tryNext(): void {
    this.#position += 1;
    this.restart();
  }

  /** Ends the connection, and tries the next server. */
  fail(error: BaristaError): void {
    const { servers, random } = this.#parts;
    const presented = this.isWelcomed ? null : this.#presented;
    const isRefused = presented !== null && error.code === 'ERR_DENIED';
    if (isRefused) this.refusals.refused(this.server, presented.token);
    else if (presented !== null) this.refusals.unreachable(this.server);
    // A connection that had worked ends routinely, for example when its token expires.
    if (this.#failures > 0 || !this.isWelcomed) this.#position += 1;
    this.#end(true);
    this.error = error;
    const round = Math.floor(this.#failures / servers.length);
    this.#failures += 1;
    this.isDown ||= this.#failures >= servers.length;
    const isRoundOver = this.#failures % servers.length === 0;
    const pauseMs = isRoundOver ? backoffMs(RETRY_MS, round, isRefused ? this.#lookMs : RETRY_MS_MAX) : RETRY_MS / 8;
    this.#arm(pauseMs - random.below(Math.ceil(pauseMs / 2)), () => this.restart());
    if (this.isDown) this.#failRequests(error);
    this.#parts.changed();
  }

  /** Sends a message, after connecting if it is the hello. Returns its length. */
  send(message: DeviceMessage<PushItem>): number {
    const session = this.#session;
    this.#channel ??= this.#parts.dial(this.server, {
      message: (text) => session === this.#session && this.#receive(text),
      closed: (error) => session === this.#session && this.fail(error),
    });
    if (message.type === 'hello') this.#presented = { token: message.token };
    const text = JSON.stringify(message);
    this.#channel.send(text);
    if (message.type === 'ack' || message.type === 'ask' || message.type === 'writers') return text.length;
    this.#isAwaiting = true;
    const timeOut = (): void => {
      const error = new BaristaError(
        'ERR_TIMEOUT',
        `${this.server} did not reply for ${this.#replyMs / 1_000} seconds`,
      );
      // A server that never replies may be unreachable, which says nothing about the speed of the link.
      if (this.isWelcomed) this.#replyMs = Math.min(2 * this.#replyMs, REPLY_MS_MAX);
      this.fail(error);
    };
    this.#arm(this.#replyMs + text.length, () => {
      const graceMs = this.#channel?.graceMs?.();
      if (graceMs) this.#arm(graceMs, timeOut);
      else timeOut();
    });
    return text.length;
  }

  /** Sends a request once a server is reachable. It fails when every server has failed. Returns its cancellation. */
  ask<R extends Request>(request: R, done: Done<Answers[R['kind']]>): Cancel {
    const id = ++this.#lastId;
    this.#asked.set(id, { request, done: done as Done<never> });
    if (this.#parts.servers.length === 0) this.#failRequests(new BaristaError('ERR_CONN', 'the device has no server'));
    else if (this.isPaused) this.#failRequests(pausedError());
    else if (this.#session === null && !this.#isWanted) this.restart();
    else this.#sendRequests();
    return () => void this.#asked.delete(id);
  }

  close(error: BaristaError): void {
    this.#isWanted = false;
    this.#end();
    this.#failRequests(error);
  }

  #receive(text: string): void {
    let message: ServerMessage;
    try {
      message = parseLimited(text) as ServerMessage;
      if (typeof message.type !== 'string') throw new TypeError();
    } catch {
      const advice = 'Check that the address is the web port of a Barista server.';
      return this.fail(new BaristaError('ERR_PROTOCOL', `${this.server} sent an invalid message`, { advice }));
    }
    this.#isAwaiting = false;
    this.#arm(PING_MS - (this.#parts.clock.now() % PING_SLOT_MS), () => this.send({ type: 'ping' }));
    if (message.type === 'error') return this.fail(fromWireError(message.error));
    if (message.type === 'answer') return this.#answered(message);
    if (message.type === 'welcome') {
      this.refusals.accepted(this.server);
      if (message.partial === true && this.#passesOver()) return this.#moveOn();
      if (message.partial !== true && message.coverage !== 'behind') this.#passedOver.clear();
      this.isWelcomed = true;
      this.isDown = false;
      this.error = null;
      this.#sendRequests();
    }
    this.#session?.receive(message);
  }

  /** True if the partial server should be left. Once the search has led back to it, no whole one can be reached. */
  #passesOver(): boolean {
    const { servers, timers } = this.#parts;
    if (servers.length < 2) return false;
    if (!this.#passedOver.has(this.server)) return true;
    this.#cancelStay ??= timers.after(PARTIAL_MS, () => {
      this.#passedOver.clear();
      this.#moveOn();
    });
    return false;
  }

  #moveOn(): void {
    this.#passedOver.add(this.server);
    this.tryNext();
  }

  #answered({ id, value, error }: Extract<ServerMessage, { type: 'answer' }>): void {
    const asked = this.#asked.get(id);
    this.#asked.delete(id);
    this.#sent.delete(id);
    asked?.done(error === undefined ? succeed(value as never) : fail(fromWireError(error)));
    if (this.#asked.size === 0 && !this.#isWanted) this.restart();
    else this.#sendRequests();
  }

  #sendRequests(): void {
    if (!this.isWelcomed) return;
    for (const [id, { request }] of this.#asked) {
      if (this.#sent.has(id) || this.#sent.size >= REQUESTS_MAX) continue;
      this.#sent.add(id);
      this.send({ type: 'ask', id, request });
    }
  }

  #failRequests(error: BaristaError): void {
    const asked = [...this.#asked.values()];
    this.#asked.clear();
    for (const { done } of asked) done(fail(error));
  }

  #arm(ms: number, run: () => void): void {
    this.#cancel?.();
    this.#cancel = this.#parts.timers.after(ms, run);
  }

  #end(hasFailed = false): void {
    const session = this.#session;
    const channel = this.#channel;
    this.#cancel?.();
    this.#cancelStay?.();
    this.#cancelStay = null;
    this.#session = null;
    this.#channel = null;
    this.#presented = null;
    this.#cancel = null;
    this.isWelcomed = false;
    this.#isAwaiting = false;
    this.#sent.clear();
    channel?.close();
    session?.ended(hasFailed);
  }
}

function pausedError(): BaristaError {
  return new BaristaError('ERR_CONN', 'the device is paused', { advice: 'Call device.resume().' });
}
