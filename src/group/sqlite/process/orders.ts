import type { Database } from './database.js';
import type { Order, Report } from './messages.js';

/** A batch of this many statements or more is executed in two halves. */
const HALVED_FROM = 48;

/** Executes commands in order. Those between two checkpoints share a report. */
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
 * Reports a large batch in two halves, so that the first replicates while the second executes. Otherwise all clients
 * would move in lockstep, and each process would wait for all the others.
 */
function carryOutTogether(database: Database, orders: readonly Order[], report: (report: Report) => void): void {
  const half = orders.length >= HALVED_FROM && orders.every(({ kind }) => kind === 'run') ? orders.length >> 1 : 0;
  for (const some of [orders.slice(0, half), orders.slice(half)]) if (some.length > 0) report(database.carryOut(some));
}

/** The first report of a writer: the file's note, as the result of command 0. */
export function openedReport(database: Database): Report {
  return reportOf(database, 0, Buffer.from(JSON.stringify(database.note)));
}

function reportOf(database: Database, id: number, answer: Uint8Array): Report {
  return { done: [{ id, answer }], changes: [], ...database.state };
}
