import { BaristaError } from '../base/errors.js';
import type { Random } from '../base/random.js';
import type { LinkOptions } from './api.js';
import { BadLink } from './bad-link.js';
import type { Machine } from './machine.js';
import type { SimulatedTime } from './time.js';

/** The longest delay of a message in a cluster with a seed. */
const DELAY_MS_MAX = 10;

/** A connection between two machines. As with TCP, the messages of each direction arrive in order, until it breaks. */
export interface Pipe {
  /** Calls `arrive` when a message of the machine `from` reaches the other end. Only a bad link asks for its size. */
  send(from: Machine, bytesOf: () => number, arrive: () => void): void;
  /** Drops the messages in flight, and reports nothing. */
  close(): void;
}

interface Ends {
  readonly machines: readonly Machine[];
  readonly broken: (error: BaristaError) => void;
  /** The numbers of its messages that are crossing a bad link. */
  readonly moving: Set<number>;
}

/** A bad link, and the direction in which a message crosses it. */
type Hop = readonly [link: BadLink, direction: 0 | 1];

/** Carries messages between the machines of a test cluster. A connection across a partition fails at once. */
export class Network {
  readonly #time: SimulatedTime;
  /** Null if messages have no delay. */
  readonly #random: Random | null;
  readonly #pipes = new Set<Ends>();
  /** The side of each machine that the partition names. */
  #sides = new Map<Machine, number>();
  /** The bad links by their two machines, in both orders. The other machine of a machine's own link is null. */
  readonly #links = new Map<Machine, Map<Machine | null, Hop>>();
  readonly #onLinkUp: () => void;
  /** The number of messages that have entered a bad link. */
  sent = 0;
  /** When a message last came out of a bad link, as timers count. */
  movedAt = -Infinity;

  constructor(time: SimulatedTime, random: Random | null, onLinkUp: () => void) {
    this.#onLinkUp = onLinkUp;
    this.#time = time;
    this.#random = random;
  }

  /** True if no partition separates the machines. Their link may still be between two spells. */
  connects(a: Machine, b: Machine): boolean {
    return this.#sides.get(a) === this.#sides.get(b);
  }

  /** True if calls can pass between the machines, now or in the next spell of their link. */
  carries(a: Machine, b: Machine): boolean {
    return this.connects(a, b) && !this.#hops(a, b).some(([link]) => link.isCut);
  }

  /** True unless a link between the machines waits for its next spell. */
  isUp(a: Machine, b: Machine): boolean {
    return this.#hops(a, b).every(([link]) => link.isUp);
  }

  /** True if a message is crossing a bad link: one of the first `upTo`, or of a connection of these machines. */
  isMoving(upTo = Infinity, ...machines: readonly Machine[]): boolean {
    return [...this.#pipes].some(({ moving, machines: own }) => {
      const [first] = moving;
      if (first === undefined || first > upTo || !machines.every((machine) => own.includes(machine))) return false;
      return this.carries(...(own as readonly [Machine, Machine]));
    });
  }

  /** Sets the conditions of the link between two machines, or of the own link of `a` if `b` is null. */
  setLink(a: Machine, b: Machine | null, options: LinkOptions): void {
    const onSpell = (): void => (link.isUp ? this.#onLinkUp() : this.#breakSeparated());
    const [link, direction] = this.#links.get(a)?.get(b) ?? [new BadLink(this.#time, onSpell), 0];
    const add = (from: Machine, to: Machine | null, hop: Hop): unknown =>
      this.#links.set(from, (this.#links.get(from) ?? new Map()).set(to, hop));
    add(a, b, [link, direction]);
    if (b !== null) add(b, a, [link, direction === 0 ? 1 : 0]);
    link.set(options, direction);
  }

  /**
   * Connects two machines; `to` is null if nothing listens at `address`. `broken` is called at most once, and never before
   * this returns.
   */
  open(from: Machine, to: Machine | null, address: string, broken: Ends['broken']): Pipe {
    const ends: Ends = { machines: to === null ? [from] : [from, to], broken, moving: new Set() };
    this.#pipes.add(ends);
    if (to === null) this.#break(ends, `nothing listens at ${address}`);
    else this.#breakIfSeparated(ends);
    const lastArrivals = new Map<Machine, number>();
    const deliver = (sender: Machine, arrive: () => void): void => {
      const { timerMs } = this.#time;
      const at = Math.max(timerMs + (this.#random?.below(DELAY_MS_MAX + 1) ?? 0), lastArrivals.get(sender) ?? 0);
      lastArrivals.set(sender, at);
      this.#time.promptly(at - timerMs, () => this.#pipes.has(ends) && arrive());
    };
    return {
      send: (sender, bytesOf, arrive) => {
        const hops = to === null ? [] : this.#hops(sender, sender === from ? to : from);
        if (hops.length === 0) return deliver(sender, arrive);
        const number = ++this.sent;
        ends.moving.add(number);
        this.#cross(ends, hops, bytesOf(), () => {
          ends.moving.delete(number);
          this.movedAt = this.#time.timerMs;
          deliver(sender, arrive);
        });
      },
      close: () => this.#close(ends),
    };
  }

  partition(sides: readonly (readonly Machine[])[]): void {
    this.#sides = new Map(sides.flatMap((side, number) => side.map((machine) => [machine, number] as const)));
    this.#breakSeparated();
  }

  /** Breaks all connections of a machine. */
  disconnect(machine: Machine): void {
    for (const ends of [...this.#pipes])
      if (ends.machines.includes(machine)) this.#break(ends, `${machine.name} has stopped`);
  }

  /** The bad links that a message crosses: the sender's own, that between the two, and the receiver's own. */
  #hops(from: Machine, to: Machine): readonly Hop[] {
    const [last] = this.#links.get(to)?.get(null) ?? [];
    const hops = [this.#links.get(from)?.get(null), this.#links.get(from)?.get(to), last && ([last, 1] as const)];
    return hops.filter((hop) => hop !== undefined);
  }

  #cross(ends: Ends, [hop, ...rest]: readonly Hop[], bytes: number, through: () => void): void {
    if (!this.#pipes.has(ends)) return;
    if (hop === undefined) through();
    else hop[0].carry(hop[1], ends, bytes, () => this.#cross(ends, rest, bytes, through));
  }

  #breakSeparated(): void {
    for (const ends of [...this.#pipes]) this.#breakIfSeparated(ends);
  }

  #breakIfSeparated(ends: Ends): void {
    const [from, to] = ends.machines as readonly [Machine, Machine];
    if (!this.connects(from, to)) this.#break(ends, `a partition separates ${from.name} from ${to.name}`);
    else if (!this.isUp(from, to)) this.#break(ends, `the link from ${from.name} to ${to.name} is down`);
  }

  #close(ends: Ends): void {
    this.#pipes.delete(ends);
    const [from, to] = ends.machines as readonly [Machine, Machine?];
    for (const [link] of to === undefined ? [] : this.#hops(from, to)) link.drop(ends);
  }

  #break(ends: Ends, message: string): void {
    this.#close(ends);
    this.#time.promptly(0, () => ends.broken(new BaristaError('ERR_CONN', message)));
  }
}
