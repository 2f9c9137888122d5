import { pickOf, type Random, seededRandom } from '../../src/base/random.js';
import { Topology } from '../cluster/topology.js';

/**
 * A step of a generated script: a command, or `move CLIENT SERVER`. Whichever steps of a plan are left out, the rest
 * renders as a valid script, so a plan can be shrunk.
 */
export type PlanStep = readonly [command: string, ...args: string[]];

/** Course projects commonly number at most five servers from 0, and five clients from 5. */
const SERVERS = ['0', '1', '2', '3', '4'];
const CLIENTS = ['5', '6', '7', '8'];
const KEYS = ['x', 'y', 'z'];

/** The names that can stand in for each other. */
export const NAME_KINDS: readonly (readonly string[])[] = [SERVERS, CLIENTS, KEYS];

/** A program that cannot run this has another format, or does not start. */
export const TRIVIAL_PLAN: readonly PlanStep[] = [
  ['joinServer', '0'],
  ['move', '5', '0'],
  ['put', '5', 'x', 'v1'],
  ['stabilize'],
  ['get', '5', 'x'],
  ['printStore', '0'],
];

export function planOf(seed: number): readonly PlanStep[] {
  return new Planner(seededRandom(Math.imul(seed, 0x85ebca6b))).plan();
}

/** Returns the lines of a plan's script. A client always has exactly one link, and no command is redundant. */
export function renderPlan(plan: readonly PlanStep[]): readonly string[] {
  const servers = new Set<string>();
  const serverOf = new Map<string, string>();
  const links = new Topology();
  const lines: string[] = [];
  const move = (client: string, server: string): void => {
    const from = serverOf.get(client);
    if (from === undefined) lines.push(`joinClient ${client} ${server}`);
    else if (from !== server) lines.push(`breakConnection ${client} ${from}`, `createConnection ${client} ${server}`);
    serverOf.set(client, server);
  };
  /** Tracks a step. True if it is a command that has a place in the script. */
  const applies = ([command, a = '', b = '']: PlanStep): boolean => {
    switch (command) {
      case 'joinServer':
        for (const other of servers) links.link(a, other);
        servers.add(a);
        return true;
      case 'move':
        if (servers.has(b)) move(a, b);
        return false;
      case 'killServer':
        if (servers.size < 2 || !servers.delete(a)) return false;
        for (const [client, server] of serverOf) if (server === a) move(client, [...servers][0] as string);
        return true;
      case 'createConnection':
      case 'breakConnection': {
        const isLinked = command === 'createConnection';
        if (a === b || !servers.has(a) || !servers.has(b) || links.linked(a, b) === isLinked) return false;
        links[isLinked ? 'link' : 'unlink'](a, b);
        return true;
      }
      case 'stabilize':
        return servers.size > 0;
      default:
        return (command === 'printStore' ? servers : serverOf).has(a);
    }
  };
  for (const step of plan) if (applies(step)) lines.push(step.join(' '));
  return lines;
}

/** Draws one plan. Every put has a value of its own, so a printed value names its write. */
class Planner {
  readonly #random: Random;
  readonly #servers: string[];
  readonly #clients: readonly string[];
  readonly #keys: readonly string[];
  /** The server that has yet to join. */
  #late: string | undefined;
  readonly #steps: PlanStep[] = [];
  #puts = 0;

  constructor(random: Random) {
    this.#random = random;
    this.#servers = SERVERS.slice(0, 2 + random.below(4));
    this.#clients = CLIENTS.slice(0, 2 + random.below(3));
    this.#keys = KEYS.slice(0, this.#pick([1, 1, 2, 3]));
    if (this.#servers.length > 2 && random.below(3) === 0) this.#late = this.#servers.pop();
  }

  plan(): readonly PlanStep[] {
    for (const server of this.#servers) this.#add('joinServer', server);
    for (const client of this.#clients) this.#add('move', client, this.#pick(this.#servers));
    // A stale server then has old values, and not none.
    if (this.#toss()) {
      for (const key of this.#keys) this.#put(this.#pick(this.#clients), key);
      this.#add('stabilize');
    }
    this.#pick([() => this.#split(), () => this.#chain(), () => this.#link(() => false)])();
    const moves = this.#moves();
    for (let left = 10 + this.#random.below(16); left > 0; left--)
      this.#pick(moves)(this.#pick(this.#clients), this.#pick(this.#keys));
    this.#pick([() => this.#chain(), () => this.#link(() => true)])();
    this.#inspect();
    return this.#steps;
  }

  /** Each kind of move occurs as often as its weight, or twice as often. */
  #moves(): readonly ((client: string, key: string) => void)[] {
    const weighted: readonly (readonly [number, (client: string, key: string) => void])[] = [
      [5, (client, key) => this.#put(client, key)],
      [4, (client, key) => this.#add('get', client, key)],
      [1, (client) => this.#burst(client)],
      [4, (client, key) => this.#roam(client, key)],
      [2, (client, key) => this.#goAndReturn(client, key)],
      [1, () => (this.#random.below(3) > 0 ? this.#split() : this.#chain())],
      [1, () => (this.#toss() ? this.#inspect() : this.#add('stabilize'))],
      [1, () => this.#add('printStore', this.#pick(this.#servers))],
      [1, () => this.#changeServers()],
    ];
    return weighted.flatMap(([weight, move]) => Array.from({ length: weight * (this.#toss() ? 2 : 1) }, () => move));
  }

  #burst(client: string): void {
    for (let left = 2 + this.#random.below(3); left > 0; left--) this.#put(client, this.#pick(this.#keys));
  }

  #roam(client: string, key: string): void {
    if (this.#toss()) this.#add('get', client, key);
    this.#add('move', client, this.#pick(this.#servers));
    if (this.#toss()) this.#put(client, key);
    this.#add('get', client, key);
  }

  /** This proves a stale read at once. Otherwise a later write often hides the order of the earlier ones. */
  #goAndReturn(client: string, key: string): void {
    const [home, away] = [this.#pick(this.#servers), this.#pick(this.#servers)];
    const writer = this.#pick(this.#clients);
    for (const server of [home, away]) {
      if (this.#random.below(3) > 0) {
        this.#add('move', writer, server);
        this.#put(writer, key);
      }
      this.#add('move', client, server);
      if (writer !== client) this.#add('get', client, key);
    }
    this.#add('move', client, home);
    this.#add('get', client, key);
  }

  #changeServers(): void {
    if (this.#late !== undefined) {
      this.#add('joinServer', this.#late);
      this.#servers.push(this.#late);
      this.#late = undefined;
    } else if (this.#servers.length > 2 && this.#toss()) {
      if (this.#toss()) this.#add('stabilize');
      this.#add('killServer', ...this.#servers.splice(this.#random.below(this.#servers.length), 1));
      this.#inspect();
    }
  }

  #inspect(): void {
    this.#add('stabilize');
    for (const server of this.#servers) this.#add('printStore', server);
    for (const client of this.#clients) this.#add('get', client, this.#pick(this.#keys));
  }

  #split(): void {
    const sides = 2 + this.#random.below(3);
    const sideOf = new Map(this.#servers.map((server) => [server, this.#random.below(sides)]));
    this.#link((a, b) => sideOf.get(a) === sideOf.get(b));
  }

  #chain(): void {
    const order: string[] = [];
    for (const server of this.#servers) order.splice(this.#random.below(order.length + 1), 0, server);
    this.#link((a, b) => Math.abs(order.indexOf(a) - order.indexOf(b)) === 1);
  }

  #link(isLinked: (a: string, b: string) => boolean): void {
    for (const a of this.#servers)
      for (const b of this.#servers)
        if (a < b) this.#add(isLinked(a, b) ? 'createConnection' : 'breakConnection', a, b);
  }

  #put(client: string, key: string): void {
    this.#add('put', client, key, `v${++this.#puts}`);
  }

  #add(...step: PlanStep): void {
    this.#steps.push(step);
  }

  #pick<T>(from: readonly T[]): T {
    return pickOf(from, this.#random);
  }

  #toss(): boolean {
    return this.#random.below(2) === 0;
  }
}
