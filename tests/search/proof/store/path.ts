import { nameStamp } from '../../../../src/kv/core/model/write.js';
import { wordOf } from './actions.js';
import { Expansion } from './expansion.js';
import type { Facts } from './live-replica.js';
import { Search } from './search.js';
import type { WorldOptions } from './world.js';

const NO_LIMITS = { statesMax: 1, depthMax: 1, bytesMax: 1, violationsMax: 1 };

export interface PathStep {
  readonly word: string;
  /** Describes what each replica claims and holds after the step. */
  readonly replicas: readonly string[];
}

export interface PathResult {
  readonly steps: readonly PathStep[];
  /** The error at the end of the path; null if there is none. */
  readonly wrong: string | null;
  /** The possible actions, if the next word of the path is not one of them; otherwise null. */
  readonly possible: readonly string[] | null;
}

/** Runs the actions of a path in order. */
export function followPath(options: WorldOptions, words: readonly string[]): PathResult {
  const search = new Search({ ...options, reduce: false }, NO_LIMITS);
  const { world } = search;
  const expansion = new Expansion(world);
  const steps: PathStep[] = [];
  let state = world.start();
  for (const word of words) {
    const possible: string[] = [];
    let reached: { readonly state: Uint32Array; readonly wrong: string | null } | null = null;
    expansion.expand(state, (next, action, wrong) => {
      const name = wordOf(action, world.ids);
      possible.push(name);
      if (name === word) reached ??= { state: Uint32Array.from(next), wrong };
    });
    const found = reached as { readonly state: Uint32Array; readonly wrong: string | null } | null;
    if (found === null) return { steps, wrong: null, possible };
    state = found.state;
    const facts = world.ids.map((_, i) => world.replicas.facts(world.node(state[i] as number).replica));
    steps.push({ word, replicas: facts.map(describe) });
    const wrong = found.wrong ?? search.check(state);
    if (wrong !== null) return { steps, wrong, possible: null };
  }
  return { steps, wrong: null, possible: null };
}

function describe({ origin, seen, log, base }: Facts): string {
  const held = log.map((write) => {
    return `${nameStamp(write)} ${write.operation.kind} ${write.key} of ${write.client}:${write.clientTime}`;
  });
  const folded = base > 0 ? `, compacted up to ${base}` : '';
  return `${origin} claims ${seen}${folded}; log: ${held.length === 0 ? 'empty' : held.join(', ')}`;
}
