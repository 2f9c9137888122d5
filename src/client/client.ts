import { checkKey } from '../base/checks.js';
import { BaristaError } from '../base/errors.js';
import { compareIds, type ReplicaId } from '../base/ids.js';
import { RETRY_WINDOW_MS_DEFAULT } from '../base/limits.js';
import { type Done, fail, promised, succeed } from '../base/outcome.js';
import { type CallTime, Failover, type FailoverStep, UNTIMED } from '../base/retry/failover.js';
import type { Submission } from '../kv/core/messages/calls.js';
import { checksOf } from '../kv/core/messages/calls.js';
import type { BatchCheck, BatchPart, ReadReply, WriteReply } from '../kv/core/messages/messages.js';
import type { ReadManyReply } from '../kv/core/messages/read.js';
import { type AcceptStamp, hasSameStamp } from '../kv/core/model/write.js';
import type { ClientConnection } from '../kv/core/ports/connections.js';
import type { Session } from '../kv/core/sessions/session.js';
import { checkOperation, type KvOperation } from '../kv/machine/kv.js';
import { checkParts, excessOfChecks } from '../kv/machine/kv-batch.js';
import { describeMismatch, mayMismatch } from '../kv/machine/type-mismatch.js';
import { trackGet, trackGetMany, trackWrite } from './session/bookkeeping.js';
import type { RetryAt } from './session/calls.js';
import { startStopwatch } from './session/deadline.js';
import { FirstReplica, type Identifiable } from './session/first-replica.js';

type Connection = ClientConnection<KvOperation, Uint8Array> & Identifiable;

/** Limits how long a write may be retried. `startStopwatch` measures that time in milliseconds. */
export interface RetryLimit {
  readonly retryWindowMs: number;
  readonly startStopwatch: () => () => number;
}

const RETRY_LIMIT: RetryLimit = { retryWindowMs: RETRY_WINDOW_MS_DEFAULT, startStopwatch };

interface Endpoint {
  readonly id: ReplicaId;
  readonly connection: Connection;
}

/**
 * One session over a set of attached replicas. It tries them in id order and returns the first reply that satisfies the
 * session. It returns `missing` (ERR_DEP) only if every responding replica is missing a write that the session needs.
 * If no replica is reachable it rejects with ERR_CONN; a write may still have taken effect.
 */
export class Client {
  readonly session: Session<KvOperation>;
  retryAt: RetryAt = 'any-replica';
  readonly #timeoutMs: number;
  readonly #retryLimit: RetryLimit;
  readonly #endpoints: Endpoint[] = [];

  constructor(session: Session<KvOperation>, timeoutMs: number, retryLimit: RetryLimit = RETRY_LIMIT) {
    this.session = session;
    this.#timeoutMs = timeoutMs;
    this.#retryLimit = retryLimit;
  }

  /** Attaches a replica, and closes any previous connection to it. */
  attach(id: ReplicaId, connection: Connection): void {
    this.detach(id);
    this.#endpoints.push({ id, connection });
    this.#endpoints.sort((a, b) => compareIds(a.id, b.id));
  }

  /** Closes the connection to a replica. Idempotent. */
  detach(id: ReplicaId): void {
    const at = this.#endpoints.findIndex((endpoint) => endpoint.id === id);
    if (at >= 0) this.#endpoints.splice(at, 1)[0]?.connection.close();
  }

  close(): void {
    for (const { connection } of this.#endpoints.splice(0)) connection.close();
  }

  put(key: string, value: Uint8Array): Promise<WriteReply> {
    return promised((done) => this.write(key, { kind: 'put', value }, done));
  }

  delete(key: string): Promise<WriteReply> {
    return promised((done) => this.write(key, { kind: 'delete' }, done));
  }

  /**
   * Adds `by`, a safe integer, to a decimal number. Has no effect if the value is not a number, or the sum is not a
   * safe integer.
   */
  increment(key: string, by: number): Promise<WriteReply> {
    return promised((done) => this.write(key, { kind: 'increment', by }, done));
  }

  /** Appends bytes to the value. Has no effect if the value would become too long. */
  append(key: string, bytes: Uint8Array): Promise<WriteReply> {
    return promised((done) => this.write(key, { kind: 'append', bytes }, done));
  }

  /** Adds a member to a set, which is stored as a JSON array of strings sorted by code point. */
  setAdd(key: string, member: string): Promise<WriteReply> {
    return promised((done) => this.write(key, { kind: 'setAdd', member }, done));
  }

  setRemove(key: string, member: string): Promise<WriteReply> {
    return promised((done) => this.write(key, { kind: 'setRemove', member }, done));
  }

  /** Takes effect only if the key is absent. The write is accepted in any case. */
  putIfAbsent(key: string, value: Uint8Array): Promise<WriteReply> {
    return promised((done) => this.write(key, { kind: 'putIfAbsent', value }, done));
  }

  get(key: string): Promise<ReadReply<Uint8Array>> {
    return promised((done) => this.read(key, done));
  }

  write(key: string, operation: KvOperation, done: Done<WriteReply>): void {
    const wrong = checkKey(key) ?? checkOperation(operation);
    if (wrong !== null) return done(fail(wrong));
    this.#submit(this.session.write(key, operation), done);
  }

  /**
   * Explains why an operation accepted under `stamp` had no effect; null if it had one, or if that is unknown. This
   * read is not recorded in the session.
   */
  explainNoEffect(key: string, operation: KvOperation, stamp: AcceptStamp, done: Done<string | null>): void {
    if (!mayMismatch(operation)) return done(succeed(null));
    const request = this.session.read(key);
    this.#tryEach<ReadReply<Uint8Array>>(
      (connection, answer) => connection.read(request, this.#timeoutMs, answer),
      (outcome) => {
        if (!outcome.ok || outcome.value.kind === 'missing') return done(succeed(null));
        const found = outcome.value.kind === 'found' ? outcome.value : null;
        // The operation was the last to change the value.
        if (found !== null && hasSameStamp(found.stamp, stamp)) return done(succeed(null));
        done(succeed(describeMismatch(operation, found?.value)));
      },
    );
  }

  /** Writes several keys as one atomic write. Fails with ERR_NODE unless all `checks` hold at the accepting replica. */
  batch(parts: readonly BatchPart<KvOperation>[], done: Done<WriteReply>, checks: readonly BatchCheck[] = []): void {
    for (const { key, operation } of parts) {
      const wrong = checkKey(key) ?? checkOperation(operation);
      if (wrong !== null) return done(fail(wrong));
    }
    const wrong =
      checks.map(({ key }) => checkKey(key)).find((error) => error !== null) ??
      checkParts(parts) ??
      excessOfChecks(checks);
    if (wrong !== null) return done(fail(wrong));
    this.#submit(this.session.checkedBatch(parts, checks), done);
  }

  #submit(request: Submission<KvOperation>, done: Done<WriteReply>): void {
    this.#send(request, recording(trackWrite(this.session, request), done));
  }

  #send(request: Submission<KvOperation>, done: Done<WriteReply>): void {
    const write = (connection: Connection, answer: Done<WriteReply>): void =>
      connection.write(request, this.#timeoutMs, answer);
    if (this.retryAt === 'any-replica' && checksOf(request).length === 0)
      return this.#tryEach(write, done, this.#retryLimit);
    const first = new FirstReplica();
    const round = (ended: Done<WriteReply>): void =>
      this.#tryEach<WriteReply>(
        (connection, answer) => first.attempt(connection, this.#timeoutMs, (sent) => write(connection, sent), answer),
        ended,
        this.#retryLimit,
        ({ connection }) => first.allows(connection),
      );
    round((outcome) => {
      if (!first.isInDoubt || (outcome.ok && outcome.value.kind === 'accepted')) return done(first.settle(outcome));
      // A round asks each replica once, so the only retry that is allowed needs a second one.
      round((again) => done(first.settle(again)));
    });
  }

  read(key: string, done: Done<ReadReply<Uint8Array>>): void {
    const wrong = checkKey(key);
    if (wrong !== null) return done(fail(wrong));
    const { request, record } = trackGet(this.session, key);
    this.#tryEach<ReadReply<Uint8Array>>(
      (connection, answer) => connection.read(request, this.#timeoutMs, answer),
      recording(record, done),
    );
  }

  /** Reads several keys from one snapshot of a replica. */
  readMany(keys: readonly string[], done: Done<ReadManyReply<Uint8Array>>): void {
    const wrong = keys.map(checkKey).find((error) => error !== null);
    if (wrong !== undefined) return done(fail(wrong));
    const { request, record } = trackGetMany(this.session, keys);
    this.#tryEach<ReadManyReply<Uint8Array>>(
      (connection, answer) => connection.readMany(request, this.#timeoutMs, answer),
      recording(record, done),
    );
  }

  #tryEach<T extends { readonly kind: string }>(
    call: (connection: Connection, answer: Done<T>) => void,
    done: Done<T>,
    limit?: RetryLimit,
    isAllowed?: (endpoint: Endpoint) => boolean,
  ): void {
    const failover = new Failover<Endpoint, T>(meetsSession, limit?.retryWindowMs, isAllowed);
    const elapsedMs = limit?.startStopwatch();
    const time = (): CallTime => (elapsedMs === undefined ? UNTIMED : { ...UNTIMED, elapsedMs: elapsedMs() });
    const perform = (step: FailoverStep<Endpoint, T>): void => {
      switch (step.kind) {
        case 'send':
          return call(step.to.connection, (outcome) => perform(failover.after(outcome, time())));
        case 'reply':
          return done(succeed(step.reply));
        case 'fail':
          return done(fail(step.error));
        case 'exhausted':
          return done(fail(failover.refusal ?? unreachable(failover.lastError)));
      }
    };
    perform(failover.round([...this.#endpoints], time()));
  }
}

function recording<Reply>(record: (reply: Reply) => void, done: Done<Reply>): Done<Reply> {
  return (outcome) => {
    if (outcome.ok) record(outcome.value);
    done(outcome);
  };
}

function meetsSession({ kind }: { readonly kind: string }): boolean {
  return kind !== 'missing';
}

function unreachable(cause: BaristaError | null): BaristaError {
  if (cause === null) return new BaristaError('ERR_CONN', 'the client is not connected to any replica');
  return new BaristaError('ERR_CONN', `no replica could be reached: ${cause.message}`, { cause });
}
