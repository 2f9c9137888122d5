import { quoted } from './describe.js';
import type { Excuses } from './excuses.js';
import { effective, type Fold, foldTogether, mayShow, readsOf } from './fold.js';
import { covers, type StampedWrite } from './operation.js';
import type { Recording } from './recording.js';
import type { Findings } from './report.js';
import { describeState, type State } from './state.js';

/**
 * Keys whose merges read each other, so that the value of each depends on the writes of all. `stampedWrites` holds all writes
 * on these keys, in total order.
 */
export interface KeyGroup {
  readonly keys: ReadonlySet<string>;
  readonly stampedWrites: readonly StampedWrite[];
}

/**
 * Groups the keys that depend on each other through merges. `placesOf` returns the writes on a key, or null if some
 * write's position is unknown. A group with such a key cannot be checked, and is omitted.
 */
export function groupsOf(
  recording: Recording,
  placesOf: (key: string) => readonly StampedWrite[] | null,
): readonly KeyGroup[] {
  const groups = new Map<string, Set<string>>();
  for (const [key, { stampedWrites }] of recording.keys) {
    for (const other of stampedWrites.flatMap(readsOf)) {
      const [one, two] = [groups.get(key) ?? new Set([key]), groups.get(other) ?? new Set([other])];
      for (const joined of two) one.add(joined);
      for (const joined of one) groups.set(joined, one);
    }
  }
  return [...new Set(groups.values())].flatMap((keys) => {
    const stampedWrites = [...keys].map(placesOf);
    const known = stampedWrites.filter((own) => own !== null);
    return known.length < stampedWrites.length ? [] : [{ keys, stampedWrites: known.flat().sort(recording.order) }];
  });
}

/** Checks that a state shows, for each key of a group, the result of applying in order all writes that it holds. */
export function checkTogether(
  { keys, stampedWrites }: KeyGroup,
  { retryDistance, merges }: Recording,
  state: State,
  values: ReadonlyMap<string, string | null>,
  excuses: Excuses,
  findings: Findings,
): void {
  const log = new Set(state.log);
  const holds = (stamped: StampedWrite): boolean => covers(state.seen, stamped) || log.has(stamped);
  const held = stampedWrites.filter(holds);
  const taken = new Set<StampedWrite>();
  for (const key of keys) {
    const own = held.filter((stamped) => stamped.key === key);
    for (const stamped of effective(own, retryDistance)) taken.add(stamped);
  }
  const folds = foldTogether(
    held.filter((stamped) => taken.has(stamped)),
    merges,
  );
  for (const [key, folded] of folds) {
    findings.looked('changes');
    const shown = values.get(key) ?? null;
    const matches = (it: Fold): boolean => mayShow(it, shown, state.asOf);
    if (matches(folded)) continue;
    findings.judge('changes', excuses.ofGroup({ key, value: shown, matches }, keys, holds, state.at), () => {
      const comesTo = folded.value === null ? 'nothing' : quoted(folded.value);
      return `${describeState(state)} shows ${key} = ${quoted(shown)}, but its writes on that key and the keys that they read yield ${comesTo}`;
    });
  }
}
