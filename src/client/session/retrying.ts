import { setTimeout as sleep } from 'node:timers/promises';
import { toBaristaError } from '../../base/errors.js';
import { pauseAfter, type RepeatLimits } from '../../base/retry/repeat.js';

/** Repeats an idempotent request within the limits. Rejects with the error of the last attempt, also once `signal` fires. */
export async function retrying<T>(attempt: () => Promise<T>, limits: RepeatLimits, signal?: AbortSignal): Promise<T> {
  let failingSince: number | null = null;
  for (let attempts = 1; ; attempts++) {
    try {
      return await attempt();
    } catch (thrown) {
      failingSince ??= performance.now();
      const pauseMs = pauseAfter(toBaristaError(thrown), attempts, performance.now() - failingSince, limits);
      if (pauseMs === null) throw thrown;
      await sleep(pauseMs, undefined, { signal }).catch(() => Promise.reject(thrown));
    }
  }
}
