import { replicaIdOf } from '../../base/ids.js';
import type { ReadTimes } from '../../base/read-times.js';
import { nameStamp } from '../../kv/core/model/write.js';
import type { Queries } from '../query/queries.js';
import { QueryableCollection } from '../query/queryable.js';
import { allOf } from './async-loop.js';
import { checkOptions } from './call-options.js';
import type {
  AcceptedWrite,
  CallOptions,
  ConflictSelection,
  Conflicts,
  ConflictsOptions,
  Dismissed,
  GetOptions,
  History,
  HistoryOptions,
  MergeOptions,
  Missing,
  PutOptions,
  ReadManyOptions,
  Scan,
  ScanEntry,
  ScanOptions,
  Stamp,
  Watch,
  WatchOptions,
  Write,
} from './calls.js';
import { codecOfFields } from './codecs.js';
import type {
  Collection,
  CollectionParts,
  CounterParts,
  Counters,
  FieldsOf,
  SavedWrite,
  SaveOptions,
  SetParts,
  Sets,
} from './collection.js';
import { areOptions } from './collection-parts.js';
import { checkPrefix, checkText, fullKey } from './key-checks.js';
import { missingWrites } from './missing-writes.js';
import { encodePart } from './operations.js';
import { CALL_OPTIONS, CONFLICTS_OPTIONS, SCAN_OPTIONS, WATCH_OPTIONS } from './option-names.js';
import { OVERWRITTEN } from './patch-queue.js';
import { SAVE_OPTIONS } from './saving.js';
import { cursorWithin, encodeCursor, positionOf } from './scan-range.js';
import type { Session } from './session.js';
import { isSelection } from './session-dismissals.js';
import type { SessionWriter } from './session-writer.js';
import type { ValueCodec } from './value-codec.js';

const MISSING_ADVICE =
  "Try again once the replicas have synced, or start a new session to read this replica's current data.";

/** A session with a collection's codec, and the queries of its route. */
export interface CollectionView<V> {
  readonly session: Session<V>;
  readonly codec: ValueCodec<V>;
  readonly writer: SessionWriter;
  readonly queries: Queries | undefined;
  readonly reads: ReadTimes;
}

/** Delegates to a session view that has the collection's codec and strips its prefix from keys. */
export class SessionCollection<V, Parts extends CollectionParts<V> = CollectionParts<V>, Absent = undefined>
  extends QueryableCollection<V, Absent>
  implements Collection<V>
{
  readonly part: Parts;
  protected readonly session: Session<V>;
  readonly #procedure: string;
  readonly #codec: ValueCodec<V>;
  readonly #writer: SessionWriter;

  /** `procedure` is the default for merges; by default there is none. */
  constructor(
    { session, codec, writer, queries, reads }: CollectionView<V>,
    prefix: string,
    part: Parts,
    procedure = '',
  ) {
    super(queries, prefix, codec, reads);
    this.session = session;
    this.part = part;
    this.#procedure = procedure;
    this.#codec = codec;
    this.#writer = writer;
  }

  async get(key: string, options?: GetOptions): Promise<V | undefined> {
    const read = await this.session.get(fullKey(this.prefix, key), options);
    return read.kind === 'absent' ? undefined : served(read).value;
  }

  async getMany(keys: readonly string[], options?: ReadManyOptions): Promise<ReadonlyMap<string, V>> {
    const asked = Array.isArray(keys) ? keys.map((key: string) => fullKey(this.prefix, key)) : keys;
    const { values } = served(await this.session.getMany(asked, options));
    return new Map([...values].map(([key, { value }]) => [key.slice(this.prefix.length), value]));
  }

  scan(options: ScanOptions = {}): Scan<V> {
    checkOptions(options, SCAN_OPTIONS, 'scan');
    const { prefix = '', from = '', before, cursor, ...others } = options;
    if (cursor !== undefined) {
      cursorWithin(this.prefix, positionOf(options));
      return new CollectionScan(async () => served(await this.session.scan(options)), cursor);
    }
    for (const bound of [prefix, from]) if (bound !== '') checkText(bound, 'a bound of the scan');
    if (before !== undefined) checkText(before, 'a bound of the scan');
    const full = {
      ...others,
      prefix: this.prefix + prefix,
      // The key that equals the prefix does not belong to the collection, so start after it.
      from: this.prefix + (from || (this.prefix === '' ? '' : '\0')),
      ...(before === undefined ? {} : { before: this.prefix + before }),
    };
    return new CollectionScan(async () => served(await this.session.scan(full)), encodeCursor(positionOf(full)));
  }

  put(key: string, value: V, options?: PutOptions): Promise<AcceptedWrite> {
    return this.writeKey(key, (full) => this.session.put(full, value, options));
  }

  putIfAbsent(key: string, value: V, options?: PutOptions): Promise<AcceptedWrite> {
    return this.writeKey(key, (full) => this.session.putIfAbsent(full, value, options));
  }

  delete(key: string, options?: CallOptions): Promise<AcceptedWrite> {
    return this.writeKey(key, (full) => this.session.delete(full, options));
  }

  merge(
    key: string,
    value: V | FieldsOf<V>,
    procedure: string | MergeOptions<V> = this.#procedure,
    options?: MergeOptions<V>,
  ): Promise<AcceptedWrite> {
    if (areOptions(procedure, options)) return this.merge(key, value, undefined, procedure);
    return this.writeKey(key, (full) => this.session.merge(full, value as V, procedure, options));
  }

  async save(
    key: string,
    opened: V | undefined,
    edited: V,
    options: SaveOptions<V> & CallOptions = {},
  ): Promise<SavedWrite<V> | null> {
    checkOptions(options, { ...SAVE_OPTIONS, ...CALL_OPTIONS }, 'save');
    const { always = [], whole = [], version, ...limits } = options;
    const { patch } = this.part.save(key, opened, edited, { always, whole, version });
    if (patch === null) return null;

    const { operation } = encodePart(this.#codec, patch);
    const write = await this.writeKey(key, (full) => this.#writer.write(full, operation, limits));
    const overwritten = OVERWRITTEN.get(operation);
    return overwritten
      ? { overwritten: codecOfFields(this.#codec).decode(overwritten) as FieldsOf<V>, ...write }
      : write;
  }

  watch(options: WatchOptions & { readonly prefix?: string } = {}): Watch<V> {
    checkOptions(options, { prefix: true, ...WATCH_OPTIONS }, 'watch');
    const { prefix = '', ...others } = options;
    checkPrefix(prefix);
    return this.session.watch(this.prefix + prefix, others);
  }

  conflicts(options: ConflictsOptions = {}): Conflicts<V> {
    checkOptions(options, CONFLICTS_OPTIONS, 'conflicts');
    const { prefix = '' } = options;
    checkPrefix(prefix);
    return this.session.conflicts({ ...options, prefix: this.prefix + prefix });
  }

  async history(key: string, options?: HistoryOptions): Promise<History<V>> {
    return served(await this.session.history(fullKey(this.prefix, key), options));
  }

  restore(key: string, stamp: Stamp, options?: CallOptions): Promise<AcceptedWrite> {
    return this.writeKey(key, (full) => this.session.restore(full, stamp, options));
  }

  dismiss(key: string, stamp: Stamp, options?: CallOptions): Promise<AcceptedWrite>;
  dismiss(conflicts: ConflictSelection, options?: CallOptions): Promise<Dismissed>;
  dismiss(
    which: string | ConflictSelection,
    second?: Stamp | CallOptions,
    options?: CallOptions,
  ): Promise<AcceptedWrite | Dismissed> {
    if (isSelection(which)) return this.session.dismiss(which, second as CallOptions | undefined);
    return this.writeKey(which, (full) => this.session.dismiss(full, second as Stamp, options));
  }

  protected async writeKey(key: string, write: (full: string) => Promise<Write>): Promise<AcceptedWrite> {
    return { ...served(await write(fullKey(this.prefix, key))), key };
  }
}

export class SessionCounters extends SessionCollection<number, CounterParts, number> implements Counters {
  protected override readonly absent = 0;

  override async get(key: string, options?: GetOptions): Promise<number> {
    return (await super.get(key, options)) ?? 0;
  }

  increment(key: string, by?: number, options?: CallOptions): Promise<AcceptedWrite> {
    return this.writeKey(key, (full) => this.session.increment(full, by, options));
  }
}

export class SessionSets extends SessionCollection<readonly string[], SetParts, readonly string[]> implements Sets {
  protected override readonly absent = [];

  override async get(key: string, options?: GetOptions): Promise<readonly string[]> {
    return (await super.get(key, options)) ?? [];
  }

  addToSet(key: string, member: string, options?: CallOptions): Promise<AcceptedWrite> {
    return this.writeKey(key, (full) => this.session.addToSet(full, member, options));
  }

  removeFromSet(key: string, member: string, options?: CallOptions): Promise<AcceptedWrite> {
    return this.writeKey(key, (full) => this.session.removeFromSet(full, member, options));
  }
}

/** A scan that requests its first page only when the loop starts. */
class CollectionScan<V> implements Scan<V> {
  readonly kind = 'scan';
  readonly #begin: () => Promise<Scan<V>>;
  readonly #from: string;
  #scan: Scan<V> | null = null;
  #started: Promise<Scan<V>> | null = null;

  constructor(begin: () => Promise<Scan<V>>, from: string) {
    this.#begin = begin;
    this.#from = from;
  }

  get cursor(): string {
    return this.#scan?.cursor ?? this.#from;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<ScanEntry<V>, undefined> {
    this.#started ??= this.#begin();
    this.#scan = await this.#started;
    yield* this.#scan;
  }

  toArray(): Promise<ScanEntry<V>[]> {
    return allOf(this);
  }
}

/** Returns the result. Throws ERR_DEP if the replica is missing writes that the session needs. */
export function served<T extends { readonly kind: string }>(answer: T | Missing): Exclude<T, Missing> {
  if (answer.kind !== 'missing') return answer as Exclude<T, Missing>;
  const { missing } = answer as Missing;
  const [from, stamps] = [missing.map(({ origin }) => replicaIdOf(origin)), missing.map(nameStamp)];
  const message = `the replica is missing writes from ${from.join(', ')} that this session has read or made (${stamps.join(', ')})`;
  throw missingWrites(message, answer as Missing, MISSING_ADVICE);
}
