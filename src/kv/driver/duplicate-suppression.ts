import { type Origin, type ReplicaId, replicaIdOf } from '../../base/ids.js';
import { ORIGINS_MAX } from '../../base/limits.js';
import type { UpdateNotice } from '../core/messages/messages.js';
import type { SurveyNews } from '../core/messages/survey.js';
import { VersionVector } from '../core/model/version-vector.js';
import type { Replica } from '../core/replica/replica.js';
import type { Link } from './link/link.js';
import type { Pulls } from './link/pulls.js';

/** The maximum number of notified neighbours that a notice names, so that the names do not dominate it. */
const NAMED_MAX = 16;
/** The same for notices with a survey, since each unnamed neighbour forwards the survey to all the others. */
const ASKED_NAMED_MAX = 256;

type Neighbour = Pick<Link<never>, 'isNotified' | 'isCovered' | 'notify'> & {
  readonly pulls: Pick<Pulls<never>, 'announce'>;
};
type UpdateSource = Pick<Replica<never, never>, 'terms' | 'origin' | 'nextNews'>;

/** A neighbour that notifies others. */
interface NotifyingNeighbour {
  /** The neighbours of this replica that it notifies. */
  readonly told: readonly ReplicaId[];
  /** The writes that it announced while this replica lacked them. */
  readonly first: VersionVector;
}

/**
 * Suppresses duplicate notices in a mesh. If neighbour A notifies neighbour B, this replica does not notify B of writes
 * learned from A. The origin of a write suppresses nothing, so every neighbour is notified.
 */
export class DuplicateSuppression {
  readonly #neighbours: ReadonlyMap<ReplicaId, Neighbour>;
  readonly #notifying = new Map<ReplicaId, NotifyingNeighbour>();

  constructor(neighbours: ReadonlyMap<ReplicaId, Neighbour>) {
    this.#neighbours = neighbours;
  }

  /** Records an update notice. `lacking` is the part of it that this replica does not hold. */
  heard({ from, told = [] }: UpdateNotice, lacking: VersionVector | null): void {
    const id = replicaIdOf(from);
    const before = this.#notifying.get(id);
    const named = told.length > NAMED_MAX ? [] : told.filter((other) => other !== id && this.#neighbours.has(other));
    if (named.length === 0) this.#notifying.delete(id);
    else {
      let first = before?.first ?? new VersionVector();
      // Forgetting the earlier writes only causes duplicate notices.
      if (lacking !== null && first.sizeWith(lacking) > ORIGINS_MAX) first = new VersionVector();
      if (lacking !== null) first.merge(lacking);
      this.#notifying.set(id, { told: named, first });
    }
    // A neighbour that is no longer named could not be reached by the sender.
    for (const other of before?.told ?? []) if (!named.includes(other)) this.#neighbours.get(other)?.notify();
  }

  /**
   * Records a pull from a neighbour, which also brings the writes that it has accepted since its last notice. Its next
   * notice announces them to the others. If this replica did so first, they would pull the same writes from both.
   */
  pulled(from: Origin, seen: VersionVector): void {
    const first = this.#notifying.get(replicaIdOf(from))?.first;
    if (first?.has(from) === true) first.raise(from, seen.get(from));
  }

  /** Suppresses no notice of a neighbour's backlog, so that the others need not each pull it across that neighbour's link. */
  relays(id: ReplicaId): void {
    this.#notifying.delete(id);
  }

  /** Takes over the notices of an unreachable neighbour, and pulls from the replicas that it may have notified. */
  lost(id: ReplicaId, missing: (vector: VersionVector) => VersionVector | null): void {
    const notifying = this.#notifying.get(id);
    if (notifying === undefined) return;
    this.#notifying.delete(id);
    const lacking = missing(notifying.first);
    for (const other of notifying.told) {
      const neighbour = this.#neighbours.get(other);
      if (lacking !== null) neighbour?.pulls.announce(lacking);
      neighbour?.notify();
    }
  }

  /** See `LinkSteps.nextNews`. `surveys` are piggybacked. */
  nextNews(
    replica: UpdateSource,
    to: ReplicaId,
    known: VersionVector,
    named: readonly ReplicaId[],
    surveys: SurveyNews | null,
  ): UpdateNotice | null {
    const fresh = this.#neighbours.get(to)?.isCovered ? null : (replica.nextNews(to, known)?.fresh ?? null);
    const left = fresh === null ? null : this.#leftFor(to, fresh);
    const isMistaken = named.some((other) => !isTold(this.#neighbours.get(other)));
    if (left === null && !isMistaken && surveys === null) return null;
    const { terms, origin: from } = replica;
    const told = this.#toldBeside(to, surveys === null || surveys.asked.length === 0 ? NAMED_MAX : ASKED_NAMED_MAX);
    const news = { terms, from, to, fresh: left ?? new VersionVector(), ...(surveys === null ? {} : { surveys }) };
    return told.length === 0 ? news : { ...news, told };
  }

  /** The part of `fresh` that no other neighbour announces to `id`; null if there is none. */
  #leftFor(id: ReplicaId, fresh: VersionVector): VersionVector | null {
    let left: VersionVector | null = fresh;
    for (const { told, first } of this.#notifying.values()) {
      if (left !== null && told.includes(id)) left = first.missing(left);
    }
    return left;
  }

  #toldBeside(id: ReplicaId, namedMax: number): readonly ReplicaId[] {
    if (this.#neighbours.size > namedMax + 1) return [];
    const told: ReplicaId[] = [];
    for (const [other, neighbour] of this.#neighbours) if (isTold(neighbour) && other !== id) told.push(other);
    return told;
  }
}

function isTold(neighbour: Neighbour | undefined): boolean {
  return neighbour?.isNotified === true && !neighbour.isCovered;
}
