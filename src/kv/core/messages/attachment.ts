import type { Origin, ReplicaId } from '../../../base/ids.js';

/* The calls that transfer the content of attachments. The core knows only their references, which are values. */

/** Names content under a key. Content is accessible only through the keys under which it was uploaded. */
export interface AttachmentName {
  readonly key: string;
  readonly hash: string;
  readonly size: number;
}

/** A call that a replica may make for one of its links, which then counts, limits and pauses it. */
export interface ContentRequest {
  /** The calling replica; absent for a client. */
  readonly from?: Origin | undefined;
  /** The linked peer to which the server has attributed the connection. It is not on the wire. */
  readonly caller?: ReplicaId | undefined;
}

/** Continues an upload. The upload completes, durably, when the replica has all bytes of `content`. A replica sends only content that it has whole. */
export interface WriteAttachmentRequest extends ContentRequest {
  readonly key: string;
  /** A random name for an upload whose hash is unknown at its start; null: the upload is named by `content`. */
  readonly upload: string | null;
  /** Null while the hash is unknown. */
  readonly content: Omit<AttachmentName, 'key'> | null;
  readonly offset: number;
  readonly bytes: Uint8Array;
}

export interface WriteAttachmentReply {
  /** The number of bytes that the replica has. It ignores a request with any other offset. */
  readonly received: number;
  /** For a replica whose link is limited here: the most bytes that its next piece should have. */
  readonly bytesMax?: number | undefined;
}

export interface ReadAttachmentRequest extends ContentRequest {
  readonly name: AttachmentName;
  readonly offset: number;
  readonly bytesMax: number;
  /** True for a replica or a backup, which needs the permission to replicate instead of that to read the key. */
  readonly replicates: boolean;
}

export interface ReadAttachmentReply {
  /** Null if the replica does not have the whole content. */
  readonly bytes: Uint8Array | null;
  /** The number of bytes of the content that the replica has. */
  readonly received: number;
}

/** Lists the content that the replica is waiting for, so that a peer that it cannot reach can push it. */
export interface MissingAttachmentsRequest extends ContentRequest {
  /** The number of entries to skip. */
  readonly skip: number;
}

export interface MissingAttachmentsReply {
  readonly missing: readonly AttachmentName[];
}

/** Checks the content of the current attachments under the next keys against its hash. */
export interface CheckAttachmentsRequest {
  readonly after: string | null;
}

export interface CheckAttachmentsReply {
  readonly intact: number;
  /** The attachments whose content is absent or corrupt. */
  readonly missing: readonly AttachmentName[];
  /** The last key that was examined; null if no key is left. */
  readonly upTo: string | null;
}
