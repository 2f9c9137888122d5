import { type Origin, type ReplicaId, replicaIdOf } from '../../../base/ids.js';
import { ORIGINS_MAX } from '../../../base/limits.js';
import type { Survey, SurveyAnswer, SurveyNews, SurveyState } from '../messages/survey.js';
import { VersionVector } from '../model/version-vector.js';

/** The lifetime of a survey. An initiator that still waits starts another. */
export const SURVEY_MS = 10_000;
/** How long a neighbour may take to answer before this replica answers for it. */
const ANSWER_TIMEOUT_MS = 500;
/** The maximum number of concurrent surveys. The oldest is evicted first. */
const SURVEYS_MAX = 256;
/** The maximum number of origins in all surveys and answers together. */
const WEIGHT_MAX = 16 * ORIGINS_MAX;
/** The maximum number of origins in one message, so that it fits into a frame. */
const MESSAGE_WEIGHT_MAX = 2 * ORIGINS_MAX;

interface Noted<T> {
  readonly item: T;
  /** The item's sequence number. */
  readonly number: number;
}

/** The destinations of answers: the neighbours in `parents`, and this replica for those in `mine`. */
interface Taken {
  readonly parents: ReadonlySet<ReplicaId>;
  readonly mine: readonly SurveyAnswer[];
}

interface Open extends Noted<Survey> {
  /** The neighbour that asked first, and receives the answers; null if this replica is the initiator. */
  readonly parent: ReplicaId | null;
  /** The neighbours that have received the survey from other replicas. */
  readonly asked: Set<ReplicaId>;
  readonly since: number;
  readonly answers: Map<Origin, Noted<SurveyAnswer>>;
  weight: number;
}

/** Floods surveys (replication probes), and routes the answers back along the resulting spanning tree. */
export class SurveyRelay {
  readonly #open = new Map<number, Open>();
  /** For each neighbour, the sequence number of the last item sent. */
  readonly #sent = new Map<ReplicaId, number>();
  #number = 0;
  #weight = 0;

  get size(): number {
    return this.#open.size;
  }

  /** Starts a survey at this replica. */
  begin(survey: Survey, now: number): void {
    this.#add(survey, null, [], now);
  }

  /** Processes a neighbour's message. It asks those in `told` itself. `all`: every neighbour may need a notice. */
  heard(
    from: ReplicaId,
    { asked: surveys, answers }: SurveyNews,
    told: readonly ReplicaId[],
    now: number,
  ): Taken & { readonly all: boolean } {
    let all = false;
    for (const survey of surveys) {
      const known = this.#open.get(survey.id);
      known?.asked.add(from);
      if (known !== undefined || sizeOf(survey) > MESSAGE_WEIGHT_MAX) continue;
      this.#add(survey, from, [from, ...told], now);
      all = true;
    }
    return { all, ...this.take(answers.filter((answer) => sizeOf(answer) <= MESSAGE_WEIGHT_MAX)) };
  }

  /**
   * Returns this replica's new answers, which the caller passes to `take` once they are durable. A neighbour may be
   * unreachable, so this replica answers for silent neighbours from their last vectors.
   */
  answers(
    { origin, seen, knowsAll }: SurveyState,
    neighbours: readonly (readonly [Origin, VersionVector])[],
    now: number,
  ): readonly SurveyAnswer[] {
    const answers: SurveyAnswer[] = [];
    for (const open of this.#open.values()) {
      const age = now - open.since;
      if (age < 0 || age > SURVEY_MS) {
        this.#drop(open.item.id);
        continue;
      }
      if (open.parent !== null) answers.push(...answerOf(open, origin, seen, knowsAll));
      if (age < ANSWER_TIMEOUT_MS) continue;
      for (const [member, held] of neighbours) {
        if (!open.asked.has(replicaIdOf(member))) answers.push(...answerOf(open, member, held, true));
      }
    }
    return answers;
  }

  /** Stores answers, and returns their destinations. */
  take(answers: readonly SurveyAnswer[]): Taken {
    const parents = new Set<ReplicaId>();
    const mine: SurveyAnswer[] = [];
    for (const answer of answers) {
      const open = this.#open.get(answer.survey);
      if (open === undefined || !this.#note(open, answer)) continue;
      if (open.parent === null) mine.push(answer);
      else parents.add(open.parent);
    }
    return { parents, mine };
  }

  /** The next message for a neighbour; null if there is none. It counts as delivered unless `forget` is called. */
  next(peer: ReplicaId): (SurveyNews & { readonly more: boolean }) | null {
    const told = this.#sent.get(peer) ?? 0;
    if (told === this.#number) return null;
    const due: (Noted<Survey> | Noted<SurveyAnswer>)[] = [];
    for (const open of this.#open.values()) {
      if (open.number > told && !open.asked.has(peer)) due.push(open);
      if (open.parent !== peer) continue;
      for (const answer of open.answers.values()) if (answer.number > told) due.push(answer);
    }
    due.sort((a, b) => a.number - b.number);
    const surveys: Survey[] = [];
    const answers: SurveyAnswer[] = [];
    let weight = 0;
    let upTo = this.#number;
    for (const { item, number } of due) {
      weight += sizeOf(item);
      if (weight > MESSAGE_WEIGHT_MAX && surveys.length + answers.length > 0) break;
      upTo = number;
      if ('survey' in item) answers.push(item);
      else surveys.push(item);
    }
    const more = surveys.length + answers.length < due.length;
    this.#sent.set(peer, more ? upTo : this.#number);
    return due.length === 0 ? null : { asked: surveys, answers, more };
  }

  /** Marks everything that was sent to the neighbour for retransmission. */
  forget(peer: ReplicaId): void {
    this.#sent.delete(peer);
  }

  #add(survey: Survey, parent: ReplicaId | null, asked: readonly ReplicaId[], since: number): void {
    const weight = sizeOf(survey);
    const number = ++this.#number;
    this.#open.set(survey.id, {
      item: survey,
      number,
      parent,
      asked: new Set(asked),
      since,
      answers: new Map(),
      weight,
    });
    this.#weigh(weight);
  }

  /** Stores an answer. True if it contains new information. */
  #note(open: Open, answer: SurveyAnswer): boolean {
    const last = open.answers.get(answer.member)?.item;
    const isNew =
      last === undefined ||
      !last.holds.dominates(answer.holds) ||
      (last.beyond === undefined && answer.beyond !== undefined);
    if (!isNew) return false;
    open.answers.set(answer.member, { item: answer, number: ++this.#number });
    const weight = sizeOf(answer);
    open.weight += weight;
    this.#weigh(weight);
    return true;
  }

  #weigh(weight: number): void {
    this.#weight += weight;
    while (this.#open.size > SURVEYS_MAX || (this.#weight > WEIGHT_MAX && this.#open.size > 1)) {
      this.#drop(this.#open.keys().next().value as number);
    }
  }

  #drop(id: number): void {
    this.#weight -= this.#open.get(id)?.weight ?? 0;
    this.#open.delete(id);
  }
}

/** The answer of a member that holds `seen`, if it adds to the member's last answer. */
function answerOf({ item, answers }: Open, member: Origin, seen: VersionVector, knowsAll: boolean): SurveyAnswer[] {
  const last = answers.get(member)?.item;
  const { id: survey, writes, whole } = item;
  if (last?.holds.size === writes.size && (whole === undefined || last.beyond !== undefined)) return [];
  const holds = heldOf(writes, seen);
  if (knowsAll && whole !== undefined && last?.beyond === undefined && seen.dominates(whole)) {
    return [{ survey, member, holds, beyond: beyond(whole, seen) }];
  }
  return holds.size > (last?.holds.size ?? 0) ? [{ survey, member, holds }] : [];
}

/** The entries of `writes` that `seen` covers. */
function heldOf(writes: VersionVector, seen: VersionVector): VersionVector {
  return new VersionVector([...writes.entries()].filter(([origin, time]) => seen.covers(origin, time)));
}

/** The entries of `seen` that `whole` does not cover, or does not have. */
function beyond(whole: VersionVector, seen: VersionVector): VersionVector {
  return new VersionVector(
    [...seen.entries()].filter(([origin, time]) => time > whole.get(origin) || !whole.has(origin)),
  );
}

function sizeOf(item: Survey | SurveyAnswer): number {
  if ('survey' in item) return 1 + item.holds.size + (item.beyond?.size ?? 0);
  return 1 + item.writes.size + (item.whole?.size ?? 0);
}
