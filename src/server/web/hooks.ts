import { BaristaError } from '../../base/errors.js';

/** Runs a function of the program. Rejects with ERR_TIMEOUT if its promise does not settle in time. */
export async function callHook<T>(name: string, timeoutMs: number, hook: () => T | Promise<T>): Promise<T> {
  const result = hook();
  if (typeof (result as Partial<Promise<T>> | null)?.then !== 'function') return result;
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    const message = `the server's ${name} hook took longer than ${timeoutMs} ms`;
    timer = setTimeout(() => reject(new BaristaError('ERR_TIMEOUT', message)), timeoutMs).unref();
  });
  return Promise.race([result, late]).finally(() => clearTimeout(timer));
}
