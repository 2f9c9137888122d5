import { BaristaError } from '../base/errors.js';
import type { Random } from '../base/random.js';
import type { Machine } from './machine.js';
import type { SimulatedTime } from './time.js';

/** The longest delay of a message in a cluster with a seed. */
const DELAY_MS_MAX = 10;

/** A connection between two machines. As with TCP, the messages of each direction arrive in order, until it breaks. */
export interface Pipe {
  /** Calls `arrive` when a message of the machine `from` reaches the other end. */
  send(from: Machine, arrive: () => void): void;
  /** Drops the messages in flight, and reports nothing. */
  close(): void;
}

interface Ends {
  readonly machines: readonly Machine[];
  readonly broken: (error: BaristaError) => void;
}

/** Carries messages between the machines of a test cluster. A connection across a partition fails at once. */
export class Network {
  readonly #time: SimulatedTime;
  /** Null if messages have no delay. */
  readonly #random: Random | null;
  readonly #pipes = new Set<Ends>();
  /** The side of each machine that the partition names. */
  #sides = new Map<Machine, number>();

  constructor(time: SimulatedTime, random: Random | null) {
    this.#time = time;
    this.#random = random;
  }

  connects(a: Machine, b: Machine): boolean {
    return this.#sides.get(a) === this.#sides.get(b);
  }

  /**
   * Connects two machines; `to` is null if nothing listens at `address`. `broken` is called at most once, and never before
   * this returns.
   */
  open(from: Machine, to: Machine | null, address: string, broken: Ends['broken']): Pipe {
    const ends: Ends = { machines: to === null ? [from] : [from, to], broken };
    this.#pipes.add(ends);
    if (to === null) this.#break(ends, `nothing listens at ${address}`);
    else if (!this.connects(from, to)) this.#break(ends, `a partition separates ${from.name} from ${to.name}`);
    const lastArrivals = new Map<Machine, number>();
    return {
      send: (sender, arrive) => {
        const { timerMs } = this.#time;
        const at = Math.max(timerMs + (this.#random?.below(DELAY_MS_MAX + 1) ?? 0), lastArrivals.get(sender) ?? 0);
        lastArrivals.set(sender, at);
        this.#time.promptly(at - timerMs, () => this.#pipes.has(ends) && arrive());
      },
      close: () => void this.#pipes.delete(ends),
    };
  }

  partition(sides: readonly (readonly Machine[])[]): void {
    this.#sides = new Map(sides.flatMap((side, number) => side.map((machine) => [machine, number] as const)));
    for (const ends of [...this.#pipes]) {
      const [from, to] = ends.machines as readonly [Machine, Machine];
      if (!this.connects(from, to)) this.#break(ends, `a partition separates ${from.name} from ${to.name}`);
    }
  }

  /** Breaks all connections of a machine. */
  disconnect(machine: Machine): void {
    for (const ends of [...this.#pipes])
      if (ends.machines.includes(machine)) this.#break(ends, `${machine.name} has stopped`);
  }

  #break(ends: Ends, message: string): void {
    this.#pipes.delete(ends);
    this.#time.promptly(0, () => ends.broken(new BaristaError('ERR_CONN', message)));
  }
}
