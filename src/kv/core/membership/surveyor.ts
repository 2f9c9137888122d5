import { hashText } from '../../../base/hash.js';
import type { Origin } from '../../../base/ids.js';
import { ORIGINS_MAX } from '../../../base/limits.js';
import { backoffMs } from '../../../base/retry/backoff.js';
import type { Survey, SurveyAnswer, SurveyState } from '../messages/survey.js';
import { VersionVector } from '../model/version-vector.js';
import { newestOf } from './membership.js';
import { SURVEY_MS } from './survey-relay.js';

/** The minimum interval between surveys. Callers that arrive meanwhile share the next one. */
const INTERVAL_MS = 10;
/** The initial timeout after which a survey is repeated. It doubles each time, up to the maximum. */
const RETRY_MS = 2_000;
const RETRY_MS_MAX = 8_000;
/** The maximum number of this replica's surveys in flight. */
const IN_FLIGHT_MAX = 16;

/** The writes that callers wait for. */
export interface Awaited {
  /** The last awaited write of each origin. */
  readonly writes: VersionVector;
  /** Those that must become stable; null if there are none. */
  readonly stable: VersionVector | null;
}

/** The union of the members' writes once all their clocks had passed `time`. `seen` covers every write up to then. */
export interface Collected {
  readonly members: ReadonlySet<Origin>;
  readonly time: number;
  readonly seen: VersionVector;
}

interface UnderWay {
  readonly survey: Survey;
  readonly since: number;
  /** The initiator's clock when the survey started. */
  readonly time: number;
  /** The earlier collection that this survey confirms; null if there was none. */
  readonly collected: Collected | null;
  /** The members that hold all of `whole`. */
  readonly answered: Set<Origin>;
  /** The union of these members' writes. */
  readonly seen: VersionVector;
  /** One member that has not answered; null if none is known. */
  waitsFor: Origin | null;
}

/**
 * Uses surveys to learn which writes other replicas hold. A write is stable once every member also holds all earlier
 * writes. One survey collects the members' writes, and a second, if needed, confirms that every member has them.
 */
export class Surveyor {
  readonly #underWay = new Map<number, UnderWay>();
  /** The writes that each member has reported. */
  readonly #holders = new Map<Origin, VersionVector>();
  #weight = 0;
  #everywhere: Collected | null = null;
  #collected: Collected | null = null;
  #last: UnderWay | null = null;
  #againMs = RETRY_MS;
  #named = 0;

  get holders(): ReadonlyMap<Origin, VersionVector> {
    return this.#holders;
  }

  /** The last collection that every other member holds in full; null if there is none. */
  get everywhere(): Collected | null {
    return this.#everywhere;
  }

  /** The survey to start now; null if those in flight suffice, or the last one is too recent. */
  next(awaited: Awaited, self: SurveyState, now: number): Survey | null {
    const last = this.#last;
    const age = last === null || now < last.since ? Number.POSITIVE_INFINITY : now - last.since;
    const isAsked = last !== null && this.#asks(last, awaited);
    if (age < (isAsked ? this.#againMs : INTERVAL_MS)) return null;
    this.#againMs = isAsked ? backoffMs(this.#againMs, 1, RETRY_MS_MAX) : RETRY_MS;
    return this.#begin(awaited, self, now);
  }

  take({ survey: id, member, holds, beyond }: SurveyAnswer, self: SurveyState): void {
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

  /** Completes a survey, because all other members hold `whole`. */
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

  /** True if the survey `last` covers the awaited writes. */
  #asks({ survey: { id, writes, whole } }: UnderWay, awaited: Awaited): boolean {
    if (!writes.dominates(awaited.writes)) return false;
    if (awaited.stable === null) return true;
    return this.#underWay.has(id) && whole?.dominates(awaited.stable) === true;
  }

  #begin({ writes, stable }: Awaited, { origin, seen, knowsAll }: SurveyState, now: number): Survey {
    const id = hashText(`${origin} ${now} ${++this.#named}`);
    const collected = this.#collected;
    const whole = seen.join(collected?.seen);
    const survey = stable === null || !knowsAll ? { id, writes } : { id, writes, whole };
    const since = now;
    const time = seen.highestTime();
    this.#last = { survey, since, time, collected, answered: new Set(), seen: whole.clone(), waitsFor: null };
    this.#underWay.set(id, this.#last);
    for (const [old, { since }] of this.#underWay) {
      if (this.#underWay.size > IN_FLIGHT_MAX || now < since || now - since > SURVEY_MS) this.#underWay.delete(old);
    }
    return survey;
  }

  #note(member: Origin, holds: VersionVector): void {
    const known = this.#holders.get(member) ?? new VersionVector();
    this.#weight += known.sizeWith(holds) - known.size;
    // A forgotten answer is requested again if a caller waits for it.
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
