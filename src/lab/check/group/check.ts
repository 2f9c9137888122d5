import type { Findings } from '../report.js';
import { checkByIndex } from './by-index.js';
import { describeEvent, expectedOf } from './describe.js';
import type { GroupHistoryEvent } from './events.js';
import { GroupModel } from './model.js';
import { findOrder } from './search.js';
import { touched, tryApply } from './step.js';

/** The number of operations of the longest linearization that a violation lists. */
const LISTED_MAX = 5;

/**
 * Checks that a group's history is linearizable. If all results carry a log index, that takes one pass. Otherwise it
 * searches for a linearization, which is feasible only for small histories: operations whose search is abandoned count
 * as unchecked.
 */
export function checkGroup(events: readonly GroupHistoryEvent[], findings: Findings): void {
  const counted = events.filter(({ outcome }) => outcome !== 'failed');
  const isIndexed = counted.every(({ index, outcome }) => index !== undefined || outcome === 'unknown');
  if (isIndexed) return checkByIndex(counted, findings);
  for (const part of partition(counted)) {
    const found = findOrder(part);
    if (found.kind === 'undecided') continue;
    findings.looked('linearizable', part.length);
    if (found.kind === 'none') findings.violated('linearizable', () => describeDeadEnd(part, found.order));
  }
}

/** Partitions the operations into independent sets that share no node. */
function partition(events: readonly GroupHistoryEvent[]): readonly (readonly GroupHistoryEvent[])[] {
  // A list of keys depends on all keys.
  const hasList = events.some((event) => event.type === 'groupRead' && event.below !== undefined);
  const namesOf = (event: GroupHistoryEvent): readonly string[] =>
    event.space === 'tree' ? ['/'] : hasList ? ['k'] : touched(event);
  const parents = new Map<string, string>();
  const rootOf = (name: string): string => {
    let root = name;
    for (let up = parents.get(root); up !== undefined && up !== root; up = parents.get(root)) root = up;
    parents.set(name, root);
    return root;
  };
  for (const event of events) {
    const [first = '', ...others] = namesOf(event);
    for (const other of others) parents.set(rootOf(other), rootOf(first));
  }
  const parts = new Map<string, GroupHistoryEvent[]>();
  for (const event of events) {
    const root = rootOf(namesOf(event)[0] ?? '');
    const part = parts.get(root);
    if (part === undefined) parts.set(root, [event]);
    else part.push(event);
  }
  return [...parts.values()];
}

/** Describes the longest linearization, and an operation that must follow it but cannot. */
function describeDeadEnd(events: readonly GroupHistoryEvent[], order: readonly GroupHistoryEvent[]): string {
  const model = new GroupModel();
  for (const event of order) tryApply(model, event);
  const placed = new Set(order);
  const left = events.filter((event) => !placed.has(event) && event.outcome !== 'unknown');
  const next = left.reduce((a, b) => ((b.end ?? b.begin) < (a.end ?? a.begin) ? b : a));
  const expected = `${describeEvent(next)}, where ${expectedOf(model, next)} was expected`;
  if (order.length === 0) return expected;
  const before = order.slice(-LISTED_MAX).map(describeEvent).join('; ');
  return `${expected}. No order explains all results. The longest one ends with: ${before}`;
}
