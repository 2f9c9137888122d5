// The types of primary.js.
import type { EmbeddedReplica } from 'barista';
import type { Command, Handlers } from './commands.js';

type Replica = Pick<EmbeddedReplica, 'origin' | 'session'>;

export interface PrimaryStatus {
  readonly state: 'starting' | 'deciding' | 'waiting' | 'standby' | 'failing' | 'stopped';
  /** Set in the last four states. */
  readonly reason?: string;
}

export interface PrimaryOptions {
  /** The replicas that must have a decision before it shows. Default: 2. */
  readonly copies?: number;
  /** Older decisions are removed. Default: 30 days. */
  readonly keepMs?: number;
  readonly now?: () => number;
  readonly onStatus?: (status: PrimaryStatus) => void;
  /** Called when a handler throws anything but a `Refusal`. */
  readonly onBug?: (error: unknown, command: Command) => void;
}

export interface Primary {
  readonly status: PrimaryStatus;
  /** Waives the current wait for the members. If an absent one has decisions that this replica lacks, they can change. */
  waive(): void;
  stop(reason?: string): void;
}

/** Appoints the first primary. Call it once, and never at each start: a replica that has lost its disk looks new. */
export function foundPrimary(replica: Replica): Promise<void>;

/** Appoints this replica in place of the primary. It decides once every member knows that. */
export function takeOver(replica: Replica): Promise<void>;

/** Decides commands while the replica is the primary. Call it at each start. */
export function decideCommands(replica: Replica, handlers: Handlers, options?: PrimaryOptions): Primary;
