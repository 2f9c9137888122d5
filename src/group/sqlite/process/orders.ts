import type { Database } from './database.js';
import type { Order, Report } from './messages.js';

/** The number of statements from which they are carried out in two halves. */
const HALVED_FROM = 48;

/** Carries out the orders that have arrived, in turn. All that stand between two checkpoints share a report. */
export function carryOut(database: Database, orders: readonly Order[], report: (report: Report) => void): void {
  let together: Order[] = [];
  for (const order of orders) {
    const pieces = order.kind === 'run' ? order.pieces : undefined;
    if (order.kind !== 'checkpoint' && pieces === undefined) {
      together.push(order);
      continue;
    }
    carryOutTogether(database, together, report);
    together = [];
    if (order.kind === 'run' && pieces !== undefined) database.carryOutInPieces(order, pieces, report);
    if (order.kind !== 'checkpoint') continue;
    database.checkpoint(order.index, (isDone) => report(reportOf(database, order.id, Uint8Array.of(isDone ? 1 : 0))));
  }
  carryOutTogether(database, together, report);
}

/**
 * Reports many statements in two halves, so that the group agrees on the first while the second is carried out. Clients
 * that were answered at once would else come back at once, and each process would wait for all the others.
 */
function carryOutTogether(database: Database, orders: readonly Order[], report: (report: Report) => void): void {
  const half = orders.length >= HALVED_FROM && orders.every(({ kind }) => kind === 'run') ? orders.length >> 1 : 0;
  for (const some of [orders.slice(0, half), orders.slice(half)]) if (some.length > 0) report(database.carryOut(some));
}

/** The report of a process that has opened a database: its note, as the answer to order 0. */
export function openedReport(database: Database): Report {
  return reportOf(database, 0, Buffer.from(JSON.stringify(database.note)));
}

function reportOf(database: Database, id: number, answer: Uint8Array): Report {
  return { done: [{ id, answer }], changes: [], ...database.state };
}
