import type { Findings } from '../report.js';
import type { ListRead, TransactionEvent } from './events.js';

/** A read of a list, without the items that its own transaction had appended before. */
export interface Seen {
  readonly reader: TransactionEvent;
  readonly list: string;
  readonly count: number;
}

/** The lists of a history: their items in the order that reads show, and who appended them. */
export class Lists {
  /** By list, its items in the longest read. */
  readonly orders = new Map<string, readonly string[]>();
  readonly writers = new Map<string, TransactionEvent>();
  readonly reads: Seen[] = [];
  readonly #findings: Findings;

  constructor(events: readonly TransactionEvent[], findings: Findings) {
    this.#findings = findings;
    const reads = events.flatMap((event) =>
      event.outcome === 'done' ? event.steps.flatMap((step) => ('read' in step ? [{ event, step }] : [])) : [],
    );
    for (const event of events) {
      for (const step of event.steps) if ('append' in step) this.writers.set(step.item, event);
    }
    for (const { step } of reads) {
      if (step.items.length > (this.orders.get(step.read)?.length ?? -1)) this.orders.set(step.read, step.items);
    }
    for (const [list, items] of this.orders) this.#checkItems(list, items);
    for (const { event, step } of reads) this.#take(event, step);
  }

  #checkItems(list: string, items: readonly string[]): void {
    const known = new Set<string>();
    for (const item of items) {
      const writer = this.writers.get(item);
      const wrong = known.has(item)
        ? `has ${item} twice`
        : writer === undefined
          ? `has ${item}, which no transaction appended`
          : writer.outcome === 'failed'
            ? `has ${item}, though the transaction of client ${writer.client} failed`
            : null;
      if (wrong !== null) this.#findings.violated('serializable', () => `list ${list} ${wrong}`);
      known.add(item);
    }
  }

  #take(reader: TransactionEvent, step: ListRead): void {
    const { read: list, items } = step;
    const order = this.orders.get(list) ?? [];
    const at = items.findIndex((item, i) => item !== order[i]);
    if (at >= 0) {
      const message = `client ${reader.client} saw ${items[at]} as item ${at + 1} of list ${list}, and others saw ${order[at]}`;
      this.#findings.violated('serializable', () => message);
      return;
    }
    const before = reader.steps.slice(0, reader.steps.indexOf(step));
    const own = before.flatMap((other) => ('append' in other && other.append === list ? [other.item] : []));
    const count = items.length - own.length;
    const isOwn =
      count >= 0 && items.every((item, i) => (i < count ? this.writers.get(item) !== reader : item === own[i - count]));
    if (!isOwn) {
      const message = `client ${reader.client} saw ${items.join(', ') || 'nothing'} in list ${list}, after its transaction had appended ${own.join(', ') || 'nothing'}`;
      this.#findings.violated('serializable', () => message);
      return;
    }
    this.reads.push({ reader, list, count });
  }
}
