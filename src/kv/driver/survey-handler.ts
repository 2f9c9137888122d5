import type { Origin, ReplicaId } from '../../base/ids.js';
import { succeed } from '../../base/outcome.js';
import type { Clock } from '../../base/time.js';
import { SurveyRelay } from '../core/membership/survey-relay.js';
import { type Awaited, Surveyor } from '../core/membership/surveyor.js';
import type { UpdateNotice } from '../core/messages/messages.js';
import type { SurveyAnswer, SurveyNews } from '../core/messages/survey.js';
import type { VersionVector } from '../core/model/version-vector.js';
import type { Heard } from '../core/reads/reader.js';
import type { ReplicaStatus } from '../core/replica/status.js';
import type { Link } from './link/link.js';
import type { FlushGate } from './loop/flush-gate.js';
import type { MemoryReplicas } from './memory-replicas.js';

export interface SurveyHandlerParts {
  readonly core: () => { readonly status: Pick<ReplicaStatus<never, never>, 'standpoint'> };
  readonly clock: Clock;
  readonly gate: FlushGate;
  readonly memory: MemoryReplicas;
  readonly links: ReadonlyMap<ReplicaId, Pick<Link<never>, 'held' | 'notify'>>;
  /** The awaited writes in `seen` for which replicas beyond the neighbours must be asked; null if there are none. */
  readonly awaited: (seen: VersionVector) => Awaited | null;
  /** Reports that others are known to hold more than before. */
  readonly learned: () => void;
}

/** Answers surveys, and starts one while a caller waits for replication. Surveys travel with update notices. */
export class SurveyHandler {
  readonly #parts: SurveyHandlerParts;
  readonly #relay = new SurveyRelay();
  readonly #surveyor = new Surveyor();
  #isAnswering = false;

  constructor(parts: SurveyHandlerParts) {
    this.#parts = parts;
  }

  /** The writes that others are known to hold: from their pulls, from their batches, and from surveys. */
  get heard(): Heard {
    return { holders: [...this.#surveyor.holders, ...this.#neighbours], everywhere: this.#surveyor.everywhere };
  }

  /** Starts a survey if a caller waits for something that only a survey can show. */
  ask(): void {
    const self = this.#parts.core().status.standpoint;
    const awaited = self === null ? null : this.#parts.awaited(self.seen);
    if (self === null || awaited === null) return;
    const now = this.#parts.clock.now();
    const survey = this.#surveyor.next(awaited, self, now);
    if (survey === null) return;
    this.#relay.begin(survey, now);
    this.#notify(this.#parts.links.keys());
  }

  /** Handles surveys and answers that a neighbour forwards. */
  take(from: ReplicaId, news: SurveyNews, told: UpdateNotice['told'] = []): void {
    const { parents, all, mine } = this.#relay.heard(from, news, told, this.#parts.clock.now());
    this.#notify(all ? this.#parts.links.keys() : parents);
    if (all) this.changed();
    this.#learn(mine);
  }

  /** Answers open surveys again, because the replica or a neighbour may hold more than before. */
  changed(): void {
    if (this.#relay.size === 0 || this.#isAnswering) return;
    const self = this.#parts.core().status.standpoint;
    const answers = self === null ? [] : this.#relay.answers(self, this.#neighbours, this.#parts.clock.now());
    if (answers.length > 0) this.#answer(answers.map((one) => this.#parts.memory.markedFor(one.member, one)));
  }

  /** The surveys and answers for a neighbour; null if there are none. */
  next(peer: ReplicaId): SurveyNews | null {
    const next = this.#relay.next(peer);
    // The rest goes with the next notice, which is requested while this one is in flight.
    if (next?.more === true) this.#parts.links.get(peer)?.notify();
    return next === null ? null : { asked: next.asked, answers: next.answers };
  }

  /** Marks everything that was sent to the neighbour for retransmission. */
  forget(peer: ReplicaId): void {
    this.#relay.forget(peer);
  }

  /** Sends answers once the writes that they claim are on disk. */
  #answer(answers: readonly SurveyAnswer[]): void {
    this.#isAnswering = true;
    const say = (isDurable: boolean): void => {
      this.#isAnswering = false;
      if (!isDurable) return;
      const { parents, mine } = this.#relay.take(answers);
      this.#notify(parents);
      this.#learn(mine);
      this.changed();
    };
    this.#parts.gate.answer((flushed) => say(flushed.ok), succeed(undefined), 'claims');
  }

  /** Takes answers to surveys of this replica. */
  #learn(answers: readonly SurveyAnswer[]): void {
    const self = this.#parts.core().status.standpoint;
    if (answers.length === 0 || self === null) return;
    for (const answer of answers) {
      this.#parts.memory.takeAnswer(answer);
      this.#surveyor.take(answer, self);
    }
    this.#parts.learned();
    // One survey may call for the next.
    this.ask();
  }

  /** The vectors that neighbours reported in their pulls and batches. */
  get #neighbours(): (readonly [Origin, VersionVector])[] {
    return [...this.#parts.links.values()].flatMap(({ held }) => (held === null ? [] : [held]));
  }

  #notify(peers: Iterable<ReplicaId>): void {
    for (const peer of peers) this.#parts.links.get(peer)?.notify();
  }
}
