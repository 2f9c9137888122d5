import { BaristaError, type ErrorCode } from '../../base/errors.js';
import { replicaIdOf } from '../../base/ids.js';
import type { PullRequest, UpdateNotice } from '../core/messages/messages.js';
import type { KvOperation } from '../machine/kv.js';
import type { Incarnations } from './incarnations.js';
import type { Link } from './link/link.js';
import type { Neighbours } from './neighbours.js';
import type { StepContext } from './step-context.js';

interface AdmissionParts extends Pick<StepContext, 'current' | 'settings' | 'log' | 'limits' | 'unrelated'> {
  readonly incarnations: Pick<Incarnations, 'leaveIfCopied' | 'heardOf'>;
  readonly neighbours: Pick<Neighbours, 'linkTo'>;
}

/** Decides whether the replica answers a peer's pull or notice, and logs each refusal once. */
export class Admission {
  readonly #parts: AdmissionParts;
  /** The last logged refusal, by requester and intended responder: a peer may have links to several ids here. */
  readonly #refused = new Map<string, ErrorCode>();

  constructor(parts: AdmissionParts) {
    this.#parts = parts;
  }

  /** The link to the sender of the request, or the error that refuses it. The request may end this incarnation. */
  admit(request: PullRequest | UpdateNotice, what: 'a pull' | 'news'): Link<KvOperation> | BaristaError {
    const { current, incarnations, neighbours, settings, log } = this.#parts;
    const peer = replicaIdOf(request.from);
    incarnations.leaveIfCopied(peer);
    if (current.replica.isAddressed(request)) {
      const unrelated = this.unrelatedError(request);
      if (unrelated !== null) return unrelated;
      // A notice has only a part of a vector, which cannot show whether an unknown sender has the same data.
      if (!('fresh' in request)) incarnations.heardOf(peer, request.seen);
      else if (!this.#parts.unrelated.areRefused || current.replica.seen().has(request.from))
        incarnations.heardOf(peer, request.fresh);
    }
    const refusal = current.replica.refusalOf(request);
    const asked = `${peer} ${request.to}`;
    if (refusal === null) {
      this.#refused.delete(asked);
      const paused = 'paused' in request ? null : this.#parts.limits?.refusalOf(peer);
      return paused?.told(paused.message) ?? neighbours.linkTo(peer);
    }
    // The peer asks again every second, for as long as it takes to correct this.
    if (this.#refused.get(asked) !== refusal.code) {
      if (this.#refused.size >= settings.linksMax) this.#refused.clear();
      this.#refused.set(asked, refusal.code);
      log.warn({ from: request.from, code: refusal.code }, `refused ${what} of ${request.from}: ${refusal.message}`);
    }
    return BaristaError.of(refusal.code, refusal.message);
  }

  /** The error that refuses a sender with unrelated data, or null. */
  unrelatedError(request: PullRequest | UpdateNotice): BaristaError | null {
    const { unrelated } = this.#parts;
    const isPartial = 'fresh' in request || request.ahead === true;
    return isPartial ? unrelated.lastOf(request.from) : unrelated.check({ origin: request.from, seen: request.seen });
  }
}
