import { type Address, formatAddress } from '../base/address.js';
import { BaristaError, toBaristaError } from '../base/errors.js';
import { type ReplicaId, replicaIdOf } from '../base/ids.js';
import { fail, type Outcome, promised, succeed } from '../base/outcome.js';
import { Backoff } from '../base/retry/backoff.js';
import { classifyFailure } from '../base/retry/failures.js';
import {
  expiredError,
  isWholeAndWorking,
  lastErrorOf,
  Routing,
  type RoutingTime,
  waitMsFor,
} from '../base/retry/routing.js';
import type { Status } from '../kv/core/messages/admin.js';
import type { ClusterTerms } from '../kv/core/messages/messages.js';
import type { HoldsReply } from '../kv/core/messages/read.js';
import { VersionVector } from '../kv/core/model/version-vector.js';
import { acceptTimeSpan, type ClockKind } from '../kv/core/time/clock.js';
import type { HttpProxy } from '../net/proxy.js';
import type { SecureDialer } from '../net/secure-dialer.js';
import { ReplicaConnection, type ReplicaConnectionOptions } from '../rpc/client.js';
import { RestoreWatch } from './group/fencing.js';
import { AHEAD_MS_MAX, MEASURE_MS } from './limits.js';
import { onAbort } from './on-abort.js';
import { type Deadline, startStopwatch } from './session/deadline.js';
import { CALLS_MAX, WATCHES_MAX } from './session/limits.js';
import type { Ask, AskOptions, Route } from './session/route.js';
import { tooManyCalls } from './session/too-many-calls.js';
import { hasNotice } from './status-notices.js';

interface PoolOptions {
  readonly addresses: readonly Address[];
  /** Undefined for connections without TLS. */
  readonly secure: SecureDialer | undefined;
  readonly proxy?: HttpProxy | undefined;
  /** The cluster that the replicas must belong to; null adopts that of the first replica to respond. */
  readonly cluster: string | null;
  readonly attemptMs: number;
}

/** Sends each request to the nearest available replica, and fails over to the others. */
export class EndpointPool implements Route {
  readonly endpoints: readonly Endpoint[];
  readonly restores: RestoreWatch | undefined;
  readonly #attemptMs: number;
  /** Callbacks that wake the calls waiting for an available replica. */
  readonly #sleepers = new Set<() => void>();
  #closed = false;
  #isMeasuring = false;
  #retryWindowMs = Number.POSITIVE_INFINITY;
  #cluster: string | null;
  #clock: ClockKind = 'logical';
  #highestAcceptTime = 0;
  readonly #inFlight = { watches: 0, calls: 0 };

  constructor({ addresses, secure, proxy, cluster, attemptMs }: PoolOptions) {
    this.#attemptMs = attemptMs;
    this.#cluster = cluster;
    this.endpoints = addresses.map(
      (address) =>
        new Endpoint(
          // Another replica may serve a call while a lookup is slow.
          { address, secure, proxy, ...(addresses.length > 1 && { awaitsLookups: false }) },
          attemptMs,
          (terms) => this.#onSettings(terms),
          (acceptTime) => this.hear(acceptTime),
          ({ connection }) => {
            if (!this.#closed) this.restores?.refresh(connection);
            this.#wake();
          },
        ),
    );
    if (addresses.length > 1) this.restores = new RestoreWatch(this.endpoints.map(({ connection }) => connection));
  }

  get cluster(): string {
    return this.#cluster ?? '';
  }

  /** The highest plausible accept time reported by any replica. */
  get heard(): number {
    return this.#isPlausible(this.#highestAcceptTime) ? this.#highestAcceptTime : 0;
  }

  hear(acceptTime: number): void {
    if (acceptTime > this.#highestAcceptTime && this.#isPlausible(acceptTime)) this.#highestAcceptTime = acceptTime;
  }

  /**
   * False if it is too far ahead of the local clock, and of some replica. One fast replica must not make the others
   * reject the next write, but the accept times of a whole cluster may be ahead for years.
   */
  #isPlausible(acceptTime: number): boolean {
    const least = acceptTime - acceptTimeSpan('hybrid', AHEAD_MS_MAX);
    if (this.#clock !== 'hybrid' || least <= acceptTimeSpan('hybrid', Date.now())) return true;
    return this.endpoints.every((endpoint) => least <= endpoint.acceptTime);
  }

  /** Resolves when a whole replica has responded, or a partial one and all others have been tried. At the deadline it rejects with the cause. */
  async open(deadline: Deadline): Promise<void> {
    if (!this.#isMeasuring) for (const endpoint of this.endpoints) void endpoint.measure();
    this.#isMeasuring = true;
    while (!this.endpoints.some(({ id }) => id !== null)) {
      // Waiting is pointless if every replica denies access.
      const [refusal] = this.endpoints.map(({ lastError }) => lastError);
      if (refusal != null && this.endpoints.every(({ lastError }) => lastError?.code === 'ERR_DENIED')) throw refusal;
      await this.#awaitOneOf(this.endpoints, 'connect', deadline);
    }

    const isUntried = ({ id, lastError }: Endpoint): boolean => id === null && lastError === null;
    const awaitsWhole = (): boolean =>
      this.#hasPartial && !this.endpoints.some(isWholeAndWorking) && this.endpoints.some(isUntried);
    while (awaitsWhole() && deadline.leftMs > 1) await this.#sleep('connect', deadline, deadline.leftMs - 1);
  }

  get #hasPartial(): boolean {
    return this.endpoints.some(({ isPartial }) => isPartial);
  }

  /** Resolves when every replica has responded or failed permanently. */
  async reachAll(what: string, deadline: Deadline): Promise<void> {
    const mayAnswer = ({ id, lastError }: Endpoint): boolean =>
      id === null && (lastError === null || classifyFailure(lastError.code) !== null);
    for (const endpoint of this.endpoints) {
      while (mayAnswer(endpoint)) await this.#awaitOneOf([endpoint], what, deadline);
    }
  }

  async ask<T>(ask: Ask<T>, options: AskOptions<T>): Promise<T> {
    const [kind, limit] =
      options.isWatch === true ? (['watches', WATCHES_MAX] as const) : (['calls', CALLS_MAX] as const);
    if (this.#inFlight[kind] >= limit) {
      if (kind === 'calls') throw tooManyCalls('this client');
      const advice = 'Close some of them, or watch several keys through a common prefix.';
      throw new BaristaError('ERR_OVERLOADED', `this client already has the maximum of ${limit} open watches`, {
        advice,
      });
    }
    this.#inFlight[kind] += 1;
    const { what, deadline, waitsMs = 0, firstReplica } = options;
    const time = new LiveTime(deadline);
    const isAllowed = firstReplica && (({ connection }: Endpoint): boolean => firstReplica.allows(connection));
    const retryWindowMs = options.isWrite === true ? this.#retryWindowMs : undefined;
    // A partial replica may have accepted the session's writes during an outage, and be unable to pass them on.
    const rules = this.#hasPartial ? { isEnough: isServed, ...options } : options;
    const routing = new Routing<Endpoint, T>(this.endpoints, rules, retryWindowMs, isAllowed);
    try {
      for (let step = routing.round(time); ;) {
        if (step.kind === 'reply') return step.reply;
        if (step.kind === 'fail') throw step.error;
        if (this.#closed) throw closed();
        if (step.kind === 'expired') throw expiredError(what, deadline.timeoutMs, step.cause);
        if (step.kind === 'wait') {
          await this.#sleep(what, deadline, step.ms);
          step = routing.round(time);
          continue;
        }
        const connection = options.isBulk === true ? step.to.bulk : step.to.connection;
        let outcome: Outcome<T>;
        try {
          // The deadline aborts the call but keeps the connection, which is dropped only after the attempt timeout.
          outcome = succeed(await deadline.run<T>(what, (done) => ask(connection, this.#attemptMs + waitsMs, done)));
        } catch (thrown) {
          if (this.#closed) throw closed();
          outcome = fail(toBaristaError(thrown));
        }
        step = routing.after(outcome, time);
      }
    } finally {
      this.#inFlight[kind] -= 1;
    }
  }

  /** Closes all connections. Calls in flight fail with ERR_CLOSED. */
  close(): void {
    this.#closed = true;
    for (const endpoint of this.endpoints) endpoint.close();
    this.#wake();
  }

  /** Waits until one of the endpoints may be available. Rejects if none can be before the deadline. */
  async #awaitOneOf(endpoints: readonly Endpoint[], what: string, deadline: Deadline): Promise<void> {
    const ms = waitMsFor(endpoints, performance.now(), deadline.leftMs);
    if (ms === null)
      throw expiredError(what, deadline.timeoutMs, lastErrorOf(endpoints) ?? lastErrorOf(this.endpoints));
    await this.#sleep(what, deadline, ms);
  }

  /** Waits for `ms`, or until an endpoint has been probed. */
  async #sleep(what: string, deadline: Deadline, ms: number): Promise<void> {
    const paused = deadline.run<void>(what, (done) => {
      if (this.#closed) return done(fail(closed()));
      const wake = (): void => {
        clearTimeout(timer);
        stopListening();
        this.#sleepers.delete(wake);
        done(this.#closed ? fail(closed()) : succeed(undefined));
      };
      const timer = setTimeout(wake, ms);
      const stopListening = onAbort(deadline.signal, wake);
      this.#sleepers.add(wake);
    });
    await paused.catch((thrown: BaristaError) => {
      // At the deadline the caller reports the last failure of an endpoint instead.
      if (thrown.code !== 'ERR_TIMEOUT') throw thrown;
    });
  }

  #wake(): void {
    for (const wake of [...this.#sleepers]) wake();
  }

  #onSettings({ cluster, clock, retryWindowMs }: ClusterTerms): void {
    this.#cluster ??= cluster;
    if (cluster !== this.#cluster) {
      throw new BaristaError('ERR_CLUSTER_MISMATCH', `the replica belongs to cluster ${cluster}, not ${this.#cluster}`);
    }
    this.#clock = clock;
    if (clock === 'hybrid') this.#retryWindowMs = retryWindowMs;
  }
}

/** Reads each clock only when the policy needs it. A call that succeeds at its first attempt needs few readings. */
class LiveTime implements RoutingTime {
  readonly #deadline: Deadline;
  readonly #stopwatch = startStopwatch();

  constructor(deadline: Deadline) {
    this.#deadline = deadline;
  }

  get nowMs(): number {
    return performance.now();
  }

  get leftMs(): number {
    return this.#deadline.leftMs;
  }

  get elapsedMs(): number {
    return this.#stopwatch();
  }
}

function isServed(reply: unknown): boolean {
  return (reply as { readonly kind?: string } | undefined)?.kind !== 'missing';
}

function closed(): BaristaError {
  return new BaristaError('ERR_CLOSED', 'the client was closed', { reason: 'closed-by-caller' });
}

/**
 * If identifying a replica takes this long, that time serves as its first round-trip time, so requests need not wait
 * for a second probe.
 */
const LONG_TRIP_MS = 1_000;

/** The weight of older measurements in the moving average of the round-trip time. */
const SMOOTHING = 0.7;

/** One replica of the pool, with its round-trip time and backoff state. */
class Endpoint {
  readonly address: Address;
  readonly connection: ReplicaConnection;
  /** Carries the content of attachments. Like any connection, it connects at its first call. */
  readonly bulk: ReplicaConnection;
  /** Uses the clock of `performance.now()`. */
  readonly backoff = new Backoff(Math.random);
  /** As of the last measurement. */
  isPartial = false;
  readonly #attemptMs: number;
  readonly #onSettings: (terms: ClusterTerms) => void;
  readonly #onAcceptTime: (acceptTime: number) => void;
  readonly #onMeasured: (endpoint: Endpoint) => void;
  #id: ReplicaId | null = null;
  #clockErrorMs: number | null = null;
  #roundTripMs = Number.POSITIVE_INFINITY;
  /** The last accept time that the replica reported, and `performance.now()` at that moment. */
  #reported: { readonly time: number; readonly at: number } | null = null;
  #timer: NodeJS.Timeout | null = null;
  #closed = false;

  /**
   * `onSettings` throws if the replica belongs to another cluster. `hear` receives the replica's accept time. `onMeasured`
   * is called after each `measure`, successful or not.
   */
  constructor(
    route: ReplicaConnectionOptions,
    attemptMs: number,
    onSettings: (terms: ClusterTerms) => void,
    hear: (acceptTime: number) => void,
    onMeasured: (endpoint: Endpoint) => void,
  ) {
    this.address = route.address;
    this.connection = new ReplicaConnection(route);
    this.bulk = new ReplicaConnection(route);
    this.#attemptMs = attemptMs;
    this.#onSettings = onSettings;
    this.#onAcceptTime = hear;
    this.#onMeasured = onMeasured;
  }

  get name(): string {
    return formatAddress(this.address);
  }

  /** The replica's id; null until it has reported it. No request is sent to it before then. */
  get id(): ReplicaId | null {
    return this.#id;
  }

  /** The round-trip time in milliseconds; infinite until it is measured. */
  get roundTripMs(): number {
    return this.#roundTripMs;
  }

  /** How far this machine's clock was ahead of the replica's agreed time when it first responded; null if it had none. */
  get clockErrorMs(): number | null {
    return this.#clockErrorMs;
  }

  /** An estimate of the replica's hybrid accept time; 0 until it has reported one. */
  get acceptTime(): number {
    const reported = this.#reported;
    if (reported === null) return 0;
    // A replica that has stopped reporting may be off, and its accept time with it.
    return reported.time + acceptTimeSpan('hybrid', Math.min(performance.now() - reported.at, 2 * MEASURE_MS));
  }

  /** The error of the last request; null if that succeeded. */
  get lastError(): BaristaError | null {
    return this.backoff.lastError;
  }

  /** Fetches the replica's id if it is unknown, and measures the round-trip time. Repeats periodically. */
  async measure(): Promise<void> {
    try {
      if (this.#id === null) await this.#identify();
      await this.#measureRoundTrip();
      this.backoff.succeeded();
    } catch (thrown) {
      this.backoff.failed(toBaristaError(thrown), performance.now());
    }
    this.#onMeasured(this);
    if (this.#closed) return;
    const delayMs =
      this.lastError !== null ? this.backoff.untilMs - performance.now() : MEASURE_MS * (0.5 + Math.random());
    this.#timer = setTimeout(() => void this.measure(), Math.max(delayMs, 1)).unref();
  }

  close(): void {
    this.#closed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.connection.close();
    this.bulk.close();
  }

  async #identify(): Promise<void> {
    const startedAt = performance.now();
    const status = await promised<Status>((done) => this.connection.status(this.#attemptMs, done));
    const { origin, terms, seen, clocks } = status;
    this.isPartial = hasNotice(status, 'catching-up');
    this.#onSettings(terms);
    this.#onAcceptTime(seen.highestTime());
    this.#id = replicaIdOf(origin);
    this.#clockErrorMs = clocks?.agreed == null ? null : Date.now() - clocks.agreed;
    const took = performance.now() - startedAt;
    if (took < LONG_TRIP_MS) return;
    this.#roundTripMs = took;
    this.#onMeasured(this);
  }

  /** Measures the round-trip time with a request that has no dependencies. */
  async #measureRoundTrip(): Promise<void> {
    const request = { needs: new VersionVector(), budgetMs: 0 };
    const startedAt = performance.now();
    const { now = 0, isPartial = false } = await promised<HoldsReply>((done) =>
      this.connection.holds(request, this.#attemptMs, done),
    );
    this.isPartial = isPartial;
    const took = performance.now() - startedAt;
    this.#reported = { time: now, at: performance.now() };
    this.#onAcceptTime(now);
    const known = this.#roundTripMs;
    this.#roundTripMs = Number.isFinite(known) ? SMOOTHING * known + (1 - SMOOTHING) * took : took;
  }
}
