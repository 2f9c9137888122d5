import type { Origin, ReplicaId } from '../../../base/ids.js';
import { ORIGINS_MAX, TIME_MAX } from '../../../base/limits.js';
import type { Done } from '../../../base/outcome.js';
import type { UpdateNotice } from '../../core/messages/messages.js';
import { VersionVector } from '../../core/model/version-vector.js';

export interface NotifierSteps {
  /** See `LinkSteps.nextNews`. */
  nextNews(known: VersionVector, named: readonly ReplicaId[], done: Done<UpdateNotice | null>): void;
  send(news: UpdateNotice, done: Done<void>): void;
  /** Reports that the peer could not be notified, although other replicas may assume that it was. */
  failed(): void;
}

/**
 * Notifies one neighbour of new writes, with at most one call in flight, so that a burst costs few messages. After a
 * failure it is silent until the neighbour reappears, and anti-entropy covers the gap.
 */
export class Notifier {
  readonly #steps: NotifierSteps;
  /** The neighbour's origin, to which `#known` applies; null before its first message. */
  #peer: Origin | null = null;
  /** Writes that the neighbour holds or was notified of. */
  #known = new VersionVector();
  /** The replicas that the neighbour believes this replica notifies, or may believe after a failed call. */
  #named: readonly ReplicaId[] = [];
  #telling = false;
  /** True if something has changed since the call in flight was made. */
  #again = false;
  #silent = false;

  constructor(steps: NotifierSteps) {
    this.#steps = steps;
  }

  /** False after a failed call, until the neighbour shows that it is present. */
  get isNotified(): boolean {
    return !this.#silent;
  }

  get isNotifying(): boolean {
    return this.#telling;
  }

  /** Notifies the neighbour, because the replica has or may have something new. */
  notify(): void {
    if (this.#silent) return;
    if (this.#telling) {
      this.#again = true;
      return;
    }
    this.#telling = true;
    this.#again = false;
    this.#steps.nextNews(this.#known, this.#named, (next) => {
      if (!next.ok || next.value === null) return this.#end(next.ok);
      const { value: news } = next;
      const { fresh, told = [] } = news;
      this.#steps.send(news, (answer) => {
        if (answer.ok) this.#known.merge(fresh);
        this.#named = answer.ok ? told : [...new Set([...this.#named, ...told])];
        this.#end(answer.ok);
      });
    });
  }

  /** Records that the neighbour is present and knows of `vector`. A new incarnation starts with nothing. */
  heardFrom(peer: Origin, vector: VersionVector): void {
    if (this.#peer !== null && this.#peer !== peer) this.#known = new VersionVector();
    this.#peer = peer;
    // Forgetting known writes only causes duplicate notices.
    if (this.#known.sizeWith(vector) > ORIGINS_MAX) this.#known = new VersionVector();
    this.#known.merge(withOwnWrites(peer, vector));
    if (!this.#silent) return;
    this.#silent = false;
    this.notify();
  }

  #end(ok: boolean): void {
    this.#telling = false;
    if (!ok) {
      this.#silent = true;
      this.#steps.failed();
    } else if (this.#again) this.notify();
  }
}

/** Adds to a peer's vector the writes that it will accept itself, which may arrive here by way of another replica. */
export function withOwnWrites(peer: Origin, vector: VersionVector): VersionVector {
  const all = vector.clone();
  all.raise(peer, TIME_MAX);
  return all;
}
