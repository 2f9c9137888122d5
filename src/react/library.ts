/** `import { useQuery } from 'barista/react'`: hooks for devices and embedded replicas. It has no effects on import. */
import { useMemo, useRef, useSyncExternalStore } from 'react';
import type { BaristaError } from '../base/errors.js';
import type { KeyQuery, Query, Queryable, Row } from '../client/query/api.js';
import type { Device, DeviceStatus, Problem } from '../device/api.js';

/** The state of a live query. `data` always belongs to the current arguments. It is the same object until it changes. */
export type Live<T> =
  | { readonly data: T; readonly loading: false; readonly error: null }
  | { readonly data: undefined; readonly loading: true; readonly error: null }
  /** The query has failed, or it is skipped and `error` is null. */
  | { readonly data: undefined; readonly loading: false; readonly error: BaristaError | null };

type Maybe<T> = T | null | undefined;

const LOADING: Live<never> = { data: undefined, loading: true, error: null };
const SKIPPED: Live<never> = { data: undefined, loading: false, error: null };
const NO_PROBLEMS: readonly Problem[] = [];
const OPENING: DeviceStatus = {
  link: 'connecting',
  server: null,
  error: null,
  pending: 0,
  oldestPending: null,
  caughtUp: false,
  persistent: true,
  followed: [],
  denied: [],
  paused: false,
  download: null,
  uploads: 0,
};

const subscribeToNothing = () => () => undefined;

/** The value of a key. A null key skips the read. Without a collection, and on a server, the result is `loading`. */
export function useKey<V, Absent>(collection: Maybe<Queryable<V, Absent>>, key: Maybe<string>): Live<V | Absent> {
  return useLive(collection, key);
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

/** The sync state of a device. Without a device, and on a server, its link is `connecting`. */
export function useStatus(device: Maybe<Device>): DeviceStatus {
  return useSyncExternalStore(
    device?.subscribe ?? subscribeToNothing,
    () => device?.status ?? OPENING,
    () => OPENING,
  );
}

/** The writes of a device that need a decision, oldest first. */
export function useProblems(device: Maybe<Device>): readonly Problem[] {
  return useSyncExternalStore(
    device?.subscribe ?? subscribeToNothing,
    () => device?.problems ?? NO_PROBLEMS,
    () => NO_PROBLEMS,
  );
}

function useLive<V, T>(collection: Maybe<Queryable<V, unknown>>, query: Maybe<Query | string>): Live<T> {
  const onInvalid = typeof query === 'object' ? query?.onInvalid : undefined;
  const latest = useRef(onInvalid);
  latest.current = onInvalid;
  const identity = (collection as Maybe<{ readonly identity?: string }>)?.identity ?? collection;
  // biome-ignore lint/correctness/useExhaustiveDependencies: both are compared by value, so they may be written inline
  const store = useMemo(() => {
    const initial = query == null ? SKIPPED : LOADING;
    let state: Live<T> = initial;
    const subscribe = (changed: () => void): (() => void) => {
      if (collection == null || query == null) return () => undefined;
      const set = (next: Live<T>): void => {
        state = next;
        changed();
      };
      const show = (data: unknown): void => set({ data: data as T, loading: false, error: null });
      const onError = (error: BaristaError): void => set({ data: undefined, loading: false, error });
      const report: Query['onInvalid'] = (invalid) => typeof latest.current === 'function' && latest.current(invalid);
      const asked = typeof onInvalid === 'function' ? { ...(query as Query), onInvalid: report } : query;
      try {
        const stop = collection.live(asked as Query, show, { onError });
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
  }, [identity, fingerprintOf(query)]);
  return useSyncExternalStore(store.subscribe, store.current, store.initial);
}

/** JSON alone would confuse undefined, null and the infinities. All functions count as equal. */
function fingerprintOf(query: unknown): string {
  return JSON.stringify(query, (_, value) =>
    typeof value === 'object' ? value : `${typeof value} ${typeof value === 'function' ? '' : String(value)}`,
  );
}
