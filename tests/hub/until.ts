import { setTimeout as pause } from 'node:timers/promises';

/** Repeats `check` until it neither throws nor returns false. Returns its result. */
export async function until(what, check, { timeoutMs = 60_000, everyMs = 25 } = {}) {
  let cause = null;
  for (const end = Date.now() + timeoutMs; Date.now() < end; await pause(everyMs)) {
    try {
      const result = await check();
      if (result !== false) return result;
      cause = null;
    } catch (thrown) {
      cause = thrown;
    }
  }
  throw new Error(`timed out waiting until ${what}`, { cause });
}
