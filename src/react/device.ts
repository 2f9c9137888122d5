import { type DependencyList, useMemo, useSyncExternalStore } from 'react';
import type { Device, DeviceStatus, Problem } from '../device/api.js';
import type { Maybe } from './live.js';

/** The state of `useDevice`. `device` always belongs to the current dependencies. */
export type Opened<D> =
  | { readonly device: D; readonly loading: false; readonly error: null }
  /** `error` is what `open` has thrown. Without an `open`, it is null and `loading` is false. */
  | { readonly device: undefined; readonly loading: boolean; readonly error: Error | null };

const UNOPENED: Opened<never> = { device: undefined, loading: true, error: null };
const SKIPPED: Opened<never> = { device: undefined, loading: false, error: null };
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
  syncedAt: null,
  uploads: 0,
  uploadBytes: 0,
};

const subscribeToNothing = () => () => undefined;

/** Settles when the devices of unmounted components are closed. In Node.js, a storage can be open only once. */
let released: Promise<unknown> | undefined;

/**
 * Opens a device while the component is mounted, and again when a dependency changes. `open` may return any object
 * with `close`, such as the device with its collections. A null `open` skips it.
 */
export function useDevice<D extends { close(): unknown } = Device>(
  open: Maybe<() => Promise<D>>,
  dependencies: DependencyList = [],
): Opened<D> {
  // biome-ignore lint/correctness/useExhaustiveDependencies: the caller lists the dependencies of `open`
  const store = useMemo(() => {
    const initial = open == null ? SKIPPED : UNOPENED;
    let state: Opened<D> = initial;
    const subscribe = (changed: () => void): (() => void) => {
      if (open == null) return () => undefined;
      let isWanted = true;
      const set = (next: Opened<D>): void => {
        if (!isWanted) return;
        state = next;
        changed();
      };
      // StrictMode unsubscribes at once, so its first subscription opens nothing.
      const opened = Promise.resolve(released).then(() => (isWanted ? open() : undefined));
      opened.then(
        (device) => set({ device: device as D, loading: false, error: null }),
        (error) => set({ device: undefined, loading: false, error }),
      );
      return () => {
        [isWanted, state] = [false, initial];
        released = Promise.allSettled([released, opened.then((device) => device?.close())]).then(() => undefined);
      };
    };
    return { subscribe, current: () => state, initial: () => initial };
  }, [open == null, ...dependencies]);
  return useSyncExternalStore(store.subscribe, store.current, store.initial);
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
