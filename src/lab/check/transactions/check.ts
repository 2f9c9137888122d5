import type { Findings } from '../report.js';
import type { TransactionEvent } from './events.js';
import { Graph } from './graph.js';
import { Lists } from './lists.js';

/**
 * Checks strict serializability. Lists reveal the order of their appends (Kingsbury and Alvaro, _Elle_, 2020), so no
 * search is needed: a serial order exists unless the dependency graph has a cycle.
 */
export function checkTransactions(events: readonly TransactionEvent[], findings: Findings): void {
  if (events.length === 0) return;
  const lists = new Lists(events, findings);
  const shown = new Set([...lists.orders.values()].flat());
  const counted = events.filter(
    ({ outcome, steps }) =>
      outcome === 'done' || (outcome === 'unknown' && steps.some((step) => 'append' in step && shown.has(step.item))),
  );
  findings.looked('serializable', counted.length);
  const graph = new Graph();
  const nodes = new Map(counted.map((event) => [event, graph.node()]));
  const put = (before: TransactionEvent | undefined, after: TransactionEvent | undefined): void => {
    const [from, to] = [before && nodes.get(before), after && nodes.get(after)];
    if (from !== undefined && to !== undefined && from !== to) graph.edge(from, to);
  };
  orderByLists(lists, counted, put);
  orderByTime(counted, graph, nodes);
  orderByIndex(counted, graph, nodes);
  const cycle = graph.cycle();
  if (cycle === null) return;
  const byNode = new Map([...nodes].map(([event, node]) => [node, event]));
  const described = cycle.flatMap((node) => byNode.get(node) ?? []).map(describe);
  findings.violated(
    'serializable',
    () => `each of these had to come before the next, and the last before the first: ${described.join('; ')}`,
  );
}

type Put = (before: TransactionEvent | undefined, after: TransactionEvent | undefined) => void;

/**
 * An append follows the previous one, and a read falls between the appends that it shows and those that it does not.
 */
function orderByLists({ orders, writers, reads }: Lists, counted: readonly TransactionEvent[], put: Put): void {
  const writerAt = (list: string, position: number): TransactionEvent | undefined =>
    writers.get(orders.get(list)?.[position] ?? '');
  /** By list, the appends that no read has shown. They follow all reads. */
  const unseen = new Map<string, TransactionEvent[]>();
  for (const event of counted) {
    for (const step of event.steps) {
      if (!('append' in step) || orders.get(step.append)?.includes(step.item) === true) continue;
      unseen.set(step.append, [...(unseen.get(step.append) ?? []), event]);
    }
  }
  for (const [list, order] of orders)
    for (const position of order.keys()) put(writerAt(list, position - 1), writerAt(list, position));
  for (const { reader, list, count } of reads) {
    put(writerAt(list, count - 1), reader);
    put(reader, writerAt(list, count));
    for (const writer of unseen.get(list) ?? []) put(reader, writer);
  }
}

/** Each transaction follows all that ended before it began. A stale read follows only its own client's writes. */
function orderByTime(
  events: readonly TransactionEvent[],
  graph: Graph,
  nodes: ReadonlyMap<TransactionEvent, number>,
): void {
  const ended = events.filter(({ end }) => end !== null).sort((a, b) => (a.end as number) - (b.end as number));
  const begun = [...events].sort((a, b) => a.begin - b.begin);
  const changed = new Map<string, number>();
  let [at, moment] = [0, graph.node()];
  for (const event of begun) {
    for (let next = ended[at]; next !== undefined && (next.end as number) < event.begin; next = ended[++at]) {
      const [later, node] = [graph.node(), nodes.get(next) as number];
      graph.edge(moment, later);
      graph.edge(node, later);
      moment = later;
      if (isChange(next)) changed.set(next.client, node);
    }
    const node = nodes.get(event) as number;
    const own = changed.get(event.client);
    if (event.at === 'current') graph.edge(moment, node);
    else if (event.at === 'here' && own !== undefined) graph.edge(own, node);
  }
}

/** Writes are ordered by log index, and a read follows all writes up to its index. */
function orderByIndex(
  events: readonly TransactionEvent[],
  graph: Graph,
  nodes: ReadonlyMap<TransactionEvent, number>,
): void {
  const indexed = events.filter(({ index }) => index !== undefined);
  const logOrderOf = (event: TransactionEvent): number => 2 * (event.index as number) + (isChange(event) ? 0 : 1);
  indexed.sort((a, b) => logOrderOf(a) - logOrderOf(b));
  let [before, after, last] = [graph.node(), graph.node(), -1];
  for (const event of indexed) {
    const [node, position] = [nodes.get(event) as number, logOrderOf(event)];
    // Writes with the same index are unordered.
    if (position !== last && isChange(event)) {
      before = after;
      after = graph.node();
      graph.edge(before, after);
    }
    last = position;
    if (isChange(event)) {
      graph.edge(before, node);
      graph.edge(node, after);
    } else graph.edge(after, node);
  }
}

function isChange({ steps }: TransactionEvent): boolean {
  return steps.some((step) => 'append' in step);
}

function describe({ client, begin, end, index, at, steps }: TransactionEvent): string {
  const did = steps.map((step) =>
    'append' in step
      ? `appends ${step.item} to ${step.append}`
      : `sees ${step.items.length} items of ${step.read}, the last ${step.items.at(-1) ?? 'none'}`,
  );
  const where = index === undefined ? '' : ` at index ${index}`;
  return `client ${client}, from ${begin} to ${end ?? 'no end'}${where}, ${at === 'current' ? '' : `reading ${at}, `}${did.join(', ')}`;
}
