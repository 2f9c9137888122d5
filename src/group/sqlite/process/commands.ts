import type { Database } from './database.js';
import type { Report, SqlCommand } from './messages.js';

/** A batch of this many statements or more is executed in two halves. */
const HALVED_FROM = 48;

/** Executes commands in order. Those between two checkpoints share a report. */
export function executeCommands(
  database: Database,
  commands: readonly SqlCommand[],
  report: (report: Report) => void,
): void {
  let batch: SqlCommand[] = [];
  for (const command of commands) {
    const chunkFile = command.kind === 'run' ? command.pieces : undefined;
    if (command.kind !== 'checkpoint' && chunkFile === undefined) {
      batch.push(command);
      continue;
    }
    executeBatch(database, batch, report);
    batch = [];
    if (command.kind === 'run' && chunkFile !== undefined) database.executeInChunks(command, chunkFile, report);
    if (command.kind !== 'checkpoint') continue;
    database.checkpoint(command.index, (isDone) =>
      report(reportOf(database, command.id, Uint8Array.of(isDone ? 1 : 0))),
    );
  }
  executeBatch(database, batch, report);
}

/**
 * Reports a large batch in two halves, so that the first replicates while the second executes. Otherwise all clients
 * would move in lockstep, and each process would wait for all the others.
 */
function executeBatch(database: Database, commands: readonly SqlCommand[], report: (report: Report) => void): void {
  const half =
    commands.length >= HALVED_FROM && commands.every(({ kind }) => kind === 'run') ? commands.length >> 1 : 0;
  for (const some of [commands.slice(0, half), commands.slice(half)])
    if (some.length > 0) report(database.execute(some));
}

/** The first report of a writer: the file's note and `wasChanged`, as the result of command 0. */
export function openedReport(database: Database): Report {
  return reportOf(database, 0, Buffer.from(JSON.stringify({ wasChanged: database.wasChanged, ...database.note })));
}

function reportOf(database: Database, id: number, answer: Uint8Array): Report {
  return { done: [{ id, answer }], changes: [], ...database.state };
}
