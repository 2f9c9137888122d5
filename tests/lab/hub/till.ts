import { BaristaError } from '../../../src/base/errors.js';
import { SILENT_LOG } from '../../../src/base/log.js';
import type { Random } from '../../../src/base/random.js';
import type { Row } from '../../../src/hub/engine.js';
import type { Pace } from '../../../src/hub/limits.js';
import {
  decodeMessage,
  encodeMessage,
  type HubCalls,
  type Message,
  type Replies,
  type Request,
  requestOf,
} from '../../../src/hub/protocol.js';
import { Uplink } from '../../../src/hub/site/uplink.js';
import { answer } from '../../../src/hub/worker/answers.js';
import type { Driver } from '../../../src/kv/driver/driver.js';
import type { Scheduler } from '../../../src/lab/sim/scheduler.js';
import type { SimMachine } from '../../../src/lab/sim/sim-machine.js';
import type { ModelEngine } from './model-engine.js';

export const PACE: Pace = { reportMs: 2_000, takeoverMs: 3_000, lingerMs: 100, intervalMs: 300, retryMsMax: 1_500 };
/** The longest delay of a message between a replica and a worker. */
export const DELAY_MS_MAX = 60;

export interface TillParts {
  readonly scheduler: Scheduler;
  readonly engine: ModelEngine;
  readonly random: Random;
  readonly newId: () => string;
  readonly fail: (failure: string) => void;
}

/** A machine of the site, and its link to a worker. The process runs the real uplink, and the worker the real answers. */
export class Till {
  readonly machine: SimMachine;
  readonly hasHub: boolean;
  isCutFromHub = false;
  /** The chance, in percent, that a call loses its request or its reply, or reaches the engine after it has failed. */
  lossPercent = 0;
  /** Larger messages break the connection. */
  bytesMax = Number.POSITIVE_INFINITY;
  readonly #parts: TillParts;
  #running: { readonly driver: Driver; readonly uplink: Uplink; readonly link: HubCalls } | null = null;

  constructor(machine: SimMachine, hasHub: boolean, parts: TillParts) {
    this.machine = machine;
    this.hasHub = hasHub;
    this.#parts = parts;
  }

  /** Starts or ends the uplink, to follow the machine's process. */
  follow(): void {
    const { driver, host } = this.machine;
    if (!this.hasHub || driver === (this.#running?.driver ?? null)) return;
    this.#running?.uplink.close();
    this.#running = null;
    if (driver === null) return;
    const [{ process }, { scheduler, random, newId, fail }] = [host, this.#parts];
    const system = {
      now: () => process.now(),
      steady: () => scheduler.now,
      after: (ms: number, run: () => void) => process.after(ms, run),
      random: () => random.below(1_000) / 1_000,
      newId,
    };
    const link: HubCalls = {
      onWake: () => undefined,
      call: (request, rows) => this.#call(encodeMessage(request, rows), (run) => process.run(run)),
      close: () => undefined,
    };
    const warn = ({ code }: { readonly code?: unknown }, message: string): void => {
      if (code === 'ERR_INTERNAL' || code === 'ERR_PROTOCOL')
        fail(`the uplink of ${this.machine.id} failed: ${message}`);
    };
    this.#running = {
      driver,
      link,
      uplink: new Uplink({ driver, link, system, pace: PACE, log: { ...SILENT_LOG, warn } }),
    };
  }

  wake(): void {
    if (!this.isCutFromHub) this.#running?.link.onWake();
  }

  #call<Name extends Request['call']>(
    bytes: Uint8Array,
    inProcess: (run: () => void) => void,
  ): Promise<Message<Replies[Name]>> {
    const { scheduler, random } = this.#parts;
    const delay = (): number => 1 + random.below(DELAY_MS_MAX);
    const isLost = (message: Uint8Array): boolean =>
      this.isCutFromHub || message.length > this.bytesMax || random.below(100) < this.lossPercent;
    return new Promise((resolve, reject) => {
      const drop = (): void => {
        scheduler.after(delay(), () => inProcess(() => reject(new BaristaError('ERR_CONN', 'the link dropped'))));
      };
      if (isLost(bytes)) {
        // A worker that was paused passes the page on long after the replica has given up.
        const isPage = !this.isCutFromHub && (decodeMessage(bytes).head as Request).call === 'commit';
        if (isPage && random.below(2) === 0) scheduler.after(random.below(1_000), () => void this.#serve(bytes));
        return drop();
      }
      scheduler.after(delay(), async () => {
        const reply = await this.#serve(bytes);
        if (reply === null || isLost(reply)) return drop();
        const { head, rows } = decodeMessage(reply) as Message<unknown> as Message<{ reply: Replies[Name] }>;
        scheduler.after(delay(), () => inProcess(() => resolve({ head: head.reply, rows })));
      });
    });
  }

  async #serve(bytes: Uint8Array): Promise<Uint8Array | null> {
    const { engine, fail } = this.#parts;
    try {
      const message = decodeMessage(bytes);
      const caller = { engine, site: engine.data.site, heads: await engine.heads(), check: () => engine.data.site };
      const { head: reply, rows } = await answer(requestOf(message), message.rows, caller);
      return encodeMessage({ reply }, rows as readonly Row[]);
    } catch (thrown) {
      // ERR_HUB refuses a feed that the site has just stopped following.
      if (!(thrown instanceof BaristaError) || thrown.code !== 'ERR_HUB') fail(`the worker failed: ${thrown}`);
      return null;
    }
  }
}
