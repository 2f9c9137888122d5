import type { Attachment } from '../../attachments/attachment.js';
import type { AttachmentSource } from '../../attachments/hashing.js';
import type { AttachmentReference } from '../../attachments/reference.js';
import type { BaristaError } from '../../base/errors.js';
import type { Queryable } from '../query/api.js';
import type { BatchPart, MergeOptions, StateOptions } from './calls.js';
import type {
  CollectionParts,
  CounterParts,
  FieldsOf,
  PatchOf,
  SaveOptions,
  SavePart,
  SetParts,
} from './collection.js';
import type { ValueCodec } from './value-codec.js';

/** The API that a session and a device have in common. Code that takes a `Store` runs on either. */
export interface Store {
  /** Returns the keys that start with `prefix`, such as `order/`, as a collection of strings. */
  collection(prefix: string): StoreCollection<string>;
  /** Returns a collection with its own codec. */
  collection<V, Input = never>(prefix: string, codec: ValueCodec<V, Input>): StoreCollection<V, Input>;
  counters(prefix: string): StoreCounters;
  sets(prefix: string): StoreSets;
  attachments(prefix: string): StoreAttachments;
  /** Writes 1 to 128 keys atomically. Collections build the parts. */
  batch(parts: readonly BatchPart<never>[]): Promise<StoreWrite>;
  /** Resolves to null, and writes nothing, if all writes are saves of unchanged forms. */
  batch(parts: readonly (BatchPart<never> | SavePart)[]): Promise<StoreWrite | null>;
}

/** A `Store` with local data: a device, or a session of an embedded replica. It also has queries, which hooks need. */
export interface LocalStore extends Store {
  collection(prefix: string): StoreCollection<string> & Queryable<string>;
  collection<V, Input = never>(prefix: string, codec: ValueCodec<V, Input>): StoreCollection<V, Input> & Queryable<V>;
  counters(prefix: string): StoreCounters & Queryable<number, number>;
  sets(prefix: string): StoreSets & Queryable<readonly string[], readonly string[]>;
}

/** A write or batch that is durable at a replica, or in a device's outbox. */
export interface StoreWrite {
  /** Waits until this many replicas have it on disk. */
  replicated(replicas: number, options?: StateOptions): Promise<unknown>;
  /** Waits until every replica has it. */
  stable(options?: StateOptions): Promise<unknown>;
}

/** Options of a call that reads several values. */
export interface StoreReadOptions extends StateOptions {
  /** What to do with a value that the codec cannot read: `fail`, skip it with a warning (default), or call a function. */
  readonly onInvalid?: 'fail' | 'warn' | ((invalid: { readonly key: string; readonly error: BaristaError }) => void);
}

export interface StoreScanOptions extends StoreReadOptions {
  readonly prefix?: string;
  /** The inclusive lower and the exclusive upper bound. */
  readonly from?: string;
  readonly before?: string;
  readonly reverse?: boolean;
  readonly limit?: number;
}

/** The entries of a key range, in key order. */
export interface StoreScan<V> extends AsyncIterable<{ readonly key: string; readonly value: V }> {
  toArray(): Promise<{ readonly key: string; readonly value: V }[]>;
}

export type StoreMergeOptions<V> = Pick<MergeOptions<V>, 'create' | 'expects' | 'expectsAbsent' | 'reads'>;

/** The keys with one prefix. `Collection` describes the methods. */
export interface StoreCollection<V, Input = never> {
  readonly prefix: string;
  readonly part: CollectionParts<V, Input>;
  get(key: string, options?: StateOptions): Promise<V | undefined>;
  getMany(keys: readonly string[], options?: StoreReadOptions): Promise<ReadonlyMap<string, V>>;
  scan(options?: StoreScanOptions): StoreScan<V>;
  put(key: string, value: V | Input, options?: { readonly ttlMs?: number }): Promise<StoreWrite>;
  putIfAbsent(key: string, value: V | Input, options?: { readonly ttlMs?: number }): Promise<StoreWrite>;
  delete(key: string): Promise<StoreWrite>;
  merge(
    key: string,
    value: V | Input | FieldsOf<V>,
    procedure: string | undefined,
    options?: StoreMergeOptions<V>,
  ): Promise<StoreWrite>;
  merge(key: string, patch: PatchOf<V, Input>, options?: StoreMergeOptions<V>): Promise<StoreWrite>;
  save(
    key: string,
    opened: V | Input | undefined,
    edited: V | Input,
    options?: SaveOptions<V>,
  ): Promise<StoreWrite | null>;
  versionOf(key: string, opened: V): string;
}

/** A collection of integers. */
export interface StoreCounters extends StoreCollection<number> {
  readonly part: CounterParts;
  get(key: string, options?: StateOptions): Promise<number>;
  increment(key: string, by?: number): Promise<StoreWrite>;
}

/** A collection of sets of strings. */
export interface StoreSets extends StoreCollection<readonly string[]> {
  readonly part: SetParts;
  get(key: string, options?: StateOptions): Promise<readonly string[]>;
  addToSet(key: string, member: string): Promise<StoreWrite>;
  removeFromSet(key: string, member: string): Promise<StoreWrite>;
}

/** The keys with one prefix, as files. `Attachments` describes the methods. */
export interface StoreAttachments {
  readonly prefix: string;
  readonly references: StoreCollection<AttachmentReference>;
  put(
    key: string,
    content: AttachmentSource,
    options?: { readonly type?: string; readonly ttlMs?: number; readonly signal?: AbortSignal },
  ): Promise<StoreWrite>;
  upload(
    key: string,
    content: AttachmentSource,
    options?: { readonly type?: string; readonly signal?: AbortSignal },
  ): Promise<AttachmentReference>;
  get(key: string, options?: StateOptions): Promise<Attachment | undefined>;
  open(key: string, reference: AttachmentReference): Attachment;
  delete(key: string): Promise<StoreWrite>;
}
