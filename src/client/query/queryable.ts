import { BaristaError, messageOf } from '../../base/errors.js';
import type { ReadTimes } from '../../base/read-times.js';
import type { Cancel } from '../../base/time.js';
import { onAbort } from '../on-abort.js';
import { checkOptions, type OptionNames } from '../session/call-options.js';
import { decodeValue } from '../session/codecs.js';
import { checkedMs } from '../session/deadline.js';
import { fullKey } from '../session/key-checks.js';
import { kindName } from '../session/kind-name.js';
import { TIMEOUT_MS } from '../session/limits.js';
import { formVersion } from '../session/saving.js';
import type { ValueCodec } from '../session/value-codec.js';
import type {
  Completeness,
  IndexFunction,
  IndexOptions,
  IndexQuery,
  KeyOptions,
  KeyQuery,
  LiveOptions,
  LiveStore,
  Query,
  Queryable,
  QueryOptions,
  Row,
} from './api.js';
import { LiveRows } from './live-rows.js';
import { type Follow, liveStore } from './live-store.js';
import { keyRangeOf, listingOf, rankOf, type Selector, selectorOf } from './order.js';
import type { Queries } from './queries.js';
import type { Extent, State } from './source.js';
import { type Ordering, Table, UNORDERED } from './table.js';

/** The most invalid entries that one result warns about. */
const WARNINGS_MAX = 10;

/** The text of a bound or native function, and of every function in Hermes. */
const NO_SOURCE = /\{\s*\[(?:bytecode|native code)\]\s*\}\s*$/;

const KEY_QUERY: OptionNames<KeyQuery> = {
  index: true,
  prefix: true,
  from: true,
  after: true,
  upTo: true,
  before: true,
  reverse: true,
  limit: true,
  partial: true,
  onInvalid: true,
};
const INDEX_QUERY: OptionNames<IndexQuery> = { equals: true, ...KEY_QUERY };

/** The errors that a warning has covered. An index keeps an entry's error until the entry changes. */
const warned = new WeakSet<BaristaError>();

/** A validated query. */
interface Plan {
  readonly table: Table;
  /** True if the table ends with the query. */
  readonly owns: boolean;
  readonly selector: Selector;
  readonly query: Pick<Query, 'onInvalid' | 'partial' | 'reverse'>;
  /** Why the query has no result yet. */
  failure?: BaristaError | null;
}

/** Reads the result of a query from its table, and adds the entries that the codec cannot read to `invalid`. */
type Compute<T> = (state: State, invalid: [string, BaristaError][]) => T;

/** The query methods of a collection, for devices and sessions. `queries` is undefined without local data. */
export class QueryableCollection<V, Absent = undefined> implements Queryable<V, Absent> {
  readonly prefix: string;
  /** The value of a key that does not exist. */
  protected readonly absent = undefined as Absent;
  readonly #queries: Queries | undefined;
  readonly #codec: ValueCodec<V>;
  readonly #reads: ReadTimes;

  constructor(queries: Queries | undefined, prefix: string, codec: ValueCodec<V>, reads: ReadTimes) {
    this.#queries = queries;
    this.#reads = reads;
    this.prefix = prefix;
    this.#codec = codec;
  }

  /** Equal for the collections of one store, prefix and codec name, which a React component may create in each render. */
  get identity(): string {
    return JSON.stringify([this.#queries?.id, this.prefix, this.#codec.name]);
  }

  versionOf(key: string, opened: V): string {
    return formVersion(this.#codec, fullKey(this.prefix, key), opened, this.#reads);
  }

  index(name: string, indexValueOf: IndexFunction<V>, options: IndexOptions = {}): void {
    checkType('the name of an index', name, 'string');
    checkType('the second argument of index', indexValueOf, 'function');
    checkOptions(options, { multiEntry: true, version: true, stored: true }, 'index');
    const { multiEntry: isMulti = false, version = '', stored = true } = options;
    checkType('multiEntry', isMulti, 'boolean');
    checkType('stored', stored, 'boolean');
    if (typeof version !== 'number') checkType('version, unless a number,', version, 'string');
    const [queries, id] = [this.#local, JSON.stringify([this.prefix, name])];
    const source = String(indexValueOf);
    const declaration = JSON.stringify([source, this.#codec.name, isMulti, version, stored]);
    const [table, ...known] = queries.indexes.get(id) ?? [];
    const declared = [this.#codec, indexValueOf, declaration];
    if (declared.every((part, i) => part === known[i])) return;
    const list: Ordering['list'] = (full, bytes) => {
      const [key, decoded] = [full.slice(this.prefix.length), decodeValue(this.#codec, full, bytes)];
      try {
        const value = indexValueOf(decoded, key);
        const ranks = isMulti && Array.isArray(value) ? [...new Set(value.map(rankOf))] : [rankOf(value)];
        return ranks.flatMap((rank) => (rank === undefined ? [] : listingOf(rank, key)));
      } catch (cause) {
        const message = `the index ${JSON.stringify(name)} cannot list ${JSON.stringify(full)}: ${messageOf(cause)}`;
        const advice = 'Correct the value, or return undefined for it from the index function.';
        throw new BaristaError('ERR_INVALID_VALUE', message, { cause, advice });
      }
    };
    // Nothing would show that such a function has changed since its index was stored.
    const isUnknown = version === '' && NO_SOURCE.test(source);
    const ordering: Ordering = { list, isMulti, stored: stored && !isUnknown ? [name, declaration] : undefined };
    table?.clear(null, ordering);
    queries.indexes.set(id, [table ?? queries.indexOf(this.#extentOf({}), ordering), ...declared]);
    if (table !== undefined) queries.wake();
  }

  async query(query: Query = {}, options: QueryOptions = {}): Promise<Row<V>[] & Completeness> {
    const plan = this.#plan(query);
    return first('query', plan, options, this.#rows(plan));
  }

  async count(query: Query = {}, options: QueryOptions = {}): Promise<number> {
    const plan = this.#plan(query, UNORDERED);
    return first('count', plan, options, this.#count(plan));
  }

  live(query: Query, show: (rows: readonly Row<V>[] & Completeness) => void, options?: LiveOptions): Cancel;
  live(key: string, show: (value: V | Absent, complete?: boolean) => void, options?: LiveOptions & KeyOptions): Cancel;
  live(query: Query): LiveStore<readonly Row<V>[]>;
  live(key: string, options?: KeyOptions): LiveStore<V | Absent>;
  live(query: Query | string, show?: unknown, options: LiveOptions & KeyOptions = {}): Cancel | LiveStore<unknown> {
    if (typeof query !== 'string') return start(() => this.#rows(this.#plan(query)), show, options, false);
    if (typeof show === 'object') return this.live(query, undefined as never, show as KeyOptions);
    checkOptions(options, { onError: true, partial: true }, 'live');
    const { partial = false, ...rest } = options;
    checkType('partial', partial, 'boolean');
    return start(() => this.#value(fullKey(this.prefix, query), partial), show, rest, partial);
  }

  liveCount(query: Query, show: (count: number, complete?: boolean) => void, options?: LiveOptions): Cancel;
  liveCount(query: Query): LiveStore<number>;
  liveCount(query: Query, show?: unknown, options: LiveOptions = {}): Cancel | LiveStore<number> {
    return start(() => this.#count(this.#plan(query, UNORDERED)), show, options, query?.partial === true);
  }

  get #local(): Queries {
    if (this.#queries !== undefined) return this.#queries;
    const advice = 'Use scan or watch, or hold the data with openReplica or openDevice.';
    throw new BaristaError('ERR_OPTION', 'a remote client has no local data for indexes and queries', { advice });
  }

  #extentOf(query: KeyQuery): Extent {
    const { prefix = '', reverse, limit = Number.POSITIVE_INFINITY } = query;
    return { ...keyRangeOf(this.prefix, query), prefix: this.prefix + prefix, reverse: reverse === true, limit };
  }

  /** `ordering` is for a query without an index. */
  #plan(query: Query, ordering?: Ordering): Plan {
    const { indexes } = this.#local;
    checkOptions(
      query as IndexQuery,
      (query?.index === undefined ? KEY_QUERY : INDEX_QUERY) as typeof INDEX_QUERY,
      'a query',
    );
    const { limit = 0, reverse = false, partial = false, onInvalid = 'warn' } = query;
    if (!(limit >= 0 && Math.floor(limit) === limit)) {
      throw new BaristaError('ERR_OPTION', `limit must be an integer from 0, not ${limit}`);
    }
    checkType('reverse', reverse, 'boolean');
    checkType('partial', partial, 'boolean');
    if (onInvalid !== 'warn' && onInvalid !== 'fail')
      checkType('onInvalid, unless "warn" or "fail",', onInvalid, 'function');
    if (query.index === undefined) {
      const table = new Table(this.#extentOf(query), ordering);
      return { table, owns: true, selector: selectorOf({ reverse }), query };
    }
    const [table] = indexes.get(JSON.stringify([this.prefix, query.index])) ?? [];
    if (table !== undefined) return { table, owns: false, selector: selectorOf(query), query };
    const message = `${JSON.stringify(this.prefix)} has no index ${JSON.stringify(query.index)}`;
    throw new BaristaError('ERR_OPTION', message, { advice: 'Declare it with index(), after each start.' });
  }

  #rows(plan: Plan): Follow<Row<V>[] & Completeness> {
    const { table, selector } = plan;
    const rows = new LiveRows<V>(table, plan.query.reverse === true, {
      decode: (...entry) => this.#decode(...entry),
      note: (value, stored) => this.#reads.note(value, stored.value, stored),
    });
    const follow = this.#follow(
      plan,
      (state, invalid) => rows.read(selector.listings(table.runs, table.ordering.isMulti), state, invalid),
      (a, b) => a.length === b.length && a.every((row, i) => row === b[i]),
    );
    // A copy, since the program may sort its array.
    return (show, fail) =>
      follow(
        (rows, complete) => show(Object.defineProperty([...rows], 'complete', { value: complete }) as never, complete),
        fail,
      );
  }

  #count(plan: Plan): Follow<number> {
    const { table, owns, selector } = plan;
    return this.#follow(
      plan,
      () => (owns ? table.size : selector.count(table.runs, table.ordering.isMulti)),
      Object.is,
    );
  }

  #value(key: string, partial: boolean): Follow<V | Absent> {
    const table = new Table({ prefix: key, key, from: key, before: `${key}\0`, reverse: false, limit: 1 });
    // The end of a pending write changes the row, but not its value.
    const decoded = new WeakMap<Uint8Array, Row<V> | BaristaError>();
    const compute: Compute<V | Absent> = (state, invalid) => {
      const [stored] = table.entries(table.runs.flat(), state, []);
      if (stored === undefined) return this.absent;
      const { value } = stored;
      const row = decoded.get(value) ?? this.#decode(key, value, false);
      decoded.set(value, row);
      if (row instanceof BaristaError) invalid.push([key, row]);
      return this.#reads.note((row as Row<V>).value, stored.value, stored);
    };
    return this.#follow({ table, owns: true, query: { onInvalid: 'fail', partial } }, compute, Object.is);
  }

  /** Reports each result or error that differs from the last. */
  #follow<T>(plan: Omit<Plan, 'selector'>, compute: Compute<T>, isSame: (a: T, b: T) => boolean): Follow<T> {
    const [queries, { table, owns }, { onInvalid, partial }] = [this.#local, plan, plan.query];
    const reported = typeof onInvalid === 'function' ? new WeakSet<BaristaError>() : warned;
    return (show, onError) => {
      let last: readonly [result: T, complete: boolean] | BaristaError | null = null;
      /** The table's version and the completeness of the last result. */
      let delivered = '';
      const fail = (error: BaristaError, version = ''): void => {
        const before = last;
        [last, delivered] = [error, version];
        if (!(before instanceof Error && before.message === error.message)) onError(error);
      };
      const read = (state: State): (() => void) | undefined => {
        const lack = state.lacks(table.extent);
        const [failure, complete] = [table.error ?? (partial === true ? null : lack), lack === null];
        plan.failure = failure;
        if (failure !== null) return queries.source.isTransient(failure) ? undefined : () => fail(failure);
        const version = `${table.version} ${complete}`;
        if (table.isLoading || version === delivered) return;
        const invalid = [...table.invalid];
        const result = compute(state, invalid);
        // Reading the entries may have shown that a stored index is outdated.
        if (table.isLoading) return;
        return () => {
          if (onInvalid === 'fail' && invalid[0] !== undefined) return fail(invalid[0][1], version);
          const before = last;
          [last, delivered] = [[result, complete], version];
          for (const [i, [key, error]] of invalid.filter(([, error]) => !reported.has(error)).entries()) {
            reported.add(error);
            if (typeof onInvalid === 'function') onInvalid({ key: key.slice(this.prefix.length), error });
            else if (i < WARNINGS_MAX) console.warn(error.message);
          }
          if (!Array.isArray(before) || before[1] !== complete || !isSame(before[0], result)) show(result, complete);
        };
      };
      return queries.subscribe({ table, read, fail }, owns);
    };
  }

  #decode(key: string, bytes: Uint8Array, pending: boolean): Row<V> | BaristaError {
    try {
      return { key: key.slice(this.prefix.length), value: decodeValue(this.#codec, key, bytes), pending };
    } catch (error) {
      return error as BaristaError;
    }
  }
}

/** Starts a live query, or returns it as a store if there is no callback. Only `isPartial` passes `complete` on. */
function start<T>(
  plan: () => Follow<T>,
  show: unknown,
  options: LiveOptions,
  isPartial: boolean,
): Cancel | LiveStore<T> {
  checkOptions(options, { onError: true }, 'live');
  const follow = plan();
  if (show === undefined && options.onError === undefined) return liveStore((...callbacks) => plan()(...callbacks));
  const { onError = (error) => error.code === 'ERR_CLOSED' || console.warn(error.message) } = options;
  checkType('the second argument of live', show, 'function');
  checkType('onError', onError, 'function');
  const call = show as (result: T, complete?: boolean) => void;
  return follow(isPartial ? call : (result) => call(result), onError);
}

/** Waits for the first result. */
function first<T>(what: string, plan: Plan, options: QueryOptions, follow: Follow<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    checkOptions(options, { timeoutMs: true, signal: true }, what);
    const { timeoutMs = TIMEOUT_MS, signal } = options;
    checkedMs('timeoutMs', timeoutMs);
    if (signal !== undefined) checkType('addEventListener of signal', signal?.addEventListener, 'function');
    const end = (result: T | BaristaError): void => {
      stop();
      clearTimeout(timer);
      stopListening();
      if (result instanceof BaristaError) reject(result);
      else resolve(result);
    };
    const abort = (): void => end(new BaristaError('ERR_ABORTED', 'the caller aborted', { cause: signal?.reason }));
    const stop = follow(end, end);
    const expire = (): void =>
      end(plan.failure ?? new BaristaError('ERR_TIMEOUT', `${what} took over ${timeoutMs} ms`));
    const timer = setTimeout(expire, timeoutMs);
    const stopListening = onAbort(signal, abort);
    if (signal?.aborted === true) abort();
  });
}

function checkType(name: string, value: unknown, type: string): void {
  if (typeof value !== type) throw new BaristaError('ERR_OPTION', `${name} must be a ${type}, not ${kindName(value)}`);
}
