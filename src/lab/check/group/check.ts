import type { Findings } from '../report.js';
import { checkByIndex } from './by-index.js';
import { describeEvent, expectedOf } from './describe.js';
import type { GroupHistoryEvent } from './events.js';
import { GroupModel } from './model.js';
import { findOrder } from './search.js';
import { take, touched } from './step.js';

/** How many operations of a longest order are told. */
const TOLD_MAX = 5;

/**
 * Checks that a group answered as if each operation took effect at one moment between its begin and its end. With the
 * indexes of all answers that takes time for each operation once. Without them an order is searched, which only small
 * histories allow: operations for which that takes too long are not counted as looked at.
 */
export function checkGroup(events: readonly GroupHistoryEvent[], findings: Findings): void {
  const counted = events.filter(({ outcome }) => outcome !== 'failed');
  const isPlaced = counted.every(({ index, outcome }) => index !== undefined || outcome === 'unknown');
  if (isPlaced) return checkByIndex(counted, findings);
  for (const part of apart(counted)) {
    const found = findOrder(part);
    if (found.kind === 'undecided') continue;
    findings.looked('linearizable', part.length);
    if (found.kind === 'none') findings.violated('linearizable', () => describeDeadEnd(part, found.order));
  }
}

/** Divides operations into groups that have no node in common, since the answers of one do not depend on the others. */
function apart(events: readonly GroupHistoryEvent[]): readonly (readonly GroupHistoryEvent[])[] {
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

/** Tells the longest order, and an operation that had to follow and cannot. */
function describeDeadEnd(events: readonly GroupHistoryEvent[], order: readonly GroupHistoryEvent[]): string {
  const model = new GroupModel();
  for (const event of order) take(model, event);
  const placed = new Set(order);
  const left = events.filter((event) => !placed.has(event) && event.outcome !== 'unknown');
  const next = left.reduce((a, b) => ((b.end ?? b.begin) < (a.end ?? a.begin) ? b : a));
  const expected = `${describeEvent(next)}, where ${expectedOf(model, next)} was expected`;
  if (order.length === 0) return expected;
  const before = order.slice(-TOLD_MAX).map(describeEvent).join('; ');
  return `${expected}. No order explains all answers. The longest one ends with this: ${before}`;
}
