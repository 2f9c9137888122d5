import type { LossRule } from '../../src/kv/core/messages/conflict.js';
import type { VersionVector } from '../../src/kv/core/model/version-vector.js';
import type { AcceptStamp } from '../../src/kv/core/model/write.js';
import type { Anomaly } from '../../src/lab/check/script-report.js';

/* The record of a run, from which its picture is drawn. */

/** A range of script lines. Both ends are included. */
export interface LineRange {
  readonly from: number;
  readonly to: number;
}

/** A participant of the run. `role` is `replica`, `client`, or the noun of another `join` command. */
export interface Lane {
  readonly id: string;
  readonly role: string;
  /** The participant that it joined through, and is drawn beside; null for a replica. */
  readonly home: string | null;
}

/** A write, with the script line that made it; `source` is null if that is not remembered. */
export interface NamedWrite {
  readonly stamp: AcceptStamp;
  readonly source: { readonly line: number; readonly text: string } | null;
}

/** A replica's reply to a client. */
export type Reply =
  | { readonly kind: 'accepted' | 'found'; readonly stamp: AcceptStamp }
  | { readonly kind: 'absent' }
  /** The reply of another store, of which only the printed result is known. */
  | { readonly kind: 'served' }
  | { readonly kind: 'missing'; readonly writes: readonly NamedWrite[] }
  | { readonly kind: 'committed' | 'group-read'; readonly index: number }
  | { readonly kind: 'failed'; readonly code: string };

export interface Request {
  readonly kind: 'request';
  readonly replica: string;
  readonly isWrite: boolean;
  /** True if the master resent it for an earlier command, since the replica was paused then. */
  readonly isResent: boolean;
  readonly reply: Reply;
  /** The writes that the replica must have had to give this reply. */
  readonly needs: VersionVector;
}

/** A change of a replica's vector. `peers` is empty if the master did not request it, and so does not know its source. */
export interface Exchange {
  readonly kind: 'exchange';
  readonly replica: string;
  /** `hasNews` is false if the peer's last known vector had no write that the replica was missing. */
  readonly peers: readonly { readonly id: string; readonly error: string | null; readonly hasNews: boolean }[];
  readonly before: VersionVector;
  readonly after: VersionVector;
  /** The background exchanges of other replicas that share its row, because they depend on each other. */
  readonly others?: readonly Exchange[];
}

export interface Loss {
  readonly kind: 'conflict';
  /** A replica that reported the conflict. */
  readonly replica: string;
  readonly key: string;
  readonly rule: LossRule;
  readonly lost: NamedWrite;
  readonly winner: NamedWrite | null;
}

export interface Election {
  readonly kind: 'elected';
  readonly replica: string;
  readonly term: number;
  /** The members that followed it when the command ended. */
  followers: readonly string[];
  /** True if the master had asked a leader to transfer its leadership. */
  readonly isTransfer: boolean;
}

/** One connection of a device. */
export interface DeviceSync {
  readonly kind: 'device';
  readonly device: string;
  readonly replica: string;
  /** The writes that it sent, and the keys and lost conflicts that it received. */
  writes: number;
  keys: number;
  losses: number;
  /** True if the replica lacked writes that the device had seen, and did not catch up. */
  isBehind: boolean;
}

export type RunEvent =
  DeviceSync | Request | Exchange | Loss | Election | { readonly kind: 'deposed' | 'exited'; readonly replica: string };

export type Life = 'running' | 'paused' | 'down';

/** The participants and links after a command. */
export interface Scene {
  /** Has every participant that has joined. */
  readonly lives: ReadonlyMap<string, Life>;
  /** The connected sets of replicas that are not down. */
  readonly partitions: readonly (readonly string[])[];
  readonly leaders: readonly string[];
}

/** Up to ENTRIES_MAX lines of a longer list. `note` describes the omission, if there is one. */
export interface Listing {
  readonly lines: readonly string[];
  readonly note: string;
}

/** The contents of a replica, as it reported them. */
export interface Contents {
  readonly origin: string;
  readonly vector: Listing;
  readonly log: Listing;
  readonly store: Listing;
  /** Null unless the replica is a member of a group. */
  readonly group: Listing | null;
}

/** One command of the script, and its effects. */
export interface Step {
  readonly line: number;
  readonly command: string;
  readonly text: string;
  /** The comment lines above the command. */
  readonly comments: readonly string[];
  readonly args: readonly string[];
  /** The arguments that may name participants, with ranges expanded. */
  readonly actors: readonly string[];
  /** An entry is null while its call is in flight. */
  readonly events: (RunEvent | null)[];
  /** The events that happened before the command took effect. */
  readonly earlier: RunEvent[];
  readonly output: string[];
  readonly remarks: string[];
  /** The numbers of items beyond the limits. */
  readonly omitted: { events: number; output: number; conflicts: number };
  /** The contents of the replicas that were read after the command; null if one did not respond. */
  readonly contents: Map<string, Contents | null>;
  /** The sessions of the clients that were read after the command. */
  readonly sessions: Map<string, Listing>;
  /** The lines that describe an unmet expectation. */
  readonly unmet: string[];
  readonly anomalies: Anomaly[];
  /** True if a schedule added it to the script. */
  isAdded: boolean;
  error: string | null;
  scene: Scene;
}

export interface ReplicaTotals {
  writes: number;
  reads: number;
  /** Requests that it refused with ERR_DEP. */
  refusals: number;
  pulls: number;
  vector: VersionVector;
}

/** Counts over the whole run. */
export interface Totals {
  readonly commands: Map<string, number>;
  readonly replicas: Map<string, ReplicaTotals>;
  /** For each kind of incident, such as ERR_DEP, its number, and the first lines that had it. */
  readonly incidents: Map<string, { count: number; readonly lines: number[] }>;
  lastLine: number;
}

export interface Recording {
  readonly title: string;
  readonly options: readonly string[];
  readonly lanes: readonly Lane[];
  /** The scene before the first step. */
  readonly opening: Scene;
  readonly steps: readonly Step[];
  readonly totals: Totals;
  /** False if the run was interrupted. */
  readonly isFinished: boolean;
  /** The lines that the user asked for; null: all. */
  readonly range: LineRange | null;
}
