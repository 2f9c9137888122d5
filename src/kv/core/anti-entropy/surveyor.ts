import { hashText } from '../../../base/hash.js';
import type { Origin } from '../../../base/ids.js';
import { ORIGINS_MAX } from '../../../base/limits.js';
import { newestOf } from '../membership/membership.js';
import type { Standpoint, Survey, SurveyAnswer } from '../messages/survey.js';
import { VersionVector } from '../version-vector.js';
import { SURVEY_MS } from './survey-relay.js';

/** The least time between two surveys, in milliseconds. Callers that begin to wait meanwhile share the next one. */
const APART_MS = 10;
/**
 * How long the answers to a survey are waited for before it is repeated, in milliseconds. The time doubles with each
 * repetition.
 */
const AGAIN_MS = 2_000;
/** The longest such time, in milliseconds. */
const AGAIN_MS_MAX = 8_000;
/** The most surveys of its own that a replica takes answers to. */
const UNDER_WAY_MAX = 16;

/** The writes that somebody waits for. */
export interface Awaited {
  /** All of these writes: for each origin, the last one. */
  readonly writes: VersionVector;
  /** The writes among them that are to be stable; null if there are none. */
  readonly stable: VersionVector | null;
}

/**
 * The writes that `members` held together when the clocks of all of them had passed `time`. Every write of theirs up to
 * there is in `seen`.
 */
export interface Collected {
  readonly members: ReadonlySet<Origin>;
  readonly time: number;
  readonly seen: VersionVector;
}

interface UnderWay {
  readonly survey: Survey;
  readonly since: number;
  /** The accept time that the asker's clock had passed when the survey began. */
  readonly time: number;
  /** The collection from before that this survey asks about; null if there was none. */
  readonly collected: Collected | null;
  /** The members that hold the whole. */
  readonly answered: Set<Origin>;
  /** The writes that these members hold together. */
  readonly seen: VersionVector;
  /** One of the members that have yet to answer; null if none is known. */
  waitsFor: Origin | null;
}

/**
 * Finds out, by surveys, which writes other replicas hold. A write is stable once every member also holds all that
 * stands before it. That takes two surveys, or one if nobody had anything new. The first collects what the members hold
 * when their clocks have passed the write. The second asks whether every one of them holds all that.
 */
export class Surveyor {
  readonly #underWay = new Map<number, UnderWay>();
  /** For each member, the writes that it has said it holds. */
  readonly #holders = new Map<Origin, VersionVector>();
  #weight = 0;
  #everywhere: Collected | null = null;
  #collected: Collected | null = null;
  #last: UnderWay | null = null;
  #againMs = AGAIN_MS;
  #named = 0;

  /** The writes that others are known to hold. */
  get holders(): ReadonlyMap<Origin, VersionVector> {
    return this.#holders;
  }

  /** The last collection that every other member holds whole; null if there is none. */
  get everywhere(): Collected | null {
    return this.#everywhere;
  }

  /**
   * Returns the survey to begin at this time; null if those under way will tell, or the last one has only just begun.
   */
  next(awaited: Awaited, self: Standpoint, now: number): Survey | null {
    const last = this.#last;
    const age = last === null || now < last.since ? Number.POSITIVE_INFINITY : now - last.since;
    const isAsked = last !== null && this.#asks(last, awaited);
    if (age < (isAsked ? this.#againMs : APART_MS)) return null;
    this.#againMs = isAsked ? Math.min(2 * this.#againMs, AGAIN_MS_MAX) : AGAIN_MS;
    return this.#begin(awaited, self, now);
  }

  /** Takes an answer to a survey of this replica. */
  take({ survey: id, member, holds, beyond }: SurveyAnswer, self: Standpoint): void {
    const asked = this.#underWay.get(id);
    if (asked === undefined) return;
    this.#note(member, holds);
    const { whole } = asked.survey;
    if (whole === undefined || beyond === undefined) return;
    asked.answered.add(member);
    asked.seen.merge(beyond);
    const { waitsFor } = asked;
    if (waitsFor !== null && beyond.size === 0 && !asked.answered.has(waitsFor) && !self.retired.has(waitsFor)) return;
    const members = [...newestOf(self.origin, asked.seen).values()].filter((other) => !self.retired.has(other));
    asked.waitsFor = members.find((other) => other !== self.origin && !asked.answered.has(other)) ?? null;
    if (asked.waitsFor === null) this.#conclude(asked, whole, new Set(members));
  }

  /** Ends a survey, since all other members hold the `whole`. */
  #conclude({ survey, time, seen, collected }: UnderWay, whole: VersionVector, members: ReadonlySet<Origin>): void {
    this.#underWay.delete(survey.id);
    if (whole.dominates(seen)) this.#everywhere = newer(this.#everywhere, { members, time, seen });
    else {
      this.#collected = newer(this.#collected, { members, time, seen });
      if (collected !== null && [...members].every((member) => collected.members.has(member))) {
        this.#everywhere = newer(this.#everywhere, collected);
      }
    }
  }

  /** True if the answers to `last` will tell whether the awaited writes have arrived. */
  #asks({ survey: { id, writes, whole } }: UnderWay, awaited: Awaited): boolean {
    if (!writes.dominates(awaited.writes)) return false;
    if (awaited.stable === null) return true;
    return this.#underWay.has(id) && whole?.dominates(awaited.stable) === true;
  }

  #begin({ writes, stable }: Awaited, { origin, seen, knowsAll }: Standpoint, now: number): Survey {
    const id = hashText(`${origin} ${now} ${++this.#named}`);
    const collected = this.#collected;
    const whole = seen.clone();
    if (collected !== null) whole.merge(collected.seen);
    const survey = stable === null || !knowsAll ? { id, writes } : { id, writes, whole };
    const [since, time] = [now, seen.highestTime()];
    this.#last = { survey, since, time, collected, answered: new Set(), seen: whole.clone(), waitsFor: null };
    this.#underWay.set(id, this.#last);
    for (const [old, { since }] of this.#underWay) {
      if (this.#underWay.size > UNDER_WAY_MAX || now < since || now - since > SURVEY_MS) this.#underWay.delete(old);
    }
    return survey;
  }

  #note(member: Origin, holds: VersionVector): void {
    const known = this.#holders.get(member) ?? new VersionVector();
    this.#weight += known.sizeWith(holds) - known.size;
    // If somebody waits for a forgotten answer, it is asked for again.
    if (this.#weight > 16 * ORIGINS_MAX) {
      this.#holders.clear();
      this.#weight = holds.size;
    }
    known.merge(holds);
    this.#holders.set(member, known);
  }
}

function newer(known: Collected | null, found: Collected): Collected {
  return known !== null && known.time >= found.time ? known : found;
}
