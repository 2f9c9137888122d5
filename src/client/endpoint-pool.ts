import { type Address, nameAddress } from '../base/address.js';
import { BaristaError, toBaristaError } from '../base/errors.js';
import { givenNameOf, type ReplicaId, replicaIdOf } from '../base/ids.js';
import { fail, promised, succeed } from '../base/outcome.js';
import type { Status } from '../bayou/admin-messages.js';
import type { ClusterTerms } from '../bayou/messages.js';
import type { HoldsReply } from '../bayou/read-messages.js';
import { acceptTimeSpan, type ClockKind, VersionVector } from '../bayou/write.js';
import { ReplicaConnection } from '../rpc/client.js';
import type { SecureDialer } from '../rpc/secure-dialer.js';
import { type Deadline, startStopwatch } from '../session/arguments.js';
import { CALLS_MAX, WATCHES_MAX } from '../session/limits.js';
import type { Ask, AskOptions, Pin, Route } from '../session/route.js';
import { tooManyCalls } from '../session/too-many-calls.js';
import { AHEAD_MS_MAX, BACKOFF_MS, BACKOFF_MS_MAX, MEASURE_MS } from './limits.js';
import { courseAfter } from './next-replica.js';

/** The result of asking each replica once. */
type Round<T> = { readonly reply: T } | { readonly error: BaristaError | null };

interface PoolOptions {
  readonly addresses: readonly Address[];
  /** Secures the connections with TLS; undefined: plain text. */
  readonly secure: SecureDialer | undefined;
  /** The cluster that the replicas must belong to; null: that of the first replica that answers. */
  readonly cluster: string | null;
  readonly attemptMs: number;
}

/** Sends requests over the wire: to the nearest replica that answers, then to the others. */
export class EndpointPool implements Route {
  readonly endpoints: readonly Endpoint[];
  readonly #attemptMs: number;
  /** Wakes the calls that wait until a replica may be asked. */
  readonly #sleepers = new Set<() => void>();
  #closed = false;
  #retryWindowMs = Number.POSITIVE_INFINITY;
  #cluster: string | null;
  #clock: ClockKind = 'logical';
  #heard = 0;
  /** Counts the requests in progress: watches, and other calls. */
  readonly #underWay = { watches: 0, calls: 0 };

  constructor({ addresses, secure, cluster, attemptMs }: PoolOptions) {
    this.#attemptMs = attemptMs;
    this.#cluster = cluster;
    this.endpoints = addresses.map(
      (address) =>
        new Endpoint(
          address,
          secure,
          attemptMs,
          (terms) => this.#learn(terms),
          (acceptTime) => this.hear(acceptTime),
          () => this.#wake(),
        ),
    );
  }

  get cluster(): string {
    return this.#cluster ?? '';
  }

  /**
   * The highest accept time that a replica told. With the hybrid clock it is ignored if it is too far ahead of this
   * process's clock, so that one replica whose clock is ahead does not make the others refuse the next write.
   */
  get heard(): number {
    const latest = this.#clock === 'hybrid' ? acceptTimeSpan('hybrid', Date.now() + AHEAD_MS_MAX) : this.#heard;
    return this.#heard <= latest ? this.#heard : 0;
  }

  hear(acceptTime: number): void {
    this.#heard = Math.max(this.#heard, acceptTime);
  }

  /** Resolves when a replica has answered. Rejects at the deadline with the reason why none does. */
  async open(deadline: Deadline): Promise<void> {
    for (const endpoint of this.endpoints) void endpoint.measure();
    while (!this.endpoints.some(({ id }) => id !== null)) {
      // To wait is of no use where every replica refuses the caller.
      const [refusal] = this.endpoints.map(({ lastError }) => lastError);
      if (refusal != null && this.endpoints.every(({ lastError }) => lastError?.code === 'ERR_DENIED')) throw refusal;
      await this.#pause('connect', deadline, null);
    }
  }

  /** Resolves when every replica has answered, or has refused in a way that will not pass. */
  async reachAll(what: string, deadline: Deadline): Promise<void> {
    const mayAnswer = ({ id, lastError }: Endpoint): boolean =>
      id === null && (lastError === null || courseAfter(lastError.code) !== null);
    for (const endpoint of this.endpoints) {
      while (mayAnswer(endpoint)) await this.#pause(what, deadline, endpoint.lastError, endpoint);
    }
  }

  async ask<T>(ask: Ask<T>, options: AskOptions<T>): Promise<T> {
    const [kind, most] =
      options.isWatch === true ? (['watches', WATCHES_MAX] as const) : (['calls', CALLS_MAX] as const);
    if (this.#underWay[kind] >= most) {
      if (kind === 'calls') throw tooManyCalls('this client');
      const advice = 'End some of them, or watch several keys by a prefix that they share.';
      throw new BaristaError('ERR_OVERLOADED', `${most} watches of this client are under way`, { advice });
    }
    this.#underWay[kind] += 1;
    // After the retry window replicas may have forgotten the first attempt, and the write would take effect twice.
    const passedMs = startStopwatch();
    const isTooLate = (): boolean => options.isWrite === true && passedMs() >= this.#retryWindowMs;
    try {
      for (let error: BaristaError | null = null; ; ) {
        const round: Round<T> = await this.#askEach(ask, options, isTooLate, error);
        if ('reply' in round) return round.reply;
        error = round.error;
        if (isTooLate()) throw failed(options.what, options.deadline, error);
        await this.#pause(options.what, options.deadline, error, options.pin?.to);
      }
    } finally {
      this.#underWay[kind] -= 1;
    }
  }

  /** Closes all connections. Calls in progress fail with ERR_CLOSED. */
  close(): void {
    this.#closed = true;
    for (const endpoint of this.endpoints) endpoint.close();
    this.#wake();
  }

  /**
   * Asks each replica that may be asked now: the one named `first`, then the nearest. Answers with the first reply that is
   * enough, else with the last reply, else with the error.
   */
  async #askEach<T>(
    ask: Ask<T>,
    { what, deadline, waitsMs = 0, isEnough, pin, first = null }: AskOptions<T>,
    isTooLate: () => boolean,
    before: BaristaError | null,
  ): Promise<Round<T>> {
    let lacking: { readonly reply: T; readonly from: object } | null = null;
    let unable: BaristaError | null = null;
    let error = before;
    for (const endpoint of this.#awake(first, pin?.works)) {
      if (pin !== undefined && pin.to !== null && pin.to !== endpoint) continue;
      if (this.#closed) throw closed();
      if (deadline.leftMs <= 0 || (error !== null && isTooLate())) break;
      try {
        // The deadline ends the call but not the connection. The connection is given up after a silence as long as an
        // attempt.
        const silenceMs = this.#attemptMs + waitsMs;
        const reply = await deadline.run<T>(what, (done) => ask(endpoint.connection, silenceMs, done));
        endpoint.served();
        if (isEnough?.(reply) !== false) {
          if (pin !== undefined) pin.to = endpoint;
          return { reply };
        }
        lacking = { reply, from: endpoint };
      } catch (thrown) {
        const failure = toBaristaError(thrown);
        const course = courseAfter(failure.code);
        if (course === null) throw failure;
        if (course === 'unable') {
          unable = failure;
          continue;
        }
        if (this.#closed) throw closed();
        // A timeout at the caller's own deadline says nothing about the replica, and must not hide an earlier reason.
        if (failure.code === 'ERR_TIMEOUT' && deadline.leftMs <= 0) {
          error ??= failure;
          continue;
        }
        error = failure;
        endpoint.failed(failure);
      }
    }
    if (lacking === null && unable !== null) throw unable;
    if (lacking !== null && pin !== undefined) pin.to = lacking.from;
    return lacking ?? { error };
  }

  #awake(first: string | null, works: Pin['works']): readonly Endpoint[] {
    const now = performance.now();
    const distance = (endpoint: Endpoint): number => {
      const { id, roundTripMs } = endpoint;
      return endpoint === works || (first !== null && id !== null && givenNameOf(id) === first) ? -1 : roundTripMs;
    };
    return this.endpoints
      .filter(({ id, asleepUntil }) => id !== null && asleepUntil <= now)
      .sort((a, b) => distance(a) - distance(b));
  }

  /**
   * Waits until a replica may be asked again. Rejects as soon as it is clear that none may before the deadline, with
   * `error` or else the last error of any replica.
   */
  async #pause(what: string, deadline: Deadline, error: BaristaError | null, pinnedTo?: object | null): Promise<void> {
    const candidates = this.endpoints.filter((endpoint) => pinnedTo == null || endpoint === pinnedTo);
    const known = candidates.filter(({ id }) => id !== null);
    const delayMs = Math.max(Math.min(...known.map(({ asleepUntil }) => asleepUntil)) - performance.now(), 1);
    // A replica that has not yet said who it is may answer at any time.
    const isInVain = known.length === candidates.length && delayMs >= deadline.leftMs;
    const leftMs = deadline.leftMs - 1;
    const inVain = (): BaristaError => failed(what, deadline, error ?? this.#latestError());
    if (isInVain || leftMs <= 0) throw inVain();
    const paused = deadline.run<void>(what, (done) => {
      if (this.#closed) return done(fail(closed()));
      const wake = (): void => {
        clearTimeout(timer);
        deadline.signal?.removeEventListener('abort', wake);
        this.#sleepers.delete(wake);
        done(this.#closed ? fail(closed()) : succeed(undefined));
      };
      const timer = setTimeout(wake, Math.min(delayMs, leftMs));
      deadline.signal?.addEventListener('abort', wake);
      this.#sleepers.add(wake);
    });
    await paused.catch((thrown: BaristaError) => {
      throw thrown.code === 'ERR_TIMEOUT' ? inVain() : thrown;
    });
  }

  #wake(): void {
    for (const wake of [...this.#sleepers]) wake();
  }

  #latestError(): BaristaError | null {
    return this.endpoints.findLast(({ lastError }) => lastError !== null)?.lastError ?? null;
  }

  #learn({ cluster, clock, retryWindowMs }: ClusterTerms): void {
    this.#cluster ??= cluster;
    if (cluster !== this.#cluster) {
      throw new BaristaError('ERR_CLUSTER_MISMATCH', `the replica is of cluster ${cluster}, not ${this.#cluster}`);
    }
    this.#clock = clock;
    if (clock === 'hybrid') this.#retryWindowMs = retryWindowMs;
  }
}

function failed(what: string, deadline: Deadline, cause: BaristaError | null): BaristaError {
  const message = `${what}: no replica served it within ${deadline.timeoutMs} ms`;
  if (cause === null) return new BaristaError('ERR_TIMEOUT', message);
  return BaristaError.of(cause.code, `${message}: ${cause.message}`, { cause, reason: cause.reason });
}

function closed(): BaristaError {
  return new BaristaError('ERR_CLOSED', 'the client was closed');
}

/**
 * If a replica takes this long to say who it is, that counts as its first round trip time, and requests may go to it at
 * once.
 */
const LONG_TRIP_MS = 1_000;

/** The weight of the older measurements in the moving average of the round trip time. */
const KEPT = 0.7;

/** One replica that a client may ask: its round trip time, and whether to ask it now. */
class Endpoint {
  readonly address: Address;
  readonly connection: ReplicaConnection;
  readonly #attemptMs: number;
  readonly #learn: (terms: ClusterTerms) => void;
  readonly #hear: (acceptTime: number) => void;
  readonly #onMeasured: () => void;
  #id: ReplicaId | null = null;
  #roundTripMs = Number.POSITIVE_INFINITY;
  #failures = 0;
  #asleepUntil = 0;
  #lastError: BaristaError | null = null;
  #timer: NodeJS.Timeout | null = null;
  #closed = false;

  /**
   * `learn` throws if the replica belongs to another cluster. `hear` receives the replica's accept time. `onMeasured`
   * is called after each `measure`, successful or not.
   */
  constructor(
    address: Address,
    secure: SecureDialer | undefined,
    attemptMs: number,
    learn: (terms: ClusterTerms) => void,
    hear: (acceptTime: number) => void,
    onMeasured: () => void,
  ) {
    this.address = address;
    this.connection = new ReplicaConnection({ address, secure });
    this.#attemptMs = attemptMs;
    this.#learn = learn;
    this.#hear = hear;
    this.#onMeasured = onMeasured;
  }

  get name(): string {
    return nameAddress(this.address);
  }

  /** The replica's id; null until it has told it. Before that no request goes to it. */
  get id(): ReplicaId | null {
    return this.#id;
  }

  /** The round trip time in milliseconds; infinite until it was measured. */
  get roundTripMs(): number {
    return this.#roundTripMs;
  }

  /** The error of the last request; null if that succeeded. */
  get lastError(): BaristaError | null {
    return this.#lastError;
  }

  /** The time from which the replica may be asked again, on the clock of `performance.now()`. */
  get asleepUntil(): number {
    return this.#asleepUntil;
  }

  /**
   * Asks the replica for its id, if that is not known, and measures the round trip time. Repeats this from time to
   * time.
   */
  async measure(): Promise<void> {
    try {
      if (this.#id === null) await this.#identify();
      await this.#time();
      this.served();
    } catch (thrown) {
      this.failed(toBaristaError(thrown));
    }
    this.#onMeasured();
    if (this.#closed) return;
    const delayMs = this.#failures > 0 ? this.#asleepUntil - performance.now() : MEASURE_MS * (0.5 + Math.random());
    this.#timer = setTimeout(() => void this.measure(), Math.max(delayMs, 1)).unref();
  }

  /** Records that the replica answered. */
  served(): void {
    this.#failures = 0;
    this.#asleepUntil = 0;
    this.#lastError = null;
  }

  /**
   * Records a failure. The replica is not asked for a random time that grows with each failure, so that many clients do
   * not return at once.
   */
  failed(error: BaristaError): void {
    this.#lastError = error;
    // Calls that fail together, such as with their shared connection, count as one failure.
    if (this.#asleepUntil > performance.now()) return;
    const delayMs = Math.min(BACKOFF_MS * 2 ** this.#failures, BACKOFF_MS_MAX);
    this.#failures += 1;
    this.#asleepUntil = performance.now() + delayMs * (0.5 + Math.random() / 2);
  }

  close(): void {
    this.#closed = true;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.connection.close();
  }

  async #identify(): Promise<void> {
    const begun = performance.now();
    const { origin, terms, seen } = await promised<Status>((done) => this.connection.status(this.#attemptMs, done));
    this.#learn(terms);
    this.#hear(seen.highestTime());
    this.#id = replicaIdOf(origin);
    const took = performance.now() - begun;
    if (took < LONG_TRIP_MS) return;
    this.#roundTripMs = took;
    this.#onMeasured();
  }

  /** Measures the round trip time with a request that needs nothing. */
  async #time(): Promise<void> {
    const request = { needs: new VersionVector(), budgetMs: 0 };
    const begun = performance.now();
    const { now = 0 } = await promised<HoldsReply>((done) => this.connection.holds(request, this.#attemptMs, done));
    const took = performance.now() - begun;
    this.#hear(now);
    const known = this.#roundTripMs;
    this.#roundTripMs = Number.isFinite(known) ? KEPT * known + (1 - KEPT) * took : took;
  }
}
