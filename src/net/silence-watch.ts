import type { Socket } from 'node:net';
import type { Address } from '../base/address.js';
import type { Step } from '../base/step-error.js';
import { type DialOptions, dial } from './dial.js';
import {
  CUTS_FORGOTTEN_MS,
  DEAD_AFTER_MS,
  FRUITLESS_CUTS_MAX,
  LINGER_MS_MAX,
  PING_AFTER_MS,
  PROBE_AFTER_MS,
  SILENCE_TICK_MS,
} from './limits.js';
import { isAddressGone } from './local-network.js';

/** Opens a second connection to the server, and closes it. Calls `answered` once that has worked or failed. Returns its cancellation. */
export type Probe = (answered: () => void, onStep: (step: Step) => void) => () => void;

export interface WatchedConnection {
  /** True while data is in flight, so that the other side owes an answer. */
  isWaiting(): boolean;
  /** A count that grows whenever anything arrives. */
  heard(): number;
  localAddress(): string | undefined;
  /** Asks the other side for a sign of life. */
  ping(): void;
  readonly probe: Probe;
  /** Closes the connection, so that its owner opens another. */
  dead(silentMs: number): void;
}

/**
 * The connections to one server that were cut in a row, before any large message had arrived. A path that delivers in rare
 * bursts looks dead each time, and would never carry such a message.
 */
export class Cuts {
  #count = 0;
  #at = 0;

  get areFruitless(): boolean {
    if (performance.now() - this.#at > CUTS_FORGOTTEN_MS) this.#count = 0;
    return this.#count >= FRUITLESS_CUTS_MAX;
  }

  add(): void {
    this.#count += 1;
    this.#at = performance.now();
  }

  /** Records that a large message has arrived, at either side. */
  forget(): void {
    this.#count = 0;
  }
}

/**
 * Tells a dead connection from a slow one, while data is in flight. Silence alone cannot: a deep queue or a busy server is
 * silent too. So it first pings the server, and then opens a second connection. That meets the same queue and the same
 * server. If it gets its answer while the first stays silent, the first is dead. An idle connection costs nothing.
 */
export class SilenceWatch {
  readonly #connection: WatchedConnection;
  readonly #cuts: Cuts;
  #timer: NodeJS.Timeout | null = null;
  #heard = 0;
  /** A sum of ticks, so that a suspended process finds no silence. */
  #silentMs = 0;
  #probe: { readonly sinceMs: number; step: Step | 'answered'; cancel: () => void } | null = null;

  constructor(connection: WatchedConnection, cuts: Cuts) {
    this.#connection = connection;
    this.#cuts = cuts;
  }

  /** Call it whenever `isWaiting` may have become true. */
  start(): void {
    if (this.#timer !== null) return;
    this.#heard = this.#connection.heard();
    this.#timer = setInterval(() => this.#tick(), SILENCE_TICK_MS).unref();
  }

  stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
    this.#endSilence();
  }

  #endSilence(): void {
    this.#silentMs = 0;
    this.#probe?.cancel();
    this.#probe = null;
  }

  #tick(): void {
    const connection = this.#connection;
    if (!connection.isWaiting()) return this.stop();
    const before = this.#heard;
    this.#heard = connection.heard();
    if (this.#heard !== before) return this.#endSilence();
    this.#silentMs += SILENCE_TICK_MS;
    const silentMs = this.#silentMs;
    if (silentMs === PING_AFTER_MS) connection.ping();
    if (this.#cuts.areFruitless) return;

    // A machine that has changed its network need not wait. One tick of silence is usual.
    const hasMoved = silentMs > SILENCE_TICK_MS && isAddressGone(connection.localAddress());
    const probe = this.#probe;
    if (probe?.step === 'answered' && (hasMoved || silentMs >= DEAD_AFTER_MS)) {
      if (!hasMoved) this.#cuts.add();
      this.stop();
      return connection.dead(silentMs);
    }
    // TCP repeats its first packet ever more rarely, so a new attempt notices sooner that the network is back.
    const isStale = probe?.step === 'connection' && silentMs - probe.sinceMs >= PROBE_AFTER_MS;
    if (isStale || (probe === null && (hasMoved || silentMs >= PROBE_AFTER_MS))) this.#startProbe();
  }

  #startProbe(): void {
    this.#probe?.cancel();
    const probe = { sinceMs: this.#silentMs, step: 'lookup' as Step | 'answered', cancel: (): void => undefined };
    const reach = (step: Step | 'answered'): void => {
      probe.step = step;
    };
    this.#probe = probe;
    probe.cancel = this.#connection.probe(() => reach('answered'), reach);
  }
}

/** A probe that connects as `dial` does, including the handshakes. */
export function probeOf(address: Address, options: DialOptions): Probe {
  return (answered, onStep) =>
    dial(
      address,
      (outcome) => {
        if (outcome.ok) closeProbe(outcome.value);
        answered();
      },
      { ...options, onStep },
    );
}

/** The server's half of the handshake ends later, and a reset would make it log a failure. */
export function closeProbe(socket: Socket): void {
  socket
    .on('error', () => undefined)
    .resume()
    .end();
  setTimeout(() => socket.destroy(), LINGER_MS_MAX).unref();
}
