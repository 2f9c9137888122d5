/*
 * What happened when in a simulation, for its picture and its summary. It is plain data, which can be sent between
 * threads. Times are virtual milliseconds.
 */

/** The requests of a run are counted in this many equal periods, and the lag is measured at least as often. */
export const PERIODS = 1_000;

export interface Span {
  readonly from: number;
  readonly to: number;
}

/**
 * A time during which a replica was not well, by the first of these that applies. `apart`: it cannot reach the largest
 * side of a partition. `impaired`: one of its links is cut or slow, but it reaches that side.
 */
export interface Band extends Span {
  readonly kind: 'absent' | 'down' | 'paused' | 'apart' | 'impaired';
  /** For `apart`, the other replicas on its side. */
  readonly with: readonly string[];
}

/** Counts of requests by the number of the period in which they ended. Periods without any are left out. */
export type Tally = ReadonlyMap<number, number>;

export interface Lane {
  readonly replica: string;
  readonly bands: readonly Band[];
  /** How many writes it lacked that another replica had, from each time until the next. */
  readonly lag: readonly (readonly [at: number, writes: number])[];
  /** The times at which its disk was erased, or went back to an earlier state. */
  readonly losses: readonly number[];
  /** The writes that it accepted, and the requests that it refused, since it lacked a write that the session needed. */
  readonly writes: Tally;
  readonly refusals: Tally;
}

/** A time during which cut links divided the replicas. */
export interface Partition extends Span {
  /** The sides that lasted longest, the largest first. */
  readonly sides: readonly (readonly string[])[];
  /** True if there were other sides too. */
  readonly hasChanged: boolean;
  /** When each replica had all writes from before its end; null if another partition began first, or the run ended. */
  readonly caughtUpAt: number | null;
}

/** A time during which some clients had a cut link to a replica. */
export interface ClientCut extends Span {
  readonly clients: readonly string[];
}

export interface Requests {
  readonly served: number;
  readonly refused: number;
  /** Those that timed out, or failed with an error. */
  readonly failed: number;
}

export interface RunTimeline {
  /** The time at which the faults and the requests end. */
  readonly durationMs: number;
  readonly periodMs: number;
  readonly lanes: readonly Lane[];
  readonly partitions: readonly Partition[];
  readonly clientCuts: readonly ClientCut[];
  /** The requests of the key-value store: those whose own client had a cut link, those that began during a partition, and the rest. */
  readonly ofCutClients: Requests;
  readonly during: Requests;
  readonly outside: Requests;
  /** The failed requests, without and with a cut link of their client. */
  readonly failures: Tally;
  readonly cutFailures: Tally;
  /** The time from which all replicas agreed, after the faults; null if they never did. */
  readonly agreedAt: number | null;
}
