import { BaristaError } from '../../base/errors.js';
import type { Row } from '../engine.js';
import { DROPS_WAITING_MAX, HELD_KEYS_MAX, SILENCE_MS_MAX } from '../limits.js';
import type { Holdings, HubCalls } from '../protocol.js';

/** Passes the calls of `barista drop` on to the hub, one at a time. Its connection is closed when it is idle. */
export class DropRelay {
  readonly #open: () => HubCalls;
  #link: HubCalls | null = null;
  #last: Promise<unknown> = Promise.resolve();
  #waiting = 0;
  #idle: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(open: () => HubCalls) {
    this.#open = open;
  }

  async ask(call: 'holds' | 'resend', rows: readonly Row[], minAgeMs?: number): Promise<Holdings> {
    if (rows.length === 0) return { held: [] };
    if (rows.length > HELD_KEYS_MAX)
      throw new BaristaError('ERR_OPTION', `the hub confirms at most ${HELD_KEYS_MAX} keys in one call`);
    if (this.#waiting === DROPS_WAITING_MAX)
      throw new BaristaError('ERR_OVERLOADED', `${DROPS_WAITING_MAX} drops are already waiting for the hub`);

    clearTimeout(this.#idle);
    this.#waiting += 1;
    const asked = this.#last.then(() => {
      if (this.#isClosed) throw new BaristaError('ERR_CLOSED', 'the replica was closed');
      this.#link ??= this.#open();
      return this.#link.call({ call, minAgeMs }, rows);
    });
    this.#last = asked.catch(() => undefined);
    try {
      return (await asked).head;
    } finally {
      this.#waiting -= 1;
      if (this.#waiting === 0) this.#idle = setTimeout(() => this.#disconnect(), SILENCE_MS_MAX).unref();
    }
  }

  close(): void {
    this.#isClosed = true;
    clearTimeout(this.#idle);
    this.#disconnect();
  }

  #disconnect(): void {
    this.#link?.close();
    this.#link = null;
  }
}
