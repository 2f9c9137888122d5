import { type Origin, originOf, type ReplicaId } from '../../../base/ids.js';
import type { Outcome } from '../../../base/outcome.js';
import type { VersionVector } from '../model/version-vector.js';
import type { Write } from '../model/write.js';
import type {
  Announcements,
  ClusterTerms,
  CompactionStatus,
  PullBatch,
  PullRequest,
  Report,
  Resume,
  SnapshotCursor,
  SnapshotPage,
} from './messages.js';

/** The requester of a bundle's writes. It is never a member, and its empty id is invalid on the wire. */
export const NOBODY: Origin = originOf('' as ReplicaId, 0);

/** Asks for the next part of a bundle. Together the parts are what a replica that holds `since` would get by a pull. */
export interface ExportRequest {
  /** The writes that a replica must hold to import the bundle. */
  readonly since: VersionVector;
  /** The progress of the export; null at first. */
  readonly resume: Resume | null;
  readonly store: SnapshotCursor | null;
  readonly writesMax: number;
  readonly bytesMax: number;
}

export interface ExportReply<Op> {
  readonly terms: ClusterTerms;
  /** The next part. Its `report` is set. */
  readonly batch: PullBatch<Op>;
}

/** Describes a bundle: the writes of `from` that `seen` covers and `since` does not. */
export interface BundleOffer {
  readonly terms: ClusterTerms;
  readonly from: Origin;
  readonly since: VersionVector;
  readonly seen: VersionVector;
  /** True if there is no bundle: `from` pushes its writes, because this replica cannot reach it. */
  readonly live?: boolean;
  /** With `live`: the answer to the request that the sender expects (push-guess.ts). */
  readonly guess?: GuessedBatch<unknown> | undefined;
}

export interface GuessedBatch<Op> {
  /** The vector and the `life` of the expected request. */
  readonly seen: VersionVector;
  readonly life: number;
  readonly batch: PullBatch<Op>;
}

/** Answers a request of the import with this number. */
export interface ImportBatch<Op> {
  readonly number: number;
  /** The batch, or the error if there is none. */
  readonly batch: Outcome<PullBatch<Op>>;
  /** The index of the request, if that was one of `requests`. */
  readonly index?: number | undefined;
}

/** The most requests in one reply. */
export const IMPORT_REQUESTS_MAX = 32;

export interface ImportReply {
  /** Identifies the import. */
  readonly number: number;
  /** The replica's next request to the bundle; null if the import is complete, or if there are `requests`. */
  readonly request: PullRequest | null;
  /** Once the sender has numbered a batch: any number of requests, and the index of the first. */
  readonly requests?: readonly PullRequest[] | undefined;
  readonly index?: number | undefined;
}

/** The first block of a bundle. */
export interface BundleHead {
  readonly terms: ClusterTerms;
  /** The replica that made the bundle. */
  readonly from: Origin;
  /** The writes that a replica must hold to import the bundle. */
  readonly since: VersionVector;
}

/** A part of a bundle: the next writes in stamp order, or a snapshot page. The pages come first. */
export interface BundlePart<Op> {
  readonly writes: readonly Write<Op>[];
  readonly store: SnapshotPage<Op> | null;
  /** In the last part of a signed bundle, which has nothing else. */
  readonly signature?: BundleSignature;
  /** In the parts of a backup that follow the writes, which have nothing else. */
  readonly chunk?: SectionChunk;
}

/** A chunk of a named section. Sections hold the data of a backup that is not in the store. */
export interface SectionChunk {
  readonly name: string;
  /** The size of the whole section. A streamed section has 0 until its last chunk. */
  readonly length: number;
  /** 0 starts the section, and discards an unfinished one of the same name. */
  readonly offset: number;
  readonly bytes: Uint8Array;
}

export interface BundleSignature {
  /** The signer's certificate, then the intermediate ones, as DER. */
  readonly certificates: readonly Uint8Array[];
  readonly signature: Uint8Array;
}

/** The last block of a bundle, with the exporter's vector, compaction status and report. */
export interface BundleEnd extends Announcements {
  readonly seen: VersionVector;
  readonly standing: CompactionStatus;
  readonly report: Report;
  /** The number of writes and snapshot entries in all parts. */
  readonly entries: number;
  /** As in a `PullBatch`. */
  readonly formerStamps?: VersionVector;
  readonly edition?: number;
}
