import type { Cancel } from '../../base/time.js';
import type { Action } from './actions.js';
import type { Scheduler } from './scheduler.js';
import { runSpells } from './spells.js';

/** An action that repeats others. */
export type Routine = Extract<Action, { readonly kind: 'stream' | 'spells' | 'nightly' }>;

export function isRoutine(action: Action): action is Routine {
  return action.kind === 'stream' || action.kind === 'spells' || action.kind === 'nightly';
}

/** Runs the routines of a plan. A routine replaces an earlier one for the same link or replica. */
export class Routines {
  readonly #scheduler: Scheduler;
  readonly #do: (action: Action) => void;
  readonly #running = new Map<unknown, Cancel>();

  constructor(scheduler: Scheduler, act: (action: Action) => void) {
    this.#scheduler = scheduler;
    this.#do = act;
  }

  begin(routine: Routine): void {
    if (routine.kind === 'stream') return this.#stream(routine, 0);
    const name = JSON.stringify(routine.kind === 'spells' ? [routine.from, routine.to].sort() : routine.replica);
    this.#running.get(name)?.();
    this.#running.delete(name);
    if (routine.downMs === 0) return this.#set(routine, true);
    this.#running.set(
      name,
      runSpells(this.#scheduler, routine, (isUp) => this.#set(routine, isUp)),
    );
  }

  endAll(): void {
    for (const cancel of this.#running.values()) cancel();
    this.#running.clear();
  }

  #set(routine: Exclude<Routine, { readonly kind: 'stream' }>, isUp: boolean): void {
    if (routine.kind === 'nightly') {
      const { replica, how } = routine;
      return this.#do(isUp ? { kind: 'start', replica } : { kind: 'crash', replica, how });
    }
    const [{ from, to }, kind] = [routine, isUp ? 'mend' : 'cut'] as const;
    this.#do({ kind, from, to });
    this.#do({ kind, from: to, to: from });
  }

  #stream(stream: Extract<Routine, { readonly kind: 'stream' }>, done: number): void {
    const { client, prefix, keys, count, bytes, everyMs } = stream;
    const value = `${client}.${this.#scheduler.now}`.padEnd(bytes, '.');
    this.#do({ kind: 'put', client, key: `${prefix}${done % keys}`, value });
    if (done + 1 === count) return;
    this.#running.set(
      stream,
      this.#scheduler.after(everyMs, () => this.#stream(stream, done + 1)),
    );
  }
}
