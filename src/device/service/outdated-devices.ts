import type { BaristaError } from '../../base/errors.js';
import type { Log } from '../../base/log.js';
import { quoted } from '../../base/printable.js';
import { outdatedError } from '../../base/release.js';
import type { Clock } from '../../base/time.js';

/** The most devices that are remembered, and how long after their last attempt, in milliseconds. */
const DEVICES_MAX = 1_024;
const KEPT_MS = 86_400_000;
/** The most users that the notice names. */
const NAMED_MAX = 8;

/** Remembers the devices that were refused because of their release. Their users may never report it. */
export class OutdatedDevices {
  readonly #clock: Clock;
  readonly #log: Log;
  /** By user and device, in the order of their last attempts. */
  readonly #refused = new Map<string, { readonly user: string; readonly at: number }>();

  constructor(clock: Clock, log: Log) {
    this.#clock = clock;
    this.#log = log;
  }

  /** Records the attempt of an authenticated user, and returns the error for the device. */
  refuse(user: string, device: string): BaristaError {
    const error = outdatedError(`the application of user ${quoted(user)}`);
    const key = `${device} ${user}`;
    if (!this.#refused.delete(key)) this.#log.warn({ code: error.code, user }, `refused a device: ${error.message}`);
    this.#refused.set(key, { user, at: this.#clock.now() });
    if (this.#refused.size > DEVICES_MAX) this.#refused.delete(this.#refused.keys().next().value as string);
    return error;
  }

  admitted(user: string, device: string): void {
    this.#refused.delete(`${device} ${user}`);
  }

  /** Null if no device has been refused lately. */
  get notice(): string | null {
    const since = this.#clock.now() - KEPT_MS;
    const users = [...new Set([...this.#refused.values()].filter(({ at }) => at > since).map(({ user }) => user))];
    if (users.length === 0) return null;
    const more = users.length > NAMED_MAX ? ` and ${users.length - NAMED_MAX} more` : '';
    const names = `${users
      .slice(0, NAMED_MAX)
      .map((user) => quoted(user))
      .join(', ')}${more}`;
    return `no sync with the devices of ${names}: ${outdatedError('their application').message}`;
  }
}
