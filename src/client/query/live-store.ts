import type { BaristaError } from '../../base/errors.js';
import type { Cancel } from '../../base/time.js';
import type { Live, LiveStore } from './api.js';

/** Starts a live query. It calls neither function before it has returned. */
export type Follow<T> = (show: (result: T, complete: boolean) => void, fail: (error: BaristaError) => void) => Cancel;

export const LOADING: Live<never> = { data: undefined, loading: true, error: null, complete: false };

/** Runs one live query for all subscribers, from the first until the last. */
export function liveStore<T>(follow: Follow<T>): LiveStore<T> {
  const subscriptions = new Set<{ readonly run: (state: Live<T>) => void }>();
  let state: Live<T> = LOADING;
  let stop: Cancel | undefined;
  const set = (next: Live<T>): void => {
    state = next;
    for (const subscription of [...subscriptions]) if (subscriptions.has(subscription)) subscription.run(next);
  };
  return {
    subscribe: (run) => {
      const subscription = { run };
      run(state);
      stop ??= follow(
        (data, complete) => set({ data, loading: false, error: null, complete }),
        (error) => set({ data: undefined, loading: false, error, complete: false }),
      );
      subscriptions.add(subscription);
      return () => {
        subscriptions.delete(subscription);
        if (subscriptions.size > 0) return;
        stop?.();
        [stop, state] = [undefined, LOADING];
      };
    },
  };
}
