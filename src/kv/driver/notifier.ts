import type { Origin, ReplicaId } from '../../base/ids.js';
import { ORIGINS_MAX } from '../../base/limits.js';
import type { Done } from '../../base/outcome.js';
import type { News } from '../core/messages/messages.js';
import { VersionVector } from '../core/version-vector.js';

export interface NotifierSteps {
  /**
   * The next notice, or null if there is nothing to say. `known` are the writes that the peer knows of, and `named` the
   * replicas that it believes this replica notifies.
   */
  nextNews(known: VersionVector, named: readonly ReplicaId[], done: Done<News | null>): void;
  send(news: News, done: Done<void>): void;
  /** Reports that the peer could not be notified, although others may have been told that it was. */
  failed(): void;
}

/**
 * Notifies one neighbour of writes that it may lack. At most one call is under way, and the next one covers everything
 * that happened meanwhile, so a burst of writes costs a few messages. After a failed call nothing is sent until the
 * neighbour shows that it is present; anti-entropy makes up for it.
 */
export class Notifier {
  readonly #steps: NotifierSteps;
  /** The origin whose knowledge `#known` is; null until the neighbour has spoken. */
  #peer: Origin | null = null;
  /** Writes that the neighbour holds or was notified of. */
  #known = new VersionVector();
  /**
   * Replicas that this neighbour believes we notify ourselves. After a failed call this includes names that it may not
   * have received.
   */
  #named: readonly ReplicaId[] = [];
  #telling = false;
  /** True if something has happened since the call under way was made. */
  #again = false;
  #silent = false;

  constructor(steps: NotifierSteps) {
    this.#steps = steps;
  }

  /** False after a failed call, until the neighbour shows that it is present. */
  get isTold(): boolean {
    return !this.#silent;
  }

  /** Notifies the neighbour, because the replica has or may have something new. */
  tell(): void {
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

  /**
   * Records that the neighbour is present, and that it holds `vector` or was notified of it. A new incarnation knows
   * nothing of what the one before was told.
   */
  heardFrom(peer: Origin, vector: VersionVector): void {
    if (this.#peer !== null && this.#peer !== peer) this.#known = new VersionVector();
    this.#peer = peer;
    // Forgetting known writes only causes duplicate notices.
    if (this.#known.sizeWith(vector) > ORIGINS_MAX) this.#known = new VersionVector();
    this.#known.merge(vector);
    if (!this.#silent) return;
    this.#silent = false;
    this.tell();
  }

  #end(ok: boolean): void {
    this.#telling = false;
    if (!ok) {
      this.#silent = true;
      this.#steps.failed();
    } else if (this.#again) this.tell();
  }
}
