import { type Action, wordOf } from './actions.js';
import { checkAnswer, checkConverged, checkReplica } from './checks.js';
import { Expansion } from './expansion.js';
import { Healing } from './healing.js';
import { StateSet } from './state-set.js';
import { World, type WorldOptions } from './world.js';

export interface SearchLimits {
  readonly statesMax: number;
  /** The most actions in a run. */
  readonly depthMax: number;
  /** The most memory for the states. Their parts take about as much again. */
  readonly bytesMax: number;
  /** The number of violations after which the search ends. */
  readonly violationsMax: number;
}

export interface Violation {
  readonly what: string;
  /** The actions that led there, as words. */
  readonly path: readonly string[];
}

export interface SearchResult {
  /** True if every reachable state was checked. */
  readonly complete: boolean;
  readonly states: number;
  /** The number of steps between states, including steps to known states. */
  readonly transitions: number;
  /** The longest of the shortest paths to each state. */
  readonly depth: number;
  /**
   * The number of states with no message in flight and all programs finished. In each, the replicas were synced and
   * then compared.
   */
  readonly quiescent: number;
  /** The numbers of different states of single replicas, and of steps in the production core. */
  readonly replicaStates: number;
  readonly replicaSteps: number;
  readonly ledgers: number;
  readonly violations: readonly Violation[];
}

/** The rounds of pulls after which replicas must have converged. */
const HEAL_ROUNDS = 2;

/** The most results that are cached as correct. Beyond that the cache is cleared. */
const CHECKED_MAX = 8_000_000;

/** Searches all runs of a small world, breadth first, so that it finds the shortest path to a violation. */
export class Search {
  readonly world: World;
  /** The states found so far. */
  readonly states: StateSet;
  readonly #expansion: Expansion;
  readonly #healing: Healing;
  readonly #limits: SearchLimits;
  readonly #violations: Violation[] = [];
  /** The replica states that were found correct, each with the rest of the world. */
  #checked = new Set<number>();
  #converged = new Set<string>();
  #done = 0;
  #transitions = 0;
  #depth = 0;
  #quiescent = 0;
  /** The first state of the next depth. */
  #nextDepth = 1;
  #stopped = false;

  constructor(options: WorldOptions, limits: SearchLimits) {
    this.world = new World(options);
    this.#expansion = new Expansion(this.world);
    this.#healing = new Healing(this.world);
    this.#limits = limits;
    this.states = new StateSet(this.world.width);
    this.states.add(this.world.start(), 0);
  }

  /** Expands up to `count` more states. Returns true when the search is over. */
  advance(count: number): boolean {
    const state = new Uint32Array(this.world.width);
    for (let left = count; left > 0; left--) {
      if (this.#stopped || this.#done === this.states.size) return true;
      if (this.#done === this.#nextDepth) {
        this.#depth += 1;
        this.#nextDepth = this.states.size;
      }
      if (this.#isBeyondLimits()) {
        this.#stopped = true;
        return true;
      }
      const from = this.#done++;
      this.states.read(from, state);
      this.#leave(from, state, []);
    }
    return false;
  }

  result(): SearchResult {
    const { replicas, ledgers } = this.world;
    return {
      complete: !this.#stopped && this.#done === this.states.size,
      states: this.states.size,
      transitions: this.#transitions,
      depth: this.#depth,
      quiescent: this.#quiescent,
      replicaStates: replicas.size,
      replicaSteps: replicas.steps,
      ledgers: ledgers.size,
      violations: this.#violations,
    };
  }

  #isBeyondLimits(): boolean {
    const { statesMax, depthMax, bytesMax } = this.#limits;
    return this.states.size >= statesMax || this.#depth >= depthMax || this.states.bytes > bytesMax;
  }

  /**
   * Expands a state. States in which a message was just sent are expanded at once and not kept, since each belongs to
   * the one step that required its sends.
   */
  #leave(from: number, state: Uint32Array, sends: readonly Action[]): void {
    const sent: { readonly state: Uint32Array; readonly action: Action }[] = [];
    this.#expansion.expand(state, (next, action, wrong) => {
      if (this.#stopped) return;
      this.#transitions += 1;
      if (wrong !== null) return this.#violated(from, [...sends, action], wrong);
      if (this.world.isFresh(next)) sent.push({ state: Uint32Array.from(next), action });
      else if (this.states.add(next, from)) {
        const found = this.check(next);
        if (found !== null) this.#violated(from, [...sends, action], found);
      }
    });
    for (const { state: next, action } of sent) this.#leave(from, next, [...sends, action]);
  }

  /** Returns the error in a state; null if there is none. */
  check(state: Uint32Array): string | null {
    const { world } = this;
    const count = world.ids.length;
    const rest = state[count] as number;
    for (let i = 0; i < count; i++) {
      const { replica } = world.node(state[i] as number);
      const key = rest * 2 ** 27 + replica;
      if (this.#checked.has(key)) continue;
      const wrong = this.#checkReplica(replica, rest);
      if (wrong !== null) return wrong;
      if (this.#checked.size >= CHECKED_MAX) this.#checked = new Set();
      this.#checked.add(key);
    }
    return this.#isQuiet(state) ? this.#heal(state) : null;
  }

  #checkReplica(replica: number, restNumber: number): string | null {
    const { replicas, inputs, ledgers, clients, keys, yields } = this.world;
    const rest = this.world.rest(restNumber);
    const ledger = ledgers.at(rest.ledger);
    const facts = replicas.facts(replica);
    const wrong = checkReplica(facts, ledger, keys, yields);
    if (wrong !== null) return wrong;
    for (const client of rest.clients) {
      const { last, reads } = clients.at(client);
      for (const [key, stamp] of last) {
        const request = reads.get(key);
        if (request === undefined) continue;
        const { output } = replicas.move(replica, inputs.read(request));
        if (output.kind !== 'value') continue;
        const answered = checkAnswer(facts, ledger, key, stamp, output.stamp, yields);
        if (answered !== null) return answered;
      }
    }
    return null;
  }

  #isQuiet(state: Uint32Array): boolean {
    const { world } = this;
    const count = world.ids.length;
    for (let i = 0; i < count; i++) if (world.node(state[i] as number).pulls.some((pull) => pull > 0)) return false;
    return world.rest(state[count] as number).clients.every((client) => world.clients.line(client) === null);
  }

  /** Syncs all replicas for `HEAL_ROUNDS`, and checks that they have converged. */
  #heal(state: Uint32Array): string | null {
    this.#quiescent += 1;
    const { world } = this;
    const count = world.ids.length;
    const { ledger } = world.rest(state[count] as number);
    const replicas = Array.from({ length: count }, (_, i) => world.node(state[i] as number).replica);
    const name = `${replicas} ${ledger}`;
    if (this.#converged.has(name)) return null;
    const healed = this.#healing.heal(replicas, HEAL_ROUNDS);
    if (typeof healed === 'string') return healed;
    const facts = healed.map((replica) => world.replicas.facts(replica));
    const wrong = checkConverged(facts, world.ledgers.at(ledger), world.yields);
    if (wrong === null) this.#converged.add(name);
    return wrong;
  }

  #violated(from: number, actions: readonly Action[], what: string): void {
    const path = [...this.#pathTo(from), ...actions].map((action) => wordOf(action, this.world.ids));
    this.#violations.push({ what, path });
    if (this.#violations.length >= this.#limits.violationsMax) this.#stopped = true;
  }

  #pathTo(state: number): Action[] {
    const blocks: Action[][] = [];
    const row = new Uint32Array(this.world.width);
    const target = new Uint32Array(this.world.width);
    for (let at = state; at > 0; at = this.states.parent(at)) {
      this.states.read(at, target);
      this.states.read(this.states.parent(at), row);
      blocks.push(this.#blockTo(row, target) ?? []);
    }
    return blocks.reverse().flat();
  }

  /** Returns the sends and the step that lead from one state to the next; null if there are none. */
  #blockTo(from: Uint32Array, target: Uint32Array): Action[] | null {
    let found: Action[] | null = null;
    const sent: { readonly state: Uint32Array; readonly action: Action }[] = [];
    new Expansion(this.world).expand(from, (next, action, wrong) => {
      // The search did not continue from such a step.
      if (wrong !== null) return;
      if (next.every((number, i) => number === target[i])) found ??= [action];
      else if (this.world.isFresh(next)) sent.push({ state: Uint32Array.from(next), action });
    });
    for (const { state, action } of sent) {
      if (found !== null) return found;
      const rest = this.#blockTo(state, target);
      if (rest !== null) found = [action, ...rest];
    }
    return found;
  }
}
