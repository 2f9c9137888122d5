import { baseIdOf, type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import type { HistoryEvent } from '../check/history.js';

/** Bounds the writes that a lost disk may have taken with it: those that its replica had accepted by then. */
export class LostWrites {
  /** By replica id, the highest accept time so far. Moved and renamed writes keep their accept times. */
  readonly #accepted = new Map<string, number>();
  /** By replica id, or by the origin of a temporary disk, the highest accept time at its last loss. */
  readonly #lostUpTo = new Map<string, number>();

  take(event: HistoryEvent): void {
    if (event.type !== 'accept') return;
    const [time, replica] = event.stamp;
    const id = baseIdOf(replica as ReplicaId);
    this.#accepted.set(id, Math.max(time, this.#accepted.get(id) ?? 0));
  }

  /** Notes that a replica has lost a disk. If that was a temporary one, `origin` is the only one that wrote on it. */
  lose(id: string, origin?: Origin): void {
    this.#lostUpTo.set(origin ?? id, this.#accepted.get(id) ?? 0);
  }

  includes(origin: Origin, acceptTime: number): boolean {
    return [origin, baseIdOf(replicaIdOf(origin))].some((it) => acceptTime <= (this.#lostUpTo.get(it) ?? 0));
  }
}
