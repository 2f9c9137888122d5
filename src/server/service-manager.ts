import { execFile } from 'node:child_process';
import type { Log } from '../base/log.js';

/**
 * Notifies systemd of readiness, then sends watchdog pings, if the unit asks for that (`Type=notify`, `WatchdogSec`). A
 * replica whose event loop is stuck sends none, and is restarted. Node has no Unix datagram sockets, so this runs
 * `systemd-notify`, and the unit needs `NotifyAccess=all`.
 */
export function notifyServiceManager(env: NodeJS.ProcessEnv, log: Log): void {
  if ((env['NOTIFY_SOCKET'] ?? '') === '') return;
  let hasFailed = false;
  const notify = (state: string): void => {
    execFile('systemd-notify', [state], (error) => {
      if (error !== null && !hasFailed) log.warn({ state }, `cannot send ${state} to systemd: ${error.message}`);
      hasFailed = error !== null;
    });
  };
  notify('READY=1');
  const watchdogMs = Number(env['WATCHDOG_USEC'] ?? 0) / 1_000;
  if (watchdogMs > 0) setInterval(() => notify('WATCHDOG=1'), watchdogMs / 3).unref();
}
