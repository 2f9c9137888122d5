import type { Done } from '../../base/outcome.js';

/** Numbered records in ascending order. */
export type Records = readonly (readonly [number: number, text: string])[];

export interface StoredRecords {
  readonly outbox: Records;
  readonly journal: Records;
}

/** One atomic change of the journal. */
export interface StorageCommit {
  /** The number under which `entry` is added to the journal. If that number is taken, nothing changes. */
  readonly sequence: number;
  readonly entry: string;
  /** Pages to add. A page is never modified. */
  readonly pages: readonly (readonly [id: string, text: string])[];
  /** Pages to delete, if they exist. */
  readonly dropPages: readonly string[];
  /** Deletes the journal entries with lower numbers. */
  readonly journalBefore: number;
  /** Deletes the outbox records up to this number. */
  readonly outboxUpTo: number;
  /** Deletes these outbox records too. They are overwritten drafts, so a storage that keeps them only wastes space. */
  readonly dropRecords?: readonly number[] | undefined;
  /** Set if this commit and all earlier ones must survive a power failure, as an `append` does. */
  readonly isDurable?: boolean;
}

/** The device that opens a storage. */
export interface StorageOwner {
  readonly name: string;
  readonly user: string;
  /** Reconnects, unless the connection works or the device is paused. Call it when the platform resumes the application. */
  reconnect(): void;
}

/**
 * Stores the data of one device and user: an outbox, a journal and pages, all of strings. Several instances may share
 * the data. Each method is one transaction, and none needs to read before it writes. Methods reject with a
 * `BaristaError`, normally ERR_STORAGE, and never hang. `checkDeviceStorage` tests an implementation.
 */
export interface DeviceStorage {
  /** Holds stored indexes and the content of attachments. Without it, a device can read attachments from a server, but not put them. */
  readonly blobs?: BlobStorage;
  /** `openDevice` calls it before any other method. If it rejects, so does `openDevice`, without calling `close`. */
  attachDevice?(owner: StorageOwner): Promise<void>;
  /**
   * Adds a record to the outbox, and resolves to its number once it would survive a power failure. Numbers start at 1,
   * grow in the order of the calls, and are never reused. If the call rejects, the record is not stored.
   */
  append(record: string): Promise<number>;
  /** Reads the outbox records and journal entries after these numbers, from one consistent state. */
  load(outboxAfter: number, journalAfter: number): Promise<StoredRecords>;
  /** Reads pages; undefined for one that does not exist. */
  pages(ids: readonly string[]): Promise<readonly (string | undefined)[]>;
  /**
   * Resolves to false if the sequence number is taken, or continues a journal that has been erased since. A power failure may
   * undo the latest commits, each as a whole, but none that `isDurable`.
   */
  commit(commit: StorageCommit): Promise<boolean>;
  /** Deletes all data, and closes the storage. */
  destroy(): Promise<void>;
  /** Completes the calls in flight, and releases the storage. */
  close(): Promise<void>;
}

/** The blobs of stored indexes, which may be deleted at any time. `i/-/ID/` describes one, and `i/ID/PAGE/` is a segment. */
export const INDEXES = 'i/';
export const MANIFESTS = 'i/-/';

/** Stores bytes of up to 1 MiB under ASCII names. Each method is one transaction. `destroy` deletes them too. */
export interface BlobStorage {
  /** Adds or replaces a blob. With `isDurable`, it resolves once the blob would survive a power failure. */
  put(name: string, bytes: Uint8Array, isDurable: boolean): Promise<void>;
  /** Reads the blobs whose names start with `prefix`, in any order. */
  list(prefix: string): Promise<readonly Uint8Array[]>;
  /** Deletes the blobs whose names start with `prefix`. */
  delete(prefix: string): Promise<void>;
}

/** `DeviceStorage` with callbacks, which a simulation can replay. */
export interface StoragePort {
  append(record: string, done: Done<number>): void;
  load(outboxAfter: number, journalAfter: number, done: Done<StoredRecords>): void;
  pages(ids: readonly string[], done: Done<readonly (string | undefined)[]>): void;
  commit(commit: StorageCommit, done: Done<boolean>): void;
}
