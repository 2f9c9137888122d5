import type { Attachment, TransferOptions } from '../attachments/attachment.js';
import type { AttachmentSource } from '../attachments/hashing.js';
import type { AttachmentReference } from '../attachments/reference.js';
import type { BaristaError } from '../base/errors.js';
import type { Queryable } from '../client/query/api.js';
import type { BatchPart, Operation } from '../client/session/calls.js';
import type {
  CollectionParts,
  CounterParts,
  FieldsOf,
  PatchOf,
  SaveOptions,
  SavePart,
  SetParts,
} from '../client/session/collection.js';
import type { AnyProcedure } from '../client/session/procedures.js';
import type { LocalStore, StoreMergeOptions } from '../client/session/store.js';
import type { ValueCodec } from '../client/session/value-codec.js';
import type { DownloadProgress } from './core/download.js';
import type { DeviceStorage } from './core/storage.js';

/** The options of `openDevice`. */
export interface DeviceOptions {
  /** The name of the application. Each name and user has a storage of its own. */
  readonly name: string;
  /** The user, at most 224 bytes. A server accepts only a token of this user. Default: "anonymous". */
  readonly user?: string;
  /** The web addresses of replicas of one cluster, such as `https://a.example`, or in a page `/sync`. They are tried in this order. */
  readonly servers: readonly string[];
  /** The user's token, or a function that returns a current one. It is called for each connection, and before a write is refused. */
  readonly token?: string | (() => string | undefined | Promise<string | undefined>);
  /** Key prefixes to hold. The device remembers them until `unfollow` or `followOnly`, or until it has more than 256. */
  readonly follow?: readonly string[];
  /** Merge procedures with which to preview pending merges. The servers need them too. */
  readonly procedures?: readonly AnyProcedure[];
  /** `withAttachments()` enables `device.attachments`. An application that omits it does not bundle their code. */
  readonly attachments?: AttachmentSupport;
  /** In Node.js, the directory of the storage. It is created if it is missing. */
  readonly dataDir?: string;
  /** In Node.js, an HTTP proxy for servers beyond the local network: `http://user:password@host:port`, or `env` for HTTPS_PROXY. */
  readonly proxy?: string | undefined;
  /** Another storage than the platform's. It must hold the data of this name and user only. */
  readonly storage?: DeviceStorage;
}

/** Limits a wait. It then fails with ERR_TIMEOUT or ERR_ABORTED, which does not affect any write. */
export interface WaitOptions {
  /** At most an hour. Default: 10,000 for a read, and 60,000 otherwise. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
}

/**
 * A local copy of some key prefixes, with a durable outbox. It shows one state of a server, with its own pending writes
 * applied to it. No call needs the network, unless it says so.
 */
export interface Device extends LocalStore {
  readonly user: string;
  /** The same object until something changes. */
  readonly status: DeviceStatus;
  /** The writes that need a decision, oldest first. The same array until it changes. */
  readonly problems: readonly Problem[];
  /** Calls `listener` when `status` or `problems` has changed. Returns a function that ends the subscription. */
  subscribe(listener: () => void): () => void;
  /** Returns the keys that start with `prefix`, such as `order/`, as a collection of strings. */
  collection(prefix: string): DeviceCollection<string>;
  /** Returns a collection with its own codec: `device.collection('order/', json<Order>())`. */
  collection<V, Input = never>(prefix: string, codec: ValueCodec<V, Input>): DeviceCollection<V, undefined, Input>;
  counters(prefix: string): DeviceCounters;
  sets(prefix: string): DeviceSets;
  /** Returns the keys that start with `prefix` as files of up to 1 GiB, which never delay other writes. */
  attachments(prefix: string): DeviceAttachments;
  /** Writes 1 to 128 keys atomically. Collections build the parts: `orders.part.put('7', order)`. */
  batch(parts: readonly BatchPart<string>[]): Promise<DeviceWrite>;
  /** Resolves to null, and writes nothing, if all writes are saves of unchanged forms. */
  batch(parts: readonly (BatchPart<string> | SavePart)[]): Promise<DeviceWrite | null>;
  /** Adds a prefix. It is downloaded in the background. */
  follow(prefix: string): Promise<void>;
  /** Removes a prefix, and deletes its keys from the device. Pending writes are still sent. */
  unfollow(prefix: string): Promise<void>;
  /** Follows exactly these prefixes: like `follow` for each, and `unfollow` for all others, in one step. */
  followOnly(prefixes: readonly string[]): Promise<void>;
  /** True if the device has downloaded all keys with this prefix, so that a `partial` read of them is complete. */
  isLoaded(prefix: string): boolean;
  /** Dismisses many problems at once: `device.dismiss(device.problems)`. */
  dismiss(problems: readonly Problem[]): Promise<void>;
  /** Closes the connection, in all tabs, until `resume` or until the device is closed in all of them. Writes wait. */
  pause(): void;
  resume(): void;
  /** Replaces the connection by one with a new token. Call it when the user's permissions have changed. */
  reconnect(): void;
  /** Waits until a server has accepted or refused all writes so far, and the followed prefixes are up to date. */
  synced(options?: WaitOptions): Promise<void>;
  /**
   * Syncs, and then removes deleted and overwritten values from the storage. That includes the device's writes that every
   * replica has, which it otherwise keeps for a week in case a server is restored from a backup. It also
   * includes the content of deleted and replaced attachments, and the stored indexes.
   */
  purge(options?: WaitOptions): Promise<void>;
  /**
   * Closes the device, and deletes its storage. Rejects with ERR_OPTION while there are pending writes, uploads or problems,
   * unless `discard` deletes them too, or `keep` leaves the storage for the user's next login.
   */
  logout(options?: { readonly keep?: boolean; readonly discard?: boolean }): Promise<void>;
  /** Stops syncing and releases the storage. Pending writes are sent after the next open. */
  close(): Promise<void>;
}

export interface DeviceStatus {
  /** `behind`: the server lacks writes that the device has seen, so the device sends to it, but keeps its own state. */
  readonly link: 'connecting' | 'online' | 'behind' | 'offline';
  /** The address of the connected server. */
  readonly server: string | null;
  /** Why the device is not online, or why its writes or uploads are delayed. */
  readonly error: BaristaError | null;
  /** The number of writes that no state of a server includes yet. */
  readonly pending: number;
  /** When the oldest of them was made, as `Date.now()` counts. */
  readonly oldestPending: number | null;
  /** The number of attachments whose content no server has confirmed yet. `synced` does not wait for them. */
  readonly uploads: number;
  /** The bytes of these attachments that are still to be sent. */
  readonly uploadBytes: number;
  /** True while the device is online, and has stored all that the server has sent. False during the server's first sync. */
  readonly caughtUp: boolean;
  /** When the device was last known to be caught up without pending writes, as `Date.now()` counts; null if never. */
  readonly syncedAt: number | null;
  /** False if the platform may evict the storage, including its pending writes. */
  readonly persistent: boolean;
  /** The prefixes that the device follows, and those of them that the user may not read. */
  readonly followed: readonly string[];
  readonly denied: readonly string[];
  /** True after `pause`. The link is then `offline`. */
  readonly paused: boolean;
  /** The progress of a large download; null if there is none. */
  readonly download: DownloadProgress | null;
}

export type { DownloadProgress };

/** A write or batch in the durable outbox. Each wait rejects with the server's error if the write is refused. */
export interface DeviceWrite {
  /** Waits until a server has stored the write. */
  accepted(options?: WaitOptions): Promise<void>;
  /** Waits until this many replicas have it on disk. */
  replicated(replicas: number, options?: WaitOptions): Promise<void>;
  /** Waits until every replica has it. */
  stable(options?: WaitOptions): Promise<void>;
}

/** An operation of a problem, with its full key. `value` is a string, bytes if they are not UTF-8, or absent. */
export type ProblemWrite = Operation<string | Uint8Array> & {
  readonly key: string;
  readonly value?: string | Uint8Array;
};

/** A write of the device that did not take effect. It stays until `retry` or `dismiss`, and blocks nothing. */
export interface Problem {
  readonly id: string;
  /**
   * - `refused`: the server did not accept it.
   * - `lost`: it lost a conflict, or a restored server lacks it and the device no longer has it.
   * - `unsure`: a server may have accepted it. Check the value before you retry.
   */
  readonly kind: 'refused' | 'lost' | 'unsure';
  readonly writes: readonly ProblemWrite[];
  readonly error: BaristaError;
  /** The user whose device won the conflict; null for any other client or problem, and for a key that is not followed. */
  readonly wonBy: string | null;
  /** If JSON objects compete, the edits that are not in effect, as JSON Pointers such as `/address/city`. Absent for a key that is not followed. */
  readonly fields?: readonly string[];
  /** Writes the lost `fields` again, or else the whole write with its condition, and dismisses the problem. A removed record or object returns whole, or stays removed with a problem. */
  retry(): Promise<DeviceWrite>;
  /** Removes the problem. A conflict is dismissed at the servers too. */
  dismiss(): Promise<void>;
}

/** A write that lost, of any client. */
export interface DeviceConflict<V> {
  /** Without the collection's prefix. */
  readonly key: string;
  readonly operation: Operation<V>;
  readonly rule: 'overwritten' | 'inapplicable' | 'late';
  /** The users whose devices made the losing and the winning write; null for any other client. */
  readonly lostBy: string | null;
  readonly wonBy: string | null;
  /** If JSON objects compete, the edits that are not in effect, as JSON Pointers such as `/address/city`. */
  readonly fields?: readonly string[];
  /** Writes the lost `fields` again, or else the whole write without its condition, and dismisses the conflict. Further calls return that write. */
  restore(): Promise<DeviceWrite>;
  dismiss(): Promise<DeviceWrite>;
}

export interface DeviceEntry<V> {
  readonly key: string;
  readonly value: V;
  /** True if the value depends on a pending write. */
  readonly pending: boolean;
}

export interface DeviceGetOptions extends WaitOptions {
  /** Returns what the device has, at once, even if it has not downloaded all keys. `device.isLoaded` tells if it has. */
  readonly partial?: boolean;
}

/** Options of a call that reads several values. */
export interface DeviceReadOptions extends DeviceGetOptions {
  /** What to do with a value that the codec cannot read: `fail`, skip it with a warning (default), or call a function. */
  readonly onInvalid?: 'fail' | 'warn' | ((invalid: { readonly key: string; readonly error: BaristaError }) => void);
}

export interface DeviceScanOptions extends DeviceReadOptions {
  readonly prefix?: string;
  /** The inclusive lower and the exclusive upper bound. */
  readonly from?: string;
  readonly before?: string;
  readonly reverse?: boolean;
  readonly limit?: number;
}

/** The entries of a key range, from one state. */
export interface DeviceScan<V> extends AsyncIterable<DeviceEntry<V>> {
  toArray(): Promise<DeviceEntry<V>[]>;
}

export type DeviceMergeOptions<V> = StoreMergeOptions<V>;

/**
 * The keys with one prefix. Its methods take and return keys without the prefix, and work like those of a session's
 * collection. A write shows at once, and resolves once it is in the durable outbox. A read waits for the first download of its prefix
 * while a server may be reachable, and otherwise rejects with ERR_NOT_LOADED.
 */
export interface DeviceCollection<V, Absent = undefined, Input = never> extends Queryable<V, Absent> {
  readonly prefix: string;
  /** Builds parts for `device.batch`. */
  readonly part: CollectionParts<V, Input>;
  get(key: string, options?: DeviceGetOptions): Promise<V | undefined>;
  /** Reads keys from one state. The map omits keys that do not exist. */
  getMany(keys: readonly string[], options?: DeviceReadOptions): Promise<ReadonlyMap<string, V>>;
  scan(options?: DeviceScanOptions): DeviceScan<V>;
  /** Sets the value. Of two puts that did not see each other, the one that was made later wins. */
  put(key: string, value: V | Input, options?: { readonly ttlMs?: number }): Promise<DeviceWrite>;
  putIfAbsent(key: string, value: V | Input, options?: { readonly ttlMs?: number }): Promise<DeviceWrite>;
  delete(key: string): Promise<DeviceWrite>;
  /** Runs a merge procedure. The server's result is final. */
  merge(
    key: string,
    value: V | Input | FieldsOf<V>,
    procedure: string | undefined,
    options?: DeviceMergeOptions<V>,
  ): Promise<DeviceWrite>;
  /** Updates the given fields of a JSON value, and removes those set to null. */
  merge(key: string, patch: PatchOf<V, Input>, options?: DeviceMergeOptions<V>): Promise<DeviceWrite>;
  /**
   * Saves a form of a JSON object: writes only the fields in which `edited` differs from the value that the form `opened`
   * with, so a change of another field stays. A deleted record stays deleted, and the write is then a problem. For a new
   * record, `opened` is undefined. Resolves to null if there is nothing to write.
   */
  save(
    key: string,
    opened: V | Input | undefined,
    edited: V | Input,
    options?: SaveOptions<V>,
  ): Promise<DeviceWrite | null>;
  /**
   * Returns the `version` with which any client or device can save a form that has opened on this value. It calls no server,
   * and throws ERR_OPTION unless the value is from a read of the key here.
   */
  versionOf(key: string, opened: V): string;
  /** Asks a server for up to 1,000 conflicts of the collection, or of its keys that start with `prefix`, whoever lost them. It needs the network. */
  conflicts(options?: DeviceReadOptions & { readonly prefix?: string }): Promise<readonly DeviceConflict<V>[]>;
}

/** A collection of integers. Each increment counts exactly once. */
export interface DeviceCounters extends DeviceCollection<number, number> {
  readonly part: CounterParts;
  /** Resolves to 0 if there is no count. */
  get(key: string, options?: DeviceGetOptions): Promise<number>;
  increment(key: string, by?: number): Promise<DeviceWrite>;
}

/** A collection of sets of strings. */
export interface DeviceSets extends DeviceCollection<readonly string[], readonly string[]> {
  readonly part: SetParts;
  /** Resolves to an empty array if there is no set. */
  get(key: string, options?: DeviceGetOptions): Promise<readonly string[]>;
  addToSet(key: string, member: string): Promise<DeviceWrite>;
  removeFromSet(key: string, member: string): Promise<DeviceWrite>;
}

/** The options of `DeviceAttachments.put`. */
export interface DevicePutOptions {
  /** The media type. Default: that of the `Blob`, or `application/octet-stream`. */
  readonly type?: string;
  readonly ttlMs?: number;
  readonly signal?: AbortSignal;
}

export interface UploadedOptions extends WaitOptions {
  /** Called with the number of bytes that a server has. */
  readonly onProgress?: (bytes: number) => void;
}

/** The write of an attachment. The waits of `DeviceWrite` cover only its reference. */
export interface AttachmentWrite extends DeviceWrite {
  /**
   * Waits until a server has stored the content, or no longer needs it because the key was overwritten. Rejects if the
   * content becomes a problem, and with ERR_ABORTED if the upload is cancelled.
   */
  uploaded(options?: UploadedOptions): Promise<void>;
  /** Like `DeviceAttachments.cancel`, for this upload only. */
  cancel(): Promise<boolean>;
}

/** The keys with one prefix, as files of up to 1 GiB. The device holds their references, and fetches content on demand. */
export interface DeviceAttachments {
  readonly prefix: string;
  /** The references as a collection: for scans, queries, batches and conflicts. */
  readonly references: DeviceCollection<AttachmentReference>;
  /** Stores the content durably on the device, and writes the reference. The content is uploaded in the background. */
  put(key: string, content: AttachmentSource, options?: DevicePutOptions): Promise<AttachmentWrite>;
  /** Like `put`, without the write. A batch must write the reference to this key within a week. */
  upload(
    key: string,
    content: AttachmentSource,
    options?: Omit<DevicePutOptions, 'ttlMs'>,
  ): Promise<AttachmentReference>;
  /** Reads only the reference. Reading the content needs a server, unless the device has it. */
  get(key: string, options?: WaitOptions): Promise<Attachment | undefined>;
  /** Returns the attachment for a reference of the key, as from a scan or a conflict, or for the `value` of a problem's write. */
  open(key: string, reference: AttachmentReference | ProblemWrite['value']): Attachment;
  /** Deletes the key, and discards content that `upload` has stored for it and no write refers to. */
  delete(key: string): Promise<DeviceWrite>;
  /** The bytes that a server has of the key's latest upload; undefined if there is none. `device.subscribe` reports changes. */
  progress(key: string): { readonly sent: number; readonly size: number } | undefined;
  /** Discards the key's uploads, and deletes the key if it refers to one of them. Resolves to false if there is none. */
  cancel(key: string): Promise<boolean>;
  /** Keeps the key's content on the device, also after it changes, until `unpin`. Resolves once the device has it. */
  pin(key: string, options?: TransferOptions): Promise<void>;
  unpin(key: string): Promise<void>;
  /** The pinned keys, in order. */
  pinned(): readonly string[];
}

/** The result of `withAttachments`. */
export interface AttachmentSupport {
  /** The most content that the device keeps for reading offline, in bytes, besides its uploads and pins. */
  readonly cacheBytes: number;
}
