import type { Cancel, Timers } from '../../base/time.js';

/** Something that is up for `upMs`, then down for `downMs`, and so on. */
export interface Spells {
  readonly upMs: number;
  readonly downMs: number;
}

/** Begins a spell now, and calls `set` at the beginning and the end of each, until it is cancelled. */
export function runSpells(timers: Pick<Timers, 'after'>, spells: Spells, set: (isUp: boolean) => void): Cancel {
  let cancel: Cancel;
  const turn = (isUp: boolean): void => {
    cancel = timers.after(isUp ? spells.upMs : spells.downMs, () => turn(!isUp));
    set(isUp);
  };
  turn(true);
  return () => cancel();
}
