/*
 * The kinds of faults in a run that is drawn from a seed, with their odds. A run has some of the kinds, each with an
 * intensity of its own (Groce et al., Swarm Testing, ISSTA 2012): faults that always occur together hide the effects of
 * single ones.
 */

/** A client's default mean think time between two operations. */
export const THINK_MS = 2_880;

export interface Odds {
  /** The chance that a run has this kind; 0: only runs that name it have it. */
  readonly inRun: number;
  /** The number of times per hour in such a run, at medium intensity. */
  readonly perHour: number;
}

export const FAULTS = {
  /** A period of message loss, up to 20 %. */
  loss: { inRun: 0.4, perHour: 10 },
  /** A period in which requests arrive twice. */
  duplication: { inRun: 0.4, perHour: 10 },
  /** A period in which messages overtake each other. */
  reordering: { inRun: 0.4, perHour: 10 },
  /** A period in which messages take up to a second and more. */
  delay: { inRun: 0.4, perHour: 10 },
  /** Messages from one host to another wait, and then arrive all at once. */
  clog: { inRun: 0.3, perHour: 20 },
  /** The replicas split into two groups. Neither reaches the other, or the clients of the other. */
  'partition-symmetric': { inRun: 0.4, perHour: 6 },
  /** One group does not reach the other; the other does reach it. */
  'partition-asymmetric': { inRun: 0.3, perHour: 5 },
  /** Two groups are connected through a single replica. */
  'partition-bridge': { inRun: 0.3, perHour: 4 },
  /** One side of a connection considers it open, but receives nothing. */
  'half-open': { inRun: 0.4, perHour: 15 },
  /** A brief partition between two hosts, which breaks the calls in flight. */
  'connection-break': { inRun: 0.5, perHour: 40 },
  /** A replica receives requests, and its replies are lost. */
  mute: { inRun: 0.3, perHour: 6 },
  /** A process stalls briefly. Its messages queue up. */
  hang: { inRun: 0.3, perHour: 20 },
  /** A process stalls for a long time. */
  pause: { inRun: 0.3, perHour: 4 },
  /** A process is killed, and started again. */
  crash: { inRun: 0.5, perHour: 12 },
  /** A machine loses power. Data that was not synced is lost, torn or out of order. */
  power: { inRun: 0.4, perHour: 8 },
  /** A machine loses power in the middle of a call of the storage. */
  'power-in-call': { inRun: 0.4, perHour: 10 },
  /** A write to the log fails. */
  'fail-append': { inRun: 0.3, perHour: 5 },
  /** A sync of the log fails. The data that it should have stored may be lost permanently. */
  'fail-sync': { inRun: 0.3, perHour: 5 },
  /** A checkpoint fails. */
  'fail-commit': { inRun: 0.3, perHour: 6 },
  /** A disk is full for a while. */
  'disk-full': { inRun: 0.25, perHour: 4 },
  /** A disk has high latency. */
  'disk-slow': { inRun: 0.3, perHour: 5 },
  /** A bit of a file changes while the replica is down. */
  'bit-flip': { inRun: 0.15, perHour: 3 },
  /** A replica loses all its data. */
  wipe: { inRun: 0.15, perHour: 2 },
  /** A data directory is restored to an earlier state. */
  restore: { inRun: 0.15, perHour: 2 },
  /** A second process runs on a copy of a data directory. */
  clone: { inRun: 0.1, perHour: 1.5 },
  /** The replicas are upgraded to a newer protocol, one after the other. */
  upgrade: { inRun: 0.15, perHour: 1 },
  /** A wall clock is somewhat wrong. */
  'clock-skew': { inRun: 0.4, perHour: 6 },
  /** A wall clock goes back. */
  'clock-back': { inRun: 0.3, perHour: 4 },
  /** A wall clock is minutes ahead for a moment. */
  'clock-future': { inRun: 0.12, perHour: 1.5 },
  /** A replica joins late. */
  join: { inRun: 0.3, perHour: 1 },
  /** A replica is retired, and may return. */
  retire: { inRun: 0.2, perHour: 2 },
  /** A replica sends Byzantine messages to its peers. */
  lie: { inRun: 0.15, perHour: 4 },
  /** The link between two hosts is slow, often permanently. The replicas must still converge. */
  'slow-link': { inRun: 0.3, perHour: 4 },
  /** A connection is blackholed, and neither side notices. A new one would work. */
  'silent-connection': { inRun: 0.3, perHour: 20 },
  /** The machine of a replica or client sleeps, up to an hour. */
  sleep: { inRun: 0.2, perHour: 6 },
  /** A wall clock is wrong by seconds, hours or years for a while, often from the start of a process. */
  'clock-step': { inRun: 0.2, perHour: 3 },
  /** A replica is started without its data directory, and later with it again. */
  'wrong-start': { inRun: 0.15, perHour: 2 },
  /** A replica's address changes without notice to its peers. */
  'moved-host': { inRun: 0, perHour: 3 },
  /** A replica can open connections but not accept them, often permanently. */
  'hidden-host': { inRun: 0, perHour: 3 },
  /** Two replicas run under one id. */
  twin: { inRun: 0.1, perHour: 1.5 },
  /** Two clusters are initialized separately, and linked later. */
  'founded-apart': { inRun: 0.2, perHour: 2 },
  /** Some replicas are partitioned for longer than the horizon, while their clients keep writing. */
  'long-absence': { inRun: 0.2, perHour: 3 },
  /** A partitioned replica is retired while its clients keep writing, and then returns. */
  'retired-return': { inRun: 0.2, perHour: 3 },
  /** A wall clock is years ahead, and is then corrected. */
  'clock-corrected': { inRun: 0.15, perHour: 2 },
  /** A disk goes back in place, and its replica keeps its origin. */
  revert: { inRun: 0.2, perHour: 3 },
  /** Several wall clocks are wrong at the same time, by the same amount or by different ones. */
  'clocks-wrong': { inRun: 0.15, perHour: 2 },
  /** One wall clock, or all, are still wrong when the run is judged. */
  'clock-stuck': { inRun: 0.15, perHour: 2 },
  /** A wall clock is off by minutes, and stays so. */
  'clock-lasting': { inRun: 0.2, perHour: 2 },
  /** A machine starts with the time of its last shutdown, and its clock is set later. */
  'clock-resumed': { inRun: 0.15, perHour: 2 },
  /** All replicas are off for a night, a weekend or a holiday. */
  weekend: { inRun: 0.15, perHour: 2 },
  /** A replica returns from a partition, and is cut off again in the middle of a transfer, often until the end. */
  'cut-transfer': { inRun: 0.4, perHour: 8 },
  /** A replica runs for a while in another cluster, which has the same name, IDs and addresses. */
  'foreign-cluster': { inRun: 0, perHour: 8 },
} as const satisfies Readonly<Record<string, Odds>>;

export type FaultName = keyof typeof FAULTS;

export const FAULT_NAMES = Object.keys(FAULTS) as readonly FaultName[];

/** Kinds that are drawn from a random sequence of their own, so that the rest of a run is the same without them. */
export const DRAWN_SEPARATELY: ReadonlySet<FaultName> = new Set([
  'slow-link',
  'silent-connection',
  'sleep',
  'clock-step',
  'wrong-start',
  'twin',
  'moved-host',
  'hidden-host',
]);

/** Kinds that concern only the store. They have a third sequence, and runs with a group leave them out. */
export const STORE_FAULTS: ReadonlySet<FaultName> = new Set([
  'founded-apart',
  'long-absence',
  'retired-return',
  'clock-corrected',
]);

/** Further kinds that concern only the store, with a fourth sequence. */
export const UNDETECTED_FAULTS: ReadonlySet<FaultName> = new Set([
  'revert',
  'clocks-wrong',
  'clock-stuck',
  'clock-lasting',
  'clock-resumed',
  'weekend',
]);

/** The kinds that cut transfers, with a fifth sequence. */
export const TRANSFER_FAULTS: ReadonlySet<FaultName> = new Set(['cut-transfer']);

/** The kinds with another cluster, with a sixth sequence. */
export const FOREIGN_FAULTS: ReadonlySet<FaultName> = new Set(['foreign-cluster']);
