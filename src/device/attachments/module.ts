import type { BaristaError } from '../../base/errors.js';
import type { AttachmentSupport, Device, DeviceAttachments } from '../api.js';
import type { DeviceCore } from '../core/device-core.js';
import type { BlobStorage } from '../core/storage.js';
import type { Credentials } from '../credentials.js';

/* All that a device knows of attachments. The rest is bundled only if the application calls `withAttachments`. */

/** The prefix of the blobs that queue uploads. */
export const UPLOADS = 'q/';

export interface AttachmentParts {
  readonly core: DeviceCore;
  readonly device: Pick<Device, 'collection'>;
  readonly servers: readonly string[];
  readonly credentials: Credentials;
  readonly blobs: BlobStorage | undefined;
  /** Called when `uploads` may have changed. */
  readonly changed: () => void;
}

export interface AttachmentModule {
  /** The number of queued uploads, and the last failure of one. */
  readonly uploads: { readonly count: number; readonly error: BaristaError | null };
  under(prefix: string): DeviceAttachments;
}

export interface AttachmentStarter extends AttachmentSupport {
  /** Resumes the uploads that an earlier run has left. The module stops when the core closes. */
  start(parts: AttachmentParts): Promise<AttachmentModule>;
}
