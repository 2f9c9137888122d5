import { useMemo, useRef, useSyncExternalStore } from 'react';
import type { BaristaError } from '../base/errors.js';
import type { Completeness, KeyOptions, KeyQuery, Live, Query, Queryable, Row } from '../client/query/api.js';
import { LOADING } from '../client/query/live-store.js';

export type Maybe<T> = T | null | undefined;

const SKIPPED: Live<never> = { data: undefined, loading: false, error: null, complete: false };

/** The value of a key. A null key skips the read. Without a collection, and on a server, the result is `loading`. */
export function useKey<V, Absent>(
  collection: Maybe<Queryable<V, Absent>>,
  key: Maybe<string>,
  { partial }: KeyOptions = {},
): Live<V | Absent> {
  return useLive(collection, key, 'live', partial === undefined ? undefined : { partial });
}

/** The rows of a key range, by default of the whole collection. A null range skips the read. */
export function useScan<V>(
  collection: Maybe<Queryable<V, unknown>>,
  range: KeyQuery | null = {},
): Live<readonly Row<V>[]> {
  return useLive(collection, range);
}

/** The rows of a query, which is compared by value. A null query skips the read. */
export function useQuery<V>(collection: Maybe<Queryable<V, unknown>>, query: Maybe<Query>): Live<readonly Row<V>[]> {
  return useLive(collection, query);
}

/** The number of entries that a query selects. A null query skips the read. */
export function useCount<V>(collection: Maybe<Queryable<V, unknown>>, query: Maybe<Query>): Live<number> {
  return useLive(collection, query, 'liveCount');
}

/** Equal for the collections of one store, prefix and codec name. */
export function identityOf(collection: Maybe<object>): unknown {
  return (collection as Maybe<{ readonly identity?: string }>)?.identity ?? collection;
}

function useLive<V, T>(
  collection: Maybe<Queryable<V, unknown>>,
  query: Maybe<Query | string>,
  method: 'live' | 'liveCount' = 'live',
  options?: KeyOptions,
): Live<T> {
  const onInvalid = typeof query === 'object' ? query?.onInvalid : undefined;
  const latest = useRef(onInvalid);
  latest.current = onInvalid;
  // biome-ignore lint/correctness/useExhaustiveDependencies: all are compared by value, so they may be written inline
  const store = useMemo(() => {
    const initial = query == null ? SKIPPED : LOADING;
    let state: Live<T> = initial;
    const subscribe = (changed: () => void): (() => void) => {
      if (collection == null || query == null) return () => undefined;
      const set = (next: Live<T>): void => {
        state = next;
        changed();
      };
      // Rows say themselves whether they are complete.
      const show = (data: unknown, isComplete?: boolean): void => {
        const complete =
          isComplete ?? (typeof query === 'string' || (data as Partial<Completeness>).complete !== false);
        set({ data: data as T, loading: false, error: null, complete });
      };
      const onError = (error: BaristaError): void => set({ data: undefined, loading: false, error, complete: false });
      const report: Query['onInvalid'] = (invalid) => typeof latest.current === 'function' && latest.current(invalid);
      const asked = typeof onInvalid === 'function' ? { ...(query as Query), onInvalid: report } : query;
      try {
        const stop = collection[method as 'live'](asked as Query, show, { ...options, onError });
        return () => {
          stop();
          // React may show the component again much later, with the same store.
          state = initial;
        };
      } catch (thrown) {
        onError(thrown as BaristaError);
        return () => undefined;
      }
    };
    return { subscribe, current: () => state, initial: () => initial };
  }, [identityOf(collection), fingerprintOf([query, options])]);
  return useSyncExternalStore(store.subscribe, store.current, store.initial);
}

/** JSON alone would confuse undefined, null and the infinities. All functions count as equal. */
function fingerprintOf(query: unknown): string {
  return JSON.stringify(query, (_, value) =>
    typeof value === 'object' ? value : `${typeof value} ${typeof value === 'function' ? '' : String(value)}`,
  );
}
