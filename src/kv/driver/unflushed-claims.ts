import { type Refused, succeed } from '../../base/outcome.js';
import type { ReadReply } from '../core/messages/messages.js';
import type { VersionVector } from '../core/model/version-vector.js';
import type { FlushGate } from './loop/flush-gate.js';

type Rest = 'claims' | 'own writes';

/**
 * Decides whether a read waits for the flush of received writes. They are durable at their origin, but that may be
 * unreachable after a crash has undone them here. The replica would then refuse the session to which it had shown them.
 */
export class UnflushedClaims {
  readonly #gate: FlushGate;
  /** The replica's vector before each claim that is not durable yet, oldest first. */
  readonly #before: VersionVector[] = [];

  constructor(gate: FlushGate) {
    this.#gate = gate;
  }

  /** Records a step that has claimed writes beyond `before`. */
  claimed(before: VersionVector): void {
    this.#before.push(before);
    this.#gate.changed('claims');
    this.#gate.answer(() => this.#before.shift(), succeed(undefined));
  }

  /** The changes that a reply waits for if it may depend on any claimed write. */
  get rest(): Rest {
    return this.#before.length === 0 ? 'own writes' : 'claims';
  }

  /** The changes that the reply to a get waits for. A busy replica is always flushing claims, but rarely those of one key. */
  restOf(reply: ReadReply<Uint8Array> | Refused): Rest {
    const durable = this.#before[0];
    if (durable === undefined || (reply.kind !== 'found' && reply.kind !== 'absent')) return 'own writes';
    const isStampDurable = reply.kind === 'absent' || durable.includes(reply.stamp);
    return isStampDurable && (reply.basis === undefined || durable.dominates(reply.basis)) ? 'own writes' : 'claims';
  }
}
