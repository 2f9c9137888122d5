import { clearTimeout, setTimeout } from 'node:timers';

/** True if a hook of the program has returned a promise, of any library. */
export function isPromise(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as Partial<PromiseLike<unknown>> | null | undefined)?.then === 'function';
}

/** Awaits the result of a hook, and rejects with `late()` if that takes too long. */
export function withinTime<T>(result: T | PromiseLike<T>, timeoutMs: number, late: () => Error): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(late()), timeoutMs).unref();
  });
  return Promise.race([result, timeout]).finally(() => clearTimeout(timer));
}
