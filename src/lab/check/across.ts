import { quoted } from './describe.js';
import { effective, foldTogether, mayShow, readsOf } from './fold.js';
import { covers, type Place } from './operation.js';
import type { Recording } from './recording.js';
import type { Findings } from './report.js';
import { describeState, type State } from './state.js';

/**
 * Keys whose merges read each other, so that the value of each depends on the writes of all. `places` holds all writes
 * on these keys, in total order.
 */
export interface KeyGroup {
  readonly keys: ReadonlySet<string>;
  readonly places: readonly Place[];
}

/**
 * Groups the keys that depend on each other through merges. `placesOf` returns the writes on a key, or null if some
 * write's position is unknown. A group with such a key cannot be checked, and is omitted.
 */
export function groupsOf(
  recording: Recording,
  placesOf: (key: string) => readonly Place[] | null,
): readonly KeyGroup[] {
  const groups = new Map<string, Set<string>>();
  for (const [key, { places }] of recording.keys) {
    for (const other of places.flatMap(readsOf)) {
      const [one, two] = [groups.get(key) ?? new Set([key]), groups.get(other) ?? new Set([other])];
      for (const joined of two) one.add(joined);
      for (const joined of one) groups.set(joined, one);
    }
  }
  return [...new Set(groups.values())].flatMap((keys) => {
    const places = [...keys].map(placesOf);
    const known = places.filter((own) => own !== null);
    return known.length < places.length ? [] : [{ keys, places: known.flat().sort(recording.order) }];
  });
}

/** Checks that a state shows, for each key of a group, the result of applying in order all writes that it holds. */
export function checkTogether(
  { keys, places }: KeyGroup,
  { header, merges }: Recording,
  state: State,
  values: ReadonlyMap<string, string | null>,
  findings: Findings,
): void {
  const log = new Set(state.log);
  const held = places.filter((place) => covers(state.seen, place) || log.has(place));
  const taken = new Set<Place>();
  for (const key of keys) {
    const own = held.filter((place) => place.key === key);
    for (const place of effective(own, header.retryWindow)) taken.add(place);
  }
  const folds = foldTogether(
    held.filter((place) => taken.has(place)),
    merges,
  );
  for (const [key, folded] of folds) {
    findings.looked('changes');
    const shown = values.get(key) ?? null;
    if (mayShow(folded, shown, state.asOf)) continue;
    findings.violated('changes', () => {
      const comesTo = folded.value === null ? 'nothing' : quoted(folded.value);
      return `${describeState(state)} shows ${key} = ${quoted(shown)}, but its writes on that key and the keys that they read yield ${comesTo}`;
    });
  }
}
