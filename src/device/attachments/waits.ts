import { BaristaError } from '../../base/errors.js';
import { promised } from '../../base/outcome.js';
import { runTask, type Task } from '../../base/task.js';
import { onAbort } from '../../client/on-abort.js';
import type { DeviceCore } from '../core/device-core.js';

export function run<T>(task: Task<T>): Promise<T> {
  return promised((done) => runTask(task, done));
}

/** Throws if the device is closed, or the caller has aborted. */
export function checkLive(core: DeviceCore, signal: AbortSignal | undefined): void {
  if (core.closed !== null) throw core.closed;
  if (signal?.aborted) throw new BaristaError('ERR_ABORTED', 'the caller aborted', { cause: signal.reason });
}

/** Waits for some time, or until `subscribe` calls its listener or the caller aborts. */
export function pause(
  ms: number,
  signal: AbortSignal | undefined,
  subscribe: (listener: () => void) => () => void,
): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      for (const stop of stops) stop();
      resolve();
    };
    const timer = setTimeout(end, ms);
    const stops = [onAbort(signal, end), subscribe(end)];
  });
}
