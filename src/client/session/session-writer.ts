import { type ErrorCode, toBaristaError } from '../../base/errors.js';
import { fail, succeed } from '../../base/outcome.js';
import type { Submission } from '../../kv/core/messages/calls.js';
import { checksOf } from '../../kv/core/messages/calls.js';
import type { Fate, HistoryReply } from '../../kv/core/messages/history.js';
import type { BatchCheck, BatchPart as CorePart, ReadReply, WriteReply } from '../../kv/core/messages/messages.js';
import { VersionVector } from '../../kv/core/model/version-vector.js';
import { nameStamp } from '../../kv/core/model/write.js';
import type { Session as Needs } from '../../kv/core/sessions/session.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import { type EncodedCheck, inStoredForm } from './batch-checks.js';
import { recordNamed, trackWrite } from './bookkeeping.js';
import { checkOptions } from './call-options.js';
import type { CallOptions, Stamp, Write } from './calls.js';
import { Deadline } from './deadline.js';
import { FirstReplica } from './first-replica.js';
import { missingWrites } from './missing-writes.js';
import { CALL_OPTIONS } from './option-names.js';
import { noteOverwritten, type PatchQueue, type Seen } from './patch-queue.js';
import type { Ask } from './route.js';
import { missingOf, type SessionRequests } from './session-requests.js';
import { accepted, refusedFor } from './write-progress.js';

/** The errors of a read after which a write of the key may still succeed. */
const UNREADABLE: ReadonlySet<ErrorCode> = new Set(['ERR_DENIED', 'ERR_PROCEDURE']);
const UNKNOWN = { kind: 'unknown' } as const;

type Parts = readonly CorePart<KvOperation>[];
type Identity = Pick<Submission<KvOperation>, 'client' | 'clientTime'>;

/** Names an internal option of a write: its user, for a session in the replica's process that serves many. */
const USER: unique symbol = Symbol('user');

/** The options of a write of this user. */
export function byUser(user: string): CallOptions & { readonly [USER]: string } {
  return { [USER]: user };
}

/** Submits a session's encoded writes and batches, and records them in its needs. */
export class SessionWriter {
  readonly #requests: SessionRequests;
  readonly #needs: Needs<KvOperation>;
  readonly #patches: PatchQueue;

  constructor(requests: SessionRequests, patches: PatchQueue) {
    this.#requests = requests;
    this.#needs = requests.needs;
    this.#patches = patches;
  }

  /** A write with an `identity` is made under that, instead of the session's. */
  async write(key: string, encoded: KvOperation, options: CallOptions, identity?: Identity): Promise<Write> {
    const request = ([part]: Parts) => {
      const own = this.#needs.write(key, (part as Parts[number]).operation);
      return identity === undefined ? own : { ...own, ...identity };
    };
    const submitted = await this.#submitInTurn(encoded.kind, [{ key, operation: encoded }], request, options);
    if (submitted.kind === 'missing') return { key, ...submitted };
    return { key, effect: (limits) => this.#effectOf(key, submitted.stamp, limits), ...submitted };
  }

  async #effectOf(key: string, stamp: Stamp, options: CallOptions = {}): Promise<Fate | null> {
    checkOptions(options, CALL_OPTIONS, 'effect');
    const needs = new VersionVector([[stamp.origin, stamp.acceptTime]]);
    const request = { key, after: null, only: stamp, writesMax: 1, needs };
    const reply = await this.#requests.serve<HistoryReply<KvOperation>>(
      'effect',
      options,
      (connection, timeoutMs, done) => connection.history(request, timeoutMs, done),
    );
    if (reply.kind === 'missing') {
      throw missingWrites(`no responding replica has the write ${nameStamp(stamp)}`, reply);
    }
    const fate = (reply.writes[0] ?? reply.base)?.fate ?? null;
    // The program learns which write has kept its own from taking effect, and that may be a delete.
    if (fate !== null && 'by' in fate && fate.by !== null) recordNamed(this.#needs, key, [fate.by.stamp], reply.gaps);
    this.#needs.recordAbsence(key, reply);
    return fate;
  }

  batch(parts: Parts, checks: readonly EncodedCheck[], options: CallOptions) {
    return checks.length === 0
      ? this.#submitInTurn('batch', parts, (sent) => this.#needs.batch(sent), options)
      : this.#submitChecked(parts, checks, options);
  }

  /** If the checks fail only because their values are stored in another form, submits the batch once more. */
  async #submitChecked(parts: Parts, checks: readonly EncodedCheck[], options: CallOptions) {
    const deadline = new Deadline(options.timeoutMs ?? this.#requests.defaults.timeoutMs, options.signal);
    const limits = (): CallOptions => ({ ...options, timeoutMs: deadline.leftMs });
    const submit = (stated: readonly BatchCheck[]) =>
      this.#submitInTurn('batch', parts, (sent) => this.#needs.checkedBatch(sent, stated), limits());
    const read = async (key: string): Promise<Uint8Array | null> => {
      const asked = this.#needs.read(key);
      const reply = await this.#requests.serve<ReadReply<Uint8Array>>('batch', limits(), (connection, ms, done) =>
        connection.read(asked, ms, done),
      );
      return reply.kind === 'found' ? reply.value : null;
    };

    try {
      return await submit(checks);
    } catch (thrown) {
      const restated = toBaristaError(thrown).code === 'ERR_NODE' ? await inStoredForm(checks, read) : null;
      if (restated === null) throw thrown;
      return submit(restated);
    }
  }

  /** Submits a write once its patches, and the earlier ones on its keys, have been validated. */
  #submitInTurn(what: string, parts: Parts, request: (sent: Parts) => Submission<KvOperation>, options: CallOptions) {
    const submit = (sent: Parts, limits: CallOptions) => {
      this.#needs.recordTime(this.#requests.route.heard);
      return this.submit(what, request(sent), limits, parts);
    };
    if (!this.#patches.delays(parts)) return submit(parts, options);
    const deadline = new Deadline(options.timeoutMs ?? this.#requests.defaults.timeoutMs, options.signal);
    let limits = options;
    // The session does not record this read. The program never sees the value, so it must not count as overwritten knowingly.
    const read = async (key: string): Promise<Seen> => {
      const asked = this.#needs.read(key);
      // A replica that is catching up accepts the write, so the read must not wait for it.
      const ask: Ask<ReadReply<Uint8Array> | typeof UNKNOWN> = (connection, timeoutMs, done) =>
        connection.read(asked, timeoutMs, (read) =>
          done(!read.ok && read.error.code === 'ERR_BEHIND' ? succeed(UNKNOWN) : read),
        );
      const reply = await this.#requests
        .serve(what, { ...options, timeoutMs: deadline.leftMs }, ask)
        .catch((thrown) => {
          if (UNREADABLE.has(toBaristaError(thrown).code)) return null;
          throw thrown;
        });
      if (reply?.kind === 'missing') limits = { ...options, waitMs: 0 };
      return reply?.kind === 'found' ? reply.value : reply?.kind === 'absent' ? undefined : null;
    };
    const send = (sent: Parts) => submit(sent, { ...limits, timeoutMs: deadline.leftMs });
    const written = this.#patches.inTurn(what, parts, deadline, read, send);
    this.#requests.route.prepares?.(written);
    return written;
  }

  /** Submits a request at once, without waiting for patches. `given` are its parts as the program has made them. */
  async submit(what: string, request: Submission<KvOperation>, options: CallOptions, given: Parts = []) {
    const record = trackWrite(this.#needs, request);
    const user = (options as Partial<ReturnType<typeof byUser>>)[USER] ?? this.#requests.defaults.user;
    const named = user === undefined ? request : { user, ...request };
    const write: Ask<WriteReply> = (connection, timeoutMs, done) => connection.write(named, timeoutMs, done);
    // Another replica could fail a check of a batch that the first has accepted, and report that nothing was written.
    const reply = await (this.#requests.defaults.retryAt === 'first-replica' || checksOf(request).length > 0
      ? this.#serveAtFirstReplica(what, options, write)
      : this.#requests.serve(what, options, write, { isWrite: true }));
    if (reply.kind === 'missing') return refusedFor(missingOf(reply));
    this.#requests.route.hear(reply.stamp.acceptTime);
    record(reply);
    for (const { key, value } of reply.found ?? []) {
      const part = given.find((it) => it.key === key);
      if (part !== undefined) noteOverwritten(part.operation, value);
    }
    return accepted(this.#requests.route, reply.stamp);
  }

  async #serveAtFirstReplica(what: string, options: CallOptions, write: Ask<WriteReply>): Promise<WriteReply> {
    const firstReplica = new FirstReplica();
    const attempt: Ask<WriteReply> = (connection, timeoutMs, done) =>
      firstReplica.attempt(connection, timeoutMs, (answer) => write(connection, timeoutMs, answer), done);
    const served = this.#requests.serve(what, options, attempt, { isWrite: true, firstReplica });
    const outcome = firstReplica.settle(
      await served.then(succeed, (thrown) => fail<WriteReply>(toBaristaError(thrown))),
    );
    if (outcome.ok) return outcome.value;
    throw outcome.error;
  }
}
