import type { Change, Echo, StatePage } from '../protocol/messages.js';
import type { Outbox } from './outbox.js';

/** Takes the values of a page's echoes from the outbox. Null if another tab has trimmed it, or the storage was erased. */
export function withoutEchoes(page: StatePage, outbox: Outbox): StatePage<Change> | null {
  const changes: Change[] = [];
  for (const change of page.changes) {
    if (typeof change[1] !== 'number') {
      changes.push(change as Change);
      continue;
    }
    const [key, number, ...times] = change as Echo;
    const put = outbox.find(number)?.parts.findLast(([written]) => written === key)?.[1];
    if (put?.kind !== 'put' && put?.kind !== 'putIfAbsent') return null;
    changes.push([key, put.value, ...times]);
  }
  return { ...page, changes };
}
