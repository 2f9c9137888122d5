import { canonical } from './canonical.js';
import { Interner } from './interner.js';
import { type Facts, type Input, LiveReplica, type Output, type ReplicaSetup } from './live-replica.js';

/** A state of one replica, with the shortest known path to it. */
interface ReplicaState {
  readonly index: number;
  /** True if the replica may still be restarted. Otherwise states that differ only after a restart count as one. */
  readonly mortal: boolean;
  readonly fingerprint: string;
  readonly facts: Facts;
  /** The previous state, and the input that led here; null for the initial state. */
  readonly from: { readonly state: number; readonly input: Input } | null;
  /** The known steps from here, by the number of the input. */
  readonly moves: Map<number, Move>;
}

export interface Move {
  readonly next: number;
  readonly output: Output;
  /** The error that the step revealed; null if there is none. */
  readonly wrong: string | null;
  /** The number of the message that the step sent; null until a world has asked for it. */
  sent: number | null;
}

/**
 * Numbers the states of the replicas, and memoizes their steps. A step runs in the production core once for each state
 * and input: a new core reaches the state by replaying the inputs that led there. A step depends only on the replica's
 * state and the input, so a world is a few numbers, and its steps are table lookups.
 */
export class ReplicaStates {
  readonly #setup: ReplicaSetup;
  readonly #states = new Interner<ReplicaState>();
  readonly #inputs = new Interner<Input>();
  readonly #immortal = new Map<number, number>();
  #steps = 0;

  constructor(setup: ReplicaSetup) {
    this.#setup = setup;
  }

  /** The number of different states found. */
  get size(): number {
    return this.#states.size;
  }

  /** The number of steps that ran in the core, without the repeated ones that led to a state. */
  get steps(): number {
    return this.#steps;
  }

  start(index: number, mortal: boolean): number {
    return this.#numberOf(index, mortal, new LiveReplica(this.#setup, index), null);
  }

  /** Returns the same state for a replica that will not be restarted any more. */
  immortal(state: number): number {
    const { index, mortal, from } = this.#states.at(state);
    if (!mortal) return state;
    let known = this.#immortal.get(state);
    if (known === undefined) {
      known = this.#numberOf(index, false, this.live(state), from);
      this.#immortal.set(state, known);
    }
    return known;
  }

  facts(state: number): Facts {
    return this.#states.at(state).facts;
  }

  fingerprint(state: number): string {
    return this.#states.at(state).fingerprint;
  }

  /** Returns the number of an input. Equal inputs, and no others, must have the same `name`. */
  input(input: Input, name = canonical(input)): number {
    return this.#inputs.numberOf(name, () => input);
  }

  move(state: number, inputNumber: number): Move {
    const { index, mortal, moves } = this.#states.at(state);
    const known = moves.get(inputNumber);
    if (known !== undefined) return known;
    this.#steps += 1;
    const input = this.#inputs.at(inputNumber);
    const replica = this.live(state);
    const output = replica.step(input);
    const next = this.#numberOf(index, mortal, replica, { state, input });
    const move = { next, output, wrong: this.#wrong(state, next, output), sent: null };
    moves.set(inputNumber, move);
    return move;
  }

  /** Returns the steps from a state to states that had been reached by another path before. */
  mergesOf(state: number): { readonly input: Input; readonly next: number }[] {
    return [...this.#states.at(state).moves]
      .map(([number, { next }]) => ({ input: this.#inputs.at(number), next }))
      .filter(({ input, next }) => {
        const { from } = this.#states.at(next);
        return from === null || from.state !== state || from.input !== input;
      });
  }

  #wrong(state: number, next: number, output: Output): string | null {
    if (output.kind === 'broken') return output.message;
    const before = this.facts(state);
    const { origin, seen } = this.facts(next);
    return seen.dominates(before.seen) ? null : `${origin} claims ${seen}, and claimed ${before.seen}`;
  }

  /** Creates a replica in this state. */
  live(state: number): LiveReplica {
    const inputs: Input[] = [];
    let at = this.#states.at(state);
    for (; at.from !== null; at = this.#states.at(at.from.state)) inputs.push(at.from.input);
    const replica = new LiveReplica(this.#setup, at.index);
    for (const input of inputs.reverse()) replica.step(input);
    return replica;
  }

  #numberOf(index: number, mortal: boolean, replica: LiveReplica, from: ReplicaState['from']): number {
    const fingerprint = replica.fingerprint(mortal);
    return this.#states.numberOf(`${index} ${mortal} ${fingerprint}`, () => ({
      index,
      mortal,
      fingerprint,
      facts: replica.facts(),
      from,
      moves: new Map(),
    }));
  }
}
