import { BaristaError, messageOf } from '../../base/errors.js';
import type { Cancel } from '../../base/time.js';
import { onAbort } from '../on-abort.js';
import { checkedMs, checkOptions, decodeValue, fullKey, kindName, type OptionNames } from '../session/arguments.js';
import { TIMEOUT_MS } from '../session/limits.js';
import type { ValueCodec } from '../session/value-codec.js';
import type { IndexFunction, IndexQuery, KeyQuery, LiveOptions, Query, Queryable, QueryOptions, Row } from './api.js';
import { keyRangeOf, rankOf, selectorOf, sortable } from './order.js';
import type { Queries } from './queries.js';
import { type Extent, type Item, type Ranking, Table } from './table.js';

/** The most invalid entries that one result warns about. */
const WARNINGS_MAX = 10;

const KEY_QUERY: OptionNames<KeyQuery> = {
  index: true,
  prefix: true,
  from: true,
  after: true,
  upTo: true,
  before: true,
  reverse: true,
  limit: true,
  onInvalid: true,
};
const INDEX_QUERY: OptionNames<IndexQuery> = { equals: true, ...KEY_QUERY };

/** The errors that a warning has covered. An index keeps an entry's error until the entry changes. */
const warned = new WeakSet<BaristaError>();

/** The query methods of a collection, for devices and sessions. `queries` is undefined without local data. */
export class QueryableCollection<V, Absent = undefined> implements Queryable<V, Absent> {
  readonly prefix: string;
  /** The value of a key that does not exist. */
  protected readonly absent = undefined as Absent;
  readonly #queries: Queries | undefined;
  readonly #codec: ValueCodec<V>;

  constructor(queries: Queries | undefined, prefix: string, codec: ValueCodec<V>) {
    this.#queries = queries;
    this.prefix = prefix;
    this.#codec = codec;
  }

  /** Equal for the collections of one store, prefix and codec name, which a React component may create in each render. */
  get identity(): string {
    return JSON.stringify([this.#queries?.id, this.prefix, this.#codec.name]);
  }

  index(name: string, indexValueOf: IndexFunction<V>): void {
    checkType('the name of an index', name, 'string');
    checkType('the second argument of index', indexValueOf, 'function');
    const [queries, id] = [this.#local, JSON.stringify([this.prefix, name])];
    const [table, codec, known] = queries.indexes.get(id) ?? [];
    if (codec === this.#codec && known === indexValueOf) return;
    const ranking: Ranking = ({ key, value }) => {
      const decoded = decodeValue(this.#codec, key, value);
      try {
        const rank = rankOf(indexValueOf(decoded, key.slice(this.prefix.length)));
        return rank === undefined ? '' : rank + sortable(key);
      } catch (cause) {
        const message = `the index ${JSON.stringify(name)} cannot list ${JSON.stringify(key)}: ${messageOf(cause)}`;
        const advice = 'Correct the value, or return undefined for it from the index function.';
        throw new BaristaError('ERR_INVALID_VALUE', message, { cause, advice });
      }
    };
    table?.clear(null, ranking);
    queries.indexes.set(id, [table ?? new Table(this.#extentOf({}), ranking), this.#codec, indexValueOf]);
    if (table !== undefined) queries.wake();
  }

  query(query: Query = {}, options: QueryOptions = {}): Promise<Row<V>[]> {
    return new Promise((resolve, reject) => {
      checkOptions(options, { timeoutMs: true, signal: true }, 'query');
      const { timeoutMs = TIMEOUT_MS, signal } = options;
      checkedMs('timeoutMs', timeoutMs);
      if (signal !== undefined) checkType('addEventListener of signal', signal?.addEventListener, 'function');
      const end = (result: Row<V>[] | BaristaError): void => {
        stop();
        clearTimeout(timer);
        stopListening();
        if (Array.isArray(result)) resolve(result);
        else reject(result);
      };
      const abort = (): void => end(new BaristaError('ERR_ABORTED', 'the caller aborted', { cause: signal?.reason }));
      const [table, select, owns] = this.#plan(query);
      const stop = this.#follow(table, select, owns, query.onInvalid, end, end);
      const expire = (): void => end(table.error ?? new BaristaError('ERR_TIMEOUT', `query took over ${timeoutMs} ms`));
      const timer = setTimeout(expire, timeoutMs);
      const stopListening = onAbort(signal, abort);
      if (signal?.aborted === true) abort();
    });
  }

  live(query: Query, show: (rows: readonly Row<V>[]) => void, options?: LiveOptions): Cancel;
  live(key: string, show: (value: V | Absent) => void, options?: LiveOptions): Cancel;
  live(query: Query | string, show: (result: never) => void, options: LiveOptions = {}): Cancel {
    checkOptions(options, { onError: true }, 'live');
    const { onError = (error) => error.code === 'ERR_CLOSED' || console.warn(error.message) } = options;
    checkType('the second argument of live', show, 'function');
    checkType('onError', onError, 'function');
    if (typeof query !== 'string')
      return this.#follow(...this.#plan(query), query.onInvalid, show as () => void, onError);
    const key = fullKey(this.prefix, query);
    const table = new Table({ prefix: key, key, from: key, before: `${key}\0`, reverse: false, limit: 1 });
    // The end of a pending write changes the row, but not its value.
    let shown: readonly unknown[] = [];
    const showValue = ([row]: readonly Row<V>[]): void => {
      const value = row === undefined ? this.absent : row.value;
      if (shown.length > 0 && shown[0] === value) return;
      shown = [value];
      show(value as never);
    };
    return this.#follow(
      table,
      (items) => items,
      true,
      'fail',
      showValue,
      (error) => {
        shown = [];
        onError(error);
      },
    );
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

  /** Validates a query. Returns its table, the selection of its items, and whether the table is its own. */
  #plan(query: Query): [Table, (items: readonly Item[]) => readonly Item[], boolean] {
    checkOptions(
      query as IndexQuery,
      (query?.index === undefined ? KEY_QUERY : INDEX_QUERY) as typeof INDEX_QUERY,
      'a query',
    );
    const { limit = 0, reverse = false, onInvalid = 'warn' } = query;
    if (!(limit >= 0 && Math.floor(limit) === limit)) {
      throw new BaristaError('ERR_OPTION', `limit must be an integer from 0, not ${limit}`);
    }
    checkType('reverse', reverse, 'boolean');
    if (onInvalid !== 'warn' && onInvalid !== 'fail')
      checkType('onInvalid, unless "warn" or "fail",', onInvalid, 'function');
    if (query.index === undefined) {
      return [new Table(this.#extentOf(query)), (items) => (reverse ? [...items].reverse() : items), true];
    }
    const [table] = this.#local.indexes.get(JSON.stringify([this.prefix, query.index])) ?? [];
    if (table !== undefined) return [table, selectorOf(query), false];
    const message = `${JSON.stringify(this.prefix)} has no index ${JSON.stringify(query.index)}`;
    throw new BaristaError('ERR_OPTION', message, { advice: 'Declare it with index(), after each start.' });
  }

  /** Reports each result or error that differs from the last. */
  #follow(
    table: Table,
    select: (items: readonly Item[]) => readonly Item[],
    owns: boolean,
    onInvalid: Query['onInvalid'],
    show: (rows: Row<V>[]) => void,
    fail: (error: BaristaError) => void,
  ): Cancel {
    // Each query decodes its own values, so a program that modifies one corrupts no index.
    const decoded = new WeakMap<Uint8Array, Row<V> | BaristaError>();
    const reported = typeof onInvalid === 'function' ? new WeakSet<BaristaError>() : warned;
    let last: readonly Row<V>[] | BaristaError | null = null;
    const update = (failure: BaristaError | null): void => {
      const invalid = failure === null ? [...table.invalid] : [];
      const rows: Row<V>[] = [];
      for (const { key, value, isPending: pending } of failure === null ? select(table.sorted) : []) {
        let row = decoded.get(value) ?? this.#decode(key, value, pending);
        if (row instanceof BaristaError) invalid.push([key, row]);
        else {
          if (row.pending !== pending) row = { ...row, pending };
          rows.push(row);
        }
        decoded.set(value, row);
      }
      const error = failure ?? (onInvalid === 'fail' ? invalid[0]?.[1] : undefined);
      const before = last;
      // A copy, since the program may sort its array.
      last = error ?? [...rows];
      if (error !== undefined)
        return before instanceof Error && before.message === error.message ? undefined : fail(error);
      for (const [i, [key, error]] of invalid.filter(([, error]) => !reported.has(error)).entries()) {
        reported.add(error);
        if (typeof onInvalid === 'function') onInvalid({ key: key.slice(this.prefix.length), error });
        else if (i < WARNINGS_MAX) console.warn(error.message);
      }
      if (!Array.isArray(before) || before.length !== rows.length || rows.some((row, i) => row !== before[i]))
        show(rows);
    };
    return this.#local.subscribe({ table, update }, owns);
  }

  #decode(key: string, bytes: Uint8Array, pending: boolean): Row<V> | BaristaError {
    try {
      return { key: key.slice(this.prefix.length), value: decodeValue(this.#codec, key, bytes), pending };
    } catch (error) {
      return error as BaristaError;
    }
  }
}

function checkType(name: string, value: unknown, type: string): void {
  if (typeof value !== type) throw new BaristaError('ERR_OPTION', `${name} must be a ${type}, not ${kindName(value)}`);
}
