import { quoted } from './describe.js';
import type { Excuses } from './excuses.js';
import { type Claims, covers, nameStamp, type StampedWrite } from './operation.js';
import type { Recording } from './recording.js';
import type { Excuse, Findings } from './report.js';
import { describeState, type State } from './state.js';

/**
 * Checks that the same writes give the same store (invariant 3). States with equal vectors that hold no writes beyond
 * them show the same values, and final states have equal vectors. An inexact value may differ until the final states.
 */
export function checkConvergence({ states }: Recording, excuses: Excuses, findings: Findings): void {
  const earliest = new Map<string, State>();
  const earliestFinal = new Map<string, State>();
  let final: State | null = null;
  for (const state of states) {
    if (state.final) {
      final ??= state;
      findings.looked('convergence');
      const other = final;
      if (nameClaims(other.seen) !== nameClaims(state.seen)) {
        findings.violated(
          'convergence',
          () => `${describeState(state)} and ${describeState(other)} claim different writes`,
        );
      }
    }
    const isExact = [...state.log, ...state.store].every((stamped) => covers(state.seen, stamped));
    if (!isExact) continue;
    const same = earliestLike(state, earliest);
    const sameFinal = state.final ? earliestLike(state, earliestFinal) : undefined;
    if (same === undefined) continue;
    findings.looked('convergence');
    // Nothing excuses a difference between final states, so that one is reported first.
    const other = sameFinal !== undefined && differencesOf(sameFinal, state).length > 0 ? sameFinal : same;
    compare(other, state, excuses, findings);
  }
}

/**
 * Returns the state with the same claims whose clock is earliest so far, and then records `state`. Comparing with any
 * other would miss a difference in a value that has expired there.
 */
function earliestLike(state: State, bySeen: Map<string, State>): State | undefined {
  const name = nameClaims(state.seen);
  const same = bySeen.get(name);
  if (same === undefined || state.asOf[1] < same.asOf[1]) bySeen.set(name, state);
  return same;
}

function compare(same: State, state: State, excuses: Excuses, findings: Findings): void {
  const excuseOf = (key: string): Excuse | null => {
    if (same.final && state.final) return null;
    return excuses.ofDifference(key, (stamped) => covers(state.seen, stamped), Math.max(same.at, state.at));
  };
  const differences = differencesOf(same, state);
  const [key, difference] = differences.find(([it]) => excuseOf(it) === null) ?? differences[0] ?? [];
  if (key === undefined) return;
  findings.judge('convergence', excuseOf(key), () => {
    return `${describeState(same)} and ${describeState(state)} hold the same writes, and differ: ${difference}`;
  });
}

function nameClaims(claims: Claims): string {
  return claims.join();
}

/**
 * Describes the differences between two stores, by key. Ignores values that have expired by the later of the two
 * states.
 */
function differencesOf(a: State, b: State): readonly (readonly [key: string, difference: string])[] {
  const asOf = Math.max(a.asOf[1], b.asOf[1]);
  const [ours, theirs] = [entriesAt(a, asOf), entriesAt(b, asOf)];
  return [...new Set([...ours.keys(), ...theirs.keys()])].flatMap((key) => {
    const [one, other] = [ours.get(key), theirs.get(key)];
    const isSame = one?.stamped === other?.stamped && one?.value === other?.value && one?.expires === other?.expires;
    return isSame ? [] : [[key, `${nameEntry(one)}, and ${nameEntry(other)}`] as const];
  });
}

interface Entry {
  readonly stamped: StampedWrite;
  readonly value: string | undefined;
  readonly expires: number | null;
}

function entriesAt({ store, values, ends }: State, asOf: number): ReadonlyMap<string, Entry> {
  const entries = store.map((stamped, i): Entry => ({ stamped, value: values[i], expires: ends[i] ?? null }));
  const live = entries.filter(({ expires }) => expires === null || expires > asOf);
  return new Map(live.map((entry) => [entry.stamped.key, entry]));
}

function nameEntry(entry: Entry | undefined): string {
  if (entry === undefined) return 'nothing';
  const { stamped, value, expires } = entry;
  const until = expires === null ? '' : ` until ${expires}`;
  return `${stamped.key} = ${quoted(value ?? null)} of ${nameStamp(stamped)}${until}`;
}
