import type { Cancel } from '../../base/time.js';
import type { Scheduler } from './scheduler.js';

/** The bytes that a connection sends before the next one has its turn. */
export const PACKET_BYTES = 1_400;

/** The speed of the link from one host to another. */
export interface Pace {
  readonly bytesPerSecond: number;
  /** Milliseconds that each message takes in addition to the time for its bytes. */
  readonly delayMs: number;
}

/** Called for each transmitted packet of a message. `isPartial`: more follow. */
export type OnPacket = (bytes: number, isPartial: boolean) => void;

interface Message {
  bytesLeft: number;
  readonly onPacket: OnPacket;
  readonly through: () => void;
}

/** The messages of one connection, in order. */
interface Flow {
  readonly connection: object;
  readonly messages: Message[];
}

/** The link from one host to another. */
export class Wire {
  isCut = false;
  /** How often it has been cut. */
  cuts = 0;
  cloggedUntil = 0;
  /** Until that time, larger messages are lost, as on a path whose MTU is too small. */
  narrowed = { bytes: 0, until: 0 };
  /** The time of the last arrival. Messages that keep the order do not arrive earlier. */
  lastArrival = 0;
  /** Milliseconds that each message takes in addition to the delays of the network and of `pace`. */
  latencyMs = 0;
  /** Null: unlimited bandwidth. */
  pace: Pace | null = null;
  packetBytes = PACKET_BYTES;
  readonly #scheduler: Pick<Scheduler, 'after' | 'now'>;
  /** The connections that have something to send. The first one has its turn. */
  readonly #flows: Flow[] = [];
  #cancelTurn: Cancel = () => undefined;
  /** When the packet whose turn it is will have gone through. */
  #turnEndsAt = 0;

  constructor(scheduler: Pick<Scheduler, 'after' | 'now'>) {
    this.#scheduler = scheduler;
  }

  get isNarrowed(): boolean {
    return this.#scheduler.now < this.narrowed.until;
  }

  isTooNarrowFor(bytes: number): boolean {
    return this.isNarrowed && bytes > this.narrowed.bytes;
  }

  /** Delays all arrivals for a while, and then delivers them in a burst. */
  clog(forMs: number): void {
    this.cloggedUntil = Math.max(this.cloggedUntil, this.#scheduler.now + forMs);
  }

  /** Sends a message after earlier ones of its connection, and calls `through` when its last byte has gone through. */
  carry(connection: object, bytes: number, onPacket: OnPacket, through: () => void): void {
    const message: Message = { bytesLeft: bytes, onPacket, through };
    const flow = this.#flows.find((one) => one.connection === connection);
    if (flow !== undefined) flow.messages.push(message);
    else if (this.#flows.push({ connection, messages: [message] }) === 1) this.#takeTurn();
  }

  /** Drops the messages of a connection that have not gone through; null: of all connections. */
  drop(connection: object | null): void {
    const [first] = this.#flows;
    const left = this.#flows.filter((flow) => connection !== null && flow.connection !== connection);
    if (left.length === this.#flows.length) return;
    this.#flows.splice(0, this.#flows.length, ...left);
    if (left[0] === first) return;
    this.#cancelTurn();
    this.#takeTurn();
  }

  /** Applies a higher rate to the packet that has begun. At a rate of 0, nothing goes through until the next change. */
  paceChanged(): void {
    const [message] = this.#flows[0]?.messages ?? [];
    if (message === undefined) return;
    const tookMs = this.#msFor(Math.min(message.bytesLeft, this.packetBytes));
    if (Number.isFinite(tookMs) && this.#scheduler.now + tookMs >= this.#turnEndsAt) return;
    this.#cancelTurn();
    this.#takeTurn();
  }

  #msFor(bytes: number): number {
    return this.pace === null ? 0 : Math.ceil((1_000 * bytes) / this.pace.bytesPerSecond);
  }

  #takeTurn(): void {
    const [flow] = this.#flows;
    const message = flow?.messages[0];
    if (flow === undefined || message === undefined) return;
    const bytes = Math.min(message.bytesLeft, this.packetBytes);
    const tookMs = this.#msFor(bytes);
    this.#turnEndsAt = this.#scheduler.now + tookMs;
    if (!Number.isFinite(tookMs)) return;
    this.#cancelTurn = this.#scheduler.after(tookMs, () => {
      message.bytesLeft -= bytes;
      if (message.bytesLeft === 0) flow.messages.shift();
      this.#flows.shift();
      if (flow.messages.length > 0) this.#flows.push(flow);
      this.#takeTurn();
      message.onPacket(bytes, message.bytesLeft > 0);
      if (message.bytesLeft === 0) message.through();
    });
  }
}
