import type { Cancel } from '../base/time.js';

interface Listeners {
  readonly all: Set<() => void>;
  readonly notify: () => void;
}

const bySignal = new WeakMap<AbortSignal, Listeners>();

/**
 * Calls `listener` when the signal aborts, unless it is cancelled first. All listeners of a signal share one event
 * listener, because adding one searches the others: 10,000 concurrent calls would spend 340 ms on that.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): Cancel {
  if (signal === undefined) return ignore;
  const { all, notify } = listenersOf(signal);
  if (all.size === 0) signal.addEventListener('abort', notify);
  all.add(listener);
  return () => {
    if (all.delete(listener) && all.size === 0) signal.removeEventListener('abort', notify);
  };
}

function listenersOf(signal: AbortSignal): Listeners {
  const known = bySignal.get(signal);
  if (known !== undefined) return known;
  const all = new Set<() => void>();
  const notify = (): void => {
    for (const listener of all) listener();
  };
  bySignal.set(signal, { all, notify });
  return { all, notify };
}

function ignore(): void {}
