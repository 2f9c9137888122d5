import type { Origin } from '../../../base/ids.js';
import type { VersionVector } from '../model/version-vector.js';

/** A replication probe: asks every replica which of some writes it holds. Neighbours forward it. */
export interface Survey {
  readonly id: number;
  /** The last write of each origin that the survey asks about. */
  readonly writes: VersionVector;
  /** The initiator's version vector. Set if a caller waits for a write to become stable. */
  readonly whole?: VersionVector;
}

/** A replica's answer to a survey. It answers again when it holds more of the writes. */
export interface SurveyAnswer {
  /** The id of the survey. */
  readonly survey: number;
  /** The replica that answers. */
  readonly member: Origin;
  /** The `writes` that it holds on disk. */
  readonly holds: VersionVector;
  /** Set once the replica holds `whole`: the entries of its vector beyond it, and at 0 the members that it lacks. */
  readonly beyond?: VersionVector;
  /** True if the replica keeps its data in memory. */
  readonly inMemory?: true;
}

/** The state from which a replica answers surveys. */
export interface SurveyState {
  readonly origin: Origin;
  readonly seen: VersionVector;
  readonly retired: ReadonlySet<Origin>;
  /** False while a linked peer has never responded, so that the set of members is incomplete. */
  readonly knowsAll: boolean;
}

/** The surveys and answers that one neighbour passes to another. */
export interface SurveyNews {
  readonly asked: readonly Survey[];
  readonly answers: readonly SurveyAnswer[];
}
