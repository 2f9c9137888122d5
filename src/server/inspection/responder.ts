import { BaristaError, toBaristaError } from '../../base/errors.js';
import type { ReplicaId } from '../../base/ids.js';
import { type Done, fail, type Outcome } from '../../base/outcome.js';
import { ANYBODY } from '../../base/principal.js';
import type { StabilizeRequest } from '../../kv/core/messages/admin.js';
import { type Answering, answerCall } from '../../kv/core/messages/calls.js';
import type { KvOperation } from '../../kv/machine/kv.js';
import type { ReplicaConnection } from '../../rpc/client.js';
import {
  isErasureCall,
  type NextInspectionReply,
  type NextInspectionRequest,
  type Question,
} from '../../rpc/inspection.js';
import { decoded, encoded } from '../../rpc/kv/bundle-codec.js';
import type { Remains, RemainsRequest } from '../../rpc/remains.js';
import { methodOf } from '../../rpc/services.js';

/** How long the replica waits for a further inspection, and how much longer the reply may take, in milliseconds. */
const POLL_MS = 5_000;
const GRACE_MS = 15_000;

type Connection = Pick<ReplicaConnection, 'call' | 'close'>;

interface ResponderParts {
  readonly self: () => ReplicaId;
  readonly service: Answering<KvOperation, Uint8Array>;
  readonly remains: Remains;
  /** Returns why a peer may not pass on the calls of an erasure, or null. */
  readonly refusalToErase: (peer: ReplicaId) => BaristaError | null;
  /** Opens a connection to a linked replica; null if there is no link. */
  readonly reach: (peer: ReplicaId) => Connection | null;
}

/**
 * Fetches the inspections that wait at a peer, and answers them. They show nothing that the peer could not pull, and
 * make no write.
 */
export class InspectionResponder {
  readonly #parts: ResponderParts;
  readonly #connections = new Map<ReplicaId, Connection>();
  /** The peers that have announced an inspection since the last call to them was sent. */
  readonly #announced = new Set<ReplicaId>();
  #isClosed = false;

  constructor(parts: ResponderParts) {
    this.#parts = parts;
  }

  /** Handles a peer that says that an inspection waits. */
  fetchFrom(peer: ReplicaId): void {
    if (this.#connections.has(peer)) return void this.#announced.add(peer);
    const connection = this.#isClosed ? null : this.#parts.reach(peer);
    if (connection === null) return;
    this.#connections.set(peer, connection);
    this.#poll(peer, connection, {});
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections.values()) connection.close();
  }

  #poll(peer: ReplicaId, connection: Connection, last: Pick<NextInspectionRequest, 'number' | 'result'>): void {
    this.#announced.delete(peer);
    const request: NextInspectionRequest = { from: this.#parts.self(), budgetMs: POLL_MS, erases: true, ...last };
    const fetched: Done<NextInspectionReply> = (outcome) => {
      const { number, question } = outcome.ok ? outcome.value : {};
      if (question !== undefined) {
        return this.#answer(peer, question, (result) => this.#poll(peer, connection, { number, result }));
      }
      connection.close();
      this.#connections.delete(peer);
      if (this.#announced.delete(peer)) this.fetchFrom(peer);
    };
    connection.call('nextInspection', request, POLL_MS + GRACE_MS, fetched);
  }

  #answer(peer: ReplicaId, { call, request }: Question, done: (result: Uint8Array) => void): void {
    const method = methodOf(call, undefined);
    const resultOf = (outcome: Outcome<unknown>): Uint8Array => {
      try {
        return encoded(method.result, outcome);
      } catch (thrown) {
        return encoded(method.result, fail(toBaristaError(thrown)));
      }
    };
    const answered = (outcome: Outcome<unknown>): void => done(resultOf(outcome));
    const { service, remains, refusalToErase } = this.#parts;

    const words = decoded(method.arguments, Buffer.from(request));
    if (typeof words === 'string') return answered(fail(new BaristaError('ERR_PROTOCOL', words)));
    const refusal = isErasureCall(call) ? refusalToErase(peer) : null;
    if (refusal !== null) return answered(fail(refusal));

    if (call === 'remains') remains({ ...(words as RemainsRequest), removesReasons: false }, answered, ANYBODY);
    // Only the CA may accept stranded writes.
    else if (call === 'stabilize')
      answerCall(service, call, { ...(words as StabilizeRequest), accept: false }, answered);
    else answerCall(service, call, words, answered);
  }
}
