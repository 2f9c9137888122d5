import type { SimMachine } from '../sim-machine.js';
import type { Arrival, Arrivals } from './arrivals.js';
import type { ReferenceLink } from './reference-link.js';
import type { Residents } from './residents.js';
import type { Showing, StoryWrite } from './showing.js';

/** The interval at which the check reads from the replicas, in milliseconds. */
export const LOOK_MS = 5_000;

/** Reports a violation. `kind` has six words, which name it. */
export type Fail = (kind: string, where: string, detail: string) => void;

/** What the check knows of one data directory. */
export interface Site {
  readonly machine: SimMachine;
  readonly disk: object;
  readonly showing: Showing;
  readonly residents: Residents;
  /** The writes that it must show to count as whole: those that its peers showed when it was created, or first sent any. */
  awaited: StoryWrite[];
  /** Those that all its neighbours showed when it was created. No first sync can end without them. */
  required: readonly StoryWrite[];
  /** When it first took a batch with data; null if it has not. */
  begunAt: number | null;
  /** True once it has served its residents after that, although it was not whole. */
  hasServed: boolean;
  /** The run of its process at the last look; null if it did not run. */
  run: number | null;
  /** When the check first saw the directory, and that run. */
  readonly createdAt: number;
  startedAt: number;
  servedAt: number;
  noticesCheckedAt: number;
  /** See `StorySizes`. */
  wholeBytes: number;
  /** True if it has replaced a disk. Its peers may have kept few milestones, since nobody lagged then. */
  readonly isLate: boolean;
  /** The batches since the last look. A loss of power may still undo them. */
  readonly taken: (Arrival & { readonly peer: string })[];
  readonly from: Map<string, Inbound>;
}

/** One direction of a link. */
export interface Inbound {
  readonly sender: Site;
  readonly reference: ReferenceLink;
  readonly arrivals: Arrivals;
  /** The number of the sender's writes that the reference link was given. */
  offered: number;
  /** Names the runs of both ends and the cuts of the link at the last look; null if it was down. */
  spell: string | null;
  /** How long that spell has lasted, and how long no message of the sender could have arrived. */
  upMs: number;
  downMs: number;
  /** How long its messages could arrive since the last batch with data. */
  silentUpMs: number;
  /** How long, in this spell, it has dropped the batches of a sender that has writes for the receiver. */
  blockedMs: number;
  noticeCheckedAt: number;
}
