/** The behaviour of a driver. Every wait, queue and size has its limit here. */
export interface DriverSettings {
  /** The period of anti-entropy with each neighbour. Null: pull only on request, and ignore update notices. */
  readonly antiEntropyMs: number | null;
  /** False for purely periodic anti-entropy: the replica sends no update notices, and no event starts a pull. */
  readonly updateNotices: boolean;
  /** The number of writes that arrive while update notices are in flight, before `UpdatePacer` begins to pause. */
  readonly unpacedWrites: number;
  /** The interval of heartbeats, which replace most pulls of an idle link; null: a link pulls once a period. */
  readonly heartbeatMs: number | null;
  /** How often to ask neighbours for stability reports and to compact stable writes; null: only on request. */
  readonly compactMs: number | null;
  /** How long a neighbour may take to send one batch or to confirm a notice. */
  readonly pullTimeoutMs: number;
  /** The limits of a batch, which ends at whichever comes first. */
  readonly batchWritesMax: number;
  readonly batchBytesMax: number;
  /** How long writes are refused after a failed flush, before the storage is tried again. */
  readonly storageRetryMs: number;
  readonly linksMax: number;
  /** The number of calls that wait for pulls. No call may name more neighbours than there may be links. */
  readonly stabilizeCallsMax: number;
  /** The number of bundles that are imported at a time. */
  readonly importsMax: number;
  /** How long the sender of a bundle may go without sending any of the next part. */
  readonly importPartTimeoutMs: number;
  /** The same timeout for a peer that pushes. It is short, because pulls from that peer wait meanwhile. */
  readonly livePartTimeoutMs: number;
  /** The number of calls that wait for writes to arrive here or to be confirmed elsewhere. */
  readonly waitsMax: number;
  /** The number of watches that wait for changes. */
  readonly watchesMax: number;
  /** The longest time that a call waits, whatever it asks for. */
  readonly waitMsMax: number;
  /** The number of neighbours that are asked at a time what they hold, while such calls wait. */
  readonly askedMax: number;
  /** True to take a new incarnation when another process uses this origin; false to refuse writes. */
  readonly leavesCopies: boolean;
  /** The number of answers that wait for a flush. Further calls get ERR_OVERLOADED. */
  readonly heldAnswersMax: number;
  /** The total size of those answers in bytes. An answer that would exceed it becomes ERR_OVERLOADED. */
  readonly heldBytesMax: number;
  /** The most answers for which a flush may block the thread. With more, further requests are served meanwhile. */
  readonly blockingAnswersMax: number;
}

export const DEFAULT_SETTINGS: DriverSettings = {
  antiEntropyMs: null,
  updateNotices: true,
  unpacedWrites: 16,
  heartbeatMs: null,
  compactMs: null,
  pullTimeoutMs: 2_000,
  batchWritesMax: 4_096,
  batchBytesMax: 1024 * 1024,
  storageRetryMs: 1_000,
  linksMax: 4_096,
  stabilizeCallsMax: 64,
  importsMax: 16,
  importPartTimeoutMs: 30_000,
  livePartTimeoutMs: 10_000,
  waitsMax: 1_024,
  watchesMax: 4_096,
  waitMsMax: 30_000,
  askedMax: 16,
  leavesCopies: true,
  heldAnswersMax: 65_536,
  heldBytesMax: 64 * 1024 * 1024,
  blockingAnswersMax: Number.POSITIVE_INFINITY,
};

/** How often a running replica may be superseded before it concludes that another machine uses its id. */
export const OVERTAKEN_MAX = 2;

/** The rate limit for new incarnations, so that a faulty peer cannot grow all vectors without bound. */
export const RENEWALS_MAX = 16;
export const RENEWALS_WITHIN_MS = 3_600_000;

/** The hop limit of a request for stability reports. */
export const REPORT_HOPS = 4;

/** True if events such as new writes start a sync, and not only timers and requests. */
export function isEager({ antiEntropyMs, updateNotices }: DriverSettings): boolean {
  return antiEntropyMs !== null && updateNotices;
}
