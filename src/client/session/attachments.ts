import type { Attachment, TransferOptions } from '../../attachments/attachment.js';
import type { AttachmentSource } from '../../attachments/hashing.js';
import type { AttachmentReference } from '../../attachments/reference.js';
import type { AcceptedWrite, CallOptions, Lasting } from './calls.js';
import type { Collection } from './collection.js';

/** The options of `Attachments.put`. */
export interface PutAttachmentOptions extends TransferOptions, Pick<Lasting, 'ttlMs'> {
  /** The media type. Default: that of the `Blob`, or `application/octet-stream`. */
  readonly type?: string;
}

/**
 * The keys with one prefix, as files of up to 1 GiB. The value of each key is a small reference, and the content is
 * stored and replicated apart from the log. Keys are given without the prefix.
 */
export interface Attachments {
  /** The prefix of its keys in the store. */
  readonly prefix: string;
  /** The references as a collection: for scans, watches, batches, conflicts and their restoration. */
  readonly references: Collection<AttachmentReference>;
  /**
   * Uploads the content to a replica, then writes the reference. If it fails, the key is unchanged; a second `put` of
   * the same `Blob` or bytes resumes the upload. `replicated` and `stable` of the result cover only the reference.
   */
  put(key: string, content: AttachmentSource, options?: PutAttachmentOptions): Promise<AcceptedWrite>;
  /** Uploads content for a key without writing the key, so that a batch can write the reference. */
  upload(
    key: string,
    content: AttachmentSource,
    options?: Omit<PutAttachmentOptions, 'ttlMs'>,
  ): Promise<AttachmentReference>;
  /** Resolves to the attachment, or to `undefined` if there is none. It reads only the reference. */
  get(key: string, options?: CallOptions): Promise<Attachment | undefined>;
  /** Returns the attachment for a reference of the key, such as one from a watch or a conflict. */
  open(key: string, reference: AttachmentReference): Attachment;
  /** Deletes the key. Replicas remove the content once nothing has referred to it for their grace period. */
  delete(key: string, options?: CallOptions): Promise<AcceptedWrite>;
}
