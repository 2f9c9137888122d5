import type { Origin } from '../../../base/ids.js';
import type { VersionVector } from '../version-vector.js';

/** Asks every replica which of some writes it holds, since somebody waits to know. Neighbours pass it on. */
export interface Survey {
  /** Names the survey. */
  readonly id: number;
  /** The writes that it asks about: for each origin, the last one. */
  readonly writes: VersionVector;
  /** All writes that the asker holds. Set if somebody waits until a write is stable. */
  readonly whole?: VersionVector;
}

/** A replica's answer to a survey. It answers again when it holds more of what is asked. */
export interface SurveyAnswer {
  /** The name of the survey. */
  readonly survey: number;
  /** The replica that answers. */
  readonly member: Origin;
  /** The `writes` that it holds on disk. */
  readonly holds: VersionVector;
  /**
   * Set once the replica holds the `whole`. It has the entries of its vector beyond that, and at 0 the members that the
   * `whole` lacks.
   */
  readonly beyond?: VersionVector;
}

/** The state of a replica that its answers to surveys rest on. */
export interface Standpoint {
  readonly origin: Origin;
  readonly seen: VersionVector;
  readonly retired: ReadonlySet<Origin>;
  /**
   * False while the replica waits for members that it has never heard from. Then it cannot tell whether all hold a
   * write.
   */
  readonly knowsAll: boolean;
}

/** The surveys and answers that one neighbour passes to another. */
export interface SurveyNews {
  readonly asked: readonly Survey[];
  readonly answers: readonly SurveyAnswer[];
}
