import type { BaristaError } from '../../base/errors.js';
import type { Random } from '../../base/random.js';
import type { Clock, Timers } from '../../base/time.js';
import type { AttachmentSupport, Device, DeviceAttachments, Problem } from '../api.js';
import type { DeviceCore } from '../core/device-core.js';
import type { Credentials } from '../credentials.js';
import type { Budget } from './core/budget.js';
import type { ContentEvent } from './core/contents.js';
import type { BlobPort } from './core/records.js';

/* With the budget, all that a device knows of attachments. The rest is bundled only with `withAttachments`. */

/** The part of `fetch` that the transfers of content use. */
export type ContentFetch = (url: string, request: ContentRequest) => Promise<ContentResponse>;

export interface ContentRequest {
  readonly method: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
  readonly signal: AbortSignal;
}

export interface ContentResponse {
  readonly status: number;
  readonly headers: { get(name: string): string | null };
  arrayBuffer(): Promise<ArrayBuffer>;
}

export interface AttachmentParts {
  readonly core: DeviceCore;
  readonly device: Pick<Device, 'collection' | 'user'>;
  readonly servers: readonly string[];
  readonly credentials: Credentials;
  readonly blobs: BlobPort;
  readonly budget: Budget;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly fetch?: ContentFetch | undefined;
  /** Called when `uploads` or `problems` may have changed. */
  readonly changed: () => void;
}

export interface AttachmentModule {
  /** The number of uploads, their bytes that no server has yet, and the last failure of one. */
  readonly uploads: { readonly count: number; readonly bytesLeft: number; readonly error: BaristaError | null };
  /** The same array until it changes. */
  readonly problems: readonly Problem[];
  /** Discards the content of those of its problems that have these IDs. */
  dismiss(ids: readonly string[]): Promise<void>;
  /** Sends a notice to the other tabs. */
  tell: (notice: ContentEvent) => void;
  receive(notice: ContentEvent): void;
  /** Makes this tab upload although it does not lead, because the leader cannot. */
  standIn(isNeeded: boolean): void;
  /** The number of contents that a logout would lose. */
  unsent(): Promise<number>;
  /** Deletes the uploaded or fetched content that its key no longer shows. */
  purge(): Promise<void>;
  under(prefix: string): DeviceAttachments;
}

export interface AttachmentStarter extends AttachmentSupport {
  /** Resumes the uploads that an earlier run has left. The module stops when the core closes. */
  start(parts: AttachmentParts): Promise<AttachmentModule>;
}
