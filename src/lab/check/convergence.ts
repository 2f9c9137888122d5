import { quoted } from './describe.js';
import type { LateWrites } from './late-writes.js';
import { type Claims, covers, nameStamp, type StampedWrite } from './operation.js';
import type { Recording } from './recording.js';
import type { Findings } from './report.js';
import { describeState, type State } from './state.js';

/**
 * Checks that the same writes give the same store (invariant 3). States with equal vectors that hold no writes beyond
 * them show the same values, and final states have equal vectors. An inexact value may differ until the final states.
 */
export function checkConvergence({ states }: Recording, late: LateWrites, findings: Findings): void {
  const bySeen = new Map<string, State>();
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
    const name = nameClaims(state.seen);
    const same = bySeen.get(name);
    if (same === undefined || (state.final && !same.final)) bySeen.set(name, state);
    if (same === undefined) continue;
    findings.looked('convergence');
    const difference = differenceOf(same, state, (key) => (same.final && state.final) || !late.mayBeInexact(key));
    if (difference === null) continue;
    findings.violated('convergence', () => {
      return `${describeState(same)} and ${describeState(state)} hold the same writes, and differ: ${difference}`;
    });
  }
}

function nameClaims(claims: Claims): string {
  return claims.join();
}

/**
 * Describes the first difference between two stores; null if there is none. Ignores values that have expired by the
 * later of the two states.
 */
function differenceOf(a: State, b: State, isCompared: (key: string) => boolean): string | null {
  const asOf = Math.max(a.asOf[1], b.asOf[1]);
  const [ours, theirs] = [a, b].map((state) =>
    entriesAt(state, asOf).filter(({ stamped }) => isCompared(stamped.key)),
  ) as [Entry[], Entry[]];
  for (let i = 0; i < Math.max(ours.length, theirs.length); i++) {
    const [one, other] = [ours[i], theirs[i]];
    const isSame = one?.stamped === other?.stamped && one?.value === other?.value && one?.expires === other?.expires;
    if (!isSame) return `${nameEntry(one)}, and ${nameEntry(other)}`;
  }
  return null;
}

interface Entry {
  readonly stamped: StampedWrite;
  readonly value: string | undefined;
  readonly expires: number | null;
}

function entriesAt({ store, values, ends }: State, asOf: number): readonly Entry[] {
  const entries = store.map((stamped, i): Entry => ({ stamped, value: values[i], expires: ends[i] ?? null }));
  return entries.filter(({ expires }) => expires === null || expires > asOf);
}

function nameEntry(entry: Entry | undefined): string {
  if (entry === undefined) return 'nothing more';
  const { stamped, value, expires } = entry;
  const until = expires === null ? '' : ` until ${expires}`;
  return `${stamped.key} = ${quoted(value ?? null)} of ${nameStamp(stamped)}${until}`;
}
