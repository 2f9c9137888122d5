import { BaristaError } from '../base/errors.js';
import type { Cancel } from '../base/time.js';
import { checkOptions } from '../client/session/call-options.js';
import { runSpells } from '../lab/sim/spells.js';
import { PACKET_BYTES, Wire } from '../lab/sim/wire.js';
import type { LinkOptions } from './api.js';
import type { SimulatedTime } from './time.js';

const YEAR_MS = 365 * 86_400_000;
/** The least and the most of each option. */
const RANGES = { bytesPerSecond: [1, 1e12], delayMs: [0, 60_000], upMs: [1, YEAR_MS], downMs: [1, YEAR_MS] } as const;
/** A fast link sends larger packets, so that it takes at most this many turns a second. */
const PACKETS_PER_SECOND_MAX = 50;

/** Throws ERR_OPTION unless the options describe a link. */
export function checkLinkOptions(options: LinkOptions): void {
  checkOptions(options, { bytesPerSecond: true, delayMs: true, upMs: true, downMs: true, cut: true }, 'setLink');
  for (const [name, [least, most]] of Object.entries(RANGES)) {
    const value = options[name as keyof LinkOptions];
    if (value === undefined || (typeof value === 'number' && value >= least && value <= most)) continue;
    throw new BaristaError('ERR_OPTION', `${name} must be a number from ${least} to ${most}`);
  }
  if (options.cut !== undefined && options.cut !== 'out' && options.cut !== 'in')
    throw new BaristaError('ERR_OPTION', 'cut must be "out" or "in"; partition cuts both directions');
  if ((options.upMs === undefined) !== (options.downMs === undefined))
    throw new BaristaError('ERR_OPTION', 'a link that is up only for spells needs both upMs and downMs');
}

/** A message that has been sent, and waits for the delay of its link. */
interface Delayed {
  readonly wire: Wire;
  readonly sentAt: number;
  readonly through: () => void;
  cancel: Cancel;
}

/** A link with a rate, a delay, spells or a cut direction. The connections over it share its rate, in each direction. */
export class BadLink {
  isUp = true;
  /** True if one direction carries nothing. */
  isCut = false;
  readonly #time: SimulatedTime;
  readonly #onSpell: () => void;
  readonly #wires: readonly [Wire, Wire];
  #delayMs = 0;
  readonly #delayed = new Set<Delayed>();
  #endSpells: Cancel = () => undefined;

  /** `onSpell` is called when the link has come up or gone down. */
  constructor(time: SimulatedTime, onSpell: () => void) {
    this.#time = time;
    this.#onSpell = onSpell;
    const timers = {
      after: (ms: number, run: () => void) => time.slowly(ms, run),
      get now() {
        return time.timerMs;
      },
    };
    this.#wires = [new Wire(timers), new Wire(timers)];
  }

  /** Replaces its conditions. The messages in flight continue under the new ones. `outward` is the direction `out`. */
  set({ bytesPerSecond, delayMs = 0, upMs, downMs, cut }: LinkOptions, outward: 0 | 1): void {
    const isShorter = delayMs < this.#delayMs;
    this.#delayMs = delayMs;
    this.isCut = cut !== undefined;
    for (const [direction, wire] of this.#wires.entries()) {
      const rate = cut === (direction === outward ? 'out' : 'in') ? 0 : bytesPerSecond;
      wire.pace = rate === undefined ? null : { bytesPerSecond: rate, delayMs };
      wire.packetBytes = Math.max(PACKET_BYTES, (rate ?? Infinity) / PACKETS_PER_SECOND_MAX);
      wire.paceChanged();
      if (isShorter) wire.lastArrival = 0;
    }
    for (const message of isShorter ? this.#delayed : []) this.#delay(message);

    this.#endSpells();
    const turn = (isUp: boolean): void => {
      if (isUp === this.isUp) return;
      this.isUp = isUp;
      this.#onSpell();
    };
    if (upMs === undefined || downMs === undefined) turn(true);
    else this.#endSpells = runSpells({ after: (ms, run) => this.#time.alarm(ms, run) }, { upMs, downMs }, turn);
  }

  /** Calls `through` when a message of the connection has crossed the link in that direction. */
  carry(direction: 0 | 1, connection: object, bytes: number, through: () => void): void {
    const wire = this.#wires[direction];
    const sent = (): void => this.#delay({ wire, sentAt: this.#time.timerMs, through, cancel: () => undefined });
    wire.carry(connection, bytes, () => undefined, sent);
  }

  /** Schedules the arrival of a message, after that of the earlier ones. */
  #delay(message: Delayed): void {
    const { wire } = message;
    wire.lastArrival = Math.max(message.sentAt + this.#delayMs, wire.lastArrival);
    message.cancel();
    this.#delayed.add(message);
    message.cancel = this.#time.slowly(wire.lastArrival - this.#time.timerMs, () => {
      this.#delayed.delete(message);
      message.through();
    });
  }

  /** Frees the rate that the messages of a closed connection would take. */
  drop(connection: object): void {
    for (const wire of this.#wires) wire.drop(connection);
  }
}
